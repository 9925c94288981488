"""The instance ID, which assigns an installation's runs to one of several Argo Workflows controllers.

The ID is a label, and every run needs it. A CronWorkflow passes the label on to its runs, and a Sensor sets it on the
Workflow in each trigger. The CLI and the steps copy the label from the WorkflowTemplate. The Argo UI lists only the
templates that have the label.
"""

import copy
import re
from collections.abc import Iterable

from steps.clients.kube.api import Object
from steps.clients.kube.workflows import INSTANCE_LABEL, instance_labels
from tiphys.clients.objects import ObjectClient
from tiphys.errors import ToolError

NONE = "none"
"""Value of --instance-id that removes a saved ID."""
_KINDS = ("WorkflowTemplate", "CronWorkflow", "Sensor")
_LABEL_VALUE = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")


def choose(requested: str, saved: str) -> str:
    """Return the ID from `--instance-id`, or the saved ID if the option was omitted. `none` yields "" (no ID)."""
    return "" if requested == NONE else requested or saved


def assign(objects: list[Object], instance_id: str) -> list[Object]:
    """Return the objects with the instance ID label added, or unchanged if the ID is "".

    Raises:
        ToolError: The ID is not a valid label value.
    """
    if not instance_id:
        return objects
    if not _LABEL_VALUE.fullmatch(instance_id):
        raise ToolError(
            f"--instance-id {instance_id!r} is not a valid label value: use at most 63 letters, digits, -, _ and ., "
            "with a letter or digit at each end. Copy `instanceID` from the ConfigMap of Argo's controller"
        )
    assigned = copy.deepcopy(objects)
    for manifest in assigned:
        for part in _labelled_parts(manifest):
            part["metadata"].setdefault("labels", {})[INSTANCE_LABEL] = instance_id
    return assigned


def ids_of(obj: Object) -> set[str]:
    """Return the instance IDs of the runs that an object starts. The set includes "" if a run would have no ID."""
    return {instance_labels(part).get(INSTANCE_LABEL, "") for part in _labelled_parts(obj)}


def id_of(objects: Iterable[Object]) -> str:
    """Return the instance ID of an installation's WorkflowTemplates, or "" if they have none."""
    return max((value for item in objects if item["kind"] == "WorkflowTemplate" for value in ids_of(item)), default="")


def installed(kube: ObjectClient) -> list[Object]:
    """Return the installed Tiphys WorkflowTemplates, CronWorkflows and Sensors, skipping unreadable kinds."""
    return kube.readable("argoproj.io/v1alpha1", *_KINDS, labels="app.kubernetes.io/part-of=tiphys")


def _labelled_parts(manifest: Object) -> list[Object]:
    if manifest["kind"] != "Sensor":
        return [manifest] if manifest["kind"] in _KINDS else []
    actions = [(trigger.get("template") or {}).get("k8s") or {} for trigger in manifest["spec"].get("triggers") or []]
    resources = [(action.get("source") or {}).get("resource") or {} for action in actions]
    return [resource for resource in resources if resource.get("kind") == "Workflow"]
