"""Adapt pod specs for a real cluster, where one Tiphys image replaces Oracle's three images.

If ``TIPHYS_MYSQL_IMAGE`` is set to an image name without a tag, the operator uses that image in all pods, tagged with
the MySQL version. Each container's command is its role, and the pods meet the restricted Pod Security Standard.
"""

import os
from collections.abc import Mapping
from typing import Any

from tiphys.local.innodbcluster.names import POD

IMAGE = "TIPHYS_MYSQL_IMAGE"
PROGRAM = "tiphys-mysql"
"""The executable in the image that serves as both the init process and the entry point."""

USER = 65532
"""The UID that containers run as. MySQL's socket authentication needs a user name for it, which the image defines."""

_ROLES = {"mysql": "server", "operator-backup-job": "backup"}
"""Maps container names to roles, for containers that are not named after their role."""

_REQUESTS = {
    "initmysql": {"cpu": "500m", "memory": "64Mi"},
    "server": {"cpu": "500m", "memory": "400Mi"},
}
_DEFAULT_REQUESTS = {"cpu": "50m", "memory": "64Mi"}
"""Default resource requests for container roles not listed in `_REQUESTS`.

On a busy node, a container without requests gets only the minimum CPU share. In our measurements, group members without
requests lost contact with each other every few seconds.
"""


def override_images(pod: Mapping[str, Any], image: str | None = None) -> dict[str, Any]:
    """Return the pod spec with the Tiphys image substituted, or unchanged if no image is configured.

    Args:
        pod: A pod spec that uses Oracle's images.
        image: Image name without a tag. None means ``TIPHYS_MYSQL_IMAGE``, which is unset on the local platform.
    """
    image = os.environ.get(IMAGE, "") if image is None else image
    if not image:
        return dict(pod)
    kinds = ("initContainers", "containers")
    return {
        **pod,
        **{kind: [_container(container, image) for container in pod[kind]] for kind in kinds if kind in pod},
        "volumes": [*(pod.get("volumes") or []), {"name": "tmp", "emptyDir": {}}],
        "securityContext": {
            "runAsNonRoot": True,
            "runAsUser": USER,
            "runAsGroup": USER,
            "fsGroup": USER,
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }


def _container(container: Mapping[str, Any], image: str) -> dict[str, Any]:
    version = container["image"].rpartition(":")[2]
    role, command = _ROLES.get(container["name"], container["name"]), container.get("command") or []
    env = container.get("env") or []
    defined = {item["name"] for item in env}
    pod_variables = [
        {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}
        for name, path in POD.items()
        if name not in defined
    ]
    return {
        **container,
        "image": f"{image}:{version}",
        "imagePullPolicy": "IfNotPresent",
        "command": [PROGRAM, role, *command[1:]],
        "env": [*env, *pod_variables],
        "resources": {"requests": _REQUESTS.get(role, _DEFAULT_REQUESTS)},
        "volumeMounts": [*(container.get("volumeMounts") or []), {"name": "tmp", "mountPath": "/tmp"}],
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        },
    }
