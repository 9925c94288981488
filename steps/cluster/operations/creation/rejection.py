"""Builds the error message for an InnoDBCluster that the operator rejects."""

from steps.cluster.model.client import Kube
from steps.cluster.model.operator.foreign_workloads import deletion_hazard
from steps.cluster.model.resource import Cluster
from steps.cluster.state.waiting import ClusterRejected
from steps.core.errors import StepError
from steps.core.polling import poll

REASON = "InvalidArgument"
"""The `reason` of the event that the operator posts after it has marked an InnoDBCluster as INVALID.

See on_innodbcluster_create in operator 9.1.0-2.2.2.
"""

EVENT_SECONDS = 5.0
"""Time to wait for the operator's rejection event after an InnoDBCluster's status has become INVALID."""


def rejection_error(kube: Kube, resource: Cluster) -> ClusterRejected:
    """Return the error for an InnoDBCluster whose status is INVALID, with the operator's reason and the next step."""
    name = resource.name
    target = f"{name} -n {kube.namespace}"
    reason = _rejection_reason(kube, resource.uid) or (f"run kubectl describe innodbcluster {target} to see the reason")
    # The cluster must be deleted, because the operator ignores spec changes until a cluster has first become ready.
    cure = (
        f"Delete it with kubectl delete innodbcluster {target}. Then deploy it again with a different version, or "
        "upgrade the operator first. Volumes and Secrets are kept."
    )
    if hazard := deletion_hazard(kube, resource):
        cure = f"Deploy it under another name and with a different version. {hazard}"
    return ClusterRejected(
        f"The operator rejected InnoDBCluster {name} and will not create its servers: {reason}. {cure}"
    )


def _rejection_reason(kube: Kube, uid: str) -> str:
    """Return the message of the newest rejection event, or an empty string if none can be read."""
    for _ in poll(EVENT_SECONDS, interval=0.5):
        try:
            events = kube.all("events", fields=f"involvedObject.uid={uid}")
        except StepError:
            return ""
        rejections = [event for event in events if event.get("reason") == REASON and event.get("message")]
        if rejections:
            return str(max(rejections, key=lambda event: str(event["metadata"].get("creationTimestamp")))["message"])
    return ""
