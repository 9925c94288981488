"""Makes the operator look at a pod again as soon as it can add or remove that server.

After each look at a pod that is not configured yet, the operator doubles its delay, from 30 s to five minutes. It also
handles one pod of a cluster at a time, and postpones any other by 10 s.
"""

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import address_of, has_condition, is_terminating, name_of
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.state.operator.accounts import operator_login
from steps.cluster.state.operator.handler_record import HandlerRecord
from steps.cluster.state.operator.sidecar import is_configured
from steps.cluster.state.topology import executed_gtids, read_topology
from steps.core.log import log

TIMEOUT_SECONDS = 3.0


def postponed_joins(pods: Sequence[Object]) -> list[Object]:
    """Return the new pods that only wait for the operator's next attempt."""
    new = [pod for pod in pods if not is_terminating(pod)]
    return [pod for pod in _postponed(new) if is_configured(pod)]


def postponed_removals(pods: Sequence[Object]) -> list[Object]:
    """Return the deleted pods that wait for the operator's next attempt. Pod 0 is last, because it ends the group."""
    deleted = [pod for pod in pods if is_terminating(pod)]
    return sorted(_postponed(deleted), key=name_of, reverse=True)


def _postponed(pods: Sequence[Object]) -> list[Object]:
    """There are none while an attempt is due, because the operator would postpone them again."""
    records = [(pod, record) for pod in pods if (record := HandlerRecord.of(pod))]
    if any(record.is_due for _, record in records):
        return []
    return [pod for pod, record in records if record.is_postponed]


def is_safe_to_add(cluster: ClusterHandle, pod: Object) -> bool:
    """Return whether the operator can add a server now, and would overwrite no transaction if it did.

    A run that clones a backup into the servers, or adopts their old volumes, needs the time until the next attempt.
    An empty server joins a group only after its readiness probe, because `rebuild-member` starts its clone until then.

    Raises:
        StepError: The server does not accept the operator's login.
    """
    resource = cluster.read()
    if not resource.is_initialized and name_of(pod) != pod_name(cluster.name, 0):
        return False
    operator = operator_login(cluster, cluster.credentials)
    own = _transactions(address_of(pod), name_of(pod), operator)
    if not resource.is_initialized:
        return not own or _has_initial_data(resource)
    if resource.server_count == 1:
        return True
    may_start_clone = not own and not has_condition(pod, "ContainersReady")
    if may_start_clone:
        return False
    primary = read_topology(cluster.with_credentials(operator), timeout=TIMEOUT_SECONDS).primary
    return primary is not None and not own - _transactions(primary.address, primary.pod, operator)


def is_safe_to_remove(cluster: ClusterHandle) -> bool:
    """Return whether the operator would only remove a server now. Without a primary, it would attempt a repair."""
    return cluster.read().is_being_deleted or read_topology(cluster, timeout=TIMEOUT_SECONDS).primary is not None


def _has_initial_data(resource: Cluster) -> bool:
    """The sidecar loads that data before it reports the pod as configured."""
    return "initDB" in resource.spec


def _transactions(address: str, pod: str, login: Credentials) -> GtidSet:
    return GtidSet.parse(executed_gtids(address, pod, login, TIMEOUT_SECONDS))


def wake_operator(kube: Kube, pod: Object) -> None:
    """End the delay before the operator's next attempt, if there is one.

    The annotation stays, because other guards conclude from it that the operator has not finished.

    Raises:
        Conflict: The pod has changed since it was read.
    """
    record = HandlerRecord.of(pod)
    if record and record.is_postponed:
        patch = {"metadata": {"annotations": {record.annotation: record.without_delay()}}}
        kube.patch("pods", name_of(pod), patch, resource_version=Meta(pod).resource_version)
        log("operator-woken", pod=name_of(pod))
