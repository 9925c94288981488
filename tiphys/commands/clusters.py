"""``tiphys clusters``: the health, backups, recoverable period and last drill of each cluster."""

import gc
import json
from datetime import UTC, datetime

import click

from steps.clients.kube.errors import NotFound
from tiphys.clients.user import UserClient
from tiphys.commands import completion
from tiphys.commands.runs import cluster_options, endpoint_option
from tiphys.errors import ToolError
lazy from steps.core.text import wrapped
lazy from tiphys.fleet.survey import survey


@click.command()
@click.argument("name", required=False, shell_complete=completion.clusters)
@click.option("-A", "--all-namespaces", "everywhere", is_flag=True, help="List the clusters of all namespaces.")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@endpoint_option
@cluster_options
def clusters(
    cluster: UserClient, everywhere: bool, as_json: bool, endpoint: str | None, name: str | None = None
) -> None:
    """List the clusters with their health, backups and drills.

    Each row shows the result and age of the last check, the last backup, verification and drill, and the period that
    can be recovered with binlogs. A value that cannot be read is shown as unknown, with a note.

    With NAME, show the members of that cluster, what protects it, and how to turn on what is off.
    """
    from tiphys.fleet.table import lines

    now = datetime.now(UTC)
    if name:
        if everywhere:
            raise click.UsageError("NAME needs one namespace. Use -n instead of -A.")
        _show_one(cluster, name, endpoint, now, as_json=as_json)
        return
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


def _show_one(cluster: UserClient, name: str, endpoint: str | None, now: datetime, *, as_json: bool) -> None:
    from tiphys.fleet.details import lines, read_details

    rows, _ = survey(cluster, now, endpoint=endpoint, only=name)
    if not rows:
        raise NotFound(f"Namespace {cluster.namespace} has no cluster {name!r:.70}. `tiphys clusters -A` lists all.")
    if not rows[0].cluster:
        raise ToolError(rows[0].notes[0])
    details = read_details(cluster, rows[0], now)
    document = {"at": now.isoformat(timespec="seconds"), **details.values()}
    click.echo(json.dumps(document, indent=2) if as_json else "\n".join(lines(details, now)))
