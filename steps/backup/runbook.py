"""The declaration of `backup`."""

from steps.runbook import BACKUP, Declaration

RUNBOOK = Declaration(
    name="backup",
    lock=BACKUP,
    account="tiphys-backups",
    # With `include`, `exclude` or `allow-diverged`, a caller could make an empty or diverged backup the newest.
    webhook=("cluster", "parallel", "method", "server", "rate-limit", "lock-timeout", "memory"),
)
