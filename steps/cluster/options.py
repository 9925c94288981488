"""Options shared by the steps of several runbooks."""

from __future__ import annotations

from collections.abc import Collection

import click

from steps.core.declare import option
from steps.core.errors import BadParameters
from steps.core.parameters import OBJECT_NAME, Text

workflow = option(
    "--workflow",
    required=True,
    type=OBJECT_NAME,
    help="Name of the workflow. It also identifies the rows that the run's test clients write.",
)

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
    "the restart. With two, it is down if either server fails during a restart. Cannot be set through "
    "a webhook.",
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
