"""Starts the weekly game days, unless the calendar EventSource is installed in the namespace."""

from __future__ import annotations

from hera.workflows import CronWorkflow
from hera.workflows.models import ConfigMapKeySelector, Parameter, ValueFrom, WorkflowTemplateRef

from steps.cluster.spec.innodbcluster import GAME_DAY_LABEL
from workflows.building.containers import PART_OF
from workflows.building.pack import LINE, TITLE
from workflows.start_game_days import SKIP


def build() -> CronWorkflow:
    """Return the CronWorkflow.

    It starts nothing if the calendar EventSource is installed. That EventSource starts the game days itself, possibly
    on a different weekday.
    """
    calendar = ConfigMapKeySelector(name="tiphys-calendar", key="starts-game-days")
    skip = Parameter(name=SKIP.name, value_from=ValueFrom(config_map_key_ref=calendar, default="false"))
    return CronWorkflow(
        name="weekly-game-day",
        schedules=["0 10 * * 3"],
        timezone="UTC",
        concurrency_policy="Forbid",
        # Start a missed game day at most one hour late, because the team would not expect a drill after that.
        starting_deadline_seconds=3600,
        successful_jobs_history_limit=3,
        failed_jobs_history_limit=5,
        workflow_template_ref=WorkflowTemplateRef(name="start-game-days"),
        arguments=[skip],
        labels=dict(PART_OF),
        annotations={
            TITLE: "Weekly game day",
            LINE: f"Starts a game day for every cluster labelled `{GAME_DAY_LABEL}: on`, unless the calendar does.",
        },
    )
