"""``tiphys clusters``: the health, backups, recoverable period and last drill of each cluster."""

from __future__ import annotations

import gc
import json
from datetime import UTC, datetime

import click

from tiphys.clients.cluster import Cluster
from tiphys.commands.backups import endpoint_option
from tiphys.commands.runs import cluster_options


@click.command()
@click.option("-A", "--all-namespaces", "everywhere", is_flag=True, help="List the clusters of all namespaces.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@endpoint_option
@cluster_options
def clusters(cluster: Cluster, everywhere: bool, as_json: bool, endpoint: str | None) -> None:
    """List the clusters with their health, backups and drills.

    Each row shows the result and age of the last check, the last backup, verification and drill, and the period that
    can be recovered with binlogs. A value that cannot be read is shown as unknown, with a note.
    """
    from steps.core.report.text import wrapped
    from tiphys.fleet.survey import survey
    from tiphys.fleet.table import lines

    now = datetime.now(UTC)
    # Disable garbage collection to save time, since most objects that the S3 clients allocate are long-lived.
    gc.disable()
    try:
        rows, notes = survey(cluster, now, everywhere=everywhere, endpoint=endpoint)
    finally:
        # Freeze the objects allocated so far, so that the garbage collector does not spend time on them, even at exit.
        gc.freeze()
        gc.enable()
    if as_json:
        document = {"at": now.isoformat(timespec="seconds"), "clusters": [row.values() for row in rows], "notes": notes}
        click.echo(json.dumps(document, indent=2))
    elif rows:
        click.echo("\n".join(lines(rows, notes, now, with_namespace=everywhere)))
    else:
        empty = "No clusters were found." if everywhere else f"Namespace {cluster.namespace} has no clusters. Try -A."
        click.echo("\n".join(line for text in (empty, *notes) for line in wrapped(text)))
