"""Step backup: a consistent copy of a cluster's data in S3, in the form that MySQL Shell and the operator read."""

from __future__ import annotations

import os
import time
from dataclasses import dataclass
from datetime import UTC, datetime

import click

from steps.backup import operator_backup
from steps.backup.dump import DumpOptions, write_backup
from steps.backup.memory import plan_memory
from steps.backup.rate_limit import RateLimiter
from steps.backup.snapshot import LOCK_TIMEOUT_SECONDS, take_snapshot
from steps.binlogs.divergence import compare_members
from steps.declare import option, parameter, step, target_options
from steps.dumps.encryption import Keyring
from steps.dumps.histograms import read_histograms
from steps.dumps.leases import read_lease
from steps.dumps.manifest import Manifest
from steps.dumps.name_pattern import split_patterns
from steps.dumps.row_reader import SESSION_SQL
from steps.dumps.server_schema import Selection, read_enabled_events
from steps.dumps.source_settings import read_settings
from steps.errors import BadParameters, Refused, Temporary
from steps.kube import client
from steps.log import log
from steps.mysql.connection import SERVER_PORT, Credentials, query, root_credentials, session
from steps.mysql.topology import QUEUES_SQL, Member, Topology, read_topology
from steps.parameters import OBJECT_NAME, Text
from steps.s3.bucket import Bucket

PATTERNS = Text("patterns of schemas and tables, separated by commas", "A-Za-z0-9_.,*?$`-", 1000, form="patterns")
BYTES_PER_CHUNK = 64 * 1000 * 1000
MEMORY_MIB = 256


@dataclass(frozen=True)
class BackupOutputs:
    """What backup tells."""

    backup: str = parameter("Name of the backup.", is_global=True)
    rows: int = parameter("Number of rows.", is_global=True)
    bytes: int = parameter("Size in the bucket, in bytes.", is_global=True)
    seconds: float = parameter("Duration in seconds.", is_global=True)
    omitted: str = parameter("Broken views that were left out, separated by commas.", is_global=True)


@step("backup")
@target_options
@option(
    "--include",
    type=PATTERNS,
    default=None,
    help="Schemas and tables (schema.table) to back up, separated by commas; * and ? are wildcards. Put "
    "names that contain a dot in backticks. Empty: everything.",
)
@option("--exclude", type=PATTERNS, default=None, help="Schemas and tables to leave out, written as for include.")
@option("--parallel", type=click.IntRange(1, 32), default=4, help="Number of connections that read rows.")
@option(
    "--method",
    type=click.Choice(["tiphys", "operator"]),
    default="tiphys",
    help="Who makes the backup. tiphys: this step. operator: Oracle's operator, with a MySQLBackup, which "
    "is then read back to check it.",
)
@option(
    "--server",
    type=OBJECT_NAME,
    default=None,
    help="Server to read from: a pod's name, primary or secondary. Empty: the secondary with the least "
    "lag, or else the primary.",
)
@option(
    "--rate-limit",
    type=click.FloatRange(min=0),
    default=0,
    help="Read at most this many MB of rows per second, over all connections. 0: no limit.",
)
@option(
    "--lock-timeout",
    type=click.IntRange(0, 3600),
    default=LOCK_TIMEOUT_SECONDS,
    help="Seconds to wait for running statements that change tables or accounts; after that, the backup "
    "fails. Queries and writes are not blocked meanwhile.",
)
@option(
    "--memory",
    type=click.IntRange(min=144),
    default=MEMORY_MIB,
    help="Memory for the step, in MiB. If that is little, it uses fewer connections and smaller uploads.",
)
@option(
    "--allow-diverged",
    type=click.BOOL,
    default=False,
    help="Back up even if the members hold different data. Needs server; the backup lacks whatever only the other "
    "members have.",
)
def backup(
    namespace: str,
    cluster: str,
    include: str | None,
    exclude: str | None,
    parallel: int,
    method: str,
    server: str | None,
    rate_limit: float,
    lock_timeout: int,
    memory: int,
    allow_diverged: bool = False,
) -> BackupOutputs:
    """Copy a cluster's schemas, tables, views, stored programs and accounts to S3, as of one moment.

    Reads the ONLINE secondary with the least lag, or the primary where it is alone, unless told which. The backup
    is a dump that MySQL Shell can load, with a tiphys.json written last that says what each file must be.
    """
    if method == "operator" and (server or rate_limit):
        raise BadParameters(
            "method=operator takes no server and no rate-limit: the operator chooses. Leave them empty."
        )
    if allow_diverged and server in (None, "", "secondary"):
        raise BadParameters(
            "allow-diverged=true needs to know which member to read. Set server to a pod's name or to primary, and "
            "use method=tiphys."
        )
    keyring = Keyring.read(os.environ)
    kube = client.connect(namespace)
    credentials = root_credentials(kube, kube.cluster(cluster))
    topology = read_topology(kube, cluster, credentials=credentials)
    comparison = compare_members(topology, credentials)
    if comparison.differences and not allow_diverged:
        raise Refused(
            f"No backup of {cluster} was made, because {comparison.summary()}. To back up one member's data, set "
            "allow-diverged=true and server=POD. That backup lacks whatever only the other members have, and "
            "point-in-time recovery from it may be wrong. Run check-cluster for the steps to repair the cluster."
        )
    bucket = Bucket.from_environment(connections=parallel + 4)
    try:
        if method == "operator":
            made, seconds = operator_backup.back_up_by_operator(
                kube,
                topology,
                credentials,
                bucket,
                os.environ,
                include=split_patterns(include),
                exclude=split_patterns(exclude),
                parallel=parallel,
            )
            return _outputs(made, seconds)
        selection = Selection(split_patterns(include), split_patterns(exclude), (credentials.user,))
        made, seconds = back_up(
            topology,
            credentials,
            bucket,
            namespace,
            selection,
            parallel=parallel,
            keyring=keyring,
            server=server or "",
            rate_limit=rate_limit,
            lock_timeout=lock_timeout,
            memory=memory,
        )
    finally:
        bucket.close()
    return _outputs(made, seconds)


