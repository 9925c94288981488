"""The declaration of `set-topology`."""

from steps.core.runbook import PREFLIGHT, REPAIR, Declaration, Disruption, Lock

RUNBOOK = Declaration(
    name="set-topology",
    # The mutex is free while the cluster stays in multi-primary mode, so that other runs fail instead of waiting.
    lock=Lock(work=REPAIR.run),
    limited=False,
    changes=("settings",),
    disruptions={"set-topology": Disruption.SWITCH, "topology-undo": Disruption.SWITCH},
    rollback="steps.runbooks.set_topology.rollback:switch_back",
    rollback_seconds=600,
    dry_run=PREFLIGHT,
    webhook=("cluster", "mode", "primary", "lifetime", "timeout-seconds", "dry-run"),
)

STEPS = {
    "set-topology": (
        "steps.runbooks.set_topology.step:set_topology",
        "Switch between single-primary and multi-primary mode.",
    ),
    "topology-undo": ("steps.runbooks.set_topology.rollback:topology_undo", "Switch back from multi-primary mode."),
}
