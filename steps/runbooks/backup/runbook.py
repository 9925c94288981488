"""The declaration of `backup`."""

from steps.core.runbook import BACKUP, Declaration

RUNBOOK = Declaration(
    name="backup",
    lock=BACKUP,
    account="tiphys-backups",
    # With `include`, `exclude` or `allow-diverged`, a caller could make an empty or diverged backup the newest.
    webhook=("cluster", "parallel", "method", "server", "rate-limit", "lock-timeout", "memory", "keep-days"),
    on_standby=True,
)

STEPS = {
    "backup": ("steps.runbooks.backup.step:backup", "Back up a cluster to S3 from a consistent snapshot."),
    "decrypt-backup": ("steps.runbooks.backup.decrypt:decrypt_backup", "Decrypt a backup to plain files."),
    "release-donor": ("steps.runbooks.backup.release:release_donor", "Clean up after an interrupted physical backup."),
    "serve-backup": ("steps.runbooks.backup.unpack:serve_backup", "Let a server clone a physical backup."),
    "unpack-backup": ("steps.runbooks.backup.unpack:unpack_backup", "Turn a physical backup into a data directory."),
}
