"""Enables the application's events on a new primary.

A run first records the enabled events in an annotation of the InnoDBCluster, because it may remove the only member
that knows them. The annotation stays until they run again, so that a retry or the exit handler can finish the work.
"""

import threading
from collections.abc import Iterator, Sequence, Set
from contextlib import contextmanager, nullcontext, suppress

lazy import mysql.connector

from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import (
    SERVER_PORT,
    Connection,
    Credentials,
    query,
    quoted,
    refuses_statement,
    session,
)
from steps.clients.mysql.schemas import READ_ONLY_SCHEMAS
from steps.cluster.health.events import enabling_advice
from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.standby_role import role_of
from steps.cluster.state.events import ANNOTATION, Event, GroupEvents, event_names, read_group_events, recorded_events
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import read_topology
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.threads import in_background

_PRIMARY_SECONDS = 60.0
_WATCH_SECONDS = 1.0
_WATCH_END_SECONDS = 10.0
"""Time to wait for the watching thread, which a frozen member can delay. A stopped step has only 30 s."""


@contextmanager
def keeping_events(
    cluster: ClusterHandle, *, must_succeed: bool = False, seconds: float = _PRIMARY_SECONDS
) -> Iterator[None]:
    """Enable the events that were enabled before the block on each new primary, as soon as it takes writes.

    Args:
        must_succeed: Whether to raise an error if that fails after the block has succeeded. Otherwise it is logged.
        seconds: Time to wait for a primary after the block.
    """
    has_events = False
    with _only_warning("The scheduled events could not be recorded"):
        has_events = _record(cluster)
    try:
        with _following_primary(cluster) if has_events else nullcontext():
            yield
    except Temporary:
        raise  # A retry or the exit handler follows.
    except StepError:
        resume_events(cluster, seconds=0)
        raise
    if must_succeed:
        retry_temporary(lambda: enable_events(cluster), seconds)
    else:
        resume_events(cluster, seconds)


def resume_events(cluster: ClusterHandle, seconds: float = _PRIMARY_SECONDS) -> None:
    """Call `enable_events` until there is a primary or `seconds` have passed. A failure is only logged."""
    with _only_warning("Scheduled events may have stopped, so run check-cluster"):
        retry_temporary(lambda: enable_events(cluster), seconds)


def enable_events(cluster: ClusterHandle, *, only_recorded: bool = True) -> list[Event]:
    """Enable the stopped events on the primary, check the result, and return the events that were enabled.

    Args:
        only_recorded: Whether to leave out the events that had already stopped before the run.

    Raises:
        Temporary: There is no primary that accepts writes.
        StepError: MySQL refused to enable an event. The others are enabled.
    """
    resource = cluster.find()
    if resource is None or not role_of(resource).is_primary or (only_recorded and not recorded_events(resource)):
        return []
    credentials, recorded = find_login(cluster.kube, resource).credentials, recorded_events(resource)
    logged_in = cluster.with_credentials(credentials)
    found = _read(logged_in, recorded)
    wanted = [event for event in found.stopped if event.version in recorded or not only_recorded]
    if wanted and only_recorded:
        wanted = _in_writable_schemas(found, wanted, credentials)
    if wanted:
        errors = _enable(found, wanted, credentials)
        names = {str(event) for event in wanted}
        if left := [event for event in _read(logged_in, recorded).stopped if str(event) in names]:
            raise StepError(
                f"These scheduled events could not be enabled on {found.primary.pod}: {event_names(left)}. "
                f"{' '.join(errors[:3])} Remove that cause, then run repair-cluster.",
                advice=[enabling_advice(cluster.name, left)],
            )
        log("events-enabled", events=sorted(names), primary=found.primary.pod)
    if doubtful := [event for event in found.unknown if event.version in recorded]:
        log(
            "warning-given",
            message=f"These one-time events stay off, because they may have run: {event_names(doubtful)}.",
        )
    if recorded:
        cluster.kube.annotate(CLUSTERS, cluster.name, {ANNOTATION: None})
    return wanted


