"""Waits for the operator's dump Job to finish, allowing one retry if the first attempt fails.

MySQL Shell holds its locks until the dump ends, so this module also keeps them from blocking a member.

The Job has the same name as its MySQLBackup and no `backoffLimit`, so Kubernetes starts up to six more pods, the first
after 10 s (`backup_objects.py` in operator 9.1.0-2.2.2; `job_controller.go` in Kubernetes).
"""

import math
import signal
from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace

from steps.backups.dumping.primary_lock import block_ddl
from steps.backups.dumping.snapshot import LOCK_TIMEOUT_SECONDS
from steps.backups.dumping.watchdog import watch_snapshot
from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import container_statuses, name_of
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import BACKUPS, Kube
from steps.cluster.operations.mysqlbackup import MySQLBackupStatus
from steps.cluster.state.topology import Topology
from steps.core import polling
from steps.core.documents import lookup
from steps.core.errors import StepError, TimedOut
from steps.core.log import log
from steps.runbooks.backup.operator.files import bytes_written, is_finished, remove_files

POD_EXIT_SECONDS = 8.0
"""Timeout for a pod to exit after it reports a failure. It is shorter than the Job's 10 s retry delay."""
MAX_ATTEMPTS = 2
_SIGNAL_EXIT_CODE = 128
"""A process that a signal has ended exits with this number plus the signal's."""

# The Job logs in with the operator's own account (backup_main.py), so its sessions are identified by the address of the
# one that locks the server. Background threads inherit the user and address of the session that started them.
_DUMP_SESSIONS = """
SELECT processlist_id, processlist_user FROM performance_schema.threads
WHERE name = 'thread/sql/one_connection' AND processlist_id AND (processlist_user, processlist_host) IN (
  SELECT processlist_user, processlist_host FROM performance_schema.threads
  WHERE processlist_info LIKE 'FLUSH %TABLES%' OR thread_id IN (
    SELECT owner_thread_id FROM performance_schema.metadata_locks
    WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED'))
"""


@dataclass(frozen=True)
class Timeouts:
    """Timeouts and polling intervals for an operator backup, in seconds.

    Attributes:
        start: Timeout for the Job to report that it is running, including scheduling and the image pull.
        again: Timeout for the second attempt to start after the first one failed.
        stall: Maximum time without new data in the bucket.
        look: Interval between reads of the MySQLBackup.
        progress: Interval between size checks of the dump, each of which is logged.
        end: Timeout for the Job's pods to disappear after the MySQLBackup is deleted.
    """

    start: float = 300.0
    again: float = field(default=60.0, kw_only=True)
    stall: float = 900.0
    look: float = 1.0
    progress: float = 5.0
    end: float = 90.0


class JobFailed(StepError):
    """The operator's backup Job failed."""


def wait_for_completion(
    kube: Kube, bucket: Bucket, name: str, patience: Timeouts, check: Callable[[], None] = lambda: None
) -> MySQLBackupStatus:
    """Wait until a MySQLBackup is Completed, measuring progress by the size of the dump in the bucket.

    Args:
        check: Called after each read of the status. It raises an error to end the wait.

    Raises:
        JobFailed: The MySQLBackup failed permanently or was deleted.
        TimedOut: The backup did not start, or it stalled.
    """
    started = last_progress = last_measured = polling.now()
    written, status, retry = 0, None, _JobRetry(kube, bucket, name, patience.again)
    for _ in polling.poll(math.inf, interval=patience.look):
        reading = _read_status(kube, name)
        current = reading.status
        check()
        now = polling.now()
        if current.status != status:
            log("mysqlbackup-changed", name=name, status=current.status or "not started", source=current.source)
            status, last_progress = current.status, now
        if current.status == "Completed":
            if current.output != name:
                raise JobFailed(
                    f"MySQLBackup {name} wrote to {current.output!r}, expected {name!r}. This operator version may not "
                    "be supported."
                )
            return current
        if current.status == "Error" and not retry.is_expected(reading):
            raise JobFailed(
                f"The operator's backup failed: {current.reason}. See `kubectl -n {kube.namespace} describe mbk "
                f"{name}` and `kubectl -n {kube.namespace} logs -l job-name={name}`, or use method=tiphys."
            )
        if now - last_measured >= patience.progress:
            last_measured = now
            if (size := bytes_written(bucket, name)) != written:
                written, last_progress = size, now
            rate = written / max(now - started, 1e-6)
            log("progress-reported", what=f"operator backup {name}", done=written, unit="bytes", rate=round(rate, 1))
        if not current.status and now - started > patience.start:
            raise TimedOut(
                f"The operator did not start MySQLBackup {name} within {patience.start:.0f} s, so it was deleted. "
                "Check that the operator is running and watches this namespace, and that the Job's pod can start "
                "(`kubectl get events`)."
            )
        if current.status and now - last_progress > patience.stall:
            raise TimedOut(
                f"MySQLBackup {name} wrote nothing for {patience.stall:.0f} s ({written} bytes so far), so it was "
                "deleted. Check the Job's log, and that the source server is responding."
            )
    raise AssertionError("unreachable: the polling loop has no deadline")


@dataclass(frozen=True)
class _Reading:
    """A MySQLBackup and its Job.

    Attributes:
        has_crashed: Whether a pod has failed without writing that to the MySQLBackup. `status` is then Error too.
    """

    status: MySQLBackupStatus
    failed_pods: int
    has_crashed: bool = False


