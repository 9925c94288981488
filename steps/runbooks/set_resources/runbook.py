"""The declaration of `set-resources`."""

from steps.core.runbook import PREFLIGHT, REPAIR, REPAIR_PRIORITY, Declaration, Disruption

# More memory ends a crash loop, so the runbook counts as a repair and does not wait for a backup or a comparison.
RUNBOOK = Declaration(
    name="set-resources",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("size", "settings"),
    disruptions={"set-resources": Disruption.RESTART},
    rollback="steps.runbooks.set_resources.rollback:rollback_from_lock",
    rollback_seconds=3600,
    cluster_lock=True,
    cures=True,
    work_tables=True,
    dry_run=PREFLIGHT,
    account="tiphys-resources",
    on_standby=True,
)

STEPS = {
    "set-resources": (
        "steps.runbooks.set_resources.step:set_resources",
        "Change the servers' CPU, memory and buffer pool.",
    ),
}
