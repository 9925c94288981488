"""The backup step, which writes a consistent dump in MySQL Shell's format, or a physical backup, to S3."""

import os
import time
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from steps.backups.catalog.keep import keep_backup
from steps.backups.dump_format.manifest import PHYSICAL, Manifest
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping.memory import MEMORY_MIB, MIB, USABLE_SHARE, memory_for
from steps.backups.encryption import Keyring
from steps.backups.key_record import record_key, require_key_if_used
from steps.backups.loading.missing import MOST_NAMES
from steps.backups.physical.monitor import REDO_BYTES, REDO_SHARE, DonorNeeded
from steps.backups.restoring.unfinished import refuse_unfinished_restore
from steps.backups.status.divergence import find_diverged, write_receipt
from steps.backups.status.volume import room_advice
from steps.clients.kube.quantities import amount, format_size
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.name_pattern import split_patterns
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import StorageFull
from steps.cluster.health.storage import resize_advice
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import size_in_spec
from steps.cluster.model.origin import trigger_of
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.operations.restarts.soundness import without
from steps.cluster.state.divergence import as_member, compare_members
from steps.cluster.state.facts.read_facts import read_errant
from steps.cluster.state.facts.read_servers import read_servers
from steps.cluster.state.operator.accounts import names_in_secrets
from steps.cluster.state.topology import Topology, read_topology
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import check_cluster, offer
from steps.core.declare import parameter, step
from steps.core.documents import lookup
from steps.core.errors import Incomplete, Refused, StepError, Temporary
from steps.core.log import log
from steps.core.own_pod import own_pod
from steps.core.polling import poll
from steps.core.submission import submit
from steps.core.termination import fail_on_sigterm
from steps.core.text import format_bytes, join_names
from steps.runbooks.backup.base_choice import describe_choice
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.backup.operator import backup as operator_backup
from steps.runbooks.backup.options import DEFAULT_KEEP_DAYS, BackupOptions
from steps.runbooks.backup.physical import require_key

_SCHEDULES = ("schedule", "calendar")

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
    summary: str = parameter("The result in words.", is_global=True, default="")


@step("backup")
def backup(options: BackupOptions) -> BackupOutputs:
    """Write a consistent backup of a cluster's schemas, tables, views, stored programs and accounts to S3.

    By default, it reads from the ONLINE secondary with the least lag, or from the primary if none catches up. The
    backup is a dump that MySQL Shell can load, plus a tiphys.json that lists each file's size and checksum. With
    method=physical, it is an encrypted copy of the InnoDB files instead.
    """
    namespace, cluster = options.namespace, options.cluster
    options.check()
    keyring = Keyring.read(os.environ)
    if options.method == PHYSICAL:
        require_key(keyring, namespace)
    kube = client.connect(namespace)
    record_key(kube, keyring)
    resource = kube.cluster(cluster)
    keep_days = days_to_keep(kube, options)
    credentials = root_credentials(kube, resource)
    cluster_spec = SourceSpec.of(with_declared(kube, resource)).to_json()
    handle = ClusterHandle(kube, cluster, credentials)
    topology = read_topology(handle)
    refuse_unfinished_restore(topology, credentials, resource, options.server or "")
    started = time.time()
    snapshot = ClusterSnapshot(resource, kube.servers(cluster), [], topology)
    topology, diverged = _readable_members(snapshot, credentials, options)
    if options.method == PHYSICAL:
        warn_of_redo(resource, topology, credentials)
    bucket = Bucket.from_environment(connections=options.parallel + 4)
    try:
        require_key_if_used(bucket, keyring, namespace, cluster)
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
            keep_new_backup(bucket, manifest.name, keep_days, options)
            return _outputs(manifest, seconds)
        selection = Selection(split_patterns(options.include), split_patterns(options.exclude), (credentials.user,))
        selection = replace(selection, operator_accounts=names_in_secrets(handle))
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
            memory=options.memory or default_memory(kube, options.parallel),
            cluster_spec=cluster_spec,
            physical=options.method == PHYSICAL,
            diverged=diverged,
            exact_json=options.exact_json,
            differential=options.differential and not diverged,
            base_age_days=options.base_age_days,
        )
        with fail_on_sigterm() if job.physical else nullcontext():
            manifest, seconds = back_up(job)
        keep_new_backup(bucket, manifest.name, keep_days, options)
    except DonorNeeded as error:
        # Delay the retry, which could otherwise occupy the donor again before the other server has cloned it.
        log("backup-yielded", reason=str(error), next="wait until all members are ONLINE")
        for _ in poll(REJOIN_SECONDS, interval=10):
            with suppress(Temporary):
                if read_topology(handle).is_whole:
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
    """Return the step's outputs. Raise Incomplete if the backup lacks commits, which the operator's dump can."""
    summary = f"Backed up {manifest.cluster} as {manifest.name}: {format_bytes(manifest.size)}. {manifest.behind}"
    outputs = BackupOutputs(
        backup=manifest.name,
        rows=manifest.rows,
        bytes=manifest.size,
        seconds=round(seconds, 3),
        omitted=",".join(manifest.omitted),
        inexact=join_names(manifest.inexact, MOST_NAMES),
        base=manifest.base.name if manifest.base else "",
        base_choice=describe_choice(manifest),
        behind=manifest.behind,
        data_age_seconds=int((datetime.now(UTC) - manifest.data_time).total_seconds()),
        summary=summary.strip(),
    )
    if manifest.behind:
        offer(check_cluster(manifest.cluster, "The backup has old data, because its source was behind the primary."))
        if not manifest.diverged:
            raise Incomplete(f"{manifest.behind} Back up again with method=tiphys.", outputs)
    return outputs


