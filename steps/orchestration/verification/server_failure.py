"""Distinguishes a failure of the scratch server, which gives the verdict INVALID, from damage in the backup."""

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, suppress
from enum import StrEnum

from steps.backups.loading.appliers import ApplierFailed
from steps.backups.recovery.durability import BinaryLogLost
from steps.backups.scratch.records import VerificationRequest, now, seconds_between
from steps.backups.scratch.spec import scratch_profiles
from steps.clients.kube.api import Object
from steps.clients.kube.lost_nodes import is_on_lost_node
from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import amount
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.clients.mysql.error_numbers import CANNOT_CONNECT, CONNECTION_LOST, QUERY_INTERRUPTED, SHUTTING_DOWN
from steps.cluster.health.storage import resize_advice
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.operator.data_volumes import size_in_spec
from steps.cluster.model.operator.server_container import crash_count, was_killed, was_oom_killed
from steps.cluster.model.resource import Cluster
from steps.cluster.state.facts.outage import DISK_FULL
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import CRASH_LOOP_RESTARTS
from steps.core.advice import Advice, manual
from steps.core.errors import Incomplete, StepError, Temporary, TimedOut, VerdictInvalid
from steps.orchestration.diagnosis.resources import logged_errors

_WRITE_ERRORS = frozenset({3, 1004, 1021, 1026, 1030, 1114, 1598, 1878, 3675, 3873})
_MEMORY_ERRORS = frozenset({5, 1037, 1038, 1041, 1135, 1206, 3015, 3044, 3950, 3985, 4081, 4082})
_NETWORK_ERRORS = (1158, 1159, 1160, 1161)
_INTERRUPTIONS = frozenset({SHUTTING_DOWN, QUERY_INTERRUPTED, CANNOT_CONNECT, *CONNECTION_LOST, *_NETWORK_ERRORS})
_RECENT_ERRORS = (
    "SELECT error_number FROM performance_schema.events_errors_summary_global_by_error"
    " WHERE sum_error_raised > sum_error_handled AND UNIX_TIMESTAMP(last_seen) >= UNIX_TIMESTAMP() - CEIL(%s)"
)


class Failure(StrEnum):
    DISK = "could not write to its disk"
    MEMORY = "ran out of memory"
    INTERRUPTED = "was interrupted"


class TableCrash(StepError):
    """The server went down twice while it checked the same table."""


def server_failure(error: Exception, raised: Collection[int] = (), pods: Sequence[Object] = ()) -> Failure | None:
    """Return how the scratch server has failed, or None if `error` counts against the backup.

    Args:
        raised: The error numbers that the servers have counted. They explain errors that were turned into findings,
            such as an index that could not be built. There are none with performance_schema_error_size=0.
    """
    own = set(_numbers(error))
    if _WRITE_ERRORS & {*own, *raised}:
        return Failure.DISK
    if _MEMORY_ERRORS & {*own, *raised}:
        return Failure.MEMORY
    # A corrupt page of a physical backup makes mysqld exit by itself, at every start or whenever it reads that page.
    crashes = max((crash_count(pod) for pod in pods if not was_killed(pod)), default=0)
    if isinstance(error, TableCrash) and crashes:
        return None
    if isinstance(error, TimedOut) and crashes >= CRASH_LOOP_RESTARTS:
        return None
    missing = getattr(error.outputs, "missing_objects", "") if isinstance(error, Incomplete) else ""
    lacks_only_members = missing.startswith("member ")  # That output lists members last.
    interruptions = Temporary | TimedOut | TableCrash | ApplierFailed | BinaryLogLost
    is_interrupted = isinstance(error, interruptions) or own & _INTERRUPTIONS
    if is_interrupted or lacks_only_members or any(map(is_on_lost_node, pods)):
        return Failure.MEMORY if any(map(was_oom_killed, pods)) else Failure.INTERRUPTED
    return None


def _numbers(error: BaseException | None) -> Iterator[int]:
    """Yield the MySQL error numbers of an error and its causes."""
    while error and not isinstance(error, OSError):
        yield getattr(error, "errno", 0) or getattr(error, "number", 0)
        error = error.__cause__


@contextmanager
def watching_server(kube: Kube, request: VerificationRequest, since: str) -> Iterator[Callable[[StepError], None]]:
    """Raise VerdictInvalid if the block fails because of the scratch server. A Temporary error only gets advice.

    The block receives a function that does the same for a finding. `since` is the ISO time from which errors count.
    """

    def check(error: StepError) -> None:
        pods = kube.servers(request.scratch)
        failure = server_failure(error, set(_raised(kube, request.scratch, pods, since)), pods)
        if any(_has_crashed_for_space(kube, pod) for pod in pods):
            failure = Failure.DISK
        if failure is None:
            return
        reason = f"The scratch cluster {failure}, which says nothing about {request.backup}."
        advice = _advice(kube, request, failure, reason)
        if not isinstance(error, Temporary):
            raise VerdictInvalid(f"INVALID: {reason} {error}", advice=advice) from error
        if failure is not Failure.INTERRUPTED:  # Otherwise, S3 may be the cause.
            error.advice += advice

    try:
        yield check
    except StepError as error:
        if not isinstance(error, VerdictInvalid):
            check(error)
        raise


def _has_crashed_for_space(kube: Kube, pod: Object) -> bool:
    """Search the log, because a server that has crashed no longer has the counters of its errors."""
    if not crash_count(pod) or is_on_lost_node(pod):
        return False
    logs = (logged_errors(kube, name_of(pod), previous=previous) or [] for previous in (True, False))
    return any(DISK_FULL.search(line) for errors in logs for line in errors)


def _raised(kube: Kube, scratch: str, pods: list[Object], since: str) -> Iterator[int]:
    for address in filter(None, server_addresses(pods).values()):
        credentials = root_credentials(kube, kube.cluster(scratch))
        with suppress(StepError), session(address, SERVER_PORT, credentials) as connection:
            yield from (row[0] for row in query(connection, _RECENT_ERRORS, [seconds_between(since, now())]))


def _advice(kube: Kube, request: VerificationRequest, failure: Failure, reason: str) -> list[Advice]:
    again = f"verify {request.backup} again."
    if failure is Failure.INTERRUPTED:
        return [manual(f"Check the run's log and the events of {request.scratch}, then {again}", reason)]
    if failure is Failure.MEMORY:
        return [manual(f"Set more memory in the profile `scratch`, or lower `parallel`, then {again}", reason)]
    by_profile = manual(f"Set a larger volume in the profile `scratch`, or free the node's disk, then {again}", reason)
    has_own_size = any(size_in_spec(Cluster(spec=spec)) for spec in scratch_profiles(kube).named)
    if has_own_size or request.location.parameters or kube.find_cluster(request.cluster) is None:
        return [by_profile]
    size = int(amount(size_in_spec(kube.cluster(request.scratch))))
    return [resize_advice(request.cluster, f"{reason} It copies the size of {request.cluster}.", size), by_profile]
