"""The backup step, which writes a consistent dump in MySQL Shell's format, or a physical backup, to S3."""

from __future__ import annotations

import os
import time
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

import click

from steps.backups.catalog.keep import keep_backup
from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.verifications import record_damage
from steps.backups.dump_format.histograms import read_histograms
from steps.backups.dump_format.manifest import PHYSICAL, Manifest
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source_settings import read_settings
from steps.backups.dumping.dump import DumpOptions, write_backup
from steps.backups.dumping.memory import BYTES_PER_CHUNK, MEMORY_MIB, plan_memory
from steps.backups.dumping.primary_lock import block_ddl
from steps.backups.dumping.snapshot import LOCK_TIMEOUT_SECONDS, take_snapshot
from steps.backups.dumping.source_member import choose_source
from steps.backups.dumping.watchdog import SnapshotLost
from steps.backups.encryption import Keyring
from steps.backups.loading.missing import MOST_NAMES
from steps.backups.physical.base import DamagedBase
from steps.backups.physical.monitor import DdlDelayed, DonorNeeded
from steps.backups.restoring.unfinished import refuse_unfinished_restore
from steps.backups.status.divergence import find_diverged, write_receipt
from steps.backups.status.volume import room_advice
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.name_pattern import PATTERNS, split_patterns
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import StorageFull
from steps.cluster.model import client
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.operations.election import election_weights
from steps.cluster.operations.restarts.soundness import without
from steps.cluster.state.divergence import as_member, compare_members
from steps.cluster.state.events import ENABLED, read_group_events
from steps.cluster.state.facts.read_facts import read_errant
from steps.cluster.state.operator.accounts import names_in_secrets
from steps.cluster.state.topology import QUEUES_SQL, RECOVERING, Member, Topology, read_topology
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import check_cluster, offer
from steps.core.declare import TargetOptions, option_field, parameter, step
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.core.log import log
from steps.core.parameters import OBJECT_NAME
from steps.core.polling import poll
from steps.core.rate_limit import RateLimiter
from steps.core.submission import submit
from steps.core.termination import fail_on_sigterm
from steps.core.text import join_names
from steps.runbooks.backup.base_choice import BASE_AGE_DAYS, BaseChoice, BaseFinder, describe_choice
from steps.runbooks.backup.base_member import least_likely_primary
from steps.runbooks.backup.catch_up import CatchUp
from steps.runbooks.backup.operator import backup as operator_backup
from steps.runbooks.backup.physical import PhysicalOptions, require_key, write_physical_backup

REJOIN_SECONDS = 1800
"""Time that a physical backup waits for a member after it has released the donor for that member's clone."""


@dataclass(frozen=True)
class BackupOutputs:
    backup: str = parameter("Name of the backup.", is_global=True)
    rows: int = parameter("Number of rows, or 0 for a physical backup.", is_global=True)
    bytes: int = parameter("Bytes that the backup has added to the bucket.", is_global=True)
    seconds: float = parameter("Duration in seconds.", is_global=True)
    omitted: str = parameter("Broken views that were left out, separated by commas.", is_global=True)
    inexact: str = parameter(
        "Columns and accounts that a dump cannot hold exactly, each with the reason.", is_global=True, default=""
    )
    base: str = parameter("The base that a differential needs.", is_global=True, default="")
    base_choice: str = parameter(
        "With differential=true, whether this is a new base and why, or how much it saves.", is_global=True, default=""
    )
    behind: str = parameter(
        "If the backup lacks transactions from before its start, the time of its data and the cause.",
        is_global=True,
        default="",
    )
    data_age_seconds: int = parameter("Age of the backup's data at the end of the backup.", is_global=True, default=0)


