"""A sample dead letter, and the run that its event would have started."""

import json
from typing import Any

from steps.runbooks.reap.dead_letters import LABEL

GIVEN = {"cluster": "demo", "dry-run": True, "budget": 30.0, "part": 0.00001}
DEFAULTS = {"fault": "crash", "dry-run": "false"}
ARGUMENTS = {"cluster": "demo", "dry-run": "true", "budget": "30", "part": "0.00001", "fault": "crash"}


def letter(name: str = "undelivered-1", **data: str) -> dict[str, Any]:
    meta = {"name": name, "labels": {LABEL: "webhook"}}
    entries = {"template": "t", "workflow": "t-key", "parameters": json.dumps(GIVEN), "defaults": json.dumps(DEFAULTS)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": {**entries, **data}}


def run(name: str = "t-key", template: str = "t", **changed: str) -> dict[str, Any]:
    parameters = [{"name": key, "value": value} for key, value in {**ARGUMENTS, **changed}.items()]
    spec = {"workflowTemplateRef": {"name": template}, "arguments": {"parameters": parameters}}
    return {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": name}, "spec": spec}
