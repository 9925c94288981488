"""The GitHub Sensor, which converts a ``repository_dispatch`` to a webhook event and validates it in the same way.

The event type names the runbook, and the client payload holds the parameters. The run is named after the delivery ID,
so a redelivery does not start a second run.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from typing import Any

from eventsources.github import EVENT, NAME, OVERLAY, OWNER, REPOSITORY
from eventsources.manifest import manifest
from eventsources.triggerable import Runbook, triggerable
from sensors import lua
from sensors.probe import with_probe
from sensors.runbooks import SERVICE_ACCOUNT, trigger
from workflows.building.security import events_pod

__all__ = ["OVERLAY", "build", "sensor"]

DISPATCH, OURS = "TIPHYS_DISPATCH", "TIPHYS_REPOSITORY"
"""Names of the environment variables for the Lua script that parses GitHub events and for the allowed repository."""


def build() -> dict[str, Any]:
    return with_probe(sensor(triggerable()))


def sensor(runbooks: Iterable[Runbook], repository: str = f"{OWNER}/{REPOSITORY}") -> dict[str, Any]:
    """Return a Sensor that starts the given runbooks on events from one repository."""
    known = list(runbooks)
    scripts = lua.environment()
    # Keep the environment variables in this order, because patches to the Sensor refer to them by index.
    variables = {
        lua.VARIABLE: scripts[lua.VARIABLE],
        DISPATCH: Path(__file__).with_name("dispatch.lua").read_text(),
        OURS: repository,
    }
    return manifest(
        "Sensor",
        NAME,
        template=events_pod(SERVICE_ACCOUNT, variables | scripts),
        dependencies=[_dependency(runbook) for runbook in known],
        triggers=[trigger(runbook, "github") for runbook in known],
    )


def _dependency(runbook: Runbook) -> dict[str, Any]:
    parse_event = f'local event = assert(loadstring(os.getenv("{DISPATCH}")))(event, os.getenv("{OURS}"))\n'
    match_runbook = f'if event.runbook ~= "{runbook.name}" then return false end\n'
    return {
        "name": runbook.name,
        "eventSourceName": NAME,
        "eventName": EVENT,
        "transform": {"script": parse_event + lua.normalizing(runbook.parameters)},
        "filters": {"script": match_runbook + lua.script(runbook.parameters)},
    }