@dataclass(frozen=True, kw_only=True)
class BackupOptions(TargetOptions):
    include: str | None = option_field(
        type=PATTERNS,
        default=None,
        help="Schemas and tables (schema.table) to back up, separated by commas; * and ? are wildcards. Put "
        "names that contain a dot in backticks. By default, everything is backed up.",
    )
    exclude: str | None = option_field(
        type=PATTERNS, default=None, help="Schemas and tables to exclude, in the same format as include."
    )
    parallel: int = option_field(type=click.IntRange(1, 32), default=4, help="Number of connections that read rows.")
    method: str = option_field(
        type=click.Choice(["tiphys", "operator", PHYSICAL]),
        default="tiphys",
        help="Backup method. With `tiphys`, this step writes a dump. With `operator`, Oracle's operator writes the "
        "dump for a MySQLBackup, and this step reads it back to verify it. With `physical`, this step stores an "
        "encrypted copy of the InnoDB files. That copy restores much faster, but only in full and only into the same "
        "MySQL series.",
    )
    server: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Server to read from: a pod name, primary or secondary. The default is the secondary with the "
        "least lag, or the primary if no secondary can be backed up.",
    )
    rate_limit: float = option_field(
        type=click.FloatRange(min=0),
        default=0,
        help="Maximum read rate in MB of row data per second, across all connections. Use 0 for no limit.",
    )
    lock_timeout: int = option_field(
        type=click.IntRange(0, 3600),
        default=LOCK_TIMEOUT_SECONDS,
        help="Seconds to wait for running statements that change tables or accounts before the backup fails. "
        "Queries and writes are not blocked during this wait.",
    )
    memory: int = option_field(
        type=click.IntRange(min=144),
        default=MEMORY_MIB,
        help="Memory for the step, in MiB. With less memory, it uses fewer connections and smaller upload parts.",
    )
    allow_diverged: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Back up the member in `server`, a pod name or `primary`, even if it has diverged or left the group. "
        "Such a backup lacks data that only the other members have, and `latest` skips it.",
    )
    exact_json: bool = option_field(
        type=click.BOOL,
        default=True,
        help="Keep the types of decimal, temporal and binary values in JSON documents. If false, a dump reads such "
        "tables faster, but these values are restored as doubles and strings.",
    )
    differential: bool = option_field(
        type=click.BOOL,
        default=False,
        help="With method=physical, store only the changes since a base. The run takes a new base if it needs one.",
    )
    base_age_days: int = option_field(
        type=click.IntRange(0, 3650),
        default=BASE_AGE_DAYS,
        help="With differential=true, take a new base if the last one has this age. 0 takes one now.",
    )
    keep_days: int = option_field(
        type=click.IntRange(0, 36500),
        default=0,
        help="Keep the backup for this many days, whatever the retention rules say. With 0, only those rules apply.",
    )
    note: str | None = option_field(default=None, help="With keep-days, why the backup is kept. Lists show this text.")

    def check(self) -> None:
        """Raise BadParameters if the options conflict."""
        if self.note and not self.keep_days:
            raise BadParameters("note says why a backup is kept, so it needs keep-days. Set that too, or omit note.")
        if self.method == "operator" and (self.server or self.rate_limit):
            raise BadParameters(
                "method=operator does not support server or rate-limit, because the operator controls the dump. Omit "
                "both parameters."
            )
        if self.method == PHYSICAL and (split_patterns(self.include) or split_patterns(self.exclude)):
            raise BadParameters(
                "method=physical does not support include or exclude, because it copies the whole server. Omit both "
                "parameters, or use method=tiphys."
            )
        if self.differential and self.method != PHYSICAL:
            raise BadParameters("differential=true compares InnoDB pages, so it needs method=physical. Set that too.")
        if self.allow_diverged and self.server in (None, "", "secondary"):
            raise BadParameters(
                "allow-diverged=true requires a specific member to read from. Set server to a pod name or to primary, "
                "and use method=tiphys."
            )


