"""``tiphys backups``: the backups in the bucket, their age, verification and retention."""

import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any

import click
lazy import yaml

from steps.clients.kube.errors import ApiError, NotFound
from steps.clients.kube.pods import name_of
from steps.core.errors import StepError
from tiphys.clients.user import UserClient
from tiphys.commands.location import location_options
from tiphys.commands.runs import cluster_options, endpoint_option
from tiphys.doctor.findings import terminal_width
from tiphys.errors import ToolError
from tiphys.runs.labelled_lines import fitted
from tiphys.runs.printed import submit_command
lazy from steps.backups.binlogs.archive.spans import Span
lazy from steps.backups.catalog.earlier_clusters import earlier_cluster_advice, release_earlier
lazy from steps.backups.catalog.idle_groups import release_group
lazy from steps.backups.catalog.keep import keep_backup, release_backup
lazy from steps.backups.catalog.leases import active_leases
lazy from steps.backups.catalog.listing import read_catalog, whole_catalog
lazy from steps.backups.catalog.model import Backup, Catalog
lazy from steps.backups.catalog.origin import cluster_of
lazy from steps.backups.catalog.retention import Decision
lazy from steps.backups.dump_format.layout import backup_prefix
lazy from steps.backups.dump_format.source import stored_manifest
lazy from steps.backups.mirror.location import Location
lazy from steps.clients.kube.installation import SETTING, configured_id, fingerprint, parse_id, with_namespace
lazy from steps.clients.s3.bucket import Bucket
lazy from steps.clients.s3.settings import CONFIG_MAP
lazy from tiphys.binlogs.status import backup_spans, key_warnings, span_text, span_values
lazy from tiphys.clients.declared import clusters_with_declared
lazy from tiphys.fleet.recovery_times import estimate_lines, estimate_values, read_estimates
lazy from tiphys.runs.backups import (
    COLUMNS,
    backup_rows,
    base_lines,
    decisions,
    keep_lines,
    namespace_lines,
    omitted_lines,
    page,
    total_line,
    unfinished_lines,
    unreadable_lines,
    values_of,
)
lazy from tiphys.runs.listing import table

_output = click.option(
    "-o",
    "output",
    type=click.Choice(["table", "json", "yaml"]),
    default="table",
    show_default=True,
    help="Output format.",
)


@click.group()
def backups() -> None:
    """List, show, keep or release backups."""


@backups.command("list")
@click.option("-c", "--cluster", "only", metavar="NAME", help="List only the backups of this cluster.")
@_output
@location_options
@endpoint_option
@cluster_options
def list_backups(
    cluster: UserClient,
    only: str | None,
    output: str,
    endpoint: str | None,
    from_bucket: str | None = None,
    from_namespace: str | None = None,
) -> None:
    """List all backups, newest first, including unfinished ones."""
    from tiphys.clients.location import location_of, open_location

    location = location_of(cluster, from_bucket, from_namespace)
    with open_location(cluster, location, endpoint) as bucket:
        catalog = _catalog(cluster, bucket, only or "", leftovers=not from_bucket)
        decisions = _decisions(cluster, bucket, catalog, location)
        finished = [backup for backup in catalog.backups if only in (None, backup.cluster)]
        finished = [backup for backup in finished if from_namespace in (None, backup.namespace)]
        backed_up = set() if finished else {backup.cluster for backup in whole_catalog(bucket, catalog).backups}
        spans = _spans(cluster, location, bucket, finished)
        estimates = list(read_estimates(bucket, catalog, finished, spans))

    def is_selected(name: str) -> bool:
        return only is None or cluster_of(name) == only

    unfinished = [backup for backup in catalog.unfinished if is_selected(backup.name)]
    unfinished = [backup for backup in unfinished if not from_namespace or backup.namespace in ("", from_namespace)]
    unreadable = {name: reason for name, reason in catalog.unreadable.items() if is_selected(name)}
    if output != "table":
        _print(
            {
                "backups": [
                    {**values_of(backup, decisions[backup.name]), "recoverable": span_values(spans.get(backup.name))}
                    for backup in finished
                ],
                "unfinished": [
                    {
                        "name": backup.name,
                        "bytes": backup.size,
                        "newest": backup.newest.isoformat(),
                        "ours": backup.ours,
                        **({"namespace": backup.namespace} if backup.namespace else {}),
                    }
                    for backup in unfinished
                ],
                "unreadable": unreadable,
                "bytes": sum(backup.size for backup in finished),
                "recoveryEstimates": [estimate_values(estimate) for estimate in estimates],
            },
            output,
        )
        return
    if finished:
        click.echo("\n".join(table(backup_rows(catalog, finished, decisions), COLUMNS)))
        # Scripts read each line below the header as a backup, so the summary does not go to stdout.
        recovery_times = [line for estimate in estimates for line in estimate_lines(estimate)]
        click.echo("\n".join([total_line(finished), *recovery_times]), err=True)
    elif location.parameters:
        click.echo(f"{bucket.url()} has no such backup. Check --from-namespace and s3-prefix.")
    else:
        click.echo(_without_backups(cluster, only, backed_up))
    if spans:
        rows = [
            {"name": backup.name, "recoverable with binlogs": span_text(spans[backup.name])}
            for backup in finished
            if backup.name in spans
        ]
        click.echo("\n" + "\n".join(table(rows, list(rows[0]))))
    sections = {
        "Backups of other namespaces": namespace_lines([*finished, *unfinished], location.namespace),
        "Kept on request": keep_lines(finished),
        "Bases of the differentials": base_lines(finished),
        "Broken views that were omitted": omitted_lines(finished),
        "Unfinished backups": unfinished_lines(catalog, unfinished),
        "Unreadable backups": unreadable_lines(unreadable),
    }
    for title, lines in sections.items():
        if lines:
            click.echo("\n".join(["", f"{title}:", *lines]))


