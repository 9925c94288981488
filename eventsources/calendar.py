"""The calendar EventSource, which triggers the weekly game day.

It replaces the CronWorkflow `weekly-game-day`, which starts nothing while this EventSource is installed. Users can then
edit the Sensor to start game days on another event, such as a webhook request or a release.
"""

from typing import Any

from eventsources.manifest import manifest
from workflows.building.security import events_pod

NAME = "calendar"
WEEKLY_GAME_DAY = "weekly-game-day"
LAST_EVENTS = "tiphys-calendar"
"""ConfigMap that stores when each event last fired, so that an event missed during an outage is sent afterwards."""


def build() -> dict[str, Any]:
    """Return the EventSource. It fires on Wednesday mornings, when the team is available to watch the game day."""
    persistence = {
        # Limit how late a missed event may fire, because the team would not expect a drill hours after its schedule.
        "catchup": {"enabled": True, "maxDuration": "1h"},
        "configMap": {"name": LAST_EVENTS},
    }
    return manifest(
        "EventSource",
        NAME,
        template=events_pod("tiphys-calendar"),
        calendar={
            WEEKLY_GAME_DAY: {"schedule": "0 10 * * 3", "timezone": "UTC", "persistence": persistence},
        },
    )
