"""The `verify-prepare` step, which selects the backup to verify and reads the user-defined queries.

It writes a `VerificationRequest` for the later steps.
"""

import os
import re
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import datetime
from importlib.metadata import version
from pathlib import Path

import click

from steps.backups.binlogs.archive.documents import FOLDER
from steps.backups.catalog.damage import newer_damaged
from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.listing import find_backup, parse_backup, read_head
from steps.backups.documents import InvalidDump, loads
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import (
    FORMATS,
    KNOWN_FORMATS,
    MANIFEST,
    Manifest,
    check_name,
    is_physical_manifest,
)
from steps.backups.dump_format.source import S3Source, download_manifest
from steps.backups.encryption import HOW_TO_ACCEPT, Cipher, DecryptionError, Keyring, check_plain_allowed
from steps.backups.key_policy import accept_option, accept_unencrypted
from steps.backups.mirror.location import Location, LocationOptions
from steps.backups.scratch.cluster import scratch_name
from steps.backups.scratch.records import ORDER, UserQuery, VerificationRequest, now, seconds_between
from steps.backups.scratch.spec import stored_spec
from steps.clients.kube.config_maps import config_map_data
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.policy.declared import with_declared
from steps.core.declare import TargetOptions, artifact, option_field, parameter, step
from steps.core.errors import BadParameters
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME
from steps.core.timestamps import require_time
from steps.orchestration.verification import queries as verify_queries
from steps.orchestration.verification.expectations import DURATION, parse_duration
from steps.runbooks.verify_backup.handover import save_record

RPO_HELP = (
    "Seconds of writes that a recovery would lose: the age of the oldest transaction that the binlog archive lacks "
    "(0 if none). Without a verified archive, it is the age of the data in the backup."
)


@dataclass(frozen=True)
class VerifyPrepareOutputs:
    backup: str = parameter("Name of the backup that is verified.", is_global=True)
    rpo_seconds: float | None = parameter(RPO_HELP, is_global=True)
    full: bool = parameter("Whether the backup may be restored into a scratch cluster.")
    order: Path = artifact("The verification request, which the other steps read.", ORDER, is_input=True)


@dataclass(frozen=True, kw_only=True)
class VerifyPrepareOptions(LocationOptions, TargetOptions):
    backup: str = option_field(
        type=OBJECT_NAME, default="latest", help="Name of the backup, or latest for the cluster's newest backup."
    )
    mode: str = option_field(
        type=click.Choice(["full", "objects"]),
        default="full",
        help="Restore the backup into a scratch cluster and check everything (full), or only check its files "
        "(objects).",
    )
    servers: int = option_field(type=click.IntRange(1, 9), default=1, help="Number of servers in the scratch cluster.")
    queries: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="ConfigMap with your own queries and their expected results. If empty, CLUSTER-verify-queries is used if "
        "it exists.",
    )
    query_seconds: int = option_field(
        type=click.IntRange(1, 3600), default=60, help="Timeout for each query, in seconds."
    )
    max_rto: str | None = option_field(
        type=DURATION,
        default=None,
        help="Longest acceptable time until the data is usable in a new cluster, such as 15m. A longer time "
        "gives the verdict FAIL. If empty, the time is only measured.",
    )
    max_age: str | None = option_field(
        type=DURATION,
        default=None,
        help="Maximum age of the data in the backup, such as 26h. Older data gives the verdict FAIL. If empty, the "
        "age is only measured.",
    )
    parallel: int = option_field(
        type=click.IntRange(1, 32), default=4, help="Number of connections that load the data and check it."
    )
    timeout_seconds: int = option_field(
        type=click.IntRange(30, 7200), default=900, help="Timeout for the scratch cluster to start, in seconds."
    )
    compare: str = option_field(
        type=click.Choice(["backup", "source"]),
        default="backup",
        help="Compare the restored data with the backup (backup), or also replay the binlog archive and compare every "
        "table, definition and account with the live cluster (source).",
    )
    compare_server: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Server that compare=source reads: a pod's name, primary or secondary. If empty, the secondary with the "
        "least lag is read, or the only server.",
    )
    rate_limit: float = option_field(
        type=click.FloatRange(min=0),
        default=0,
        help="Read at most this many MB of rows per second on the live cluster, for compare=source. 0 means no limit.",
    )
    accept: str | None = option_field(accept_option)


