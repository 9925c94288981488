"""Resolution of a Workflow's effective spec, its parameter values and its template references."""

from collections.abc import Callable, Mapping
from typing import Any, cast

from steps.clients.kube.api import Object
from tiphys.local.engine.model import SpecError, merged, text_of
from tiphys.local.engine.supported import check_spec, without_nulls

Lookup = Callable[[str, str], Object | None]
"""Function that finds a WorkflowTemplate, ClusterWorkflowTemplate or ConfigMap by kind and name."""


def execution_spec(workflow: Object, lookup: Lookup) -> Object:
    """Return the effective spec, in which the Workflow's own fields override those of the referenced template.

    As in Argo, a submitted parameter replaces the template's entire parameter definition, including its enum.

    Raises:
        SpecError: The template does not exist, or a field is not supported.
    """
    spec: Object = workflow.get("spec") or {}
    errors = check_spec(spec, "spec", complete="workflowTemplateRef" not in spec)
    if reference := spec.get("workflowTemplateRef"):
        template = find_template(reference, lookup)
        errors += check_spec(template, f"WorkflowTemplate {reference['name']}: spec")
        overrides = {key: value for key, value in spec.items() if key not in ("workflowTemplateRef", "arguments")}
        effective = merged(template, {key: value for key, value in overrides.items() if key != "templates"})
        effective["templates"] = _merge_by_name(template.get("templates"), overrides.get("templates"))
        effective["arguments"] = merge_arguments(template.get("arguments"), spec.get("arguments"))
        spec = effective
    if errors:
        raise SpecError("; ".join(errors))
    spec = cast(Object, without_nulls(spec))
    names = [template["name"] for template in spec.get("templates") or []]
    if not spec.get("entrypoint"):
        raise SpecError("spec.entrypoint: missing; set it to the name of the first template to run")
    if spec["entrypoint"] not in names:
        raise SpecError(
            f"spec.entrypoint: template {spec['entrypoint']!r} not found; the templates are {', '.join(names)}"
        )
    return spec


def find_template(reference: Object, lookup: Lookup) -> Object:
    """Return the spec of the referenced WorkflowTemplate. Raise SpecError if the template does not exist."""
    kind = "ClusterWorkflowTemplate" if reference.get("clusterScope") else "WorkflowTemplate"
    template = lookup(kind, reference["name"])
    if template is None:
        raise SpecError(f"{kind} {reference['name']!r} not found. Apply it before submitting the workflow.")
    spec: Object = template.get("spec") or {}
    return spec


def _merge_by_name(base: list[Object] | None, overrides: list[Object] | None) -> list[Object]:
    items = {item["name"]: item for item in base or []}
    items.update({item["name"]: item for item in overrides or []})
    return list(items.values())


def merge_arguments(base: Object | None, overrides: Object | None) -> Object:
    """Merge two sets of arguments by name. Items in `overrides` take precedence over those in `base`."""
    arguments = {}
    for part in ("parameters", "artifacts"):
        if items := _merge_by_name((base or {}).get(part), (overrides or {}).get(part)):
            arguments[part] = items
    return arguments


def parameter_values(spec: Object, submitted: Mapping[str, Any], lookup: Lookup) -> dict[str, tuple[str, bool]]:
    """Return a (value, flag) pair for each workflow parameter.

    The flag is true if the value came from the WorkflowTemplate, and false if the caller submitted it.

    Raises:
        SpecError: A parameter has no value.
    """
    submitted_names = {item["name"] for item in submitted.get("parameters") or []}
    values: dict[str, tuple[str, bool]] = {}
    missing = []
    for item in (spec.get("arguments") or {}).get("parameters") or []:
        name, from_template = item["name"], item["name"] not in submitted_names
        if item.get("value") is not None:
            values[name] = (text_of(item["value"]), from_template)
        elif reference := (item.get("valueFrom") or {}).get("configMapKeyRef"):
            values[name] = (from_config_map(reference, item["valueFrom"], lookup), False)
        else:
            missing.append(name)
    if missing:
        raise SpecError(
            f"spec.arguments.parameters: no value for {', '.join(missing)}. Provide one when submitting the workflow."
        )
    return values


def from_config_map(reference: Object, source: Object, lookup: Lookup) -> str:
    data = (lookup("ConfigMap", reference["name"]) or {}).get("data") or {}
    if reference["key"] in data:
        return text_of(data[reference["key"]])
    if "default" in source:
        return text_of(source["default"])
    raise SpecError(f"ConfigMap {reference['name']!r} has no key {reference['key']!r}")
