"""The declaration of `repair-cluster`."""

from steps.core.runbook import REPAIR, REPAIR_PRIORITY, Declaration, Disruption

RUNBOOK = Declaration(
    name="repair-cluster",
    lock=REPAIR,
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    disruptions={"repair-cluster": Disruption.SWITCH},
    rollback="steps.runbooks.repair_cluster.rollback:reset_servers",
    dry_run="Shows each member's state, the planned actions and what could be lost. This is the default.",
    approval=True,
    account="tiphys-repairs",
    cluster_lock=True,
    cures=True,
    during_move=True,
    on_standby=True,
)

STEPS = {
    "repair-cluster": (
        "steps.runbooks.repair_cluster.step:repair_cluster",
        "Bring back a cluster that is down or has lost its quorum.",
    ),
    "repair-preflight": (
        "steps.runbooks.repair_cluster.step:repair_preflight",
        "Check that a cluster can be repaired safely.",
    ),
}
