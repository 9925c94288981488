"""The steps of `delete-cluster`: the check, the end of the writes before the last backup, and the deletion."""

from steps.cluster.model import client
from steps.cluster.model import options as shared
from steps.cluster.model.handle import ClusterHandle
from steps.core.advice import Risk, offer
from steps.core.declare import step
from steps.orchestration.frame.plan import Decision
from steps.runbooks.delete_cluster.deletion import Deletion, Found
from steps.runbooks.delete_cluster.hold import make_read_only
from steps.runbooks.delete_cluster.options import CheckOptions, CheckOutputs, DeleteOptions, DeleteOutputs
from steps.runbooks.delete_cluster.runbook import RUNBOOK


@step("check-deletion", "preflight")
def check_deletion(options: CheckOptions) -> CheckOutputs:
    """Check that a cluster is neither in production nor in use, and list what would be deleted."""

    def outputs(decision: Decision[Found]) -> CheckOutputs:
        found = decision.found
        if found and options.dry_run and not decision.is_refused:
            risk = Risk.DOWNTIME if found.needs_backup else Risk.DATA_LOSS
            offer(shared.resubmit(RUNBOOK.name, options, f"This deletes {options.cluster}.", risk))
        return CheckOutputs(decision.text, decision.go, bool(found and found.needs_backup))

    return Deletion(options).preflight(outputs)


@step("stop-writes")
def stop_writes(options: shared.RunOptions) -> None:
    """Lock a cluster and make it read-only, so that its last backup has every row. `drill-undo` reverts that."""
    cluster = ClusterHandle(client.connect(options.namespace), options.cluster)
    make_read_only(cluster, options.workflow or "")


@step(RUNBOOK.name, "change")
def delete_cluster(options: DeleteOptions) -> DeleteOutputs:
    """Delete a cluster with its volumes, its Secrets and its permanent runs. Its backups stay."""
    return Deletion(options).run()
