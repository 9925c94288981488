"""The variables available in templates, which come from the workflow, template inputs and earlier steps."""

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any

from steps.clients.kube.api import Object
from steps.core.timestamps import require_time
from tiphys.local.engine.model import SCHEDULED_TIME, SpecError, any_int, fulfilled, text_of
from tiphys.local.engine.spec import Lookup, from_config_map
from tiphys.local.engine.substitute import UnresolvedError, substitute

Variables = dict[str, Any]
"""Variable values by name.

A parameter is a string and an artifact is a dict. The output of a skipped step is None if it has no default.
"""

_PURE = re.compile(r"^\{\{\s*([^{}=][^{}]*?)\s*\}\}$")


def workflow_variables(
    workflow: Object, spec: Object, values: Mapping[str, tuple[str, bool]], now: datetime
) -> Variables:
    """Return the ``workflow.*`` variables, except for ``workflow.status`` and ``workflow.failures``.

    Parameter values from the template can refer to variables such as ``{{workflow.name}}``. Values submitted by the
    caller are treated as literal text.
    """
    meta = workflow["metadata"]
    created = require_time(meta["creationTimestamp"])
    started = (workflow.get("status") or {}).get("startedAt")
    variables: Variables = {
        "workflow.name": meta["name"],
        "workflow.namespace": meta.get("namespace", ""),
        "workflow.mainEntrypoint": spec["entrypoint"],
        "workflow.serviceAccountName": spec.get("serviceAccountName", ""),
        "workflow.uid": meta["uid"],
        "workflow.creationTimestamp": meta["creationTimestamp"],
        "workflow.creationTimestamp.s": str(int(created.timestamp())),
        "workflow.creationTimestamp.RFC3339": meta["creationTimestamp"],
        "workflow.duration": f"{max(0.0, (now - require_time(started)).total_seconds()) if started else 0:f}",
    }
    if "priority" in spec:
        variables["workflow.priority"] = str(any_int(spec["priority"], "spec.priority"))
    for part in ("labels", "annotations"):
        entries = meta.get(part) or {}
        json_text = json.dumps(entries, separators=(",", ":"), ensure_ascii=False)
        variables[f"workflow.{part}"] = variables[f"workflow.{part}.json"] = json_text
        variables.update({f"workflow.{part}.{key}": str(value) for key, value in entries.items()})
    if scheduled := (meta.get("annotations") or {}).get(SCHEDULED_TIME):
        variables["workflow.scheduledTime"] = scheduled
    metadata_variables = dict(variables)
    parameters = {
        key: substitute(text, metadata_variables) if from_author else text
        for key, (text, from_author) in values.items()
    }
    items = [{"name": key, "value": text} for key, text in parameters.items()]
    json_text = json.dumps(items, separators=(",", ":"), ensure_ascii=False)
    variables["workflow.parameters"] = variables["workflow.parameters.json"] = json_text
    variables.update({f"workflow.parameters.{key}": text for key, text in parameters.items()})
    for item in ((workflow.get("status") or {}).get("outputs") or {}).get("parameters") or []:
        if "value" in item:
            variables[f"workflow.outputs.parameters.{item['name']}"] = item["value"]
    for item in ((workflow.get("status") or {}).get("outputs") or {}).get("artifacts") or []:
        variables[f"workflow.outputs.artifacts.{item['name']}"] = item
    return variables


def template_variables(template: Object, inputs: Object) -> Variables:
    """Return the ``inputs.*`` and ``outputs.*`` variables of `template`."""
    variables: Variables = {}
    for item in inputs.get("parameters") or []:
        variables[f"inputs.parameters.{item['name']}"] = item["value"]
    variables["inputs.parameters"] = json.dumps(inputs.get("parameters") or [], separators=(",", ":"))
    for item in inputs.get("artifacts") or []:
        variables[f"inputs.artifacts.{item['name']}"] = item
        if "path" in item:
            variables[f"inputs.artifacts.{item['name']}.path"] = item["path"]
    for item in (template.get("inputs") or {}).get("artifacts") or []:
        # Define `inputs.artifacts.NAME.path` even for an optional artifact that was not supplied.
        variables.setdefault(f"inputs.artifacts.{item['name']}.path", item.get("path", ""))
    outputs = template.get("outputs") or {}
    for item in outputs.get("parameters") or []:
        if path := (item.get("valueFrom") or {}).get("path"):
            variables[f"outputs.parameters.{item['name']}.path"] = path
    for item in outputs.get("artifacts") or []:
        if "path" in item:
            variables[f"outputs.artifacts.{item['name']}.path"] = item["path"]
    return variables


