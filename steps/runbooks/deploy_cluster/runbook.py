"""The declaration of `deploy-cluster`."""

from steps.core.runbook import Declaration, Disruption

RUNBOOK = Declaration(
    name="deploy-cluster",
    changes=("size", "version", "settings"),
    disruptions={"deploy-cluster": Disruption.CREATE},
    dry_run="Checks the profile and the namespace's limits, and shows the InnoDBCluster.",
    # `mycnf` could disable authentication, and the other labels control approvals and backups.
    webhook=(
        *("cluster", "servers", "routers", "version", "storage", "timeout-seconds"),
        *("cpu", "memory", "storage-class", "profile", "dry-run", "drills", "ttl"),
    ),
    # The step limits `drills` to new clusters by the run's trigger, and a delegate's run has none.
    not_delegated=("drills",),
)

STEPS = {
    "deploy-cluster": (
        "steps.runbooks.deploy_cluster.step:deploy_cluster",
        "Create a cluster, or update an existing one.",
    ),
}
