"""Normalizes a typed value as the CLI, the webhook and the step do."""

from typing import Any

import click

from eventsources.triggerable import Runbook
from sensors.runbooks import sensor
from steps.cli import main
from steps.core.parameters import as_text, describe
from tiphys.argo.arguments import errors_by_rules
from tiphys.local.events.triggers import EventRefused, trigger_workflows


def option(where: str) -> Any:
    step, name = where.split()
    command = main.get_command(click.Context(main), step)
    return next(param for param in command.params if f"--{name}" in param.opts)


def by_step(where: str, typed: str) -> str:
    return as_text(option(where).type_cast_value(click.Context(main), typed))


def by_cli(where: str, typed: str) -> str:
    rule = describe(option(where))
    values = {rule.name: typed}
    if errors := errors_by_rules({"metadata": {"name": "r"}}, values, {rule.name: rule}):
        raise click.BadParameter(errors[0])
    return values[rule.name]


def by_webhook(where: str, typed: str) -> str:
    rule = describe(option(where))
    manifest = sensor([Runbook("r", (rule,))])
    manifest["metadata"]["namespace"] = "tiphys"
    try:
        (fired,) = trigger_workflows([manifest], "runbooks", "r", {"header": {}, "body": {rule.name: typed}})
    except EventRefused as error:
        raise click.BadParameter(error.reason) from error
    return str(fired.workflow["spec"]["arguments"]["parameters"][0]["value"])


AWKWARD_TEXT = '$(TIPHYS_WORKFLOW) $$(TIPHYS_WORKFLOW) $$5 $$$ "a" \'b\' `c` \\n \\\\ \\" <&> }} é😀\r\n\tline $( $'
"""A value that Argo, JSON or the kubelet would change if it were not escaped."""
