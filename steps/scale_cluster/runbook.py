"""The declaration of `scale-cluster`."""

from steps.runbook import PREFLIGHT, Declaration, Disruption

RUNBOOK = Declaration(
    name="scale-cluster",
    changes=("size",),
    disruptions={"scale-cluster": Disruption.RESTART},
    dry_run=PREFLIGHT,
    webhook=("cluster", "servers", "routers", "delete-claims", "dry-run", "timeout-seconds"),
)