def _outputs(made: Manifest, seconds: float) -> BackupOutputs:
    return BackupOutputs(made.name, made.rows, made.size, round(seconds, 3), ",".join(made.omitted))


def back_up(
    topology: Topology,
    credentials: Credentials,
    bucket: Bucket,
    namespace: str,
    selection: Selection,
    *,
    parallel: int,
    bytes_per_chunk: int = BYTES_PER_CHUNK,
    keyring: Keyring | None = None,
    server: str = "",
    rate_limit: float = 0,
    lock_timeout: float = LOCK_TIMEOUT_SECONDS,
    memory: int = MEMORY_MIB,
) -> tuple[Manifest, float]:
    """Back up a group whose topology is known; return the backup's manifest, and the seconds it took.

    Args:
        topology: of the cluster.
        credentials: of its administrator.
        bucket: where to.
        namespace: of the cluster.
        selection: what of it.
        parallel: connections that read rows, where `memory` is enough for them.
        bytes_per_chunk: before compression, about.
        keyring: to encrypt it with; None leaves it plain.
        server: as for `choose`.
        rate_limit: MB of rows a second; 0 for no limit.
        lock_timeout: seconds to wait for running DDL.
        memory: MiB that the process may use.

    Raises:
        BadParameters: too little memory, or no such server.
        Temporary: the group has no primary now, or the server or the bucket is away.
    """
    allowed = plan_memory(memory, parallel)
    if allowed.readers < parallel:
        log("connections-reduced", wanted=parallel, used=allowed.readers, meaning=f"memory={memory} MiB holds no more")
    bucket.part_bytes = allowed.part_bytes
    if topology.primary is None or not topology.primary.address:
        raise Temporary(f"{topology.cluster} has no primary: {topology.summary()}. Run check-cluster.")
    started = time.monotonic()
    with session(topology.primary.address, SERVER_PORT, credentials, what="the primary") as connection:
        query(connection, SESSION_SQL)
        queues = {str(row[0]): int(row[1] or 0) + int(row[2] or 0) for row in query(connection, QUEUES_SQL)}
        events = read_enabled_events(connection)
        histograms = read_histograms(connection)
        settings = read_settings(connection)
    source = choose_source(topology, queues, server)
    name = f"{topology.cluster}-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    log("backup-started", backup=name, source=source.pod, role=source.role, behind=queues.get(source.id, 0))
    order = DumpOptions(
        name,
        topology.cluster,
        namespace,
        source.pod,
        selection,
        events,
        bytes_per_chunk,
        keyring=keyring,
        pace=RateLimiter(rate_limit * 1e6).acquire,
        histograms=histograms,
        settings=settings,
    )
    with (
        read_lease(bucket, name),  # pruning takes a backup without a new object for a day as abandoned
        take_snapshot(
            source.address, SERVER_PORT, credentials, allowed.readers, what=source.pod, lock_timeout=lock_timeout
        ) as moment,
    ):
        log("snapshot-taken", begin=moment.begin.isoformat(), gtid_executed=moment.gtid_executed)
        made = write_backup(bucket, moment, order)
    if made.omitted:
        log("views-omitted", views=made.omitted, next="repair or drop them: what they select from is gone")
    if made.keyless:
        log("keyless-tables-found", tables=made.keyless, meaning="a group refuses their rows when they are restored")
    return made, time.monotonic() - started


def choose_source(topology: Topology, queues: dict[str, int], wanted: str = "") -> Member:
    """Return the server to read.

    Args:
        topology: of the cluster; it has a primary.
        queues: member's id to transactions that wait there; one that nobody knows of comes last.
        wanted: a pod, "primary" or "secondary"; empty for the ONLINE secondary with the fewest transactions to apply,
            else the primary.

    Raises:
        BadParameters: the cluster has no such pod.
        Temporary: the pod is not ONLINE, or there is no secondary that is.
    """
    assert topology.primary is not None
    able = [member for member in topology.secondaries if member.address]
    least = min(able, key=lambda each: (queues.get(each.id, 2**63), each.pod), default=None)
    if wanted == "primary":
        return topology.primary
    if wanted in ("", "secondary"):
        if least is None and wanted:
            raise Temporary(f"{topology.cluster} has no ONLINE secondary: {topology.summary()}. Read the primary.")
        return least or topology.primary
    named = next((member for member in topology.members if member.pod == wanted), None)
    if named is None:
        known = ", ".join(sorted(member.pod for member in topology.members if member.pod)) or "none"
        raise BadParameters(f"{topology.cluster} has no member on a pod {wanted!r}: it has {known}.")
    if named is not topology.primary and named not in able:
        raise Temporary(
            f"{wanted} is {named.state}, so what it has may be old: wait until it is ONLINE, or read another."
        )
    return named
