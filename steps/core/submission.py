"""Builds the advice to submit a runbook, and checks it against the runbook's options. Also links to its form."""

import os
import re
from collections.abc import Mapping
from urllib.parse import quote, urlencode

import click
lazy from markupsafe import Markup

from steps.core.advice import CLAIMS, Advice, Risk
from steps.core.parameters import as_text, describe
from steps.core.runbook import declarations
lazy from steps.core.declare import StepCommand
lazy from steps.core.registry import find_step, steps_of

UI_VARIABLE = "TIPHYS_ARGO_UI_URL"
_BORROWED_STEPS = {
    "create-standby": ("restore", "deploy-cluster"),
    "failover-drill": ("drill-report",),
    "node-drain-drill": ("drill-report",),
    "restore": ("deploy-cluster",),
}
"""The steps from which a runbook's template takes the parameters that its own steps lack."""


def submit(runbook: str, reason: str, risk: Risk = Risk.NONE, /, **parameters: object) -> Advice:
    """Return the advice to submit a built-in runbook. `dry_run=False` becomes ``dry-run=false``, and None is omitted.

    Raises:
        ValueError: The runbook would reject the parameters, or they include a claim that only a person can make.
    """
    from steps.core.registry import steps_of  # The import loads every declaration.

    values = {name.strip("_").replace("_", "-"): as_text(each) for name, each in parameters.items() if each is not None}
    steps = steps_of(runbook)
    declared = [each for step in [*_borrowed_steps(runbook), *steps] for each in step.params]
    options = {describe(each).name: each for each in declared if isinstance(each, click.Option)}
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


def _borrowed_steps(runbook: str) -> list[StepCommand]:
    return [find_step(name) for name in _BORROWED_STEPS.get(runbook, ())]


def without_defaults(runbook: str, parameters: Mapping[str, str]) -> dict[str, str]:
    """Return the parameters that a request must state, because the runbook's template has another default."""
    if runbook not in declarations():
        # A step may not read templates, and even an empty value can override a default of a custom one.
        return dict(parameters)

    defaults: dict[str, str | None] = {}
    for step in [*steps_of(runbook), *_borrowed_steps(runbook)]:
        for each in step.parameters:
            defaults.setdefault(each.name, each.default)
    if defaults.get("dry-run") == "true":
        # The reader must see that the command changes nothing, and `is_dry_run` reads only a run's own arguments.
        del defaults["dry-run"]
    return {name: value for name, value in parameters.items() if value != defaults.get(name)}


def ui_address(setting: str) -> str:
    """Return the value of `argo-ui-url` without a trailing slash, and with https if it starts with a host."""
    address = setting.strip().rstrip("/")
    starts_with_host = re.fullmatch(r"([\w.-]+|\[.+\])(:\d+)?(/.*)?", address)
    return f"https://{address}" if starts_with_host else address


def form_url(advice: Advice, ui: str, namespace: str) -> str:
    """Return the address of the prefilled form in the Argo UI, or an empty string. It is a dry run if there is one."""
    if not (advice.runbook and ui.startswith(("https://", "http://"))):
        return ""
    parameters = dict(advice.parameters)
    steps = steps_of(advice.runbook) if advice.runbook in declarations() else []
    if "dry-run" in {*parameters, *(each.name for step in steps for each in step.parameters)}:
        parameters["dry-run"] = "true"
    query = {"sidePanel": "submit-new-workflow", "template": advice.runbook}
    query |= {f"parameters[{name}]": value for name, value in parameters.items()}
    return f"{ui.rstrip('/')}/workflows/{namespace}?{urlencode(query, quote_via=quote)}"


def form_link(advice: Advice, namespace: str) -> str:
    """Return a report's paragraph with the link to the prefilled form, or an empty string."""
    url = form_url(advice, ui_address(os.environ.get(UI_VARIABLE, "")), namespace)
    # Argo shows a report in a sandboxed frame, in which its own pages do not load and `target` has no effect.
    link = Markup('<p><a href="{}">Form of {} in the Argo UI</a> (open it in a new tab)</p>')
    return link.format(url, advice.runbook) if url else ""
