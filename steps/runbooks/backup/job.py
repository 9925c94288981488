"""Chooses the member to read, and writes a dump or a physical backup of it. This needs no Kubernetes API."""

import math
import os
import time
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.verifications import record_damage
from steps.backups.dump_format.histograms import read_histograms
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source_settings import read_settings
from steps.backups.dumping.dump import DumpOptions, write_backup
from steps.backups.dumping.memory import BYTES_PER_CHUNK, MEMORY_MIB, USABLE_SHARE, memory_for, plan_memory
from steps.backups.dumping.primary_lock import block_ddl
from steps.backups.dumping.snapshot import LOCK_TIMEOUT_SECONDS, take_snapshot
from steps.backups.dumping.source_member import choose_source
from steps.backups.dumping.watchdog import SnapshotLost
from steps.backups.encryption import Keyring
from steps.backups.physical.base import DamagedBase
from steps.backups.physical.monitor import DdlDelayed
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.error_numbers import LOGIN_DENIED, cause_number
from steps.clients.s3.bucket import Bucket
from steps.cluster.operations.election import DEFAULT_WEIGHT, MAX_CAUGHT_UP_QUEUE, choose_primary, election_weights
from steps.cluster.state.events import ENABLED, read_group_events
from steps.cluster.state.topology import QUEUES_SQL, RECOVERING, Member, Topology
from steps.core.advice import manual
from steps.core.caveats import add_caveat
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.rate_limit import RateLimiter
from steps.runbooks.backup.base_choice import BASE_AGE_DAYS, BaseChoice, BaseFinder
from steps.runbooks.backup.catch_up import CatchUp
from steps.runbooks.backup.physical import PhysicalOptions, require_key, write_physical_backup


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
        limit = math.ceil(memory_for(job.parallel) / USABLE_SHARE)
        action = f"Omit memory, and let the pod's memory limit (resources.copying) be at least {limit}Mi."
        reason = f"With {job.memory} MiB of memory, the backup uses {budget.readers} of {job.parallel} connections."
        add_caveat(manual(action, reason), action)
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
        return _write_physical(job, request)
    except DamagedBase as error:
        assert request.choice.base is not None
        base = request.choice.base.manifest.name
        log("backup-yielded", reason=str(error), next="take a new base")
        record_damage(job.bucket, base, job.namespace, os.environ.get("TIPHYS_WORKFLOW", ""))
        choice = BaseChoice(reason=f"the file {error.name} of the base {base} was damaged")
        return _write_physical(job, replace(request, choice=choice))


def _write_physical(job: BackupJob, request: PhysicalOptions) -> Manifest:
    """The backup stores the password with which a restore logs in to the clone, so it must work until the end."""
    credentials = job.credentials
    try:
        return write_physical_backup(job.bucket, replace(credentials, renew=None), request)
    except StepError as error:
        if cause_number(error) == LOGIN_DENIED and credentials.renew and credentials.renew(credentials):
            raise Temporary("Root's password was rotated during the physical backup, which must start over.") from error
        raise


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
    return catch_up.wait_for_one(allowed, insist=first.id == base_server, may_read_primary=not job.server)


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
            name=name,
            cluster=topology.cluster,
            namespace=job.namespace,
            pod=source.pod,
            address=source.address,
            keyring=require_key(job.keyring, job.namespace),
            connections=readers,
            rate_limit=job.rate_limit,
            settings=settings,
            cluster_spec=job.cluster_spec,
            enabled_events=events,
            diverged=job.diverged,
            catch_up=catch_up,
        )
        chosen = bases.choose(source.id) if bases else nullcontext(BaseChoice())
        with read_lease(bucket, name, resumable=False), chosen as choice, ddl_lock:
            return _write_or_replace_base(job, replace(request, choice=choice))
    options = DumpOptions(
        name=name,
        cluster=topology.cluster,
        namespace=job.namespace,
        pod=source.pod,
        selection=selection,
        enabled_events=events,
        bytes_per_chunk=job.bytes_per_chunk,
        keyring=job.keyring,
        pace=RateLimiter(job.rate_limit * 1e6).acquire,
        histograms=histograms,
        settings=settings,
        cluster_spec=job.cluster_spec,
        allow_ddl=True,
        diverged=job.diverged,
        disabled_events=frozenset(statuses) - events,
        exact_json=job.exact_json,
    )
    with (
        # Hold a lease on the backup. Without one, prune-backups deletes an unfinished backup after a day of no writes.
        read_lease(bucket, name, resumable=False),
        ddl_lock,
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
    _log_limits(manifest)
    return manifest


def _log_limits(manifest: Manifest) -> None:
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


def least_likely_primary(secondaries: Sequence[Member], weights: Mapping[str, int], queues: Mapping[str, int]) -> str:
    """Return the ID of the caught-up secondary that is least likely to be promoted, or "" if none is caught up."""

    def weight(member: Member) -> int:
        return weights.get(member.pod, DEFAULT_WEIGHT)

    # The present queues say nothing about those at a later switch.
    after_switch = choose_primary(secondaries, weights, {})
    # Among members of one version, MySQL elects the highest weight and then the lowest UUID.
    by_election = sorted(secondaries, key=lambda member: (-weight(member), member.id))
    caught_up = [each for each in by_election if each.id in queues and queues[each.id] <= MAX_CAUGHT_UP_QUEUE]
    # If the two rules disagree, avoid the target of a switch, because every rolling restart has one.
    candidates = [each for each in caught_up if each is not after_switch] or caught_up
    return candidates[-1].id if candidates else ""
