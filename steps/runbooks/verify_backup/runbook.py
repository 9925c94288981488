"""The declaration of `verify-backup`."""

from steps.core.runbook import Declaration, Lock

RUNBOOK = Declaration(
    name="verify-backup",
    # A verification changes nothing, but two of one cluster would slow each other down.
    lock=Lock("verify-{cluster}"),
    # Verifications can take many hours, and must not occupy the slots that backups need.
    own_slots="max-concurrent-verifications",
    account="tiphys-verifications",
    webhook=(
        *("cluster", "backup", "mode", "servers", "queries", "query-seconds", "max-rto", "max-age", "parallel"),
        *("timeout-seconds", "compare", "compare-server", "rate-limit"),
    ),
    on_standby=True,
)

STEPS = {
    "verify-checks": ("steps.runbooks.verify_backup.checks:verify_checks", "Compare restored data with its backup."),
    "verify-late-report": (
        "steps.runbooks.verify_backup.report:verify_late_report",
        "Report on a verification that was stopped.",
    ),
    "verify-objects": (
        "steps.runbooks.verify_backup.objects:verify_objects",
        "Verify the checksum of every file in a backup.",
    ),
    "verify-prepare": (
        "steps.runbooks.verify_backup.step:verify_prepare",
        "Select the backup and plan its verification.",
    ),
    "verify-replay": (
        "steps.runbooks.verify_backup.replay:verify_replay",
        "Replay the binlog archive into a scratch cluster.",
    ),
    "verify-report": (
        "steps.runbooks.verify_backup.report:verify_report",
        "Compute a verification's verdict and write its report.",
    ),
    "verify-restore": (
        "steps.runbooks.verify_backup.restore:verify_restore",
        "Restore a backup into its scratch cluster.",
    ),
}
