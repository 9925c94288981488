"""The declaration of `delete-cluster`. Its steps take the cluster lock themselves, because it must span the backup."""

from steps.core.runbook import PREFLIGHT, Declaration

RUNBOOK = Declaration(
    name="delete-cluster",
    changes=("data",),
    rollback="steps.runbooks.delete_cluster.hold:roll_back",
    dry_run=PREFLIGHT,
    account="tiphys-deletions",
    webhook=("cluster", "dry-run", "accept"),
    # The step limits an event to temporary clusters by the run's trigger, and a delegate's run has none.
    not_delegated=("dry-run",),
    on_standby=True,
)

STEPS = {
    "check-deletion": ("steps.runbooks.delete_cluster.step:check_deletion", "Check that a cluster may be deleted."),
    "stop-writes": ("steps.runbooks.delete_cluster.step:stop_writes", "Make a cluster read-only for its last backup."),
    "delete-cluster": ("steps.runbooks.delete_cluster.step:delete_cluster", "Delete a cluster with its volumes."),
}
