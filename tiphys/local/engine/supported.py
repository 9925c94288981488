"""The workflow fields that the engine supports or ignores, and a check that reports all other fields by path."""

import json
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.engine.substitute import references

IGNORED = {
    "archiveLogs",
    "artifactGC",
    "automountServiceAccountToken",
    "executor",
    "imagePullPolicy",
    "imagePullSecrets",
    "metrics",
    "podGC",
    "podPriorityClassName",
    "priorityClassName",
    "resources",
    "securityContext",
    "volumeClaimGC",
}
"""Fields that are ignored wherever they appear, because they have no effect on a single host without containers."""

ANY: Any = object()
"""Schema marker for a field that accepts any value."""

NAME: Any = object()
"""Schema marker for a required string."""

TEXT: Any = object()
"""Schema marker for an optional string."""

NUMBER: Any = object()
"""Schema marker for an optional integer."""

_METADATA = {"labels": ANY, "annotations": ANY}
_SEMAPHORE = {"configMapKeyRef": {"name": NAME, "key": NAME}, "namespace": ANY}
_LOCKS = {"mutexes": [{"name": NAME, "namespace": ANY}], "semaphores": [_SEMAPHORE]}
_ARTIFACT = {
    "name": NAME,
    "path": TEXT,
    "from": TEXT,
    "optional": ANY,
    "globalName": TEXT,
    "mode": ANY,
    "s3": {"key": ANY, "bucket": ANY},
    "archive": {"none": ANY},
}
_VALUE_FROM = {"configMapKeyRef": {"name": NAME, "key": NAME}, "default": ANY}
_ARGUMENT = {"name": NAME, "value": ANY, "valueFrom": _VALUE_FROM, "enum": ANY, "description": ANY, "default": ANY}
_ARGUMENTS = {"parameters": [_ARGUMENT], "artifacts": [_ARTIFACT]}
_OUTPUT = {
    "name": NAME,
    "globalName": TEXT,
    "description": ANY,
    "default": ANY,
    "value": ANY,
    "valueFrom": {"path": TEXT, "default": ANY, "supplied": ANY, "parameter": TEXT, "expression": TEXT},
}
_RETRY = {
    "limit": ANY,
    "retryPolicy": TEXT,
    "expression": TEXT,
    "backoff": {"duration": ANY, "factor": ANY, "maxDuration": ANY, "cap": ANY},
}
_TEMPLATE_REF = {"name": NAME, "template": NAME, "clusterScope": ANY}
_STEP = {
    "name": NAME,
    "template": TEXT,
    "templateRef": _TEMPLATE_REF,
    "arguments": _ARGUMENTS,
    "when": ANY,
    "withParam": TEXT,
    "continueOn": {"failed": ANY, "error": ANY},
}
_CONTAINER = {
    "name": ANY,
    "image": ANY,
    "command": ANY,
    "args": ANY,
    "env": ANY,
    "envFrom": ANY,
    "volumeMounts": ANY,
    "workingDir": ANY,
    "ports": ANY,
    "lifecycle": {"preStop": ANY},
    "readinessProbe": ANY,
    "livenessProbe": ANY,
    "startupProbe": ANY,
    "terminationMessagePath": ANY,
    "terminationMessagePolicy": ANY,
}
_TEMPLATE = {
    "name": NAME,
    "inputs": {"parameters": [_ARGUMENT], "artifacts": [_ARTIFACT]},
    "outputs": {"parameters": [_OUTPUT], "artifacts": [_ARTIFACT]},
    "container": _CONTAINER,
    "steps": [[_STEP]],
    "suspend": {"duration": ANY},
    "metadata": _METADATA,
    "retryStrategy": _RETRY,
    "activeDeadlineSeconds": ANY,
    "timeout": ANY,
    "parallelism": ANY,
    "synchronization": _LOCKS,
    "volumes": ANY,
    "nodeSelector": ANY,
    "affinity": ANY,
    "tolerations": ANY,
    "serviceAccountName": ANY,
    "podSpecPatch": TEXT,
}
_SPEC = {
    "workflowTemplateRef": {"name": NAME, "clusterScope": ANY},
    "entrypoint": TEXT,
    "arguments": _ARGUMENTS,
    "templates": [_TEMPLATE],
    "templateDefaults": {**_TEMPLATE, "name": ANY},
    "serviceAccountName": ANY,
    "onExit": TEXT,
    "hooks": {
        "exit": {"template": TEXT, "templateRef": _TEMPLATE_REF, "arguments": _ARGUMENTS},
        "notify": {"template": NAME, "expression": NAME},
        "auto-repair": {"template": NAME, "expression": NAME},
    },
    "activeDeadlineSeconds": ANY,
    "parallelism": ANY,
    "priority": ANY,
    "synchronization": _LOCKS,
    "volumes": ANY,
    "podSpecPatch": TEXT,
    "nodeSelector": ANY,
    "affinity": ANY,
    "tolerations": ANY,
    "shutdown": TEXT,
    "suspend": ANY,
    "workflowMetadata": {**_METADATA, "labelsFrom": ANY},
    "podMetadata": _METADATA,
    "ttlStrategy": {"secondsAfterCompletion": ANY, "secondsAfterSuccess": ANY, "secondsAfterFailure": ANY},
    "artifactRepositoryRef": {"configMap": ANY, "key": ANY},
}
_CRON = {
    "schedules": [TEXT],
    "timezone": TEXT,
    "startingDeadlineSeconds": NUMBER,
    "concurrencyPolicy": TEXT,
    "when": TEXT,
    "suspend": ANY,
    "successfulJobsHistoryLimit": NUMBER,
    "failedJobsHistoryLimit": NUMBER,
    "workflowSpec": _SPEC,
    "workflowMetadata": {**_METADATA, "finalizers": None},
}
_KINDS = ("container", "steps", "suspend")
_CONTAINERS, _ARGO = ("initContainers", "containers"), ("init", "wait")
_REASON = "not supported by the local engine"


