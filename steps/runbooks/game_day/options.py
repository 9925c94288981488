"""Command-line options shared by the steps of a game day."""

from dataclasses import dataclass
from typing import Any

import click

from steps.core.declare import TargetOptions, option, option_field
from steps.core.parameters import OBJECT_NAME, Text


class Drills(Text):
    """A list of drills. Line breaks are treated as spaces."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Collapse all whitespace to single spaces, then validate the list of drills."""
        return super().convert(" ".join(str(value).split()), param, ctx)


DRILLS = Drills(
    "a list of drills, NAME[:parameter=value[;parameter=value]]", "A-Za-z0-9,:;=. -", 1000, first="a-z", form="drills"
)
NAMES_ONLY = Text("names of faults, without parameters", "a-z, -", 400, first="a-z", last="a-z", form="drills")
"""A list of drills from a webhook. Per-drill parameters are rejected, because they could bypass webhook limits."""

drills = option(
    "--drills",
    type=DRILLS,
    default="switchover, router-kill, crash",
    help="Faults to inject in order, separated by commas or spaces. Drill parameters can follow a fault's "
    "name, as in drain-node:switchover-first=true;hold-seconds=5.",
)
workflow = option("--workflow", required=True, type=OBJECT_NAME, help="Name of the game day's workflow.")
allow_outage = option(
    "--allow-outage",
    type=click.BOOL,
    default=False,
    help="Allow faults that stop the whole cluster. Each such drill also requires its own allow-outage=true.",
)
on_failure = option(
    "--on-failure",
    type=click.Choice(["continue", "stop"]),
    default="continue",
    help="Action after a drill that does not pass: continue with the next drill once the cluster is steady, or stop.",
)
steady_limit = option(
    "--steady-limit-seconds",
    type=click.IntRange(1, 3600),
    default=360,
    help="Seconds to wait for a steady cluster, before each drill and after the last one.",
)
drill_limit = option(
    "--drill-limit-minutes",
    type=click.IntRange(1, 24 * 60),
    default=60,
    help="Timeout for each drill in minutes, including the time spent waiting for other runs and for approval.",
)
min_score = option(
    "--min-score",
    type=click.IntRange(0, 100),
    default=0,
    help="Fail if the score is below this value. 0 disables the check.",
)
fail_on_regression = option(
    "--fail-on-regression",
    type=click.BOOL,
    default=False,
    help="Fail if a drill's write downtime is significantly longer than in its last five runs.",
)
regression_percent = option(
    "--regression-percent",
    type=click.IntRange(1, 1000),
    default=50,
    help="Percentage by which write downtime must exceed the median of the last five runs to count as a regression.",
)
regression_floor = option(
    "--regression-floor-seconds",
    type=click.FloatRange(0, 600),
    default=1.0,
    help="Minimum increase in write downtime, in seconds, that counts as a regression.",
)
dry_run = option(
    "--dry-run", type=click.BOOL, default=False, help="Only check the drills and the cluster, and show the plan."
)


@dataclass(frozen=True, kw_only=True)
class ListOptions(TargetOptions):
    """The options of the steps that read the list of drills."""

    workflow: str = option_field(workflow)
    drills: str = option_field(drills)
    allow_outage: bool = option_field(allow_outage)


@dataclass(frozen=True, kw_only=True)
class PreflightOptions(ListOptions):
    dry_run: bool = option_field(dry_run)


@dataclass(frozen=True, kw_only=True)
class SequenceOptions(ListOptions):
    on_failure: str = option_field(on_failure)
    steady_limit_seconds: int = option_field(steady_limit)
    drill_limit_minutes: int = option_field(drill_limit)
    approved: bool = option_field(
        type=click.BOOL, default=False, help="Whether the game day and all its drills are approved."
    )


@dataclass(frozen=True, kw_only=True)
class ReportOptions(TargetOptions):
    workflow: str = option_field(workflow)
    min_score: int = option_field(min_score)
    fail_on_regression: bool = option_field(fail_on_regression)
    regression_percent: int = option_field(regression_percent)
    regression_floor_seconds: float = option_field(regression_floor)