def step_variables(name: str, node: Object, template: Object | None) -> Variables:
    """Return the ``steps.<name>.*`` variables of a finished step.

    Args:
        node: The node that holds the step's result.
        template: The step's template, which provides the default outputs if the step was skipped.
    """
    prefix = f"steps.{name}"
    outputs = node.get("outputs") or {}
    node_fields: Variables = {
        f"{prefix}.id": node["id"],
        f"{prefix}.status": node["phase"],
        f"{prefix}.startedAt": node.get("startedAt"),
        f"{prefix}.finishedAt": node.get("finishedAt"),
        f"{prefix}.ip": node.get("podIP"),
        f"{prefix}.hostNodeName": node.get("hostNodeName"),
        f"{prefix}.exitCode": outputs.get("exitCode"),
    }
    variables: Variables = {key: value for key, value in node_fields.items() if value is not None}
    for item in outputs.get("parameters") or []:
        if "value" in item:
            variables[f"{prefix}.outputs.parameters.{item['name']}"] = item["value"]
    for item in outputs.get("artifacts") or []:
        variables[f"{prefix}.outputs.artifacts.{item['name']}"] = item
    if node["phase"] in ("Skipped", "Omitted") and template is not None:
        declared = template.get("outputs") or {}
        for item in declared.get("parameters") or []:
            default = (item.get("valueFrom") or {}).get("default")
            variables[f"{prefix}.outputs.parameters.{item['name']}"] = None if default is None else text_of(default)
        for item in declared.get("artifacts") or []:
            variables[f"{prefix}.outputs.artifacts.{item['name']}"] = {}
    return variables


def reference(text: str) -> str | None:
    """Return the variable name if `text` consists of a single ``{{variable}}`` reference, or None otherwise."""
    match = _PURE.match(text)
    return match.group(1) if match else None


def resolve_arguments(arguments: Object | None, variables: Mapping[str, Any]) -> Object:
    """Return a step's arguments with all variables substituted.

    A skipped step's output is unset unless it has a default. An argument that consists only of a reference to such an
    output is omitted. As in Argo, the input's default then applies.

    Raises:
        UnresolvedError: A variable cannot be resolved, or an argument uses valueFrom.
    """
    parameters = []
    for item in (arguments or {}).get("parameters") or []:
        value = item.get("value")
        if isinstance(value, str) and (name := reference(value)) in variables and variables[name or ""] is None:
            continue
        if value is not None:
            parameters.append({"name": item["name"], "value": substitute(text_of(value), variables)})
        elif "valueFrom" in item:
            raise UnresolvedError(f"arguments.parameters.{item['name']}.valueFrom: not supported in a step's arguments")
    artifacts = []
    for item in (arguments or {}).get("artifacts") or []:
        if "from" not in item:
            artifacts.append(substitute(item, variables))
            continue
        artifact = variables.get(reference(item["from"]) or item["from"])
        if isinstance(artifact, dict) and artifact:
            location = {key: artifact[key] for key in ("s3", "archive") if key in artifact}
            artifacts.append({"name": item["name"], **location})
        elif not item.get("optional"):
            artifacts.append({"name": item["name"], "missing": item["from"]})
    return {"parameters": parameters, "artifacts": artifacts}


def bind(template: Object, arguments: Object, variables: Mapping[str, Any], lookup: Lookup | None = None) -> Object:
    """Return a node's inputs, taking each value from `arguments`, a ConfigMap or the input's default.

    Raises:
        SpecError: A required input has neither an argument nor a default.
        UnresolvedError: A default refers to an unknown variable.
    """
    declared = template.get("inputs") or {}
    supplied = {item["name"]: item for item in arguments.get("parameters") or []}
    parameters = []
    for item in declared.get("parameters") or []:
        declaration = _declaration(item, variables)
        if item["name"] in supplied:
            value = supplied[item["name"]]["value"]
        elif lookup and (selector := (item.get("valueFrom") or {}).get("configMapKeyRef")):
            value = from_config_map(selector, item["valueFrom"], lookup)
        else:
            default = item.get("value", item.get("default"))
            if default is None:
                raise SpecError(f"inputs.parameters.{item['name']} was not supplied")
            value = substitute(text_of(default), variables)
        parameters.append({**declaration, "value": value})
    locations = {item["name"]: item for item in arguments.get("artifacts") or []}
    artifacts = []
    for item in declared.get("artifacts") or []:
        location = {**substitute(item, variables), **locations.get(item["name"], {})}
        if "s3" in location:
            artifacts.append(location)
        elif not item.get("optional"):
            reason = f": unable to resolve {location['missing']}" if "missing" in location else ""
            raise SpecError(f"inputs.artifacts.{item['name']} was not supplied{reason}")
    inputs: Object = {}
    if parameters:
        inputs["parameters"] = parameters
    if artifacts:
        inputs["artifacts"] = artifacts
    return inputs


def _declaration(parameter: Object, variables: Mapping[str, Any]) -> Object:
    """Return the fields of an input parameter that its node shows."""
    shown = ("name", "default", "enum", "description")
    declaration: Object = {key: parameter[key] for key in shown if key in parameter}
    if "description" in declaration:
        # Argo substitutes the whole template, and leaves the tags that it cannot resolve (`SubstituteParams`).
        with suppress(UnresolvedError):
            declaration["description"] = substitute(declaration["description"], variables)
    return declaration


def retry_variables(attempts: list[Object]) -> Variables:
    """Compute `retries` and ``lastRetry.*`` from the attempts so far, for use in ``retryStrategy.expression``."""
    last = attempts[-1]
    has_ended = fulfilled(last) and last.get("finishedAt") and last.get("startedAt")
    seconds = (require_time(last["finishedAt"]) - require_time(last["startedAt"])).total_seconds() if has_ended else 0.0
    return {
        "retries": str(len(attempts) - 1),
        "lastRetry.exitCode": (last.get("outputs") or {}).get("exitCode", "-1"),
        "lastRetry.status": last["phase"],
        "lastRetry.duration": f"{seconds:g}",
        "lastRetry.message": last.get("message", ""),
    }