def without_nulls(value: Any) -> Any:
    """Return a JSON value without its null fields, which Kubernetes treats as absent."""
    if isinstance(value, dict):
        return {key: without_nulls(item) for key, item in value.items() if item is not None}
    return [without_nulls(item) for item in value] if isinstance(value, list) else value


def _check_fields(value: Any, schema: Any, path: str) -> list[str]:  # noqa: C901
    """Return an error message for each field of `value` that does not conform to `schema`."""
    if schema is NAME:
        return [] if isinstance(value, str) and value else [f"{path}: expected a string, found {value!r}"]
    if schema is ANY or value is None:
        return []
    if schema is TEXT:
        return [] if isinstance(value, str) else [f"{path}: expected a string, found {value!r}"]
    if schema is NUMBER:
        is_integer = isinstance(value, int) and not isinstance(value, bool)
        return [] if is_integer else [f"{path}: expected an integer, found {value!r}"]
    if isinstance(schema, list):
        if not isinstance(value, list):
            return [f"{path}: expected a list, found {type(value).__name__}"]
        if None in value:
            return [f"{path}[{value.index(None)}]: must not be null"]
        return [
            error for index, item in enumerate(value) for error in _check_fields(item, schema[0], f"{path}[{index}]")
        ]
    if not isinstance(value, dict):
        return [f"{path}: expected a map, found {type(value).__name__}"]
    errors = [f"{path}.{key}: missing" for key, kind in schema.items() if kind is NAME and value.get(key) is None]
    if schema is _SEMAPHORE and not value.get("configMapKeyRef"):
        errors.append(f"{path}.configMapKeyRef: missing")
    for key, item in value.items():
        if key in IGNORED:
            continue
        if schema.get(key) is None:
            errors.append(f"{path}.{key}: {_REASON}")
        else:
            errors += _check_fields(item, schema[key], f"{path}.{key}")
    return errors


