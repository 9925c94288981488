"""Derives the types, ranges, patterns and help of a WorkflowTemplate's parameters from its steps.

An installed template runs each step with ``command: [step, NAME]``. This module looks up the options of these steps in
the local package. It imports neither Argo nor Hera, so the lookup takes a few hundredths of a second.
"""

import dataclasses
import re
from typing import Any

from steps.cli import template_options
from steps.core.parameters import REQUIRED, Parameter
from steps.core.substitution import substitution_problem
from tiphys.suggest import did_you_mean


def rules_by_parameter(template: dict[str, Any]) -> dict[str, Parameter]:
    """Return a template's parameters by name, in order.

    A property such as the help text can come from the template or from a step's option. The template takes precedence.
    """
    options = template_options(template, skip_strangers=True)
    rules = {}
    for argument in (template["spec"].get("arguments") or {}).get("parameters") or []:
        name, enum = argument["name"], tuple(str(item) for item in argument.get("enum") or ())
        declared = options.get(name) or Parameter(name, "", None, enum, "text")
        value = argument.get("value")
        if value is None and "valueFrom" in argument:
            value = ""
        rules[name] = dataclasses.replace(
            declared,
            help=str(argument.get("description") or declared.help).removeprefix(REQUIRED),
            default=None if value is None else str(value),
            enum=enum or declared.enum,
        )
    return rules


def value_error(rule: Parameter, value: str) -> str:
    """Return the reason why a normalized value is invalid for a parameter, or "" if it is valid."""
    if value == rule.default:
        return ""
    if value == "":
        return f"must not be empty{_expected(rule)}"
    if problem := substitution_problem(value):
        return problem
    if rule.enum:
        if value in rule.enum:
            return ""
        return f"is not one of: {', '.join(filter(None, rule.enum))}{did_you_mean(value, rule.enum)}"
    if rule.kind in ("integer", "number"):
        return _number_error(rule, value)
    if rule.text and (reason := rule.text.problem(value)):
        return f"is not {rule.text.name}: {reason}"
    return ""


def describe_values(rule: Parameter) -> str:
    """Return a short description of the values that a parameter accepts, or "" if it accepts any string."""
    if rule.enum:
        return "|".join(filter(None, rule.enum))
    if rule.kind in ("integer", "number"):
        low, high = _number(rule.minimum), _number(rule.maximum)
        article = "an integer" if rule.kind == "integer" else "a number"
        if low and high:
            return f"{article} from {low} to {high}"
        return article + (f", at least {low}" if low else "") + (f", at most {high}" if high else "")
    if rule.text and rule.form in ("duration", "size", "time", "version"):
        return rule.text.name
    if rule.text:
        return rule.text.expected
    return ""


def _expected(rule: Parameter) -> str:
    expected = describe_values(rule)
    return f": {expected}" if expected else ""


def _number_error(rule: Parameter, value: str) -> str:
    form = r"-?\d{1,19}" if rule.kind == "integer" else r"-?\d{1,19}(\.\d{0,19})?"
    if not re.fullmatch(form, value, re.ASCII):
        hint = ": write it without a comma, such as 1500 or 1.5" if "," in value else ""
        return f"is not {describe_values(rule)}{hint}"
    number = float(value)
    too_small = rule.minimum is not None and number < rule.minimum
    if too_small or rule.maximum is not None and number > rule.maximum:
        return f"is not {describe_values(rule)}"
    return ""


def _number(value: float | None) -> str:
    return "" if value is None else f"{value:g}" if abs(value) < 1e6 else f"{value:.0f}"
