"""Names, IDs, durations and phases in the formats of Argo Workflows (see workflow/util/pod_name.go and NodeID)."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.timestamps import parse_go_duration

DOMAIN = "workflows.argoproj.io"
WORKFLOW_LABEL = f"{DOMAIN}/workflow"
COMPLETED_LABEL = f"{DOMAIN}/completed"
PHASE_LABEL = f"{DOMAIN}/phase"
TEMPLATE_LABEL = f"{DOMAIN}/workflow-template"
CRON_LABEL = f"{DOMAIN}/cron-workflow"
ON_EXIT_LABEL = f"{DOMAIN}/on-exit"
NODE_ID = f"{DOMAIN}/node-id"
NODE_NAME = f"{DOMAIN}/node-name"
SCHEDULED_TIME = f"{DOMAIN}/scheduled-time"
POD_FINALIZER = f"{DOMAIN}/status"
INPUT_ARTIFACTS = "tiphys.dev/input-artifacts"
OUTPUTS = "tiphys.dev/outputs"
"""Pod annotation that contains the template's resolved output declarations.

The engine reads the annotation to collect the outputs when the pod finishes.
"""

FULFILLED = ("Succeeded", "Failed", "Error", "Skipped", "Omitted")
"""The terminal phases of a node."""
LONGEST_PREFIX = 242


class SpecError(Exception):
    """A workflow spec is invalid or unsupported. The message identifies the field or object."""


def fulfilled(node: Mapping[str, Any]) -> bool:
    """Return whether the node is in a terminal phase."""
    return node.get("phase") in FULFILLED


def failed(node: Mapping[str, Any]) -> bool:
    """Return whether the node's phase is Failed or Error."""
    return node.get("phase") in ("Failed", "Error")


def fnv32a(text: str) -> int:
    """Return the 32-bit FNV-1a hash, which Argo uses for node IDs."""
    value = 0x811C9DC5
    for byte in text.encode():
        value = (value ^ byte) * 0x01000193 & 0xFFFFFFFF
    return value


def node_id(workflow: str, node: str) -> str:
    """Return the ID of the node with the given name."""
    return workflow if workflow == node else f"{workflow}-{fnv32a(node)}"


def pod_name(workflow: str, node: str, template: str) -> str:
    """Return the deterministic name of a node's pod."""
    if workflow == node:
        return workflow
    prefix = f"{workflow}-{template}" if template else workflow
    return f"{prefix[:LONGEST_PREFIX]}-{fnv32a(node)}"


def parse_duration(text: str | int) -> timedelta:
    """Parse a duration such as "1m30s". A number without a unit is in seconds.

    Raises:
        SpecError: The text is not a valid duration.
    """
    value = str(text).strip()
    if value.isdigit():
        return timedelta(seconds=int(value))
    duration = parse_go_duration(value)
    if duration is None:
        raise SpecError(f"{value!r} is not a valid duration. Use a number of seconds, or a value such as 30s or 5m.")
    return duration


def text_of(value: Any) -> str:
    """Return a parameter value as a string, converting numbers and booleans like Argo's AnyString."""
    return value if isinstance(value, str) else json.dumps(value)


def any_int(value: Any, path: str) -> int:
    """Convert an integer or a numeric string to an int. Raise SpecError for any other value."""
    try:
        return int(str(value))
    except ValueError as error:
        raise SpecError(f"{path}: {value!r} is not an integer") from error


def merged(base: Any, override: Any) -> Any:
    """Merge `override` into a copy of `base`. Maps are merged recursively, and other values are replaced."""
    if isinstance(base, dict) and isinstance(override, dict):
        common = {key: merged(base[key], override[key]) for key in base.keys() & override.keys()}
        return {**base, **override, **common}
    return override


@dataclass(frozen=True)
class PodOutputs:
    """The outputs collected from a finished pod.

    Attributes:
        parameters: Output parameter values by name.
        artifacts: Uploaded artifacts, in the format of the node's status.
        problem: Reason why a required output could not be collected, or an empty string on success.
        reason: The step's termination message. On a real cluster, the kubelet would report this message in the pod's
            status.
    """

    parameters: Mapping[str, str] = field(default_factory=dict)
    artifacts: tuple[Object, ...] = ()
    problem: str = ""
    reason: str = ""


@dataclass
class PodView:
    """A pod and the state of its output collection.

    Attributes:
        collected: The pod's outputs, or None until they have been collected.
        blocked_reason: Message that explains why output collection is blocked, or an empty string if it is not blocked.
    """

    pod: Object
    collected: PodOutputs | None = None
    blocked_reason: str = ""

    @property
    def phase(self) -> str:
        return str(self.pod.get("status", {}).get("phase") or "Pending")

    @property
    def main(self) -> Object:
        """The status of the main container, or an empty dict if it has not been reported yet."""
        statuses = self.pod.get("status", {}).get("containerStatuses") or []
        return next((status for status in statuses if status.get("name") == "main"), {})

    @property
    def deleted(self) -> bool:
        """Whether the pod has a deletion timestamp."""
        return bool(self.pod["metadata"].get("deletionTimestamp"))

    @property
    def finished(self) -> bool:
        """Whether the pod has no running containers and will not start any."""
        if self.phase in ("Succeeded", "Failed"):
            return True
        statuses = self.pod.get("status", {}).get("containerStatuses") or []
        if not self.deleted:
            return False
        if not self.pod.get("spec", {}).get("nodeName"):
            return True
        return bool(statuses) and all("terminated" in (status.get("state") or {}) for status in statuses)
