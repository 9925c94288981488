"""Writes a physical backup: one thread records the clone, while the calling thread monitors the donor."""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from importlib.metadata import version
from typing import Any

from steps.backups.catalog.origin import OPERATOR_REQUESTS, origin_fields
from steps.backups.documents import dumps
from steps.backups.dump_format import layout
from steps.backups.dump_format.freshness import Freshness
from steps.backups.dump_format.manifest import PHYSICAL, Manifest
from steps.backups.dump_format.source_settings import SourceSettings, read_settings
from steps.backups.dumping.dump import check_objects
from steps.backups.dumping.writer import BackupWriter
from steps.backups.encryption import Cipher, Keyring
from steps.backups.key_policy import SECRET
from steps.backups.physical import donor_session
from steps.backups.physical.base import BaseWriter
from steps.backups.physical.delta import DeltaCodec
from steps.backups.physical.frames import BlockEncoder
from steps.backups.physical.monitor import BLOCKED_SECONDS, TOO_MANY_CLONES, Monitor, check_donor, count_encrypted
from steps.backups.physical.protocol import CloneError, Stage
from steps.backups.physical.recorder import Recorder
from steps.backups.physical.stored import PARAMETERS, Recording, RootAccount
from steps.clients.kube.installation import installation_id
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, SERVER_PORT, Connection, Credentials, query, session
from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.core import polling
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import Progress, log
from steps.core.rate_limit import RateLimiter
from steps.runbooks.backup.base_choice import BaseChoice
from steps.runbooks.backup.catch_up import CatchUp

CHECK_SECONDS = 1.0
_DENIED = 1227
_IDENTITY = "SELECT @@server_uuid, @@version, CURRENT_USER()"
_REDO_REMEDY = "if the server crashed, delete #ib_archive/log_group_* from its data directory while no clone runs"
"""MySQL deletes archived redo when a clone ends, but not after a crash of the server (seen with 9.7.4)."""


@dataclass(frozen=True)
class PhysicalOptions:
    """The name and source of a physical backup.

    Attributes:
        pod: Pod of the donor.
        address: Address of the donor.
        rate_limit: Maximum MB per second while the files are copied, or 0 for no limit.
        settings: The primary's settings, or None to record those of the donor.
        cluster_spec: The InnoDBCluster to store in the manifest, without secrets.
        enabled_events: Scheduled events that are enabled on the primary. They are recorded separately, because a
            secondary's data files do not show which events are enabled.
        diverged: Whether the cluster's members have different data.
        choice: Makes the backup a differential or a base. By default it is neither.
    """

    name: str
    cluster: str
    namespace: str
    pod: str
    address: str
    keyring: Keyring
    connections: int
    rate_limit: float
    settings: SourceSettings | None
    cluster_spec: dict[str, Any] | None
    enabled_events: frozenset[tuple[str, str]]
    diverged: bool
    catch_up: CatchUp | None
    choice: BaseChoice = field(default_factory=BaseChoice)


def require_key(keyring: Keyring | None, namespace: str) -> Keyring:
    """Return the keyring. Raise Refused if there is none."""
    if keyring is None:
        raise Refused(
            "A physical backup is always encrypted, because it contains password hashes and tablespace keys, but no "
            f"key is configured. Create one: kubectl -n {namespace} create secret generic {SECRET} "
            '--from-literal=key="$(openssl rand -base64 32)" . Keep a copy outside Kubernetes, because no backup can '
            "be restored without it. Dumps will also be encrypted from then on."
        )
    return keyring


