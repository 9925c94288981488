"""Container selection and log file paths for pod log and exec requests."""

from pathlib import Path
from typing import Any

from tiphys.local.apiserver.errors import bad_request


def all_names(pod: dict[str, Any]) -> list[str]:
    """Return the names of a pod's containers, followed by those of its init containers."""
    spec = pod["spec"]
    return [container["name"] for field in ("containers", "initContainers") for container in spec.get(field) or []]


def select_container(pod: dict[str, Any], requested: str) -> str:
    """Return the name of the requested container, or of the pod's default container if none was requested.

    Raises:
        ApiError: 400 if the container does not exist, or if the pod has several containers and no default.
    """
    meta, names = pod["metadata"], all_names(pod)
    if requested:
        if requested not in names:
            raise bad_request(f"container {requested} is not valid for pod {meta['name']}")
        return requested
    default_name = (meta.get("annotations") or {}).get("kubectl.kubernetes.io/default-container")
    if default_name in names:
        return str(default_name)
    if len(pod["spec"]["containers"]) > 1:
        message = f"a container name must be specified for pod {meta['name']}, choose one of: [{' '.join(names)}]"
        raise bad_request(message)
    return names[0]


def status_of(pod: dict[str, Any], container: str) -> dict[str, Any]:
    """Return the container's status, or an empty dict if the kubelet has not reported it yet."""
    status = pod.get("status") or {}
    for field in ("containerStatuses", "initContainerStatuses"):
        for entry in status.get(field) or []:
            if entry.get("name") == container:
                found: dict[str, Any] = entry
                return found
    return {}


def log_file(home: Path, pod: dict[str, Any], container: str, previous: bool) -> Path:
    """Return the file that holds a container's log."""
    return home / "pods" / str(pod["metadata"]["uid"]) / f"{container}{'.prev' if previous else ''}.log"