@step("verify-prepare")
def verify_prepare(options: VerifyPrepareOptions) -> VerifyPrepareOutputs:
    """Find the backup, read the user-defined queries and validate all parameters before anything is created."""
    namespace, cluster = options.namespace, options.cluster
    check_comparison(cluster, options.mode, options.compare, options.compare_server, options.rate_limit)
    if options.queries and options.mode == "objects":
        raise BadParameters("mode=objects restores nothing, so it cannot run queries. Omit `queries` or `mode`.")
    accept_unencrypted(options.accept, options.backup)
    kube = client.connect(namespace)
    # Reject an invalid duration now, rather than after the restore.
    budgets = [None if text is None else parse_duration(text) for text in (options.max_rto, options.max_age)]
    handle = ClusterHandle(kube, cluster)
    queries_from, user_queries = ("", []) if options.mode == "objects" else read_queries(handle, options.queries)
    run = os.environ.get("TIPHYS_WORKFLOW") or f"by-hand-{os.getpid()}"
    location = options.location(namespace)
    with closing(location.open(4)) as bucket:
        name = _backup_to_verify(bucket, options.backup, cluster, location.namespace)
        source = S3Source(bucket, backup_prefix(name))
        request = VerificationRequest(
            run=run,
            namespace=namespace,
            cluster=cluster,
            backup=name,
            place=source.place,
            mode=options.mode,
            started_at=now(),
            program=version("tiphys"),
            scratch=scratch_name(cluster, run),
            servers=options.servers,
            parallel=options.parallel,
            timeout_seconds=options.timeout_seconds,
            query_seconds=options.query_seconds,
            max_rto=budgets[0],
            max_age=budgets[1],
            queries_from=queries_from,
            questions=tuple(user_queries),
            binlogs=options.mode == "full" and _has_archive(handle, bucket, location),
            compare=options.compare,
            compare_server=options.compare_server or "",
            rate_limit=options.rate_limit,
            accept=options.accept or "",
        ).reading_from(location)
        # Keep the backup's read lease after this step ends, so that the backup cannot be pruned between steps.
        with read_lease(bucket, name, run, lingers=True):
            request = with_manifest(
                request, read_manifest(bucket, source.prefix + MANIFEST, name, locked=options.mode == "objects")
            )
    log(
        "verification-started",
        backup=request.backup,
        moment=request.moment,
        age_seconds=request.age_seconds,
        rows=request.rows,
        bytes=request.bytes,
        queries=len(request.questions),
        problem=request.problem,
    )
    path = save_record(ORDER, request)
    age = request.age_seconds if request.moment else None
    return VerifyPrepareOutputs(request.backup, age, options.mode == "full" and not request.problem, path)


def _backup_to_verify(bucket: Bucket, backup: str, cluster: str, namespace: str) -> str:
    """Return the name that `backup` stands for. `latest` includes damaged backups, which must get their verdict."""
    source = find_backup(bucket, backup, cluster, namespace, physical=True)
    name = source.prefix.rstrip("/").rpartition("/")[2]
    if backup != "latest":
        return name
    damaged = newer_damaged(bucket, parse_backup(name, read_head(bucket, name)), physical=True)
    return damaged[0].name if damaged else name


def check_comparison(cluster: str, mode: str, compare: str, server: str | None, rate_limit: float) -> None:
    """Raise BadParameters if the `compare=source` parameters conflict, or `server` is not a valid server name."""
    if compare == "source" and mode != "full":
        raise BadParameters(f"compare=source needs a restore, and mode={mode} only reads the files. Set mode=full.")
    if compare != "source" and (server or rate_limit):
        raise BadParameters(
            "compare-server and rate-limit apply only to compare=source. Set compare=source, or omit them."
        )
    if server and not re.fullmatch(rf"primary|secondary|{re.escape(cluster)}-\d+", server):
        raise BadParameters(
            f"compare-server={server} is not a server of {cluster}. Specify primary, secondary, or a pod such as "
            f"{cluster}-1."
        )


def _has_archive(cluster: ClusterHandle, bucket: Bucket, location: Location) -> bool:
    if location.parameters:
        return bool(bucket.folders(f"{FOLDER}/{location.namespace}/{cluster}/"))
    return has_archive(cluster, bucket)


