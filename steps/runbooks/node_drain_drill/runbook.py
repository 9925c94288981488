"""The declaration of `node-drain-drill`."""

from steps.core.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="node-drain-drill",
    disruptions={"drain-measure": Disruption.RESTART},
    faults={"drain-node": Disruption.RESTART},
    rollback="steps.drills.faults.rollback:uncordon",
    dry_run=PREFLIGHT,
    approval=True,
    account="tiphys-drains",
    # Only a manual run may choose the node, allow data loss, change the abort limits, or send requests to a URL.
    webhook=(
        *("cluster", "switchover-first", "eviction-seconds", "dry-run", "hold-seconds", "spread-members"),
        *("max-write-downtime-seconds", "max-lost-writes", "steady-seconds", "settle-seconds", "timeout-seconds"),
        *("write-interval-ms", "writers", "readers", "keep-ledger", "max-app-downtime-seconds"),
    ),
)

STEPS = {
    "drain-measure": (
        "steps.runbooks.node_drain_drill.step:drain_measure",
        "Drain a node and measure the effect on clients.",
    ),
    "drain-preflight": (
        "steps.runbooks.node_drain_drill.step:drain_preflight",
        "Check that a node may be drained.",
    ),
}
