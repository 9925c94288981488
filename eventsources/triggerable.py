"""The runbooks and parameters that external callers may use. EventSources and Sensors share this list.

Each runbook's declaration lists them. Their order and defaults come from the WorkflowTemplates.
Types and patterns come from the step options.
"""

import dataclasses
import functools
import importlib
import pkgutil
from dataclasses import dataclass
from typing import Any

from hera.workflows import WorkflowTemplate

import workflows
from steps.cli import template_options
from steps.cluster.model.labels import INTERNAL_LABEL
from steps.core.parameters import Parameter, Text
from steps.core.runbook import declarations

TARGETS = ("cluster", "namespace", "backup")
"""Parameters that an event must always set, even if the template has a default for them."""


NARROWED: dict[str, dict[str, Text]] = {
    name: dict(each.narrowed) for name, each in declarations().items() if each.narrowed
}
"""Parameters that accept fewer values from a webhook than in a manual run, by template."""


@dataclass(frozen=True)
class Runbook:
    """A WorkflowTemplate that external callers may start.

    Attributes:
        name: Name of both the WorkflowTemplate and its endpoint.
        parameters: Allowed parameters, in the order of the template's ``spec.arguments.parameters``.
    """

    name: str
    parameters: tuple[Parameter, ...]


@functools.cache
def _listed() -> dict[str, dict[str, Any]]:
    """Return the manifests of the WorkflowTemplates that are not internal, by name."""
    manifests = {}
    for module in pkgutil.iter_modules(workflows.__path__):
        build = getattr(importlib.import_module(f"workflows.{module.name}"), "build", None)
        template = build() if build else None
        if isinstance(template, WorkflowTemplate) and (template.labels or {}).get(INTERNAL_LABEL) != "true":
            manifests[str(template.name)] = template.to_dict()
    return manifests


@functools.cache
def triggerable() -> tuple[Runbook, ...]:
    """Return the runbooks that external callers may start, sorted by name."""
    return tuple(runbook_of(_listed()[name]) for name, each in declarations().items() if each.webhook is not None)


def withheld(template: dict[str, Any]) -> frozenset[str]:
    """Return the parameters of a WorkflowTemplate manifest that its declaration omits from the `webhook` list."""
    declaration = declarations().get(template["metadata"]["name"])
    if declaration is None or declaration.webhook is None:
        return frozenset()
    names = (argument["name"] for argument in template["spec"].get("arguments", {}).get("parameters") or [])
    return frozenset(names).difference(declaration.webhook)


def runbook_of(template: dict[str, Any]) -> Runbook:
    """Return the runbook for a WorkflowTemplate manifest, with only the parameters that external callers may set."""
    options = template_options(template)
    closed = withheld(template)
    narrowed = NARROWED.get(template["metadata"]["name"], {})
    parameters = []
    for argument in template["spec"].get("arguments", {}).get("parameters") or []:
        if argument["name"] in closed:
            continue
        name, enum = argument["name"], tuple(argument.get("enum") or ())
        parameter = options.get(name) or Parameter(name, "", None, enum, "enum" if enum else "text")
        kind = parameter.kind if parameter.kind != "text" or not enum else "enum"
        parameter = dataclasses.replace(parameter, text=narrowed.get(name, parameter.text))
        default = None if name in TARGETS else argument.get("value")
        parameters.append(dataclasses.replace(parameter, default=default, enum=enum or parameter.enum, kind=kind))
    return Runbook(template["metadata"]["name"], tuple(parameters))
