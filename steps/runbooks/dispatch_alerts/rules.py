"""The runbooks, parameters and values that an alert may be mapped to.

These are the rules that eventsources/triggerable.py defines for webhook callers. Steps cannot import that module, so
they read the rules from a ConfigMap that `tiphys render` generates.
"""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import asdict

from steps.core.parameters import Parameter, Text
from steps.core.substitution import substitution_problem

RULES = "tiphys-triggerable"
"""Name of the ConfigMap with one key for each runbook that an alert may start."""

_TEXT_FIELDS = ("name", "alphabet", "max_length", "first", "last", "form", "example")


def encode(parameters: Iterable[Parameter]) -> str:
    """Return a runbook's parameters as JSON, one per line."""
    lines = []
    for parameter in parameters:
        text = parameter.text and {field: getattr(parameter.text, field) for field in _TEXT_FIELDS}
        values = {**asdict(parameter), "help": None, "text": text}
        lines.append(json.dumps({key: value for key, value in values.items() if value not in (None, ())}) + "\n")
    return "".join(lines)


def decode(data: Mapping[str, str]) -> dict[str, dict[str, Parameter]]:
    """Parse the allowed parameters from ConfigMap data, keyed by runbook and then by parameter name."""
    return {
        runbook: {parameter.name: parameter for parameter in map(_parameter, lines.splitlines())}
        for runbook, lines in data.items()
    }


def _parameter(line: str) -> Parameter:
    values = json.loads(line)
    return Parameter(
        values["name"],
        "",
        values.get("default"),
        tuple(values.get("enum", ())),
        values["kind"],
        values.get("minimum"),
        values.get("maximum"),
        Text(**values["text"]) if "text" in values else None,
    )


def value_problem(parameter: Parameter, value: str) -> str:
    """Return why a normalized value is invalid, or an empty string. This mirrors `check_value` in filter.lua."""
    if value == "" and parameter.default == "":
        return ""
    if parameter.kind in ("integer", "number"):
        if not re.fullmatch("-?[0-9]{1,15}" + ("" if parameter.kind == "integer" else r"(\.[0-9]*)?"), value):
            return f"it is not a valid {parameter.kind}"
        if parameter.minimum is not None and float(value) < parameter.minimum:
            return f"it is less than {parameter.minimum}"
        if parameter.maximum is not None and float(value) > parameter.maximum:
            return f"it is more than {parameter.maximum}"
        return ""
    if parameter.enum:
        return "" if value in parameter.enum else f"it is not one of: {', '.join(filter(None, parameter.enum))}"
    if problem := substitution_problem(value):
        return f"it {problem}"
    if parameter.text:
        return parameter.text.problem(value)
    return "" if len(value) <= 1024 else "it is longer than 1024 characters"
