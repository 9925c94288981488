"""The declaration of `recover-table`."""

from steps.clients.mysql.name_pattern import PATTERNS
from steps.core.runbook import PREFLIGHT, REPAIR_PRIORITY, Declaration, Lock

RUNBOOK = Declaration(
    name="recover-table",
    # Only the final swap needs exclusive access, and the step takes the cluster lock for it.
    lock=Lock("recover-{cluster}"),
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    rollback="steps.runbooks.recover_table.cleanup:remove_recovery",
    dry_run=PREFLIGHT,
    approval=True,
    approval_option="replace",
    account="tiphys-verifications",
    webhook=("cluster", "tables", "until", "until-gtid", "before-gtid", "skip-gtid", "backup", "dry-run"),
    narrowed={"tables": PATTERNS.for_webhooks},
)

STEPS = {
    "recover-preflight": ("steps.runbooks.recover_table.step:recover_preflight", "Plan the recovery of tables."),
    "recover-remove": (
        "steps.runbooks.recover_table.cleanup:recover_remove",
        "Remove a table recovery's temporary objects.",
    ),
    "recover-table": ("steps.runbooks.recover_table.step:recover_table", "Recover tables to a point in time."),
}