@step("backup")
def backup(options: BackupOptions) -> BackupOutputs:
    """Write a consistent backup of a cluster's schemas, tables, views, stored programs and accounts to S3.

    By default, it reads from the ONLINE secondary with the least lag, or from the primary if there is no secondary. The
    backup is a dump that MySQL Shell can load, plus a tiphys.json that lists each file's size and checksum. With
    method=physical, it is an encrypted copy of the InnoDB files instead.
    """
    namespace, cluster = options.namespace, options.cluster
    options.check()
    keyring = Keyring.read(os.environ)
    if options.method == PHYSICAL:
        require_key(keyring, namespace)
    kube = client.connect(namespace)
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    cluster_spec = SourceSpec.of(with_declared(kube, resource)).to_json()
    topology = read_topology(kube, cluster, credentials=credentials)
    refuse_unfinished_restore(topology, credentials, resource, options.server or "")
    started = time.time()
    snapshot = ClusterSnapshot(resource, kube.servers(cluster), [], topology)
    topology, diverged = _readable_members(snapshot, credentials, options)
    bucket = Bucket.from_environment(connections=options.parallel + 4)
    try:
        if options.method == "operator":
            manifest, seconds = operator_backup.back_up_by_operator(
                kube,
                topology,
                credentials,
                bucket.own,
                os.environ,
                include=split_patterns(options.include),
                exclude=split_patterns(options.exclude),
                parallel=options.parallel,
                cluster_spec=cluster_spec,
            )
            _keep_if_requested(bucket, manifest.name, options)
            return _outputs(manifest, seconds)
        selection = Selection(split_patterns(options.include), split_patterns(options.exclude), (credentials.user,))
        selection = replace(selection, operator_accounts=names_in_secrets(kube, cluster))
        job = BackupJob(
            topology,
            credentials,
            bucket,
            namespace,
            selection,
            parallel=options.parallel,
            keyring=keyring,
            server=options.server or "",
            rate_limit=options.rate_limit,
            lock_timeout=options.lock_timeout,
            memory=options.memory,
            cluster_spec=cluster_spec,
            physical=options.method == PHYSICAL,
            diverged=diverged,
            exact_json=options.exact_json,
            differential=options.differential and not diverged,
            base_age_days=options.base_age_days,
            uses_blake3=True,
        )
        with fail_on_sigterm() if job.physical else nullcontext():
            manifest, seconds = back_up(job)
        _keep_if_requested(bucket, manifest.name, options)
    except DonorNeeded as error:
        # Delay the retry, which could otherwise occupy the donor again before the other server has cloned it.
        log("backup-yielded", reason=str(error), next="wait until all members are ONLINE")
        for _ in poll(REJOIN_SECONDS, interval=10):
            with suppress(Temporary):
                if read_topology(kube, cluster, credentials=credentials).is_whole:
                    break
        raise
    except StorageFull as error:
        # A retry would read the whole cluster again, only to fill the same space.
        raise StepError(f"The backup does not fit: {error}", advice=room_advice(cluster)) from error
    finally:
        bucket.close()
    if diverged and not (manifest.include or manifest.exclude):
        try:
            write_receipt(
                kube, resource, manifest.pod, server=manifest.server, gtids=manifest.gtid_executed, at=started
            )
        except StepError as error:
            log("warning-given", message=f"The backup is complete, but it may be advised again: {error}")
    return _outputs(manifest, seconds)


def _keep_if_requested(bucket: Bucket, name: str, options: BackupOptions) -> None:
    if options.keep_days:
        keep = keep_backup(bucket, name, options.namespace, options.keep_days, options.note or "")
        log("backup-kept", backup=name, because=[str(keep)])


def _readable_members(
    snapshot: ClusterSnapshot, credentials: Credentials, options: BackupOptions
) -> tuple[Topology, bool]:
    """Return a topology of the members that may be read, and whether the backup must be marked as diverged."""
    topology, pod = snapshot.topology, options.server or ""
    online = topology.online_pods
    if options.allow_diverged and pod in topology.views and pod not in online:
        members = (*without(topology, [pod]).members, as_member(topology, snapshot.servers, pod))
        return replace(topology, members=members), True
    errant = read_errant(snapshot, credentials) or {}
    found = find_diverged(snapshot, credentials, errant, compare_members(topology, credentials))
    if options.allow_diverged or not found.pods:
        return topology, bool(found.pods)
    problem = f"{topology.cluster} has diverged members: {found.summary()}"
    if found.disputed:
        raise Refused.because([problem, "it is unknown which side is right, so a backup needs allow-diverged=true"])
    if pod in found.pods or (options.method == "operator" and online & found.pods.keys()):
        advice = submit("backup", "Back up a member that has not diverged.", cluster=topology.cluster)
        raise Refused.because([problem, "this backup could read such a member"], advice=[advice])
    log("warning-given", message=f"{problem}. The backup reads another member.")
    offer(check_cluster(topology.cluster, "The backup avoided a diverged member."))
    return without(topology, found.pods), False


def _outputs(manifest: Manifest, seconds: float) -> BackupOutputs:
    omitted, inexact = ",".join(manifest.omitted), join_names(manifest.inexact, MOST_NAMES)
    base, choice = manifest.base.name if manifest.base else "", describe_choice(manifest)
    if manifest.behind:
        offer(check_cluster(manifest.cluster, "The backup has old data, because its source was behind the primary."))
    age = int((datetime.now(UTC) - manifest.data_time).total_seconds())
    return BackupOutputs(
        manifest.name,
        manifest.rows,
        manifest.size,
        round(seconds, 3),
        omitted,
        inexact,
        base,
        choice,
        manifest.behind,
        age,
    )


