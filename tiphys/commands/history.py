"""``tiphys history``: the changes to clusters, with their submitters and approvers."""

import json
from dataclasses import asdict

import click

from tiphys.clients.user import UserClient
from tiphys.commands.runs import cluster_options, endpoint_option
from tiphys.errors import ToolError
lazy from tiphys.runs.history import history_lines, read_history


@click.command()
@click.option("-c", "--cluster", "only", metavar="NAME", help="List only the changes to this cluster.")
@click.option("--limit", type=click.IntRange(min=1), default=20, show_default=True, help="Number of runs to list.")
@click.option("-o", "output", type=click.Choice(["json"]), help="Print JSON, with parameters and plans.")
@endpoint_option
@cluster_options
def history(cluster: UserClient, only: str | None, limit: int, output: str | None, endpoint: str | None) -> None:
    """List the newest changes to clusters, even if their runs are gone.

    A name is enforced if the admission policy checked it, and otherwise only claimed. If the bucket or a record cannot
    be read, the command lists the rest and exits with 1.
    """
    entries, problems = read_history(cluster, only or None, limit, endpoint)
    if output == "json":
        click.echo(json.dumps([{**asdict(record), "stored": is_stored} for record, is_stored in entries], indent=2))
    elif entries:
        click.echo("\n".join(history_lines(entries)))
    elif not problems:
        click.echo(f"No changes to {only or 'any cluster'} are recorded in namespace {cluster.namespace}.")
    if problems:
        raise ToolError("\n".join(["the history is incomplete:", *problems]))
