"""Expansion of a step with `withParam` into one step per item, modelled on Argo's expandStep.

The outputs of the expanded steps are not aggregated, so later steps cannot refer to them.
"""

from __future__ import annotations

import json
from typing import Any

from steps.kube.client import Object
from tiphys.local.engine.functions import to_text
from tiphys.local.engine.model import SpecError
from tiphys.local.engine.scope import Variables
from tiphys.local.engine.substitute import substitute


def expand(step: Object, scope: Variables) -> list[tuple[Object, Variables]]:
    """Expand a step into one step per `withParam` item, and return each step with its variables.

    A step without `withParam` is returned unchanged. A step whose `withParam` list is empty is also returned unchanged,
    and the caller must skip it.

    Raises:
        SpecError: The value of `withParam` is not a JSON list.
    """
    if "withParam" not in step:
        return [(step, scope)]
    text = substitute(step["withParam"], scope)
    try:
        items = json.loads(text)
    except ValueError:
        items = None
    if not isinstance(items, list):
        raise SpecError(f"withParam value could not be parsed as a JSON list: {text.strip()}")
    return [_for_item(step, scope, index, item) for index, item in enumerate(items)] or [(step, scope)]


def _for_item(step: Object, scope: Variables, index: int, item: Any) -> tuple[Object, Variables]:
    variables = {**scope, "item": to_text(item)}
    label = to_text(item)
    if isinstance(item, dict):
        variables |= {f"item.{key}": to_text(value) for key, value in item.items()}
        label = ",".join(sorted(f"{key}:{to_text(value)}" for key, value in item.items()))
    name = f"{step['name']}({index}:{label.replace('(', '').replace(')', '')})"
    return {**{key: value for key, value in step.items() if key != "withParam"}, "name": name}, variables
