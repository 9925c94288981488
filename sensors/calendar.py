"""The calendar Sensor, which starts one run per scheduled event.

Argo Events may deliver an event twice: once stamped with the time at which it fired, and again after an outage, stamped
with its scheduled time. The run is named after the timestamp in UTC, truncated to the minute. Both deliveries therefore
produce the same name, and only one run is created. An event that is more than an hour old becomes a dead letter.
"""

from pathlib import Path
from typing import Any

from eventsources.calendar import NAME as EVENT_SOURCE
from eventsources.calendar import WEEKLY_GAME_DAY
from eventsources.manifest import manifest
from sensors.delivery import copied, dead_letter, delivery
from sensors.probe import with_probe
from sensors.runbooks import SERVICE_ACCOUNT
from steps.runbooks.reap.dead_letters import EXPIRED, LIFETIME_SECONDS
from workflows.building.security import events_pod

STARTS = {WEEKLY_GAME_DAY: "start-game-days"}
"""WorkflowTemplate name for each calendar event."""


def build() -> dict[str, Any]:
    return with_probe(sensor(STARTS))


def sensor(starts: dict[str, str]) -> dict[str, Any]:
    """Return a Sensor that starts the given WorkflowTemplate each time an event fires."""
    occasion = f"local LIFETIME_SECONDS = {LIFETIME_SECONDS}\n" + Path(__file__).with_name("occasion.lua").read_text()
    return manifest(
        "Sensor",
        EVENT_SOURCE,
        template=events_pod(SERVICE_ACCOUNT),
        dependencies=[
            {
                "name": event,
                "eventSourceName": EVENT_SOURCE,
                "eventName": event,
                "transform": {"script": occasion},
            }
            for event in starts
        ],
        triggers=[_trigger(event, template) for event, template in starts.items()],
    )


def _trigger(event: str, template: str) -> dict[str, Any]:
    workflow = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {"name": f"{template}-", "labels": {"tiphys.dev/trigger": "calendar"}},
        "spec": {"workflowTemplateRef": {"name": template}},
    }
    # The run's name suffix has no default, so an event with an invalid timestamp does not start a run.
    name_parameter = {
        "src": {"dependencyName": event, "dataKey": "occasion"},
        "dest": "metadata.name",
        "operation": "append",
    }
    # An expired event has no `kind`, so the trigger fails and the dead letter is written.
    parameters = [name_parameter, *copied([event], "kind", "kind")]
    return {
        **delivery(
            event,
            dead_letter(template, "calendar", workflow=f"{template}-"),
            [{**name_parameter, "dest": "data.workflow"}, *copied([event], "expired", f"data.{EXPIRED}")],
        ),
        "template": {
            "name": event,
            "conditions": event,
            "k8s": {"operation": "create", "source": {"resource": workflow}, "parameters": parameters},
        },
    }