def _in_writable_schemas(found: GroupEvents, events: Sequence[Event], credentials: Credentials) -> list[Event]:
    """Leave out the events that MySQL would refuse to enable with error 3989, and warn about them."""
    with found.primary.session(credentials) as connection:
        read_only = {schema for (schema,) in query(connection, READ_ONLY_SCHEMAS)}
    if stopped := [event for event in events if event.schema in read_only]:
        cure = "Make it writable, then run repair-cluster."
        log(
            "warning-given",
            message=f"These events stay off, because their schema is READ ONLY: {event_names(stopped)}. {cure}",
        )
    return [event for event in events if event.schema not in read_only]


def _record(cluster: ClusterHandle) -> bool:
    """Add the running events to the annotation, and return whether it has any."""
    if (resource := cluster.find()) is None:
        return False
    credentials = find_login(cluster.kube, resource).credentials
    topology = read_topology(cluster.with_credentials(credentials))
    if not topology.quorum:
        return False
    earlier = recorded_events(resource)
    versions = earlier | {event.version for event in read_group_events(topology, credentials).running}
    if versions != earlier:
        cluster.kube.annotate(CLUSTERS, cluster.name, {ANNOTATION: " ".join(sorted(versions))})
    return bool(versions)


@contextmanager
def _following_primary(cluster: ClusterHandle) -> Iterator[None]:
    """Enable the recorded events in a thread whenever the primary has changed, also through an election."""

    def follow(has_ended: threading.Event) -> None:
        served = None
        while not has_ended.wait(_WATCH_SECONDS):
            with suppress(StepError):  # This is tried again, and the end of the run reports an error that remains.
                resource = cluster.read()
                logged_in = cluster.with_credentials(find_login(cluster.kube, resource).credentials)
                primary = read_topology(logged_in).primary
                if primary not in (None, served) and not has_ended.is_set():
                    _enable_recorded(logged_in, recorded_events(resource))
                    served = primary

    with in_background(follow, wait_seconds=_WATCH_END_SECONDS):
        yield


def _enable_recorded(cluster: ClusterHandle, recorded: Set[str]) -> None:
    found = _read(cluster, recorded)
    wanted = [event for event in found.stopped if event.version in recorded]
    if wanted and not _enable(found, wanted, cluster.credentials):
        log("events-enabled", events=sorted(map(str, wanted)), primary=found.primary.pod)
    # Enabling an event gives it a new version, and the primary may change again.
    _record(cluster)


def _read(cluster: ClusterHandle, recorded: Set[str]) -> GroupEvents:
    return read_group_events(read_topology(cluster), cluster.credentials, recorded)


def _enable(found: GroupEvents, events: Sequence[Event], credentials: Credentials) -> list[str]:
    """Enable events on the primary, and return the errors of those that MySQL refuses."""
    errors, pod = [], found.primary.pod
    with session(found.primary.address, SERVER_PORT, credentials, what=pod, read_timeout=60) as connection:
        if query(connection, "SELECT @@super_read_only")[0][0]:
            raise Temporary(f"The primary {pod} does not accept writes yet.")
        query(connection, "SET SESSION lock_wait_timeout = 30")
        for event in events:
            try:
                set_status(connection, event, "ENABLE")
            except mysql.connector.Error as error:
                if not refuses_statement(error):
                    raise
                errors.append(f"{event}: {str(error.msg).rstrip('.')}.")
    return errors


@contextmanager
def _only_warning(consequence: str) -> Iterator[None]:
    try:
        yield
    except StepError as error:
        log("warning-given", message=f"{consequence}: {error}")


def set_status(connection: Connection, event: Event, clause: str) -> None:
    """ENABLE or DISABLE an event, and keep the character set that ALTER EVENT would take from the session."""
    convert = f"SELECT HEX(CONVERT(%s USING {quoted(event.character_set)}))"
    ((encoded,),) = query(connection, convert, [event.statement(clause)])
    query(
        connection, "SET character_set_client = %s, collation_connection = %s", [event.character_set, event.collation]
    )
    try:
        connection.cmd_query(bytes.fromhex(encoded))
    finally:
        query(connection, "SET NAMES utf8mb4")
