"""Options shared by the steps of several runbooks."""

from collections.abc import Callable, Collection
from dataclasses import dataclass, replace

import click

from steps.core.advice import Advice, Risk, manual
from steps.core.declare import TargetOptions, option, option_field
from steps.core.errors import BadParameters
from steps.core.parameters import OBJECT_NAME, Text, as_text
from steps.core.registry import steps_of
from steps.core.submission import submit, without_defaults

workflow = option(
    "--workflow",
    required=True,
    type=OBJECT_NAME,
    help="Name of the workflow. It also identifies the rows that the run's test clients write.",
)


@dataclass(frozen=True, kw_only=True)
class RunOptions(TargetOptions):
    """The base class for the options of a step that changes a cluster."""

    workflow: str = option_field(workflow)


dry_run = option(
    "--dry-run",
    type=click.BOOL,
    default=False,
    help="Show the plan without changing anything. Fails if the real run would be refused.",
)

allow_restart_outage = option(
    "--allow-outage",
    type=click.BOOL,
    default=False,
    help="Allow restarts in a cluster of one or two servers. With one server, the database is down during "
    "the restart. With two, it is down if either server fails during a restart.",
)


def finding_names(example: str = "") -> Text:
    """Return the click type for an `accept` parameter, which is a comma-separated list of finding names."""
    description = "a comma-separated list of finding names"
    return Text(description, "a-z,-", 120, first="a-z", last="a-z", form="choices", example=example)


def accepted_findings(accept: str | None, acceptable: Collection[str]) -> list[str]:
    """Parse an `accept` parameter into finding names. Raise BadParameters if one is not in `acceptable`."""
    names = [name for name in (accept or "").split(",") if name]
    if unknown := [name for name in names if name not in acceptable]:
        raise BadParameters(f"accept: {', '.join(unknown)} cannot be accepted. Valid values: {', '.join(acceptable)}")
    return names


def findings_option[Function: Callable[..., object]](
    kind: Text, acceptable: Collection[str]
) -> Callable[[Function], Function]:
    """Declare `--accept`, which takes the names of findings."""
    return option(
        "--accept",
        type=kind,
        default=None,
        help=f"Findings to ignore, separated by commas: {', '.join(acceptable)}. "
        "Each finding explains its consequence.",
    )


def member_timeout_option[Function: Callable[..., object]](
    action: str = "shut down, start and catch up",
) -> Callable[[Function], Function]:
    """Declare `--member-timeout-seconds` for a runbook that restarts servers."""
    return option(
        "--member-timeout-seconds",
        type=click.IntRange(0, 7200),
        default=0,
        help=f"Timeout in seconds for one member to {action}. With 0, the wait ends if there is no progress for the "
        "pod's grace period plus 600 s.",
    )


def resubmit(runbook: str, options: object, reason: str, risk: Risk = Risk.NONE, **changes: object) -> Advice:
    """Return the advice to make a real run with the same options, except for `changes`."""
    defaults = {each.name.replace("-", "_"): each.default for step in steps_of(runbook) for each in step.parameters}
    values = vars(options) | {"namespace": None, "workflow": None} | changes
    values = {name: value for name, value in values.items() if name in changes or as_text(value) != defaults.get(name)}
    values["dry_run"] = changes.get("dry_run", False)
    needs_pause = values.pop("sync_paused", False)
    run = submit(runbook, reason, risk, **values)
    run = replace(run, parameters=without_defaults(runbook, run.parameters))
    if not needs_pause:
        return run
    command = f"{run.command(vars(options)['namespace'])} -p sync-paused=true"
    return manual(f"Pause the GitOps sync until Git has the change, and run:\n{command}", reason, risk)
