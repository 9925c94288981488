"""``tiphys undelivered``: list accepted webhook, GitHub and calendar events that did not start a run."""

import json

import click

from tiphys.clients.user import UserClient
from tiphys.commands.runs import cluster_options
lazy from tiphys.runs.undelivered import as_json, dead_letters, dropped, lines
lazy from tiphys.runs.undelivered import forget as remove

PART_OF = "app.kubernetes.io/part-of=tiphys"
"""Label on every object that Tiphys installs."""


@click.command()
@click.option("--forget", metavar="NAME", multiple=True, help="Delete event NAME from the list, or `all` events.")
@click.option("-o", "output", type=click.Choice(["json"]), help="Print JSON.")
@cluster_options
def undelivered(cluster: UserClient, forget: tuple[str, ...], output: str | None) -> None:
    """List accepted events that did not start a run.

    An invalid event is shown with the reason for its rejection. A valid one is shown with the command that starts its
    run. It has expired, its key was in use, or the run could not be created, as with a full quota. None is retried.
    """
    letters = dead_letters(cluster)
    count = dropped(cluster, reset=forget == ("all",))
    if forget:
        for name in [letter.name for letter in letters] if forget == ("all",) else forget:
            if name not in {letter.name for letter in letters}:
                raise click.ClickException(f"there is no undelivered event {name}; `tiphys undelivered` lists them")
            remove(cluster, name)
            click.echo(f"deleted: {name}")
        if not letters:
            click.echo("There are no undelivered events, so nothing was deleted.")
        return
    if not letters and not cluster.all("workflowtemplates", PART_OF):
        raise click.ClickException(
            f"namespace {cluster.namespace} has no Tiphys templates; select another namespace with -n"
        )
    if output == "json":
        click.echo(json.dumps([as_json(letter) for letter in letters], indent=2, default=dict))
    elif not letters:
        click.echo(f"Namespace {cluster.namespace} has no undelivered events.")
    else:
        # Include `-n` in the printed commands, so that they do not start runs in the kubeconfig's default namespace.
        click.echo("\n".join(lines(letters, cluster.namespace)))
    if count:
        click.echo(f"Older events that were dropped, because there were too many: {count}", err=output == "json")
