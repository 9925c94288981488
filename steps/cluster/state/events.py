"""Reads and sets the status of scheduled events.

Only the server that ran the last CREATE EVENT or ALTER EVENT stores ENABLED or DISABLED. Its replicas store
REPLICA_SIDE_DISABLED for both (``Event_parse_data::check_originator_id`` in ``sql/event_parse_data.cc``).
"""

import hashlib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from steps.clients.mysql.connection import (
    NO_CLIENT_LIMITS,
    Connection,
    Credentials,
    query,
    quoted,
)
from steps.cluster.model.resource import Cluster
from steps.cluster.state.join_guard import OTHER_EVENTS
from steps.cluster.state.topology import ONLINE, UNREACHABLE, Member, Topology
from steps.core.errors import Temporary
from steps.core.text import join_names

ENABLED, DISABLED = "ENABLED", "DISABLED"

_EVENTS = f"""
SELECT event_schema, event_name, status, definer, character_set_client, collation_connection,
  UNIX_TIMESTAMP(last_altered), COALESCE(CONVERT_TZ(execute_at, time_zone, '+00:00') <= UTC_TIMESTAMP(), 0)
FROM information_schema.events WHERE {OTHER_EVENTS} ORDER BY 1, 2
"""
_HAS_SOURCE = """
SELECT 1 FROM performance_schema.replication_connection_configuration
WHERE channel_name NOT IN ('group_replication_applier', 'group_replication_recovery')
"""

ANNOTATION = "tiphys.dev/enabled-events"


@dataclass(frozen=True)
class Event:
    """A scheduled event on one server.

    Attributes:
        altered: Unix time of the last CREATE EVENT or ALTER EVENT, which is the same on all members.
        was_due: Whether it is a one-time event whose time has passed.
    """

    schema: str
    name: str
    status: str
    definer: str
    character_set: str
    collation: str
    altered: int = 0
    was_due: bool = False

    def __str__(self) -> str:
        return f"{self.schema}.{self.name}"

    @property
    def version(self) -> str:
        """A short digest that changes if the event is altered or created again."""
        return hashlib.sha256(f"{self.schema}\0{self.name}\0{self.altered}".encode()).hexdigest()[:10]

    def statement(self, clause: str) -> str:
        """Return the SQL for ENABLE or DISABLE. Without DEFINER, the event would get the session's account."""
        user, _, host = self.definer.rpartition("@")
        return f"ALTER DEFINER = {quoted(user)}@{quoted(host)} EVENT {quoted(self.schema)}.{quoted(self.name)} {clause}"


@dataclass(frozen=True)
class GroupEvents:
    """The events of a group, by the status that the application gave them.

    Attributes:
        running: Events that are enabled on a primary.
        stopped: Events that the application enabled, but that no primary runs.
        unknown: Events that no primary runs, and whose intended status no member knows.
    """

    primary: Member
    running: Sequence[Event] = ()
    stopped: Sequence[Event] = ()
    disabled: Sequence[Event] = ()
    unknown: Sequence[Event] = ()

    @property
    def intended(self) -> dict[tuple[str, str], str]:
        """ENABLED or DISABLED, by schema and name. Events of unknown status are omitted."""
        enabled = {(event.schema, event.name): ENABLED for event in (*self.running, *self.stopped)}
        return enabled | {(event.schema, event.name): DISABLED for event in self.disabled}


def read_group_events(
    topology: Topology, credentials: Credentials, recorded: Collection[str] = (), timeout: float = 10.0
) -> GroupEvents:
    """Find out which events should run. Raise Temporary if no primary responds.

    Args:
        recorded: The versions of events that were enabled earlier. They count only if no member knows the status.
    """
    writers = [each for each in topology.members if (each.role, each.state) == ("PRIMARY", ONLINE) and each.address]
    if not writers:
        raise Temporary(f"Cluster {topology.cluster} currently has no primary: {topology.summary()}")
    primary = topology.primary or writers[0]
    with primary.session(credentials, read_timeout=timeout) as connection:
        events = read_events(connection)
        has_source = bool(events and query(connection, _HAS_SOURCE))
    statuses = {event.version: {event.status} for event in events}
    running = {event.version for event in events if event.status == ENABLED}
    others = []
    if any(event.status not in (ENABLED, DISABLED) for event in events):
        others = [member for member in topology.members if member != primary]
    for member in others:
        # A member that lags has another version of an event that was altered since, so its status is ignored.
        for event in _read_member(member, credentials, timeout):
            statuses.get(event.version, set()).add(event.status)
            if event.status == ENABLED and member in writers:
                running.add(event.version)
    return _classify(primary, events, statuses, running, recorded, has_source=has_source)


def _classify(
    primary: Member,
    events: Sequence[Event],
    statuses: Mapping[str, set[str]],
    running: Collection[str],
    recorded: Collection[str],
    *,
    has_source: bool,
) -> GroupEvents:
    """Sort the primary's events by their intended status. The other arguments identify an event by its version."""
    groups: dict[str, list[Event]] = {"running": [], "stopped": [], "disabled": [], "unknown": []}
    for event in events:
        # A one-time event that was due may have run since it was recorded.
        was_enabled = event.version in recorded and not event.was_due
        if event.version in running:
            groups["running"].append(event)
        elif DISABLED in statuses[event.version]:  # A clone can still hold ENABLED for an event that has expired.
            groups["disabled"].append(event)
        elif ENABLED in statuses[event.version] or was_enabled:
            groups["stopped"].append(event)
        elif not has_source:  # Otherwise the event runs on the server that the cluster replicates from.
            groups["unknown"].append(event)
    return GroupEvents(primary, **groups)


def read_events(connection: Connection) -> list[Event]:
    query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
    return [Event(*row) for row in query(connection, _EVENTS)]


def _read_member(member: Member, credentials: Credentials, timeout: float) -> list[Event]:
    if not member.address or member.state == UNREACHABLE:
        return []
    try:
        with member.session(credentials, read_timeout=timeout) as connection:
            return read_events(connection)
    except Temporary:
        return []


def recorded_events(cluster: Cluster) -> set[str]:
    """Return the versions of the events that an unfinished run has recorded as enabled."""
    return set(cluster.annotations.get(ANNOTATION, "").split())


def event_names(events: Sequence[Event]) -> str:
    return join_names([str(event) for event in events])
