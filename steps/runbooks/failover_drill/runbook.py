"""The declaration of `failover-drill`."""

from steps.core.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="failover-drill",
    disruptions={"drill-measure": Disruption.FAULT, "drill-undo": Disruption.FAULT},
    faults={
        "switchover": Disruption.SWITCH,
        "router-kill": Disruption.NONE,
        **dict.fromkeys(("delete-pod", "restart-container"), Disruption.RESTART),
        **dict.fromkeys(("crash", "quorum-loss", "full-outage"), Disruption.KILL),
        **dict.fromkeys(("freeze", "partition"), Disruption.ISOLATE),
    },
    rollback="steps.drills.faults.rollback:revert_fault",
    dry_run=PREFLIGHT,
    approval=True,
    # Only a manual run may stop a whole cluster, change the abort limits, or send requests to a URL.
    webhook=(
        *("cluster", "fault", "survivor", "dry-run", "hold-seconds", "max-write-downtime-seconds", "max-lost-writes"),
        *("steady-seconds", "settle-seconds", "timeout-seconds", "write-interval-ms", "writers", "readers"),
        *("keep-ledger", "max-app-downtime-seconds"),
    ),
)

STEPS = {
    "drill-measure": (
        "steps.runbooks.failover_drill.step:drill_measure",
        "Inject a fault and measure the effect on clients.",
    ),
    "drill-preflight": (
        "steps.runbooks.failover_drill.step:drill_preflight",
        "Check that a drill is allowed and safe.",
    ),
}