@dataclass(frozen=True)
class BackupJob:
    """The source, destination and limits of one backup.

    Attributes:
        selection: Schemas and tables to dump.
        parallel: Number of connections that read rows. Fewer are used if `memory` is too small.
        bytes_per_chunk: Approximate chunk size before compression.
        keyring: Encryption keys, or None for an unencrypted backup.
        server: Server to read from (see `choose_source`).
        rate_limit: Maximum MB of row data per second, or 0 for no limit.
        lock_timeout: Seconds to wait for running DDL.
        memory: Memory limit of the process, in MiB.
        cluster_spec: The InnoDBCluster to store in the manifest, without secrets.
        physical: Whether to write a physical backup, which ignores `selection` and `bytes_per_chunk`.
        diverged: Whether the members have different data. The backup is then marked, and `latest` skips it.
        exact_json: Whether a dump records the types of the values in JSON documents.
        differential: Whether a physical backup is a differential or a new base.
        base_age_days: The age at which a base is replaced.
        uses_blake3: Whether a dump hashes its rows with BLAKE3. The default suits callers that read `data_sha256`.
    """

    topology: Topology
    credentials: Credentials
    bucket: Bucket
    namespace: str
    selection: Selection
    parallel: int
    bytes_per_chunk: int = BYTES_PER_CHUNK
    keyring: Keyring | None = None
    server: str = ""
    rate_limit: float = 0
    lock_timeout: float = LOCK_TIMEOUT_SECONDS
    memory: int = MEMORY_MIB
    cluster_spec: dict[str, Any] | None = None
    physical: bool = False
    diverged: bool = False
    exact_json: bool = True
    differential: bool = False
    base_age_days: int = BASE_AGE_DAYS
    uses_blake3: bool = False


def back_up(job: BackupJob) -> tuple[Manifest, float]:
    """Back up a group with a known topology. Return the manifest and the duration in seconds.

    The first attempt lets DDL run, unless it dumps the primary. If DDL ends that attempt, a second one makes DDL wait
    on the primary.

    Raises:
        BadParameters: The memory limit is too small, or the server does not exist.
        Temporary: The group has no primary, or the server or the bucket is unavailable.
    """
    topology = job.topology
    budget = plan_memory(job.memory, job.parallel)
    if budget.readers < job.parallel:
        log(
            "connections-reduced",
            wanted=job.parallel,
            used=budget.readers,
            meaning=f"memory={job.memory} MiB is not enough for more connections",
        )
    job.bucket.part_bytes = budget.part_bytes
    if topology.primary is None or not topology.primary.address:
        raise Temporary(f"{topology.cluster} has no primary: {topology.summary()}. Run check-cluster.")
    started = time.monotonic()
    try:
        manifest = _attempt(job, budget.readers, is_second=False)
    except (SnapshotLost, DdlDelayed) as error:
        if not job.physical and choose_source(topology, {}, job.server) is topology.primary:
            raise
        log("backup-yielded", reason=str(error), next="start again, and make DDL wait on the primary")
        manifest = _attempt(job, budget.readers, is_second=True)
    return manifest, time.monotonic() - started


def _base_finder(job: BackupJob) -> BaseFinder | None:
    if not (job.physical and job.differential):
        return None
    keyring = require_key(job.keyring, job.namespace)
    return BaseFinder(job.bucket, job.topology.cluster, job.namespace, keyring, job.base_age_days)


def _write_or_replace_base(job: BackupJob, request: PhysicalOptions) -> Manifest:
    """Write a physical backup. If it finds its base damaged, record that, and write a new base instead."""
    try:
        return write_physical_backup(job.bucket, job.credentials, request)
    except DamagedBase as error:
        assert request.choice.base is not None
        base = request.choice.base.manifest.name
        log("backup-yielded", reason=str(error), next="take a new base")
        record_damage(job.bucket, base, job.namespace, os.environ.get("TIPHYS_WORKFLOW", ""))
        choice = BaseChoice(reason=f"the file {error.name} of the base {base} was damaged")
        return write_physical_backup(job.bucket, job.credentials, replace(request, choice=choice))


def _wait_for_source(job: BackupJob, catch_up: CatchUp, queues: dict[str, int], bases: BaseFinder | None) -> Member:
    secondaries = [member for member in job.topology.secondaries if member.address]
    base_server = bases.server if bases else ""
    preferred = base_server
    if bases and all(member.id != base_server for member in secondaries):
        preferred = least_likely_primary(secondaries, election_weights(job.topology, job.credentials), queues)
    first = choose_source(job.topology, queues, job.server, preferred)
    if job.diverged:
        return first  # A diverged member may never catch up.
    allowed = [first]
    if job.server in ("", "secondary"):
        allowed += [member for member in secondaries if member is not first]
    # Any member other than that of the base would need a new base.
    best = catch_up.wait_for_one(allowed, insist=first.id == base_server)
    return best if job.server else catch_up.or_primary(best, physical=job.physical)


