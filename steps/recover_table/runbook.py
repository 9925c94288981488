"""The declaration of `recover-table`."""

from steps.runbook import PREFLIGHT, REPAIR_PRIORITY, Declaration, Lock

RUNBOOK = Declaration(
    name="recover-table",
    # Only the final swap needs exclusive access, and the step takes the cluster lock for it.
    lock=Lock("recover-{cluster}"),
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    rollback="steps.undo.rollbacks:remove_recovery",
    dry_run=PREFLIGHT,
    approval=True,
    account="tiphys-verifications",
    webhook=("cluster", "tables", "until", "until-gtid", "before-gtid", "skip-gtid", "backup", "dry-run"),
)
