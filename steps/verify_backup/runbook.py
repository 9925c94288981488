"""The declaration of `verify-backup`."""

from steps.runbook import Declaration, Lock

RUNBOOK = Declaration(
    name="verify-backup",
    # A verification changes nothing, but two of one cluster would slow each other down.
    lock=Lock("verify-{cluster}"),
    account="tiphys-verifications",
    webhook=(
        *("cluster", "backup", "mode", "servers", "queries", "query-seconds", "max-rto", "max-age", "parallel"),
        *("timeout-seconds", "compare", "compare-server", "rate-limit"),
    ),
)
