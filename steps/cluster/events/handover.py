"""Enables the application's events on a new primary.

A run first records the enabled events in an annotation of the InnoDBCluster, because it may remove the only member
that knows them. The annotation stays until they run again, so that a retry or the exit handler can finish the work.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, refuses_statement, session
from steps.cluster.client import CLUSTERS, Kube
from steps.cluster.events.status import Event, GroupEvents, read_group_events, set_status
from steps.cluster.login import find_login
from steps.cluster.resource import Cluster
from steps.cluster.topology import read_topology
from steps.core.advice import Advice, Risk
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.report.text import join_names
from steps.core.submission import submit

_ANNOTATION = "tiphys.dev/enabled-events"
_PRIMARY_SECONDS = 60.0


def recorded_events(cluster: Cluster) -> set[str]:
    """Return the versions of the events that an unfinished run has recorded as enabled."""
    return set(cluster.annotations.get(_ANNOTATION, "").split())


def enabling_advice(cluster: str, events: Sequence[Event]) -> Advice:
    reason = f"The repair enables these scheduled events on the primary: {_names(events)}."
    return submit("repair-cluster", reason, Risk.NONE, cluster=cluster, dry_run=False)


@contextmanager
def keeping_events(
    kube: Kube, cluster: str, *, must_succeed: bool = False, seconds: float = _PRIMARY_SECONDS
) -> Iterator[None]:
    """Enable on the primary, after the block, the events that were enabled before it.

    Args:
        must_succeed: Whether to raise an error if that fails after the block has succeeded. Otherwise it is logged.
        seconds: Time to wait for a primary after the block.
    """
    with _only_warning("The scheduled events could not be recorded"):
        _record(kube, cluster)
    try:
        yield
    except Temporary:
        raise  # A retry or the exit handler follows.
    except StepError:
        resume_events(kube, cluster, seconds=0)
        raise
    if must_succeed:
        retry_temporary(lambda: enable_events(kube, cluster), seconds)
    else:
        resume_events(kube, cluster, seconds)


def resume_events(kube: Kube, cluster: str, seconds: float = _PRIMARY_SECONDS) -> None:
    """Call `enable_events` until there is a primary or `seconds` have passed. A failure is only logged."""
    with _only_warning("Scheduled events may have stopped, so run check-cluster"):
        retry_temporary(lambda: enable_events(kube, cluster), seconds)


def enable_events(kube: Kube, name: str, *, only_recorded: bool = True) -> list[Event]:
    """Enable the stopped events on the primary, check the result, and return the events that were enabled.

    Args:
        only_recorded: Whether to leave out the events that had already stopped before the run.

    Raises:
        Temporary: There is no primary that accepts writes.
        StepError: MySQL refused to enable an event. The others are enabled.
    """
    cluster = kube.find_cluster(name)
    if cluster is None or (only_recorded and not recorded_events(cluster)):
        return []
    credentials, recorded = find_login(kube, cluster).credentials, recorded_events(cluster)
    found = _read(kube, cluster, credentials)
    wanted = [event for event in found.stopped if event.version in recorded or not only_recorded]
    if wanted:
        errors = _enable(found, wanted, credentials)
        names = {str(event) for event in wanted}
        if left := [event for event in _read(kube, cluster, credentials).stopped if str(event) in names]:
            raise StepError(
                f"These scheduled events could not be enabled on {found.primary.pod}: {_names(left)}. "
                f"{' '.join(errors[:3])} Remove that cause, then run repair-cluster.",
                advice=[enabling_advice(name, left)],
            )
        log("events-enabled", events=sorted(names), primary=found.primary.pod)
    if doubtful := [event for event in found.unknown if event.version in recorded]:
        log("warning-given", message=f"These one-time events stay off, because they may have run: {_names(doubtful)}.")
    if recorded:
        kube.annotate(CLUSTERS, name, {_ANNOTATION: None})
    return wanted


def _record(kube: Kube, name: str) -> None:
    if (cluster := kube.find_cluster(name)) is None:
        return
    credentials = find_login(kube, cluster).credentials
    topology = read_topology(kube, name, credentials=credentials)
    if not topology.quorum:
        return
    earlier = recorded_events(cluster)
    versions = earlier | {event.version for event in read_group_events(topology, credentials).running}
    if versions != earlier:
        kube.annotate(CLUSTERS, name, {_ANNOTATION: " ".join(sorted(versions))})


def _read(kube: Kube, cluster: Cluster, credentials: Credentials) -> GroupEvents:
    topology = read_topology(kube, cluster.name, credentials=credentials)
    return read_group_events(topology, credentials, recorded_events(cluster))


def _enable(found: GroupEvents, events: Sequence[Event], credentials: Credentials) -> list[str]:
    """Enable events on the primary, and return the errors of those that MySQL refuses."""
    import mysql.connector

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


def _names(events: Sequence[Event]) -> str:
    return join_names([str(event) for event in events])


@contextmanager
def _only_warning(consequence: str) -> Iterator[None]:
    try:
        yield
    except StepError as error:
        log("warning-given", message=f"{consequence}: {error}")
