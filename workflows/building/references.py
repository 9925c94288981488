"""Reads and rewrites a template's references to its steps, such as ``{{steps.plan.outputs.parameters.go}}``."""

import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from hera.workflows.models import Template, WorkflowStep

from workflows.building.graph import calls_of, steps_of

# Argo replaces tags in all other fields of a call. Dependencies name only DAG tasks, which are never renamed.
_WITHOUT_REFERENCES = frozenset({"name", "continue_on", "depends", "dependencies"})
_SCOPE = r"(?P<tag>\{\{steps(?=\.[\w-]+\.))|\b(?:steps|tasks)"
# An expression can use brackets, quotes and `?.` instead of a dot, and needs brackets for a name with a hyphen.
_OUTPUT = r"""\W+outputs\W+(?P<kind>parameters|artifacts)(?:[?.\['"\\]+(?P<name>[\w-]+))?"""
_REFERENCE = re.compile(rf"(?:{_SCOPE})(?=\W+(?P<step>[\w-]+)(?:{_OUTPUT})?)")


class Reference(NamedTuple):
    """`kind` is `parameters`, `artifacts`, or empty for a value such as the status. `tag` is empty in an expression."""

    step: str
    kind: str
    name: str
    tag: str


def references_to(parent: Template, step: str | None) -> set[Reference]:
    matches = [match for holder, key in _texts(parent) for match in _REFERENCE.finditer(holder[key])]
    return {Reference(**match.groupdict(default="")) for match in matches if match["step"] == step}


def rename_step(parent: Template, step: WorkflowStep, name: str) -> None:
    """Rename a step, and so its node in the Argo UI, unless that could break a custom runbook."""
    # An expression has several ways to name a step, and not all of them allow a hyphen.
    is_in_expression = any(not each.tag for each in references_to(parent, step.name))
    is_taken = any(each.name == name for each in steps_of(parent))
    if is_in_expression or is_taken:
        return
    for holder, key in _texts(parent):
        holder[key] = holder[key].replace(f"{{{{steps.{step.name}.", f"{{{{steps.{name}.")
    step.name = name


def _texts(parent: Template) -> Iterator[tuple[Any, str | int]]:
    """Yield each text that can refer to a step of `parent`, as the list or dictionary that holds it and its key."""
    yield from _texts_in([parent.outputs])
    for call in calls_of(parent):
        yield from _texts_in(vars(call), skipped=_WITHOUT_REFERENCES)


def _texts_in(holder: Any, skipped: frozenset[str] = frozenset()) -> Iterator[tuple[Any, str | int]]:
    for key in range(len(holder)) if isinstance(holder, list) else holder.keys() - skipped:
        if isinstance(value := holder[key], str):
            yield holder, key
        elif isinstance(value, list | dict):
            yield from _texts_in(value)
        elif hasattr(value, "model_fields_set"):
            yield from _texts_in(vars(value))