def days_to_keep(kube: Kube, options: BackupOptions) -> int:
    """Return `keep-days`. By default, a backup is kept unless a schedule has started its run."""
    if options.keep_days is not None:
        return options.keep_days
    name = os.environ.get("TIPHYS_WORKFLOW")
    run = kube.find("workflows", name) if name else None
    return 0 if run and trigger_of(run) in _SCHEDULES else DEFAULT_KEEP_DAYS


def keep_new_backup(bucket: Bucket, name: str, days: int, options: BackupOptions) -> None:
    """Keep a finished backup for `days`. A failure fails the run only if the run has set `keep-days`."""
    if not days:
        return
    try:
        keep = keep_backup(bucket, name, options.namespace, days, options.note or "")
    except StepError as error:
        if options.keep_days:
            raise
        log("warning-given", message=f"{name} is complete, but only the retention rules keep it: {error}")
    else:
        log("backup-kept", backup=name, because=[str(keep)])


def default_memory(kube: Kube, parallel: int) -> int:
    """Return the memory in MiB for `parallel` connections, or less if the limit of the step's pod requires that."""
    needed = memory_for(parallel)
    pod = own_pod()
    if needed == MEMORY_MIB or pod is None:
        return needed
    main = next(each for each in kube.get("pods", pod.name)["spec"]["containers"] if each["name"] == "main")
    limit = int(amount(lookup(main, "resources", "limits", "memory")))
    usable = max(MEMORY_MIB, int(limit * USABLE_SHARE) // MIB)
    return min(needed, usable) if limit else needed


def warn_of_redo(cluster: Cluster, topology: Topology, credentials: Credentials) -> None:
    """Warn if the volume size in the spec leaves a member no room for the redo that a physical backup may keep."""
    size = int(amount(size_in_spec(cluster)))
    for server in read_servers({member.pod: member.address for member in topology.members}, credentials, 5):
        allowed = max(REDO_BYTES, int(REDO_SHARE * server.data_bytes))
        redo = min(allowed, server.data_bytes)  # The copy of a small server ends long before it reaches the limit.
        needed = (server.stored_bytes or 0) + redo
        if 0 < size < needed:
            reason = f"The backup may add {format_size(redo)} of redo, which can fill the volume of {server.pod}."
            log("warning-given", message=reason)
            offer(resize_advice(cluster.name, reason, needed, size))
            return