def write_physical_backup(bucket: Bucket, credentials: Credentials, options: PhysicalOptions) -> Manifest:
    """Store a clone of the donor as a backup, and return the backup's manifest.

    After a failure, the clone session on the donor is ended first, and then the uploaded files are deleted.

    Raises:
        Refused: The server cannot be cloned, or the copy would be incomplete.
        Temporary: The donor or the bucket is unavailable or too slow.
        StepError: Another server needs the donor.
    """
    prefix, cipher = layout.backup_prefix(options.name), Cipher.new(options.keyring, options.name)
    writer = BackupWriter(bucket, prefix, lambda rows: None, cipher)
    taken = f"Another backup named {options.name} was started in the same second. Try again."
    with _dial(credentials, options) as connection:
        check_donor(connection, options.pod)
        ((server, server_version, account),) = query(connection, _IDENTITY)
        settings = options.settings or read_settings(connection)
        before = _gtid_executed(connection)
    begin = datetime.now(UTC)
    freshness = options.catch_up.freshness(options.pod, before, begin) if options.catch_up else Freshness()
    if bucket.keys(prefix):
        raise Temporary(taken)
    try:
        writer.claim(PARAMETERS)
    except ObjectExists as error:
        raise Temporary(taken) from error
    try:
        # A dump from another namespace may have reserved the same backup name with a different placeholder file.
        # To detect such a name collision, check that this backup's placeholder is the only file in the folder.
        if len(bucket.keys(prefix)) > 1:
            raise Temporary(taken)
        writer.mark(f"{OPERATOR_REQUESTS}/{options.name}", dumps(origin_fields(options.namespace)))
        with writer.in_background():
            recording = _record_as_chosen(writer, cipher, credentials, options)
        with _dial(credentials, options) as connection:
            after, end = _gtid_executed(connection), datetime.now(UTC)
            check_donor(connection, options.pod)
            encrypted = count_encrypted(connection)
        root = RootAccount(credentials.user, account.rpartition("@")[2], credentials.password)
        manifest = Manifest(
            name=options.name,
            cluster=options.cluster,
            namespace=options.namespace,
            server=server,
            pod=options.pod,
            server_version=server_version,
            gtid_executed=before,
            begin=begin.isoformat(timespec="seconds"),
            end=end.isoformat(timespec="seconds"),
            tables={},
            files=dict(writer.files),
            method=PHYSICAL,
            encryption=cipher.description,
            program=f"tiphys {version('tiphys')}",
            settings=settings,
            cluster_spec=options.cluster_spec,
            gtid_after=after,
            physical=replace(recording, encrypted_tablespaces=encrypted, credentials=root.seal(cipher)).to_json()
            | {"enabledEvents": sorted(options.enabled_events)},
            owner=installation_id(),
            diverged=options.diverged,
            base=options.choice.base.reference if options.choice.base else None,
            base_reason=options.choice.reason,
            complete_until=freshness.complete_until,
            behind=freshness.behind,
        )
        check_objects(bucket, prefix, manifest)
        writer.end(manifest)
    except BaseException:
        log("backup-aborted", backup=options.name)
        writer.give_up()
        raise
    writer.unmark()
    return manifest


@contextmanager
def _dial(credentials: Credentials, options: PhysicalOptions, read_timeout: float = 30) -> Iterator[Connection]:
    address = options.address
    with session(address, SERVER_PORT, credentials, what=options.pod, timeout=30, read_timeout=read_timeout) as opened:
        query(opened, f"SET SESSION {NO_CLIENT_LIMITS}, net_write_timeout = 60")
        yield opened


def _gtid_executed(connection: Connection) -> str:
    return str(query(connection, "SELECT @@global.gtid_executed")[0][0]).replace("\n", "")


def _record_as_chosen(
    writer: BackupWriter, cipher: Cipher, credentials: Credentials, options: PhysicalOptions
) -> Recording:
    if base := options.choice.base:
        return _record(writer, credentials, options, lambda _: DeltaCodec(base))
    if not options.choice.reason:
        return _record(writer, credentials, options)
    indexes = BaseWriter(writer.put, cipher)
    recording = _record(writer, credentials, options, indexes.encoder)
    indexes.finish()
    return recording