def _attempt(job: BackupJob, readers: int, *, is_second: bool) -> Manifest:
    topology, credentials, bucket = job.topology, job.credentials, job.bucket
    assert topology.primary is not None
    with session(topology.primary.address, SERVER_PORT, credentials, what="the primary") as connection:
        query(connection, SESSION_SQL)
        if is_second and query(connection, "SELECT @@super_read_only")[0][0]:
            raise Temporary(f"DDL cannot be delayed on {topology.primary.pod}, because it is read-only. Try again.")
        queues = {str(row[0]): int(row[1] or 0) + int(row[2] or 0) for row in query(connection, QUEUES_SQL)}
        histograms = {} if job.physical else read_histograms(connection)
        settings = read_settings(connection, job.selection.operator_accounts)
    statuses = read_group_events(topology, credentials).intended
    events = frozenset(name for name, status in statuses.items() if status == ENABLED)
    selection = replace(job.selection, operator_accounts=settings.operator_accounts)
    bases = _base_finder(job)
    catch_up = CatchUp(topology, credentials)
    source = _wait_for_source(job, catch_up, queues, bases)
    if job.physical:
        catch_up.require_possible_clone(source)
    name = f"{topology.cluster}-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    log("backup-started", backup=name, source=source.pod, role=source.role, behind=queues.get(source.id, 0))
    # On the primary, DDL that waits for a reader's table would block all queries on it. The instance lock avoids that.
    must_block = is_second or (source is topology.primary and not job.physical)
    ddl_lock = block_ddl(topology.primary, [source], credentials, job.lock_timeout) if must_block else nullcontext()
    if job.physical:
        if recovering := [member.pod for member in topology.members if member.state == RECOVERING]:
            raise Temporary(
                f"{recovering[0]} is RECOVERING and may need to clone {source.pod}. Wait until it is ONLINE."
            )
        if source is topology.primary:
            log("primary-cloned", source=source.pod, meaning="the backup competes with clients and can delay DDL")
        request = PhysicalOptions(
            name,
            topology.cluster,
            job.namespace,
            source.pod,
            source.address,
            require_key(job.keyring, job.namespace),
            readers,
            job.rate_limit,
            settings,
            job.cluster_spec,
            enabled_events=events,
            diverged=job.diverged,
            catch_up=catch_up,
        )
        chosen = bases.choose(source.id) if bases else nullcontext(BaseChoice())
        with read_lease(bucket, name, resumable=False), chosen as choice, ddl_lock:
            return _write_or_replace_base(job, replace(request, choice=choice))
    options = DumpOptions(
        name,
        topology.cluster,
        job.namespace,
        source.pod,
        selection,
        events,
        job.bytes_per_chunk,
        keyring=job.keyring,
        pace=RateLimiter(job.rate_limit * 1e6).acquire,
        histograms=histograms,
        settings=settings,
        cluster_spec=job.cluster_spec,
        allow_ddl=True,
        diverged=job.diverged,
        disabled_events=frozenset(statuses) - events,
        exact_json=job.exact_json,
        uses_blake3=job.uses_blake3,
    )
    with (
        # Hold a lease on the backup. Without one, prune-backups deletes an unfinished backup after a day of no writes.
        read_lease(bucket, name, resumable=False),
        ddl_lock,
        catch_up.naming_blockers(),
        take_snapshot(
            source.address,
            SERVER_PORT,
            credentials,
            readers,
            what=source.pod,
            lock_timeout=job.lock_timeout,
            watch=True,
        ) as snapshot,
    ):
        log("snapshot-taken", begin=snapshot.begin.isoformat(), gtid_executed=snapshot.gtid_executed)
        freshness = catch_up.freshness(source.pod, snapshot.gtid_executed, snapshot.begin)
        manifest = write_backup(bucket, snapshot, replace(options, freshness=freshness))
    if manifest.omitted:
        log(
            "views-omitted",
            views=manifest.omitted,
            next="repair or drop these views, which reference objects that no longer exist",
        )
    if manifest.keyless:
        log(
            "keyless-tables-found",
            tables=manifest.keyless,
            meaning="Group Replication will reject the rows of these tables during a restore",
        )
    return manifest
