"""The declaration of `set-resources`."""

from steps.core.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="set-resources",
    changes=("size", "settings"),
    disruptions={"set-resources": Disruption.RESTART},
    rollback="steps.runbooks.set_resources.rollback:rollback_from_lock",
    rollback_seconds=3600,
    cluster_lock=True,
    work_tables=True,
    dry_run=PREFLIGHT,
    account="tiphys-resources",
)

STEPS = {
    "set-resources": (
        "steps.runbooks.set_resources.step:set_resources",
        "Change the servers' CPU, memory and buffer pool.",
    ),
}
