"""The pods in which Oracle's operator itself runs."""

from steps.clients.kube.api import Object
from steps.core.documents import lookup

DEFAULT_NAMESPACE = "mysql-operator"
CONTAINER = "mysql-operator"
"""The operator's container. The chart's `deployment.name` changes the pod's name and labels, but not this name."""
SCRATCH_VOLUMES = ("mysqlsh-home", "tmpdir")
"""The emptyDir volumes of such a pod, which hold only temporary files."""


def is_operator_pod(pod: Object) -> bool:
    return any(container.get("name") == CONTAINER for container in lookup(pod, "spec", "containers") or ())
