"""A backup that the operator makes: asked for, waited for, read back, and sealed with a ``tiphys.json``.

The operator's own object is the state: a step that is started again finds the one of its run and goes on with it.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from steps.backup import operator_files, operator_job, operator_manifest
from steps.backup.operator_job import JobFailed, Timeouts
from steps.backup.operator_manifest import Origin
from steps.dumps import mysqlbackup
from steps.dumps.catalog import OPERATOR_REQUESTS
from steps.dumps.layout import InvalidDump, backup_prefix
from steps.dumps.manifest import MANIFEST, Manifest
from steps.dumps.mysqlbackup import PLURAL, MySQLBackupStatus, secret_name
from steps.dumps.source_settings import SourceSettings, read_settings
from steps.errors import BadParameters, StepError, Temporary, TimedOut
from steps.kube.client import CLUSTER_LABEL, Kube, Object
from steps.kube.errors import Conflict, NotFound
from steps.log import log
from steps.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.mysql.topology import Topology
from steps.s3.bucket import Bucket, ObjectNotFound
from steps.s3.settings import Settings


@dataclass(frozen=True)
class OperatorBackupRequest:
    """What the operator is asked for.

    Attributes:
        name: of the backup.
        cluster: its name.
        options: of the dump (`operator_object.dump_options`).
        administrator: the cluster's own account, left out of the dump.
        workflow: that asks; may be empty.
        include: what `options` were made of.
        exclude: likewise.
        source: the primary's settings.
    """

    name: str
    cluster: str
    options: dict[str, Any]
    administrator: str
    workflow: str
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    source: SourceSettings = field(default_factory=SourceSettings)


def back_up_by_operator(
    kube: Kube,
    topology: Topology,
    credentials: Credentials,
    bucket: Bucket,
    environment: Mapping[str, str],
    *,
    include: Sequence[str],
    exclude: Sequence[str],
    parallel: int,
) -> tuple[Manifest, float]:
    """Do ``backup -p method=operator``: `back_up` of a cluster whose topology is known.

    Raises:
        BadParameters: the operator cannot do what is asked for; nothing was changed.
        Temporary: the group has no primary now.
    """
    if environment.get("TIPHYS_BACKUP_KEY"):
        raise BadParameters(
            "The Secret tiphys-backup-key asks for encrypted backups, and the operator writes plain ones: use "
            "method=tiphys, or take the Secret away if S3's own encryption is enough."
        )
    settings = mysqlbackup.operator_s3_settings(environment)
    if settings.write:
        log("s3-settings-ignored", settings=sorted(settings.write), meaning="the bucket's apply")
    options = mysqlbackup.dump_options(include, exclude, parallel)
    if topology.primary is None or not topology.primary.address:
        raise Temporary(f"{topology.cluster} has no primary: {topology.summary()}. Run check-cluster.")
    with session(topology.primary.address, SERVER_PORT, credentials, what="the primary") as connection:
        rows = query(connection, "SELECT event_schema, event_name, status FROM information_schema.events")
        source = read_settings(connection)
    events = {(str(schema), str(name)): str(status) for schema, name, status in rows}

    def uuid_of(pod: str) -> str:
        member = topology.member_in_pod(pod)
        return member.id if member else ""

    name = f"{topology.cluster}-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    workflow = environment.get("TIPHYS_WORKFLOW", "")
    wanted = OperatorBackupRequest(
        name, topology.cluster, options, credentials.user, workflow, tuple(include), tuple(exclude), source
    )
    made, seconds = back_up(kube, bucket, settings, wanted, uuid_of=uuid_of, events=events, parallel=parallel)
    if made.keyless:
        log("keyless-tables-found", tables=made.keyless, meaning="a group refuses their rows when they are restored")
    return made, seconds


def back_up(
    kube: Kube,
    bucket: Bucket,
    settings: Settings,
    wanted: OperatorBackupRequest,
    *,
    uuid_of: Callable[[str], str],
    events: Mapping[tuple[str, str], str] | None = None,
    parallel: int,
    patience: Timeouts | None = None,
) -> tuple[Manifest, float]:
    """Have the operator back a cluster up; return the backup's manifest, and the seconds it took.

    Args:
        kube: the cluster's namespace.
        bucket: where the backup goes.
        settings: of the same bucket, with the key that the operator is given.
        wanted: what.
        uuid_of: server UUID of a pod by its name, empty where nobody knows.
        events: status on the primary of each event (schema, name).
        parallel: objects that are read back at the same time.
        patience: how long to wait.

    Raises:
        StepError: the operator says that it failed, or what it wrote is damaged. A dump that was finished stays.
        TimedOut: it did not begin, or came to a halt.
    """
    started = time.monotonic()
    patience = patience or Timeouts()
    obj = _find_own(kube, wanted) or _create(kube, bucket, settings, wanted)
    name = str(obj["metadata"]["name"])
    _create_s3_secret(kube, obj, settings)
    # If this is killed for good, prune-backups knows by this that what the operator wrote is ours to remove.
    bucket.put(f"{OPERATOR_REQUESTS}/{name}", b"")
    try:
        pod = operator_job.wait_for_completion(kube, bucket, name, patience).pod
        server = uuid_of(pod) if pod else ""
        origin = Origin(
            wanted.cluster, kube.namespace, pod, server, events or {}, wanted.include, wanted.exclude, wanted.source
        )
        made = _read_manifest(bucket, name) or _write_manifest(bucket, name, origin, parallel)
    except TimedOut as error:
        operator_job.delete_mysqlbackup(kube, name, patience)
        raise TimedOut(f"{error} {operator_files.remove_unfinished(bucket, name)}") from None
    except JobFailed as error:
        operator_job.suspend_job(kube, name)
        raise JobFailed(f"{error} {operator_files.remove_unfinished(bucket, name)}") from None
    finally:
        _delete(kube, "secrets", secret_name(name))
    bucket.delete(f"{OPERATOR_REQUESTS}/{name}")
    # The backup speaks for itself now, and a finished job for each night would pile up.
    _delete(kube, PLURAL, name)
    return made, time.monotonic() - started


def _find_own(kube: Kube, wanted: OperatorBackupRequest) -> Object | None:
    """Return the MySQLBackup that this run asked for before it was killed, unless that failed for good."""
    for obj in kube.all(PLURAL, f"{CLUSTER_LABEL}={wanted.cluster},app.kubernetes.io/managed-by=tiphys"):
        meta = obj["metadata"]
        own = wanted.workflow and (meta.get("annotations") or {}).get(mysqlbackup.WORKFLOW) == wanted.workflow
        status = MySQLBackupStatus.of(obj).status
        alive = status != "Error" or operator_job.will_retry(kube, str(meta["name"]))
        if own and alive and not meta.get("deletionTimestamp"):
            log("mysqlbackup-found", name=meta["name"], status=status)
            return obj
        if status in ("Completed", "Error"):
            # Of a run that failed or was stopped: nobody needs its key any more.
            log(
                "mysqlbackup-abandoned",
                name=meta["name"],
                status=status,
                next=f"kubectl delete mbk {meta['name']}",
            )
            operator_job.suspend_job(kube, str(meta["name"]))
            _delete(kube, "secrets", secret_name(str(meta["name"])))
    return None


def _create(kube: Kube, bucket: Bucket, settings: Settings, wanted: OperatorBackupRequest) -> Object:
    if bucket.keys(backup_prefix(wanted.name)):
        raise StepError(f"There is a backup {wanted.name} already, begun in this very second: try again.")
    obj = mysqlbackup.new_mysqlbackup(
        wanted.name, wanted.cluster, settings, wanted.options, wanted.workflow, wanted.administrator
    )
    made = kube.create(PLURAL, obj)
    log("mysqlbackup-created", name=wanted.name, options=wanted.options)
    return made


def _create_s3_secret(kube: Kube, obj: Object, settings: Settings) -> None:
    """Make the Secret that the job mounts; it is the object's own, so that it never outlives it."""
    if MySQLBackupStatus.of(obj).status != "Completed":
        with suppress(Conflict):
            kube.create("secrets", mysqlbackup.new_s3_secret(obj, settings))


def _read_manifest(bucket: Bucket, name: str) -> Manifest | None:
    """Return the manifest where a run that was killed had come that far."""
    try:
        return Manifest.parse(bucket.get(backup_prefix(name) + MANIFEST))
    except ObjectNotFound:
        return None


def _write_manifest(bucket: Bucket, name: str, origin: Origin, parallel: int) -> Manifest:
    """Read the dump back and make a backup of it.

    Raises:
        InvalidDump: something is wrong with it; the error says what, and where its files stay.
        Temporary: S3 is away.
    """
    try:
        return operator_manifest.write_manifest(bucket, name, origin, parallel=parallel)
    except Temporary:
        raise
    except StepError as error:
        next_step = f"Its MySQLBackup stays as well; `kubectl delete mbk {name}` removes that."
        raise InvalidDump(f"{error} {operator_files.leave_finished(bucket, name)} {next_step}") from error


def _delete(kube: Kube, resource: str, name: str) -> None:
    with suppress(NotFound):
        kube.delete(resource, name)
