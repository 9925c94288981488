"""The declaration of `resize-storage`."""

from steps.core.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration, Disruption

# A full volume blocks writes, so the runbook counts as a repair and does not wait for a backup.
RUNBOOK = Declaration(
    name="resize-storage",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("size",),
    disruptions={"resize-storage": Disruption.RESTART},
    rollback="steps.runbooks.resize_storage.stateful_set:finish_interrupted",
    cluster_lock=True,
    cures=True,
    during_move=True,
    dry_run=PREFLIGHT,
    account="tiphys-resizes",
    on_standby=True,
)

STEPS = {
    "resize-storage": ("steps.runbooks.resize_storage.step:resize_storage", "Grow the servers' data volumes."),
}