def has_archive(cluster: ClusterHandle, bucket: Bucket) -> bool:
    """Return whether binlog archiving is enabled for a cluster. For a deleted cluster, check for an archive in S3."""
    if (found := cluster.find()) is None:
        return bool(bucket.folders(f"{FOLDER}/{cluster.namespace}/{cluster}/"))
    return with_declared(cluster.kube, found).labels.get(BINLOGS_LABEL) == "on"


def read_manifest(bucket: Bucket, key: str, backup: str, *, locked: bool = False) -> Manifest | str:
    """Return a backup's manifest, or an error message if the manifest is damaged.

    Any other problem raises an exception, because it does not mean that the backup is damaged.

    Args:
        key: The manifest's S3 key.
        backup: The backup's name, for messages.
        locked: Do not decrypt the manifest, because only the files will be checked.

    Raises:
        BadParameters: The manifest does not exist, or has a newer format.
        StepError: The backup is encrypted with a key that is not available.
        Refused: The backup is not encrypted, but must be.
    """
    try:
        content = download_manifest(bucket, key.removesuffix(MANIFEST))
    except InvalidDump as error:
        return str(error)
    except ObjectNotFound:
        raise BadParameters(
            f"{backup} has no {MANIFEST}, so it is unfinished or was made by another tool. To get a verifiable "
            "MySQLBackup, run the backup template with method=operator."
        ) from None
    try:
        document = loads(MANIFEST, content)
        format_version = document.get("format")
        is_known = format_version in FORMATS or is_physical_manifest(document)
        if isinstance(format_version, int) and format_version > 0 and not is_known:
            raise BadParameters(
                f"{MANIFEST} of {backup} has format {format_version}, but this version of Tiphys reads only "
                f"{KNOWN_FORMATS}. Verify it with the version that created it, or a newer one."
            )
        check_name(document, key.removesuffix(MANIFEST))
        if not document.get("encryption"):
            check_plain_allowed(Keyring.read(os.environ), f"The backup {backup}", HOW_TO_ACCEPT)
        elif not locked:
            # Decrypting the manifest also verifies that it has not been modified.
            content = Cipher.of(document, Keyring.read(os.environ)).open_manifest(content)
        return Manifest.parse(content, physical=True)
    except (InvalidDump, DecryptionError) as error:
        return str(error)


def with_manifest(request: VerificationRequest, manifest: Manifest | str) -> VerificationRequest:
    """Add the manifest's summary to a verification request.

    If `manifest` is an error message instead, store it in the request's `problem` field.
    """
    if isinstance(manifest, str):
        return replace(request, problem=manifest)
    snapshot_time = require_time(manifest.begin)
    rows: int | None = None if manifest.physical else manifest.rows
    tables = sum(len(schema_tables) for schema_tables in manifest.tables.values())
    return replace(
        request,
        moment=snapshot_time.isoformat(),
        age_seconds=max(0.0, seconds_between(manifest.data_time.isoformat(), request.started_at)),
        rows=rows,
        tables=tables,
        bytes=manifest.size,
        base_bytes=manifest.base.size if manifest.base else 0,
        files=len(manifest.objects),
        server_version=manifest.server_version,
        method=manifest.method,
        encrypted=bool(manifest.encryption),
        keyless=tuple(manifest.keyless),
        cluster_spec=stored_spec(manifest),
    )


def read_queries(cluster: ClusterHandle, name: str | None) -> tuple[str, list[UserQuery]]:
    """Return the name of the ConfigMap with the user's queries ("" if there is none), and the queries.

    Raises:
        BadParameters: The named ConfigMap does not exist or has no queries, or a key or query is invalid.
    """
    config_map_name = name or cluster.name + verify_queries.SUFFIX
    found = cluster.kube.find("configmaps", config_map_name)
    if found is None:
        if name:
            raise BadParameters(
                f"There is no ConfigMap {name} in namespace {cluster.namespace}. Create it, or omit `queries`."
            )
        return "", []
    queries = verify_queries.parse_queries(config_map_data(found), f"ConfigMap {config_map_name}")
    if name and not queries:
        raise BadParameters(f"ConfigMap {name} has no queries. Add a key with a list of queries, or omit `queries`.")
    return config_map_name, queries


def moment_of(request: VerificationRequest) -> datetime:
    """Return the time of the backup's snapshot."""
    return require_time(request.moment)
