"""``tiphys import``: upload a SQL file and start the runbook `import-sql`."""

import sys
from pathlib import Path

import click

from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import instance_labels
from steps.core.errors import StepError
from steps.core.terminal import unescaped
from tiphys.argo.arguments import workflow
from tiphys.clients.user import UserClient
from tiphys.commands.runs import checked_values, cluster_options, endpoint_option, wait
from tiphys.errors import ToolError
lazy from steps.core.parameters import as_text
lazy from steps.sql_import.stored_file import upload_file
lazy from tiphys.clients.keyring import keyring_for_upload
lazy from tiphys.clients.s3 import bucket_of
lazy from tiphys.runs.sql_file import sql_text

TEMPLATE = "import-sql"


@click.command("import", epilog="\b\nExample:\n  tiphys import shop.sql.gz -c demo --schema shop --wait")
@click.argument("file", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option("-c", "--cluster", "name", metavar="NAME", required=True, help="Cluster to import into.")
@click.option(
    "--schema", metavar="NAME", help="Schema to import into. A file that changes any other schema is refused."
)
@click.option("--replace", is_flag=True, help="Replace existing objects, and keep the old tables in another schema.")
@click.option("--invisible-key", is_flag=True, help="Add an invisible primary key to tables without one.")
@click.option(
    "--definer",
    metavar="USER[@HOST]",
    help="Existing account for views and stored programs whose definer is missing or root.",
)
@click.option("--time-zone", metavar="ZONE", help="Time zone of TIMESTAMP values, if the file sets none.")
@click.option("--parallel", metavar="NUMBER", help="Number of connections that load rows. [default: 4]")
@click.option("--dry-run", is_flag=True, help="Upload and check the file, and wait for the plan of an import.")
@click.option("--wait", "then_wait", is_flag=True, help="Wait for the run to end, and exit with 1 if it fails.")
@endpoint_option
@cluster_options
def import_command(
    cluster: UserClient,
    file: Path,
    name: str,
    schema: str | None,
    replace: bool,
    invisible_key: bool,
    parallel: str | None,
    dry_run: bool,
    then_wait: bool,
    endpoint: str | None,
    definer: str | None = None,
    time_zone: str | None = None,
) -> None:
    """Load the SQL file FILE into a cluster. It may be compressed with gzip, zstd or zip."""
    if not file.is_file():
        raise ToolError(f"{file} is not a regular file, so it cannot be read twice. Save the dump to a file first")
    values = {"cluster": name, "schema": schema, "replace": replace, "invisible-key": invisible_key}
    values |= {"parallel": parallel, "dry-run": dry_run, "definer": definer, "time-zone": time_zone}
    pairs = [f"{key}={as_text(value)}" for key, value in values.items() if value]
    parameters = checked_values(cluster, TEMPLATE, [*pairs, "file=imports/upload"])
    labels = {"tiphys.dev/trigger": "submit", **instance_labels(cluster.template(TEMPLATE))}
    keyring = keyring_for_upload(cluster)
    with bucket_of(cluster, endpoint) as bucket:
        with click.progressbar(
            length=2 * file.stat().st_size, label="Checking and uploading", file=unescaped(sys.stderr)
        ) as bar:
            key = upload_file(bucket, sql_text(file, bar.update), keyring)
        try:
            manifest = workflow(TEMPLATE, {**parameters, "file": key}, name=None, labels=labels)
            run = name_of(cluster.create_workflow(manifest, False))
        except StepError:
            bucket.delete(key)
            raise
    if then_wait or dry_run:
        click.echo(f"{run} started", err=True)
        context = click.get_current_context()
        where = {option: context.params[option] for option in ("kubeconfig", "context", "namespace")}
        context.invoke(wait, name=run, **where)
    click.echo(f"{run} started; follow it with `tiphys wait {run} -n {cluster.namespace}`")