@backups.command("show")
@click.argument("name")
@click.option("-c", "--cluster", "source_cluster", metavar="NAME", help="Cluster that `latest` refers to.")
@_output
@location_options
@endpoint_option
@cluster_options
def show_backup(
    cluster: UserClient,
    name: str,
    source_cluster: str | None,
    output: str,
    endpoint: str | None,
    from_bucket: str | None = None,
    from_namespace: str | None = None,
) -> None:
    """Show the details of backup NAME.

    The details include when it was taken, its tables, whether it was verified, and which retention rule keeps it. NAME
    can be `latest` if you also pass --cluster.
    """
    from tiphys.clients.location import location_of, open_location

    location = location_of(cluster, from_bucket, from_namespace)
    with open_location(cluster, location, endpoint) as bucket:
        only = source_cluster if name == "latest" else cluster_of(name)
        catalog = _catalog(cluster, bucket, only or "", leftovers=not from_bucket)
        matches = [backup for backup in catalog.backups if backup.name == name]
        if name == "latest":
            if source_cluster is None:
                raise ToolError("`latest` needs a cluster: add --cluster NAME")
            matches = catalog.latest(source_cluster, location.namespace, physical=True)
            for advice in earlier_cluster_advice(catalog, source_cluster, location.namespace):
                # `release` cannot write to another location.
                action = "" if location.parameters else f"\n{advice.manual}"
                click.echo(f"Warning: {advice.reason}{action}", err=True)
        if not matches:
            raise ToolError(_explain_missing(whole_catalog(bucket, catalog), name, source_cluster, location.namespace))
        backup, decision = matches[0], _decisions(cluster, bucket, catalog, location)[matches[0].name]
        manifest = stored_manifest(bucket, backup_prefix(backup.name))
        bucket_name, span = bucket.name, _spans(cluster, location, bucket, [backup]).get(backup.name)
    if output == "table":
        lines = page(
            backup, manifest, decision, catalog.at, bucket_name, bucket.prefix, cluster.namespace, location.parameters
        )
        if span:
            lines.append(f"With -p until=TIME: {span_text(span)}")
        click.echo("\n".join(fitted(lines, terminal_width(sys.stdout))))
    else:
        more: dict[str, Any] = {"files": len(manifest.files), "tables": manifest.tables, "keyless": manifest.keyless}
        if manifest.physical:
            more["physical"] = {
                key: manifest.physical.get(key) for key in ("settings", "plugins", "encryptedTablespaces")
            }
        _print({**values_of(backup, decision), **more, "recoverable": span_values(span)}, output)


@backups.command("keep")
@click.argument("name")
@click.option("--days", type=click.IntRange(1, 36500), default=30, show_default=True, help="Days from now.")
@click.option("--note", metavar="TEXT", help="Why the backup is kept. [default: its current note]")
@endpoint_option
@cluster_options
def keep(cluster: UserClient, name: str, days: int, note: str | None, endpoint: str | None) -> None:
    """Keep backup NAME, whatever the retention rules say."""
    with _open_backup(cluster, name, endpoint) as (bucket, _, backup):
        current_note = backup.keep.note if backup.keep else ""
        request = keep_backup(bucket, name, backup.namespace, days, current_note if note is None else note)
    click.echo(f"{name} is {request}")


@backups.command("release")
@click.argument("name")
@click.option(
    "--group",
    is_flag=True,
    help="Instead, let backups of other methods and selections displace NAME and the earlier backups like it.",
)
@endpoint_option
@cluster_options
def release(cluster: UserClient, name: str, endpoint: str | None, group: bool = False) -> None:
    """Let the retention rules apply to backup NAME again."""
    with _open_backup(cluster, name, endpoint) as (bucket, catalog, backup):
        if group:
            _release_group(bucket, catalog, backup)
            return
        was_kept = release_backup(bucket, name)
        was_kept |= release_earlier(bucket, catalog, backup)
    click.echo(f"The retention rules apply to {name} again." if was_kept else f"{name} was not kept on request.")


