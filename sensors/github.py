"""The GitHub Sensor, which converts a ``repository_dispatch`` to a webhook event and validates it in the same way.

The event type names the runbook, and the client payload holds the parameters. The run is named after the delivery ID,
so a redelivery does not start a second run.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from eventsources.github import EVENT, NAME, OVERLAY, OWNER, REPOSITORY
from eventsources.triggerable import Runbook, triggerable
from sensors import lua
from sensors.runbooks import checking_sensor
from sensors.size import split

__all__ = ["OVERLAY", "build", "build_all", "sensor"]

DISPATCH, OURS = "TIPHYS_DISPATCH", "TIPHYS_REPOSITORY"
"""Names of the environment variables for the Lua script that parses GitHub events and for the allowed repository."""


def build() -> dict[str, Any]:
    return build_all()[0]


def build_all() -> list[dict[str, Any]]:
    everything = triggerable()
    return split(everything, lambda runbooks: sensor(runbooks, everything=everything))


def sensor(
    runbooks: Iterable[Runbook], repository: str = f"{OWNER}/{REPOSITORY}", everything: Sequence[Runbook] = ()
) -> dict[str, Any]:
    """Return a Sensor that starts the given runbooks on events from one repository."""
    scripts = lua.shared_environment(list(runbooks), everything)
    # Keep the environment variables in this order, because patches to the Sensor refer to them by index.
    variables = {
        lua.VARIABLE: scripts[lua.VARIABLE],
        DISPATCH: Path(__file__).with_name("dispatch.lua").read_text(),
        OURS: repository,
    }
    return checking_sensor(NAME, {EVENT: lua.transform()}, variables | scripts, "github")
