"""Builds the advice to submit a runbook, and checks it against the runbook's options."""

from __future__ import annotations

import click

from steps.core.advice import CLAIMS, Advice, Risk
from steps.core.parameters import as_text, describe


def submit(runbook: str, reason: str, risk: Risk = Risk.NONE, /, **parameters: object) -> Advice:
    """Return the advice to submit a built-in runbook. `dry_run=False` becomes ``dry-run=false``, and None is omitted.

    Raises:
        ValueError: The runbook would reject the parameters, or they include a claim that only a person can make.
    """
    from steps.core.registry import steps_of  # It loads every declaration, which most steps do not need.

    values = {name.strip("_").replace("_", "-"): as_text(each) for name, each in parameters.items() if each is not None}
    steps = steps_of(runbook)
    options = {describe(each).name: each for step in steps for each in step.params if isinstance(each, click.Option)}
    missing = [each.name for each in steps[0].parameters if each.default is None and each.name not in values]
    if "dry-run" in options and describe(options["dry-run"]).default == "true" and "dry-run" not in values:
        missing.append("dry-run")
    if missing:
        raise ValueError(f"the advice to run {runbook} lacks {', '.join(missing)}")
    for name, value in values.items():
        if name not in options or name in CLAIMS:
            raise ValueError(f"the advice to run {runbook} cannot set {name}")
        try:
            options[name].type_cast_value(click.Context(steps[0]), value)
        except click.BadParameter as error:
            raise ValueError(f"the advice to run {runbook} is invalid: {error.format_message()}") from error
    return Advice(reason=reason, risk=risk, runbook=runbook, parameters=values)
