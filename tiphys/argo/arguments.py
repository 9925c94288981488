"""Validates parameter values and builds the Workflow to submit.

Argo does not check enums if a template is submitted by reference, and it detects missing values only at run time.
"""

from collections.abc import Mapping
from typing import Any

from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import CRON_LABEL
from steps.core.runbook import priority_of
from steps.core.substitution import substitution_problem
from tiphys.suggest import did_you_mean
lazy from steps.core.parameters import Parameter
lazy from tiphys.argo.rules import describe_values, value_error


def errors_by_rules(template: dict[str, Any], values: dict[str, str], rules: Mapping[str, Parameter]) -> list[str]:
    """Normalize `values` in place, and return an error for each value that violates its type, range or pattern.

    Args:
        template: The WorkflowTemplate manifest.
        values: Values as the user typed them. The caller must submit them in their normalized form, because templates
            use some values directly in mutex names and `when` conditions.
        rules: The result of :func:`tiphys.argo.rules.rules_by_parameter`.
    """
    name = name_of(template)
    errors = [f"{name} has no parameter {key!r}{_hint(key, list(rules))}" for key in values if key not in rules]
    for key, rule in rules.items():
        if key in values:
            values[key] = rule.normalize(values[key])
            if reason := value_error(rule, values[key]):
                shown = values[key] if len(values[key]) <= 60 else f"{values[key][:60]}..."
                errors.append(f"{key}={shown} {reason}")
        elif rule.default is None:
            example = "|".join(filter(None, rule.enum)) or "..."
            about = rule.help if rule.enum else " - ".join(filter(None, (rule.help.rstrip("."), describe_values(rule))))
            errors.append(
                f"{key} is missing and has no default; add -p {key}={example}{f' ({about})' if about else ''}"
            )
    return errors


def parameter_errors(template: dict[str, Any], values: Mapping[str, str]) -> list[str]:
    """Return one message for each unknown, invalid or missing parameter of a WorkflowTemplate."""
    name = name_of(template)
    parameters = {p["name"]: p for p in declared(template)}
    errors = []
    for key, value in values.items():
        if key not in parameters:
            errors.append(f"{name} has no parameter {key!r}{_hint(key, list(parameters))}")
            continue
        allowed = [str(item) for item in parameters[key].get("enum") or [] if item]
        if allowed and value not in allowed and value != parameters[key].get("value"):
            errors.append(f"{key}={value} is not one of: {', '.join(allowed)}{did_you_mean(value, allowed)}")
        elif problem := substitution_problem(value):
            errors.append(f"{key} {problem}")
    for key, parameter in parameters.items():
        if key not in values and "value" not in parameter and "valueFrom" not in parameter:
            errors.append(f"{key} is missing and has no default; add -p {key}=...")
    return errors


def declared(template: dict[str, Any]) -> list[dict[str, Any]]:
    """Return a template's workflow-level parameters."""
    parameters: list[dict[str, Any]] = (template["spec"].get("arguments") or {}).get("parameters") or []
    return parameters


def workflow(
    template: str, values: Mapping[str, str], *, name: str | None = None, labels: Mapping[str, str] | None = None
) -> dict[str, Any]:
    """Return a Workflow that runs a template with the given values. Without `name`, the name is generated."""
    meta = {"name": name} if name else {"generateName": f"{template}-"}
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {**meta, "labels": dict(labels or {})},
        "spec": {
            "workflowTemplateRef": {"name": template},
            **priority_of(template),
            "arguments": {"parameters": [{"name": key, "value": value} for key, value in values.items()]},
        },
    }


def scheduled(
    schedule: dict[str, Any],
    values: Mapping[str, str],
    *,
    name: str | None = None,
    labels: Mapping[str, str] | None = None,
) -> dict[str, Any]:
    """Return the Workflow that a CronWorkflow would create, with `values` overriding its parameters."""
    schedule_name = name_of(schedule)
    spec = dict(schedule["spec"]["workflowSpec"])
    if values:
        arguments = spec.get("arguments") or {}
        unchanged = [parameter for parameter in arguments.get("parameters") or [] if parameter["name"] not in values]
        replaced = [{"name": key, "value": value} for key, value in values.items()]
        spec["arguments"] = {**arguments, "parameters": unchanged + replaced}
    meta = {"name": name} if name else {"generateName": f"{schedule_name}-"}
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {**meta, "labels": {**(labels or {}), CRON_LABEL: schedule_name}},
        "spec": spec,
    }


def _hint(name: str, names: list[str]) -> str:
    return did_you_mean(name, names) or f"; it has: {', '.join(names) or 'none'}"
