"""Starts the weekly game days, unless the calendar EventSource is installed in the namespace."""

from hera.workflows import CronWorkflow
from hera.workflows.models import ConfigMapKeySelector, Parameter, ValueFrom

from steps.cluster.model.labels import GAME_DAY_LABEL
from workflows.building.scheduled import cron_workflow
from workflows.start_game_days import SKIP


def build() -> CronWorkflow:
    """Return the CronWorkflow.

    It starts nothing if the calendar EventSource is installed. That EventSource starts the game days itself, possibly
    on a different weekday.
    """
    calendar = ConfigMapKeySelector(name="tiphys-calendar", key="starts-game-days")
    skip = Parameter(name=SKIP.name, value_from=ValueFrom(config_map_key_ref=calendar, default="false"))
    return cron_workflow(
        "weekly-game-day",
        template="start-game-days",
        schedule="0 10 * * 3",
        title="Weekly game day",
        description=f"Starts a game day for every cluster labelled `{GAME_DAY_LABEL}: on`, unless the calendar does.",
        # Start a missed game day at most one hour late, because the team would not expect a drill after that.
        starting_deadline_seconds=3600,
        arguments=[skip],
    )
