"""The instance ID, which assigns an installation's runs to one of several Argo Workflows controllers.

CronWorkflows pass their label on to their runs. The tool and the steps copy it from the WorkflowTemplate, and Argo's UI
lists only templates that have it. A Sensor has it in the Workflow of each trigger.
"""

from __future__ import annotations

import copy
import re
from collections.abc import Iterable
from typing import Any

from steps.kube.workflows import INSTANCE_LABEL, instance_labels
from tiphys.install.kube import Kube, UnknownKind
from tiphys.runs.errors import Forbidden, NotFound, ToolError

Object = dict[str, Any]

NONE = "none"
"""Value of --instance-id that removes a saved ID."""
_KINDS = ("WorkflowTemplate", "CronWorkflow", "Sensor")
_LABEL_VALUE = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?")


def choose(requested: str, saved: str) -> str:
    """Return the ID for the value of --instance-id; "" for no ID."""
    return "" if requested == NONE else requested or saved


def assign(objects: list[Object], instance_id: str) -> list[Object]:
    """Return the objects with the label of an instance ID; unchanged if that is "".

    Raises:
        ToolError: the ID is not a valid label value.
    """
    if not instance_id:
        return objects
    if not _LABEL_VALUE.fullmatch(instance_id):
        raise ToolError(
            f"--instance-id {instance_id!r} is not a valid label value: use at most 63 letters, digits, -, _ and ., "
            "with a letter or digit at each end. Copy `instanceID` from the ConfigMap of Argo's controller"
        )
    assigned = copy.deepcopy(objects)
    for one in assigned:
        for part in _labelled_parts(one):
            part["metadata"].setdefault("labels", {})[INSTANCE_LABEL] = instance_id
    return assigned


def ids_of(one: Object) -> set[str]:
    """Return the IDs that an object gives to runs, with "" for no ID; nothing if it has no part in starting runs."""
    return {instance_labels(part).get(INSTANCE_LABEL, "") for part in _labelled_parts(one)}


def id_of(objects: Iterable[Object]) -> str:
    """Return the ID of an installation's WorkflowTemplates; "" if they have none."""
    return max((each for one in objects if one["kind"] == "WorkflowTemplate" for each in ids_of(one)), default="")


def installed(kube: Kube) -> list[Object]:
    """Return the pack's WorkflowTemplates, CronWorkflows and Sensors in the cluster, as far as they can be read."""
    found = []
    for kind in _KINDS:
        try:
            found += kube.all(kube.resource("argoproj.io/v1alpha1", kind), "app.kubernetes.io/part-of=tiphys")
        except (UnknownKind, Forbidden, NotFound):
            continue
    return found


def _labelled_parts(one: Object) -> list[Object]:
    if one["kind"] != "Sensor":
        return [one] if one["kind"] in _KINDS else []
    actions = [(trigger.get("template") or {}).get("k8s") or {} for trigger in one["spec"].get("triggers") or []]
    resources = [(action.get("source") or {}).get("resource") or {} for action in actions]
    return [resource for resource in resources if resource.get("kind") == "Workflow"]
