"""The declaration of `node-drain-drill`."""

from steps.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="node-drain-drill",
    disruptions={"drain-measure": Disruption.RESTART},
    faults={"drain-node": Disruption.RESTART},
    rollback="steps.undo.rollbacks:uncordon",
    dry_run=PREFLIGHT,
    approval=True,
    account="tiphys-drains",
    # Only a manual run may choose the node, allow data loss, change the abort limits, or send requests to a URL.
    webhook=(
        *("cluster", "switchover-first", "eviction-seconds", "dry-run", "hold-seconds", "spread-members"),
        *("max-write-downtime-seconds", "max-lost-writes", "steady-seconds", "settle-seconds", "timeout-seconds"),
        *("write-interval-ms", "writers", "readers", "keep-ledger"),
    ),
)