def _record(
    writer: BackupWriter,
    credentials: Credentials,
    options: PhysicalOptions,
    new_encoder: Callable[[int], BlockEncoder] | None = None,
) -> Recording:
    bar = Progress(f"backup {options.name}", 0, "bytes")
    lock = threading.Lock()
    limiter = RateLimiter(options.rate_limit * 1e6)

    def advance(stage: int, size: int) -> None:
        with lock:
            bar.total = max(1, sum(state.estimate for state in recorder.stages.copy().values()))
            bar.advance(size)
        # Throttle only the file copy. In later stages the donor archives redo and delays DDL, so speed matters.
        if stage == Stage.FILE_COPY:
            limiter.acquire(size)

    @contextmanager
    def dial_helper() -> Iterator[Connection]:
        with _dial(credentials, options) as connection:
            donor_session.mark_helper(connection)
            yield connection

    recorder = Recorder(dial_helper, writer, options.connections, advance, new_encoder)
    # A RENAME TABLE that waits for the clone also blocks the monitor's query, whose timeout then ends the backup.
    monitoring = _dial(credentials, options, BLOCKED_SECONDS)
    try:
        with monitoring as control, _dial(credentials, options) as main, ThreadPoolExecutor(1) as pool:
            _reserve_donor(control, main, options.pod)
            assert main.connection_id is not None
            session_id = main.connection_id
            monitor = Monitor(control, recorder, options.pod)
            running = pool.submit(recorder.run, main)
            try:
                recording = _wait_for_recording(running, recorder, monitor)
            except BaseException as error:
                # Leaving the pool waits for the recorder, which may hang in an upload. The donor is released first.
                _abort_clone(recorder, error, credentials, options, session_id)
                raise
    except CloneError as error:
        raise _explain(error, options.pod, credentials.user) from error
    except OSError as error:
        raise Temporary(f"The connection to {options.pod} was lost during the backup: {error}") from error
    bar.finish()
    return recording


def _reserve_donor(control: Connection, main: Connection, pod: str) -> None:
    """Take the named locks of the monitoring session `control` and of the clone session `main`."""
    query(control, f"SET SESSION wait_timeout = {donor_session.MONITOR_TIMEOUT_SECONDS}")
    donor_session.take_lock(control, donor_session.MONITOR_LOCK, pod)
    if abandoned := donor_session.holder(control, donor_session.CLONE_LOCK):
        # The monitor's lock was free, so the step that started this clone is gone.
        donor_session.end_session(control, abandoned, pod)
    donor_session.take_lock(main, donor_session.CLONE_LOCK, pod)


def _wait_for_recording(running: Future[Recording], recorder: Recorder, monitor: Monitor) -> Recording:
    """Check the donor regularly until the recorder has finished or failed."""
    while wait([running], CHECK_SECONDS).not_done and not recorder.failure:
        monitor.check(polling.now())
    if recorder.failure:
        # One connection has failed. The others may be blocked, so their end is not awaited.
        raise recorder.failure
    return running.result()


def _abort_clone(
    recorder: Recorder, error: BaseException, credentials: Credentials, options: PhysicalOptions, session_id: int
) -> None:
    recorder.abort(error)
    is_released = _release_donor(credentials, options, session_id)
    has_archived_redo = Stage.PAGE_COPY in recorder.stages
    if has_archived_redo and not is_released:
        # A donor that does not respond may have crashed, and then does not delete that redo.
        log("archived-redo-may-remain", server=options.pod, remedy=_REDO_REMEDY)


def _release_donor(credentials: Credentials, options: PhysicalOptions, session_id: int) -> bool:
    """Kill the clone session on the donor. Return False if the donor could not be reached.

    This opens a new connection, because the monitoring session may have been interrupted.
    """
    try:
        with _dial(credentials, options) as connection:
            donor_session.end_session(connection, session_id, options.pod)
    except StepError as error:
        log("clone-session-not-ended", server=options.pod, session=session_id, why=str(error))
        return False
    return True


def _explain(error: CloneError, pod: str, user: str) -> StepError:
    if error.number == TOO_MANY_CLONES:
        return Temporary(f"Another server is cloning {pod}. Run the backup again when all members are ONLINE.")
    if error.number == _DENIED:
        return Refused(f"{pod} refused the clone: {error}. Grant BACKUP_ADMIN to {user!r}, or use method=tiphys.")
    return Temporary(f"{pod} ended the clone: {error}. See its error log for the cause.")
