"""Renames a step of a built template, because the Argo UI labels each node with the name of its step."""

import re
from typing import Any

from hera.workflows.models import Template, WorkflowStep


def rename_step(parent: Template, step: WorkflowStep, name: str) -> None:
    """Rename a step and the tags that refer to it, unless that could break a custom runbook."""
    tag = f"{{{{steps.{step.name}."
    without_tags = parent.model_dump_json().replace(tag, "")
    # An expression has several ways to name a step, and not all of them allow a hyphen.
    is_in_expression = re.search(rf"steps[?.\['\"\\]+{step.name}(?![\w-])", without_tags)
    is_taken = any(each.name == name for group in parent.steps or [] for each in group.root)
    if is_in_expression or is_taken:
        return
    _replace(parent, tag, f"{{{{steps.{name}.")
    step.name = name


def _replace(value: Any, old: str, new: str) -> Any:
    """Replace text in all strings of a value. Models are changed in place."""
    if isinstance(value, str):
        return value.replace(old, new) if old in value else value
    if isinstance(value, list):
        return [_replace(item, old, new) for item in value]
    if isinstance(value, dict):
        return {key: _replace(item, old, new) for key, item in value.items()}
    if hasattr(value, "model_fields_set"):
        for field in list(value.model_fields_set):
            setattr(value, field, _replace(getattr(value, field), old, new))
    return value