def _read_status(kube: Kube, name: str) -> _Reading:
    # Read the Job first. If it has no active pod, the MySQLBackup then has all that its pods have reported.
    job = lookup(kube.find("jobs", name), "status") or {}
    try:
        reported = MySQLBackupStatus.of(kube.get(BACKUPS, name))
    except NotFound:
        raise JobFailed(f"MySQLBackup {name} was deleted while it was running.") from None
    failed_pods = int(job.get("failed") or 0)
    is_retrying = failed_pods < MAX_ATTEMPTS and bool(job.get("active"))
    has_reported_end = reported.status in ("Completed", "Error")
    if not failed_pods or is_retrying or has_reported_end:
        return _Reading(reported, failed_pods)
    crashed = replace(reported, status="Error", message=_describe_crash(kube, name))
    return _Reading(crashed, failed_pods, has_crashed=True)


def _describe_crash(kube: Kube, name: str) -> str:
    failed = [pod for pod in kube.all("pods", f"job-name={name}") if lookup(pod, "status", "phase") == "Failed"]
    if not failed:
        return "a pod of its Job was deleted"
    pod = max(failed, key=lambda each: str(each["metadata"].get("creationTimestamp")))
    return f"pod {name_of(pod)} failed ({_describe_end(pod['status'])})"


def _describe_end(status: Object) -> str:
    if status.get("reason"):  # The kubelet has evicted or rejected the pod.
        return ": ".join(filter(None, [status["reason"], status.get("message", "").strip()]))
    for container in container_statuses(status):
        ended = lookup(container, "state", "terminated") or {}
        if code := ended.get("exitCode"):
            number = code - _SIGNAL_EXIT_CODE
            signal_name = signal.Signals(number).name if number in signal.Signals else ""
            return ", ".join(filter(None, [ended.get("reason"), f"exit code {code}", signal_name]))
    return "Kubernetes gives no reason"


class _JobRetry:
    """Tracks whether the operator's Job may still succeed after its first attempt failed."""

    def __init__(self, kube: Kube, bucket: Bucket, name: str, seconds: float) -> None:
        self._kube, self._bucket, self._name, self._seconds = kube, bucket, name, seconds
        self._first_failure: MySQLBackupStatus | None = None
        self._deadline = 0.0

    def is_expected(self, reading: _Reading) -> bool:
        """Return whether to keep waiting for a retry of a MySQLBackup whose status is Error."""
        if reading.failed_pods >= MAX_ATTEMPTS:
            return False
        failed = reading.status
        if self._first_failure is None:
            if is_finished(self._bucket, self._name) or not will_retry(self._kube, self._name):
                return False
            self._first_failure, self._deadline = failed, polling.now() + self._seconds
            # Delete the failed attempt's files, because MySQL Shell refuses to dump into a non-empty folder.
            removed = remove_files(self._bucket, self._name)
            log("operator-retry-awaited", backup=self._name, because=failed.reason, files_removed=removed)
        same_attempt = reading.has_crashed or failed.begun == self._first_failure.begun
        return same_attempt and polling.now() < self._deadline and will_retry(self._kube, self._name)


def will_retry(kube: Kube, name: str) -> bool:
    """Return whether Kubernetes will start another pod for a MySQLBackup's Job after a failure."""
    job = kube.find("jobs", name)
    if job is None or job["spec"].get("suspend"):
        return False
    conditions = (job.get("status") or {}).get("conditions") or []
    return not any(
        condition["type"] in ("Complete", "Failed") and condition["status"] == "True" for condition in conditions
    )


def suspend_job(kube: Kube, name: str) -> None:
    """Suspend the Job of a failed MySQLBackup, because a retry pod would wait forever for the deleted S3 Secret.

    The Job and the logs of its failed pods remain until the MySQLBackup is deleted.
    """
    # Wait for the failed pod to exit first. Suspending a Job deletes its running pods, and their logs are lost.
    for _ in polling.poll(POD_EXIT_SECONDS, interval=0.2):
        if not any(_is_running(pod) for pod in kube.all("pods", f"job-name={name}")):
            break
    if will_retry(kube, name):
        with suppress(NotFound):
            kube.patch("jobs", name, {"spec": {"suspend": True}})
            log("job-suspended", job=name, next=f"kubectl delete mbk {name} -n {kube.namespace}")


def _is_running(pod: Object) -> bool:
    return (pod.get("status") or {}).get("phase") == "Running"


def delete_mysqlbackup(kube: Kube, name: str, patience: Timeouts) -> None:
    """Delete a MySQLBackup and wait for its Job's pods to disappear, because they can write until then."""
    with suppress(NotFound):
        kube.delete(BACKUPS, name)
    for _ in polling.poll(patience.end, interval=patience.look):
        if not (pods := kube.all("pods", f"job-name={name}")):
            return
    names = [name_of(pod) for pod in pods]
    log(
        "job-still-running",
        pods=names,
        after_seconds=patience.end,
        meaning="the Job may write more files; run prune-backups later",
    )


@contextmanager
def protect_members(
    topology: Topology, credentials: Credentials, operator_accounts: Collection[str]
) -> Iterator[Callable[[], None]]:
    """Make DDL wait on the primary, and watch every member, because the operator chooses which one it dumps.

    Yield a function that raises `SnapshotLost` if the dump's sessions were killed.
    """
    assert topology.primary is not None

    def sessions(connection: Connection) -> list[int]:
        return [int(number) for number, user in query(connection, _DUMP_SESSIONS) if user in operator_accounts]

    def check_all() -> None:
        for check in checks:
            check()

    secondaries = [member for member in topology.secondaries if member.address]
    with ExitStack() as stack:
        if secondaries:
            stack.enter_context(block_ddl(topology.primary, secondaries, credentials, LOCK_TIMEOUT_SECONDS))
        checks = [
            stack.enter_context(watch_snapshot(member.address, SERVER_PORT, credentials, member.pod, sessions))
            for member in (topology.primary, *secondaries)
        ]
        yield check_all
