"""The role of a restored cluster, from which a restore derives its defaults."""

import os
from enum import StrEnum

import click

from steps.cluster.model import standby_role
from steps.core.declare import option
from steps.core.step_result import RUNBOOK

AUTO = "auto"


class RestoreRole(StrEnum):
    """How the destination of a restore relates to the cluster that was backed up.

    Attributes:
        SUCCESSOR: It replaces a cluster that is gone, and continues its data, safeguards and events.
        COPY: It stands beside its source, and takes none of its clients, schedules or running events.
        STANDBY: It is a copy that may be promoted later.
        SOURCE: It is that cluster itself.
    """

    SUCCESSOR = "successor"
    COPY = "copy"
    STANDBY = "standby"
    SOURCE = "source"

    @property
    def runs_events(self) -> bool:
        return self in (RestoreRole.SUCCESSOR, RestoreRole.SOURCE)

    @property
    def as_parameter(self) -> str:
        """The value of `role` with which a later step or run arrives at the same role."""
        return self.value if self in (RestoreRole.SUCCESSOR, RestoreRole.COPY) else AUTO


role_option = option(
    "--role",
    type=click.Choice([AUTO, RestoreRole.SUCCESSOR.value, RestoreRole.COPY.value]),
    default=AUTO,
    help="A successor continues the source: it gets its archived writes, spec, safeguards and events. A copy runs no "
    "events and takes no clients. With auto, a new cluster is a successor if the source is gone from this namespace "
    "and the whole backup is restored without a past target. If auto would omit the archived writes of a source "
    "that may be lost, the run is refused.",
)


def given_role(parameter: str) -> RestoreRole | None:
    """Return the role that the runbook or the parameter `role` sets, or None if it is still to be decided."""
    if os.environ.get(RUNBOOK) == standby_role.CREATE:
        return RestoreRole.STANDBY
    return None if parameter == AUTO else RestoreRole(parameter)
