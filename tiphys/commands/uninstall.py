"""``tiphys uninstall``: remove what `tiphys install` created."""

import sys

import click

from steps.core.terminal import unescaped
from tiphys.commands.install import refuse_local
from tiphys.commands.install_options import installation_options, refuse_other_options
from tiphys.errors import ToolError
lazy from tiphys.clients.objects import ObjectClient, display_name
lazy from tiphys.install import node_permissions, remove

CLEAR = "\r\033[K"


@click.command()
@click.option("--dry-run", is_flag=True, help="Show what would be removed, without removing anything.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation.")
@click.option("--keep-secrets", is_flag=True, help="Keep the webhook's token and the S3 keys for a later install.")
@click.option("--force", is_flag=True, help="Remove Tiphys even if runs are active. Those runs cannot clean up.")
@click.option(
    "--timeout", type=click.FloatRange(min=0), default=180, show_default=True, help="Maximum time to wait, in seconds."
)
@click.option("--only-node-permissions", is_flag=True, help="Revoke the node permissions, and remove nothing else.")
@installation_options
def uninstall(  # noqa: C901
    kube: ObjectClient,
    dry_run: bool,
    yes: bool,
    keep_secrets: bool,
    force: bool,
    timeout: float,
    only_node_permissions: bool = False,
) -> None:
    """Remove Tiphys from a cluster.

    Installations in other namespaces are not affected.

    The namespace, MySQL clusters and their data, backups, the backup key and reports are kept. Finished runs are also
    kept, except for scheduled ones.
    """
    refuse_local(kube)
    if only_node_permissions:
        refuse_other_options("dry_run", "yes", "force")
        _revoke(kube, dry_run=dry_run, force=force)
        return
    removal = remove.plan_removal(kube, keep_secrets=keep_secrets)
    blocking = remove.blocking_work(kube)
    for line in blocking:
        click.echo(line, err=True)
    if dry_run:
        for item in removal.objects:
            click.echo(f"would be removed: {display_name(item)}")
        for cluster in removal.guarded:
            click.echo(f"would be removed: the join guard's event in the members of {cluster}")
    for item in removal.kept:
        click.echo(f"kept on request: {display_name(item)}")
    for name in removal.others:
        click.echo(f"stays: {name}")
    for note in removal.notes:
        click.echo(note)
    if dry_run:
        return
    if blocking and not force:
        raise ToolError(
            "nothing was removed, because of the unfinished work listed above. Wait for it to end "
            f"(`tiphys runs -n {kube.namespace}`), or stop it with `tiphys stop RUN -n {kube.namespace}`"
        )
    summary = f"{len(removal.objects)} objects from namespace {kube.namespace} at {kube.host}"
    if not yes:
        click.confirm(f"Remove {summary}?", abort=True)
    try:
        remove.execute(kube, removal, seconds=timeout, report=_print_action)
    finally:
        click.echo(CLEAR if sys.stdout.isatty() else "", unescaped(sys.stdout), nl=False)
    click.echo(f"Removed {summary}. The namespace stays.")


def _revoke(kube: ObjectClient, *, dry_run: bool, force: bool) -> None:

    grant = node_permissions.find(kube)
    if not grant.is_visible or not node_permissions.may_manage(kube):
        raise ToolError("only a cluster administrator can revoke node permissions; ask one to run this command")
    if grant.helm_release:
        raise ToolError(
            f"the node permissions of {kube.namespace} are managed by {grant.helm_release}, which would restore "
            "them. Set nodePermissions.enabled=false in its values"
        )
    if not grant.objects:
        click.echo(f"No change: namespace {kube.namespace} has no node permissions.")
        return
    blocking = remove.blocking_drains(kube)
    for line in blocking:
        click.echo(line, err=True)
    if blocking and not (force or dry_run):
        raise ToolError(
            "nothing was revoked, because a node could stay cordoned. Wait for the work listed above to end, or "
            "use --force"
        )
    for item in grant.objects:
        if not dry_run:
            kube.delete_object(item)
        click.echo(f"{'would be removed:' if dry_run else 'removed  '} {display_name(item)}")


def _print_action(action: str, name: str) -> None:
    is_terminal = sys.stdout.isatty()
    # On a terminal, each waiting message overwrites the previous one.
    click.echo(CLEAR if is_terminal else "", unescaped(sys.stdout), nl=False)
    click.echo(f"{action:<9} {name}", nl=not (is_terminal and action == "waiting"))