def check_spec(spec: Object, path: str = "spec", complete: bool = True) -> list[str]:
    """Return an error message, prefixed with the field path, for each invalid or unsupported field in a spec.

    Args:
        spec: Spec of a Workflow or WorkflowTemplate.
        path: Prefix for the field paths in the messages.
        complete: Whether the spec must define its own templates.
    """
    errors = _check_fields(spec, _SPEC, path)
    spec = without_nulls(spec)
    if errors:
        return errors
    errors += _check_patch(spec.get("podSpecPatch"), f"{path}.podSpecPatch")
    if complete and not spec.get("templates"):
        errors.append(f"{path}.templates: at least one template is required")
    names: set[str] = set()
    for index, template in enumerate(spec.get("templates") or []):
        template_path = f"{path}.templates[{index}]"
        if template["name"] in names:
            errors.append(f"{template_path}.name: duplicate template name {template['name']!r}")
        names.add(template["name"])
        errors += _check_template(template, template_path)
        errors += _check_patch(template.get("podSpecPatch"), f"{template_path}.podSpecPatch")
    return errors


def _check_patch(patch: str | None, path: str) -> list[str]:
    """Check that a podSpecPatch changes only Argo's init and wait containers, which do not exist locally."""
    if patch is None:
        return []
    try:
        changes = json.loads(patch).items()
        others = {key for key, _ in changes if key not in _CONTAINERS}
        items = [item for key, listed in changes if key in _CONTAINERS for item in listed]
        others |= {item["name"] for item in items if item["name"] not in _ARGO}
    except (ValueError, TypeError, AttributeError, KeyError) as error:
        return [f"{path}: expected JSON with lists of named containers: {error!r}"]
    return [
        (f"{path}: cannot patch {name}; the local engine accepts patches only for Argo's init and wait containers")
        for name in sorted(others)
    ]


def _check_template(template: Object, path: str) -> list[str]:  # noqa: C901
    kinds = [kind for kind in _KINDS if kind in template]
    errors = []
    if len(kinds) != 1:
        errors.append(f"{path}: expected exactly one of {', '.join(_KINDS)}, found {', '.join(kinds) or 'none'}")
        return errors
    if kinds[0] != "container":
        errors += [
            (f"{path}.{field}: allowed only in container templates") for field in ("timeout",) if field in template
        ]
    outputs = template.get("outputs") or {}
    for index, item in enumerate(outputs.get("artifacts") or []):
        artifact_path = f"{path}.outputs.artifacts[{index}]"
        if "from" in item:
            continue
        if "path" not in item:
            errors.append(f"{artifact_path}.path: missing")
        if "none" not in (item.get("archive") or {}):
            errors.append(
                f"{artifact_path}.archive: must be set to none: {{}}, because Argo's default (tar.gz) is {_REASON}"
            )
    for index, item in enumerate(outputs.get("parameters") or []):
        if not isinstance(item.get("valueFrom"), dict):
            errors.append(f"{path}.outputs.parameters[{index}].valueFrom: missing")
    for group, steps in enumerate(template.get("steps") or []):
        for index, step in enumerate(steps):
            if bool(step.get("template")) == bool(step.get("templateRef")):
                errors.append(f"{path}.steps[{group}][{index}]: expected exactly one of template and templateRef")
            if "withParam" in step and "when" in step:
                errors.append(f"{path}.steps[{group}][{index}].when: together with withParam, it is {_REASON}")
    for name in references(template.get("steps")):
        if name.endswith(".outputs.result"):
            errors.append(f"{path}.steps: {{{{{name}}}}} is {_REASON}; write the value to an output parameter instead")
    return errors


def check(manifest: Object) -> list[str]:
    """Return an error message for each unsupported field in a Workflow, WorkflowTemplate or CronWorkflow.

    Each message starts with the field's path, as in ``spec.templates[2].dag: not supported by the local engine``. For
    other kinds, the list is empty.
    """
    kind, spec = manifest.get("kind"), manifest.get("spec") or {}
    if kind in ("Workflow", "WorkflowTemplate", "ClusterWorkflowTemplate"):
        return check_spec(spec, "spec", complete="workflowTemplateRef" not in spec)
    if kind == "CronWorkflow":
        errors = _check_fields({key: value for key, value in spec.items() if key != "workflowSpec"}, _CRON, "spec")
        workflow_spec = spec.get("workflowSpec") or {}
        return errors + check_spec(
            workflow_spec, "spec.workflowSpec", complete="workflowTemplateRef" not in workflow_spec
        )
    return []
