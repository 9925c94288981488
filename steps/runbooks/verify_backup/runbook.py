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
    "verify-data": ("steps.runbooks.verify_backup.data:verify_data", "Restore a backup and check its data."),
    "verify-late-report": (
        "steps.runbooks.verify_backup.report:verify_late_report",
        "Report on a verification that was stopped.",
    ),
    "verify-prepare": (
        "steps.runbooks.verify_backup.step:verify_prepare",
        "Select the backup and plan its verification.",
    ),
    "verify-report": (
        "steps.runbooks.verify_backup.report:verify_report",
        "Compute a verification's verdict and write its report.",
    ),
}
