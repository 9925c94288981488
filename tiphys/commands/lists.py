"""``tiphys runbooks`` and ``tiphys runs``: list the workflow templates and runs in a cluster."""

import copy
import json
import sys

import click

from tiphys.clients.user import UserClient
from tiphys.commands import completion
from tiphys.commands.runs import cluster_options
lazy from tiphys.runs.listing import parameter_rows, run_rows, table, template_list, template_page, template_rows
lazy from tiphys.runs.waits import read_waits

_json = click.option("-o", "output", type=click.Choice(["json"]), help="Print JSON.")


@click.command()
@click.argument("name", required=False, shell_complete=completion.runbooks)
@_json
@cluster_options
def templates(cluster: UserClient, name: str | None, output: str | None) -> None:
    """List all runbooks, or show the parameters of runbook NAME."""
    if name is not None:
        template = cluster.template(name)
        if output == "json":
            click.echo(json.dumps(parameter_rows(template), indent=2))
        else:
            click.echo("\n".join(template_page(template)))
        return
    rows = template_rows(cluster.all("workflowtemplates"))
    if output == "json":
        click.echo(json.dumps(rows, indent=2))
    elif not rows:
        click.echo(
            f"Namespace {cluster.namespace} has no runbooks. Run `tiphys install`, or select another namespace with -n."
        )
    else:
        click.echo("\n".join(template_list(rows)))
        click.echo("\n`tiphys runbooks NAME` shows a runbook's parameters.", err=True)


runbooks = copy.copy(templates)
runbooks.name = "runbooks"


@click.command()
@click.option("--limit", type=click.IntRange(min=1), default=20, show_default=True, help="Number of runs to list.")
@click.option("-o", "output", type=click.Choice(["json", "name"]), help="Print JSON, or only the names.")
@cluster_options
def runs(cluster: UserClient, limit: int, output: str | None) -> None:
    """List the newest runs, with phase, age and verdict."""
    workflows = cluster.newest_workflows(limit)
    rows = run_rows(workflows, limit, waits=read_waits(cluster, workflows))
    if output == "json":
        click.echo(json.dumps(rows, indent=2))
    elif output == "name":
        click.echo("".join(f"{row['name']}\n" for row in rows), nl=False)
    elif not rows:
        click.echo(f"Namespace {cluster.namespace} has no runs; `tiphys runbooks` lists what can be run.")
    else:
        # Programs read the columns of a pipe by position.
        names = [column for column in ("by", "approver") if sys.stdout.isatty() and any(row[column] for row in rows)]
        click.echo("\n".join(table(rows, ("name", "template", "phase", "age", "took", "verdict", *names, ""))))
