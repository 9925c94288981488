"""The declaration of `deploy-cluster`."""

from steps.runbook import Declaration, Disruption

RUNBOOK = Declaration(
    name="deploy-cluster",
    changes=("size", "version", "settings"),
    disruptions={"deploy-cluster": Disruption.CREATE},
    # `mycnf` could disable authentication, and the labels control drills, approvals and backups.
    webhook=("cluster", "servers", "routers", "version", "storage", "timeout-seconds"),
)
