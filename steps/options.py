"""Options that steps of several runbooks share."""

from __future__ import annotations

import click

from steps.declare import option
from steps.parameters import OBJECT_NAME

workflow = option(
    "--workflow", required=True, type=OBJECT_NAME, help="Name of the workflow; it also names the ledger's rows."
)

dry_run = option(
    "--dry-run",
    type=click.BOOL,
    default=False,
    help="Only show the plan; change nothing. It fails if the run itself would be refused.",
)

allow_restart_outage = option(
    "--allow-outage",
    type=click.BOOL,
    default=False,
    help="Allow restarts in a cluster of one or two servers. With one, the database is down until it is back. With "
    "two, it is down if either fails meanwhile. A webhook cannot allow this.",
)
