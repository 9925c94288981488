"""Reject container fields that the local platform does not support, instead of ignoring them silently.

Fields that are meaningless for a local process are ignored without an error: CPU limits, securityContext,
imagePullPolicy, ports (except their names), terminationMessagePath, stdin and tty.
"""

from collections.abc import Mapping
from typing import Any

from tiphys.local.process.launch import LaunchError

_PROBES = ("startupProbe", "readinessProbe", "livenessProbe")
_ACTIONS = ("exec", "tcpSocket", "httpGet")


def check_container(spec: Mapping[str, Any]) -> None:
    """Raise LaunchError, with the field's path, if a container spec uses an unsupported field."""
    path = f"containers[{spec['name']}]"
    for field in ("volumeDevices", "restartPolicy", "workingDir"):
        if spec.get(field):
            raise LaunchError(f"{path}.{field} is not supported on the local platform; remove it")
    lifecycle = spec.get("lifecycle") or {}
    if lifecycle.get("postStart"):
        raise LaunchError(f"{path}.lifecycle.postStart is not supported on the local platform; remove it")
    for field in _PROBES:
        probe = spec.get(field)
        if probe and not any(action in probe for action in _ACTIONS):
            raise LaunchError(f"{path}.{field}: unsupported probe type; use one of {', '.join(_ACTIONS)}")
    hook = lifecycle.get("preStop")
    if hook and not any(action in hook for action in (*_ACTIONS, "sleep")):
        raise LaunchError(f"{path}.lifecycle.preStop: unsupported hook type; use one of {', '.join(_ACTIONS)}, sleep")
