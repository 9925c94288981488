"""Reads the image tags of a cluster's pods, and pauses or resumes the StatefulSet's rolling updates."""

import json
from collections.abc import Mapping
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.server_container import SERVER_CONTAINER, last_failure

ROUTER_CONTAINER = "router"
STRATEGY_ANNOTATION = "tiphys.dev/update-strategy"
"""Annotation that stores the StatefulSet's original update strategy while a runbook replaces the pods itself."""
NO_IMAGE = ("ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "RegistryUnavailable")
CRASHES = 3
"""Number of crashes with the new version after which a server is considered unable to start."""


def tag(pod_spec: Mapping[str, Any], container: str) -> str:
    """Return the image tag of a container, or an empty string if the pod has no such container."""
    for entry in pod_spec.get("containers") or []:
        if entry.get("name") == container:
            return tag_of(str(entry.get("image") or ""))
    return ""


def tag_of(image: str) -> str:
    """Return the version in an image's tag, without a suffix such as -aarch64 and without a digest."""
    last = image.partition("@")[0].rpartition("/")[2]
    return last.partition(":")[2].partition("-")[0]


def template_tag(obj: Object | None, container: str) -> str:
    """Return a container's image tag in the pod template of a StatefulSet or Deployment, or an empty string."""
    return "" if obj is None else tag(obj["spec"]["template"]["spec"], container)


def tags(pods: list[Object], container: str) -> dict[str, str]:
    """Return a container's image tag in each pod, by pod name."""
    return {name_of(pod): tag(pod["spec"], container) for pod in pods}


def pause_updates(kube: Kube, name: str) -> None:
    """Set the StatefulSet's update strategy to OnDelete and save the previous strategy. The call is idempotent."""
    resource = kube.get("statefulsets", name)
    if STRATEGY_ANNOTATION in Meta(resource).annotations and updates_paused(resource):
        return
    before = resource["spec"].get("updateStrategy") or {}
    # Kubernetes rejects a rollingUpdate field together with OnDelete.
    patch = {
        "metadata": {"annotations": {STRATEGY_ANNOTATION: json.dumps(before, sort_keys=True)}},
        "spec": {"updateStrategy": {"type": "OnDelete", "rollingUpdate": None}},
    }
    kube.patch("statefulsets", name, patch, resource_version=Meta(resource).resource_version)


def updates_paused(obj: Object) -> bool:
    """Return whether the StatefulSet has the update strategy OnDelete, and so does not replace outdated pods."""
    return (obj["spec"].get("updateStrategy") or {}).get("type") == "OnDelete"


def resume_updates(kube: Kube, name: str) -> None:
    """Restore the StatefulSet's saved update strategy, if there is one. The call is idempotent."""
    try:
        resource = kube.get("statefulsets", name)
    except NotFound:
        return
    text = Meta(resource).annotations.get(STRATEGY_ANNOTATION)
    if text is None:
        return
    before = json.loads(text) or {"type": "RollingUpdate"}
    patch = {"metadata": {"annotations": {STRATEGY_ANNOTATION: None}}, "spec": {"updateStrategy": before}}
    kube.patch("statefulsets", name, patch, resource_version=Meta(resource).resource_version)


def unrecoverable(pod: Object, version: str, container: str = SERVER_CONTAINER) -> str:
    """Return why a pod with the image tag `version` cannot start.

    Return an empty string if the pod may still start or has a different tag.
    """
    if tag(pod["spec"], container) != version or Meta(pod).is_being_deleted:
        return ""
    status = pod.get("status") or {}
    for entry in [*(status.get("initContainerStatuses") or []), *(status.get("containerStatuses") or [])]:
        waiting = (entry.get("state") or {}).get("waiting") or {}
        if waiting.get("reason") in NO_IMAGE:
            message = f": {waiting['message']}" if waiting.get("message") else ""
            return f"container {entry.get('name')} cannot get its image ({waiting['reason']}{message})"
        if int(entry.get("restartCount") or 0) >= CRASHES and "running" not in (entry.get("state") or {}):
            failure = last_failure(pod) if entry.get("name") == SERVER_CONTAINER else ""
            return failure or f"container {entry.get('name')} exited after each of {entry['restartCount']} restarts"
    return ""


def has_run(pod: Object) -> bool:
    """Return whether a pod's server has ever started, in which case it may have changed its data files."""
    status = pod.get("status") or {}
    for entry in status.get("containerStatuses") or []:
        if entry.get("name") == SERVER_CONTAINER:
            states = (entry.get("state") or {}, entry.get("lastState") or {})
            has_state = any("running" in state or "terminated" in state for state in states)
            return has_state or bool(entry.get("restartCount"))
    return False
