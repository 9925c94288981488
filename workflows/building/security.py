"""Security contexts for Tiphys pods, which are stricter than the restricted Pod Security Standard.

Argo adds `init` and `wait` containers to each pod, with a security context and resources from the controller's
configuration. Tiphys does not manage the controller, so the templates patch these containers.
"""

import json
from collections.abc import Mapping
from typing import Any

from hera.workflows.models import (
    Capabilities,
    EmptyDirVolumeSource,
    PodSecurityContext,
    SeccompProfile,
    SecurityContext,
    Volume,
    VolumeMount,
)

from steps.core.declare import SCRATCH_VOLUME
from workflows.building import sizes

USER = 65532
"""UID and GID of all containers in a step's pod. No file in the image is owned by this user."""

CONTAINER = SecurityContext(
    run_as_non_root=True,
    allow_privilege_escalation=False,
    read_only_root_filesystem=True,
    capabilities=Capabilities(drop=["ALL"]),
)

SCRATCH = VolumeMount(name=SCRATCH_VOLUME, mount_path="/tmp")
"""The only writable volume of a step. It holds outputs, inputs and temporary files."""

POD = PodSecurityContext(
    run_as_non_root=True, run_as_user=USER, run_as_group=USER, seccomp_profile=SeccompProfile(type="RuntimeDefault")
)

_ARGO = CONTAINER.model_dump(by_alias=True, exclude_none=True)

CONFINED: dict[str, Any] = {
    "security_context": POD,
    "pod_spec_patch": json.dumps(
        {
            "initContainers": [{"name": "init", "securityContext": _ARGO, "resources": sizes.EXECUTOR}],
            "containers": [{"name": "wait", "securityContext": _ARGO, "resources": sizes.EXECUTOR}],
        },
        # Format the text as Helm's `toJson` does, so that the chart and the installer write the same patch.
        sort_keys=True,
        separators=(",", ":"),
    ),
    "volumes": [Volume(name=SCRATCH_VOLUME, empty_dir=EmptyDirVolumeSource())],
}
"""Keyword arguments required by every WorkflowTemplate and CronWorkflow that uses `pack.container`."""


def events_pod(account: str | None = None, environment: Mapping[str, str] | None = None) -> dict[str, Any]:
    """Return ``spec.template`` for an EventSource or Sensor, with the pod's security context and resources.

    If `account` is None, the pod uses the namespace's default ServiceAccount.
    """
    container: dict[str, Any] = {"securityContext": _ARGO, "resources": sizes.EVENTS}
    if environment:
        container["env"] = [{"name": name, "value": value} for name, value in environment.items()]
    pod = {"securityContext": POD.model_dump(by_alias=True, exclude_none=True), "container": container}
    return pod | ({"serviceAccountName": account} if account else {})
