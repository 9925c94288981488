"""The automatic repair that needs no run: the rejoin of a server that the operator has forgotten."""

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.auto_repair import REPAIR, RepairPolicy
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.operations.repair.forgotten import forgotten_servers, start_next
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import read_topology
from steps.core.errors import StepError
from steps.core.log import log
from steps.orchestration.auto_repair.permission import automatic_refusals


def rejoin_if_allowed(cluster: ClusterHandle) -> None:
    """Rejoin a forgotten server if an automatic `repair-cluster` could do so without an approval."""
    try:
        _rejoin(cluster)
    except StepError as error:
        log("warning-given", message=f"No server of {cluster} is rejoined automatically: {error}")


def _rejoin(cluster: ClusterHandle) -> None:
    kube, resource = cluster.kube, cluster.read()
    declared = read_declarations(kube)
    if declared.may_protect(resource) or REPAIR not in RepairPolicy.of(declared.apply(resource)).runbooks:
        return
    cluster = cluster.with_credentials(find_login(kube, resource).credentials)
    topology = read_topology(cluster)
    if not topology.quorum:
        return  # A group that is down is left to `repair-cluster`, which also compares it with the binlog archive.
    forgotten = forgotten_servers(cluster, topology)
    if forgotten and not automatic_refusals(kube, cluster.name, REPAIR):
        start_next(cluster, forgotten)
