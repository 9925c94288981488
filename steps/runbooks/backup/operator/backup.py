"""Runs an operator backup: creates a MySQLBackup, waits for it, verifies the dump and writes ``tiphys.json``.

All state is in the MySQLBackup object, so a restarted step finds the object of its run and resumes from there.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from steps.backups import key_policy
from steps.backups.catalog.origin import OPERATOR_REQUESTS, origin_fields
from steps.backups.documents import InvalidDump, dumps
from steps.backups.dump_format.ddl_writer import account_literal
from steps.backups.dump_format.excluded_accounts import excluded_accounts
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.limits import with_second_password
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.needed_accounts import needed_accounts
from steps.backups.dump_format.server_schema import Selection, read_accounts
from steps.backups.dump_format.source import download_manifest
from steps.backups.dump_format.source_settings import SourceSettings, read_settings
from steps.backups.dumping.watchdog import SnapshotLost
from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, session
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.default_encryption import require_default_encryption
from steps.clients.s3.retry import ObjectNotFound
from steps.clients.s3.settings import Settings
from steps.cluster.model.client import BACKUPS, CLUSTER_LABEL, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations import mysqlbackup
from steps.cluster.operations.mysqlbackup import MySQLBackupStatus, secret_name
from steps.cluster.state.events import read_group_events
from steps.cluster.state.operator.accounts import FIXED_NAMES, internal_names, names_in_secrets
from steps.cluster.state.topology import Topology
from steps.core.errors import BadParameters, StepError, Temporary, TimedOut
from steps.core.log import log
from steps.runbooks.backup.catch_up import CatchUp
from steps.runbooks.backup.operator import files as operator_files
from steps.runbooks.backup.operator import job as operator_job
from steps.runbooks.backup.operator import manifest as operator_manifest
from steps.runbooks.backup.operator.job import JobFailed, Timeouts, protect_members
from steps.runbooks.backup.operator.manifest import Origin


@dataclass(frozen=True)
class OperatorBackupRequest:
    """The parameters of an operator backup.

    Attributes:
        options: Dump options from `mysqlbackup.dump_options`.
        administrator: The cluster's administrator account, which is excluded from the dump.
        workflow: Name of the requesting workflow, or empty.
        source: The primary's settings.
        cluster_spec: The InnoDBCluster to store in the manifest, without secrets.
        second_passwords: The application's accounts that have a secondary password.
    """

    name: str
    cluster: str
    options: dict[str, Any]
    administrator: str
    workflow: str
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    source: SourceSettings = field(default_factory=SourceSettings)
    cluster_spec: dict[str, Any] | None = None
    second_passwords: frozenset[tuple[str, str]] = frozenset()
    catch_up: CatchUp | None = None
    excluded_accounts: frozenset[str] = frozenset()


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
    cluster_spec: dict[str, Any] | None = None,
) -> tuple[Manifest, float]:
    """Run ``backup -p method=operator`` for a cluster with a known topology.

    Raises:
        BadParameters: The operator does not support the requested options. Nothing was changed.
        Temporary: The group has no primary.
    """
    if environment.get(key_policy.KEY_VARIABLE):
        raise BadParameters(
            f"The Secret {key_policy.SECRET} enables backup encryption, which the operator does not support. Use "
            "method=tiphys."
        )
    settings = mysqlbackup.operator_s3_settings(environment)
    require_default_encryption(bucket)
    if "StorageClass" in settings.write:
        log("s3-settings-ignored", settings=["StorageClass"], meaning="the bucket's defaults apply instead")
    options = mysqlbackup.dump_options(include, exclude, parallel)
    if topology.primary is None or not topology.primary.address:
        raise Temporary(f"{topology.cluster} has no primary: {topology.summary()}. Run check-cluster.")
    with session(topology.primary.address, SERVER_PORT, credentials, what="the primary") as connection:
        source = read_settings(connection, names_in_secrets(ClusterHandle(kube, topology.cluster)))
        # MySQL Shell excludes accounts only by exact name. Quotes keep it from parsing the hyphen in a name.
        internal = internal_names(connection, source.operator_accounts)
        excluded = {*internal, *(_unneeded_users(connection, options["includeSchemas"]) if include else ())}
        options["excludeUsers"] = [_user_literal(user) for user in sorted(excluded) if user not in FIXED_NAMES]
        left_out = {*excluded, credentials.user}
        second_passwords = frozenset(each for each in with_second_password(connection) if each[0] not in left_out)
        of_excluded = frozenset(excluded_accounts(connection, Selection(tuple(include), tuple(exclude))))
    events = read_group_events(topology, credentials).intended
    started = time.monotonic()
    catch_up = CatchUp(topology, credentials)
    # The operator may choose any secondary.
    catch_up.wait_for_all([member for member in topology.secondaries if member.address])

    def uuid_of(pod: str) -> str:
        member = topology.member_in_pod(pod)
        return member.id if member else ""

    name = f"{topology.cluster}-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    workflow = environment.get("TIPHYS_WORKFLOW", "")
    request = OperatorBackupRequest(
        name,
        topology.cluster,
        options,
        credentials.user,
        workflow,
        tuple(include),
        tuple(exclude),
        source,
        cluster_spec,
        second_passwords,
        catch_up,
        of_excluded,
    )
    manifest, _ = back_up(
        kube,
        bucket,
        settings,
        request,
        uuid_of=uuid_of,
        events=events,
        parallel=parallel,
        protection=protect_members(topology, credentials, source.operator_accounts),
    )
    if manifest.keyless:
        log(
            "keyless-tables-found",
            tables=manifest.keyless,
            meaning="Group Replication will reject the rows of these tables during a restore",
        )
    return manifest, time.monotonic() - started


def _unneeded_users(connection: Connection, schemas: Sequence[str]) -> set[str]:
    """Return the user names of which the schemas need no account. An anonymous user cannot be excluded."""
    needed = {account.rpartition("@")[0] for account in needed_accounts(connection, schemas)}
    return {user for user, _ in read_accounts(connection, Selection()) if user and user not in needed}


def _user_literal(user: str) -> str:
    return account_literal((user, "")).removesuffix("@''")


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
    protection: AbstractContextManager[Callable[[], None]] | None = None,
) -> tuple[Manifest, float]:
    """Back up a cluster through the operator. Return the manifest and the duration in seconds.

    Args:
        settings: Settings for `bucket`, including the access key that is passed to the operator.
        uuid_of: Returns the server UUID for a pod name, or an empty string if it is unknown.
        events: Status of each event on the primary, by (schema, name).
        protection: The result of `protect_members`, which is active while the Job runs.

    Raises:
        StepError: The operator reported a failure, or the dump is damaged. A finished dump is kept.
        TimedOut: The backup did not start, or it stalled.
        SnapshotLost: The dump blocked a member. Its MySQLBackup and its files are deleted.
    """
    started = time.monotonic()
    patience = patience or Timeouts()
    with ExitStack() as stack:
        check = stack.enter_context(protection or nullcontext(lambda: None))
        obj = _find_own(kube, wanted) or _create(kube, bucket, settings, wanted)
        name = name_of(obj)
        _create_s3_secret(kube, obj, settings)
        # Write a marker object, so that prune-backups can delete the dump if this step is killed and never resumed.
        bucket.put(f"{OPERATOR_REQUESTS}/{name}", dumps(origin_fields(kube.namespace)))
        protected = stack.pop_all()
    try:
        with protected:
            pod = operator_job.wait_for_completion(kube, bucket, name, patience, check).pod
        server = uuid_of(pod) if pod else ""
        origin = Origin(
            wanted.cluster,
            kube.namespace,
            pod,
            server,
            events or {},
            wanted.include,
            wanted.exclude,
            wanted.source,
            wanted.cluster_spec,
            wanted.second_passwords,
            wanted.catch_up,
            wanted.excluded_accounts,
        )
        manifest = _read_manifest(bucket, name) or _write_manifest(bucket, name, origin, parallel)
    except SnapshotLost:
        operator_job.delete_mysqlbackup(kube, name, patience)
        # Delete even a finished dump, because it may have lost its lock before the end.
        operator_files.remove_files(bucket, name)
        bucket.delete(f"{OPERATOR_REQUESTS}/{name}")
        raise
    except TimedOut as error:
        operator_job.delete_mysqlbackup(kube, name, patience)
        raise TimedOut(f"{error} {operator_files.remove_unfinished(bucket, name)}") from None
    except JobFailed as error:
        operator_job.suspend_job(kube, name)
        raise JobFailed(f"{error} {operator_files.remove_unfinished(bucket, name)}") from None
    finally:
        _delete(kube, "secrets", secret_name(name))
    bucket.delete(f"{OPERATOR_REQUESTS}/{name}")
    # Delete the MySQLBackup, because finished Jobs would otherwise accumulate with every nightly backup.
    _delete(kube, BACKUPS, name)
    return manifest, time.monotonic() - started


def _find_own(kube: Kube, request: OperatorBackupRequest) -> Object | None:
    """Return the MySQLBackup that an earlier attempt of this run created, or None if it is missing or has failed.

    A failed MySQLBackup is still returned if its Job will be retried.
    """
    for obj in kube.all(BACKUPS, f"{CLUSTER_LABEL}={request.cluster},app.kubernetes.io/managed-by=tiphys"):
        meta = obj["metadata"]
        own = request.workflow and (meta.get("annotations") or {}).get(mysqlbackup.WORKFLOW) == request.workflow
        status = MySQLBackupStatus.of(obj).status
        alive = status != "Error" or operator_job.will_retry(kube, str(meta["name"]))
        if own and alive and not meta.get("deletionTimestamp"):
            log("mysqlbackup-found", name=meta["name"], status=status)
            return obj
        if status in ("Completed", "Error"):
            # A failed or stopped run left this MySQLBackup behind. Suspend its Job and delete its S3 credentials.
            log(
                "mysqlbackup-abandoned",
                name=meta["name"],
                status=status,
                next=f"kubectl delete mbk {meta['name']} -n {kube.namespace}",
            )
            operator_job.suspend_job(kube, str(meta["name"]))
            _delete(kube, "secrets", secret_name(str(meta["name"])))
    return None


def _create(kube: Kube, bucket: Bucket, settings: Settings, request: OperatorBackupRequest) -> Object:
    if bucket.keys(backup_prefix(request.name)):
        raise StepError(f"Another backup named {request.name} was started in the same second. Try again.")
    obj = mysqlbackup.new_mysqlbackup(
        request.name, request.cluster, settings, request.options, request.workflow, request.administrator
    )
    created = kube.create(BACKUPS, obj)
    log("mysqlbackup-created", name=request.name, options=request.options)
    return created


def _create_s3_secret(kube: Kube, obj: Object, settings: Settings) -> None:
    """Create the Secret that the Job mounts. The MySQLBackup owns it, so they are deleted together."""
    if MySQLBackupStatus.of(obj).status != "Completed":
        with suppress(Conflict):
            kube.create("secrets", mysqlbackup.new_s3_secret(obj, settings))


def _read_manifest(bucket: Bucket, name: str) -> Manifest | None:
    """Return the backup's manifest if an interrupted attempt already wrote it, otherwise None."""
    try:
        return Manifest.parse(download_manifest(bucket, backup_prefix(name)))
    except ObjectNotFound:
        return None


def _write_manifest(bucket: Bucket, name: str, origin: Origin, parallel: int) -> Manifest:
    """Verify the dump and write its manifest.

    Raises:
        InvalidDump: The dump is invalid. The message gives the reason and the location of the files, which are kept.
        Temporary: S3 is unavailable.
    """
    try:
        return operator_manifest.write_manifest(bucket, name, origin, parallel=parallel)
    except Temporary:
        raise
    except StepError as error:
        next_step = f"The MySQLBackup was also kept. Delete it with `kubectl delete mbk {name} -n {origin.namespace}`."
        raise InvalidDump(f"{error} {operator_files.leave_finished(bucket, name)} {next_step}") from error


def _delete(kube: Kube, resource: str, name: str) -> None:
    with suppress(NotFound):
        kube.delete(resource, name)
