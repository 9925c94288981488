"""The declaration of `scale-cluster`."""

from steps.core.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="scale-cluster",
    changes=("size",),
    disruptions={"scale-cluster": Disruption.RESTART},
    cluster_lock=True,
    dry_run=PREFLIGHT,
    webhook=("cluster", "servers", "routers", "delete-claims", "dry-run", "timeout-seconds"),
    on_standby=True,
)

STEPS = {
    "scale-cluster": ("steps.runbooks.scale_cluster.step:scale_cluster", "Change the number of servers and routers."),
}
