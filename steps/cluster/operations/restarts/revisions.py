"""Finds and replaces the server pods that were created from an earlier revision of the StatefulSet's pod template."""

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.operations.restarts.restart_plan import SPARED, server_instance
from steps.core.errors import Temporary
from steps.core.polling import poll

REVISION_LABEL = "controller-revision-hash"
CONTROLLER_SECONDS = 60.0


def update_revision(cluster: ClusterHandle) -> str:
    """Return the revision of the StatefulSet's pod template, once its controller has seen the latest change."""
    for _ in poll(CONTROLLER_SECONDS, interval=0.2):
        stateful_set = cluster.kube.get("statefulsets", cluster.name)
        status = stateful_set.get("status") or {}
        if status.get("observedGeneration", 0) >= stateful_set["metadata"]["generation"]:
            return str(status["updateRevision"])
    raise Temporary(
        f"Kubernetes did not process the change of StatefulSet {cluster} within {CONTROLLER_SECONDS:.0f} s. Check "
        "kube-controller-manager."
    )


def outdated_pods(pods: Sequence[Object], revision: str) -> list[Object]:
    """Return the pods that a rolling update to `revision` would replace."""
    return [pod for pod in pods if Meta(pod).labels.get(REVISION_LABEL) != revision]


def outdated_identities(cluster: ClusterHandle, revision: str) -> dict[str, str]:
    """Return the `original_identities` with which a rolling restart replaces only the outdated pods.

    A missing pod is spared, because it will be created from the current template.
    """
    spared = {pod_name(cluster.name, ordinal): SPARED for ordinal in range(cluster.read().server_count)}
    return spared | {name_of(pod): server_instance(pod).uid for pod in outdated_pods(cluster.servers(), revision)}