def _release_group(bucket: Bucket, catalog: Catalog, backup: Backup) -> None:

    if not (backup.is_released or release_group(bucket, catalog, backup)):
        raise ToolError(
            f"no newer good backup of another method or selection can replace {backup.name}. Take one first. If it is "
            "a backup of an earlier cluster, omit --group."
        )
    click.echo(f"Newer backups can now displace {backup.name}.")
    if backup.keep:
        click.echo(f"It is still {backup.keep}")


@contextmanager
def _open_backup(cluster: UserClient, name: str, endpoint: str | None) -> Iterator[tuple[Bucket, Catalog, Backup]]:
    from tiphys.clients.location import location_of, open_location

    with open_location(cluster, location_of(cluster, None, None), endpoint) as bucket:
        catalog = _catalog(cluster, bucket, cluster_of(name), leftovers=True)
        backup = next((each for each in catalog.backups if each.name == name), None)
        if backup is None:
            raise ToolError(_explain_missing(whole_catalog(bucket, catalog), name, None, cluster.namespace))
        if backup.namespace != cluster.namespace:
            raise ToolError(f"{name} belongs to another namespace; add -n {backup.namespace}")
        yield bucket, catalog, backup


def _catalog(cluster: UserClient, bucket: Bucket, only: str, *, leftovers: bool) -> Catalog:
    """Return the catalog as the installation's steps see it."""
    from tiphys.clients.keyring import uses_key

    catalog = read_catalog(bucket, only, leftovers=leftovers, installation=_installation(cluster))
    return replace(catalog, refuses_plain=uses_key(cluster))


def _spans(cluster: UserClient, location: Location, bucket: Bucket, finished: list[Backup]) -> dict[str, Span]:
    """Return each backup's point-in-time recovery period. If the binlog archive is unreadable, only print a warning."""
    from steps.core.errors import StepError
    from tiphys.clients.keyring import read_usable_keys

    keys = read_usable_keys(cluster)
    try:
        spans, problems = backup_spans(bucket, finished, {location.namespace: keys})
    except StepError as error:
        spans, problems = {}, [str(error)]
    for problem in (*problems, *key_warnings(finished, location.namespace, keys)):
        click.echo(f"Warning: {problem}", err=True)
    return spans


def _installation(cluster: UserClient) -> str:
    """Return the installation ID that the steps use, or its first part if the user may not read the namespace."""
    configured = _configured_id(cluster)
    with suppress(ToolError, ApiError):
        return with_namespace(configured, cluster)
    return configured


def _configured_id(cluster: UserClient) -> str:
    """Prefer the CA that the pods see, because a kubeconfig for a proxy has another one."""
    with suppress(ToolError, ApiError):  # An invalid ID is an error.
        if fixed := parse_id(cluster.config_map(CONFIG_MAP).get(SETTING, "")):
            return fixed
    try:
        return fingerprint(cluster.config_map("kube-root-ca.crt")["ca.crt"].encode())
    except StepError, KeyError:
        return configured_id(str(cluster.where.kubeconfig or ""), cluster.where.context)


def _decisions(cluster: UserClient, bucket: Bucket, catalog: Catalog, location: Location) -> dict[str, Decision]:

    if location.parameters:
        reasons = ("this namespace's prune-backups does not apply to it",)
        return {backup.name: Decision(backup.name, True, reasons, "-") for backup in catalog.backups}
    try:
        clusters = clusters_with_declared(cluster)
    except NotFound:
        # The InnoDBCluster CRD is missing, so this Kubernetes cluster has no MySQL operator.
        # Continue without InnoDBClusters, because the bucket may contain backups from another Kubernetes cluster.
        clusters = []
    return decisions(catalog, clusters, cluster.namespace, active_leases(bucket, catalog.at)[0], bucket)


def _explain_missing(catalog: Catalog, name: str, source_cluster: str | None, namespace: str) -> str:
    if name in catalog.unreadable:
        return f"backup {name} cannot be read: {catalog.unreadable[name]}"
    if name in {backup.name for backup in catalog.unfinished}:
        return f"backup {name} cannot be restored, because it was never finished (it has no tiphys.json)"
    names = [backup.name_in(namespace) for backup in catalog.backups if source_cluster in (None, backup.cluster)][:5]
    requested = f"{name} backup of {source_cluster}" if name == "latest" and source_cluster else f"backup {name}"
    return f"there is no {requested}; the newest backups are: {', '.join(names) or 'none'}"


def _print(document: Any, output: str) -> None:
    if output == "json":
        click.echo(json.dumps(document, indent=2))
    else:
        click.echo(yaml.safe_dump(document, sort_keys=False, allow_unicode=True), nl=False)


def _without_backups(cluster: UserClient, only: str | None, backed_up: set[str]) -> str:
    """Return the hint for an empty list. It advises a backup only of a cluster that may exist."""
    known: set[str] = set()
    with suppress(StepError):
        known = backed_up | {name_of(each) for each in cluster.all("innodbclusters")}
    if only and known and only not in known:
        return f"There is no cluster {only}, and no backup of it. These are known: {', '.join(sorted(known))}."
    command = submit_command("backup", cluster.namespace, cluster=only or "...")
    return f"There is no finished backup{f' of {only}' if only else ''}. Create one: {command}"
