"""The members and the primary of a cluster, according to the majority of its members.

All members are queried in parallel for their view of the group (``performance_schema.replication_group_members``). One
view is not enough, because a partitioned member keeps reporting itself as the primary for a while. The role labels in
Kubernetes also lag behind.
"""

import json
from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from typing import Any

lazy import mysql.connector

from steps.clients.kube.api import Object
from steps.clients.kube.pods import address_of, name_of
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, close, connect, query, session
from steps.clients.mysql.error_numbers import ACCOUNT_REJECTIONS, LOGIN_DENIED, TOO_MANY_CONNECTIONS
from steps.clients.mysql.tls import NOT_VERIFIED, REJECTIONS, UnverifiedPeer
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.core.threads import map_in_threads

ONLINE = "ONLINE"
RECOVERING = "RECOVERING"
UNREACHABLE = "UNREACHABLE"
OFFLINE = "OFFLINE"
IN_GROUP = (ONLINE, RECOVERING, UNREACHABLE)
"""States in which a server is part of the group. A server that is OFFLINE or in ERROR sees only itself."""

VIEW_SQL = (
    "SELECT member_id, member_host, member_port, member_state, member_role, member_version"
    " FROM performance_schema.replication_group_members"
)
QUEUES_SQL = (
    "SELECT member_id, count_transactions_in_queue, count_transactions_remote_in_applier_queue"
    " FROM performance_schema.replication_group_member_stats"
)


class AccessDenied(str):
    """The error message of a server that responds, but rejects the account, for example because it is locked."""


class LoginDenied(AccessDenied):
    """The error message of a server that responds, but rejects the password (error 1045)."""


class Saturated(str):
    """The error message of a server that has reached `max_connections` (error 1040)."""


class Unverified(str):
    """The reason why a step did not log in to a program that responds at a server's address."""


_REASON_TYPES: Mapping[int | None, type[str]] = {
    TOO_MANY_CONNECTIONS: Saturated,
    LOGIN_DENIED: LoginDenied,
    **dict.fromkeys(ACCOUNT_REJECTIONS, AccessDenied),
}


@dataclass(frozen=True)
class Member:
    """One member of the group, as it appears in a view.

    Attributes:
        id: The server's UUID.
        host: Host name that the server reports. It is internal to the Kubernetes cluster and may not resolve.
        state: ONLINE, RECOVERING, OFFLINE, ERROR or UNREACHABLE.
        role: PRIMARY, SECONDARY or empty.
        pod: Name of the member's pod. Empty if no pod matches.
        address: IP address of the pod. Empty if no pod matches.
    """

    id: str
    host: str
    port: int
    state: str
    role: str
    version: str
    pod: str = ""
    address: str = ""

    @property
    def is_online(self) -> bool:
        return self.state == ONLINE

    @property
    def is_primary(self) -> bool:
        return self.role == "PRIMARY"

    @property
    def name(self) -> str:
        """The name for messages."""
        return self.pod or self.host

    def session(self, credentials: Credentials, **options: Any) -> AbstractContextManager[Connection]:
        """Connect to this server directly. `options` are those of `connect`."""
        return session(self.address, SERVER_PORT, credentials, what=self.pod, **options)


@dataclass(frozen=True)
class View:
    """The group as one member sees it.

    Attributes:
        own_id: UUID of the server that reported this view.
        writable: Whether that server accepts writes (``super_read_only`` is off).
    """

    own_id: str
    members: tuple[Member, ...]
    writable: bool = False

    @property
    def group(self) -> tuple[Member, ...]:
        """The members that belong to the group. Empty if the reporting server is not in a group."""
        counted = tuple(member for member in self.members if member.state in IN_GROUP)
        return counted if any(member.id == self.own_id for member in counted) else ()

    @property
    def is_own_primary(self) -> bool:
        """Whether the reporting server considers itself a primary. The majority may disagree."""
        return any(member.id == self.own_id and member.is_primary for member in self.group)

    @property
    def has_quorum(self) -> bool:
        """Whether the reporting server can reach more than half of the group."""
        reachable = [member for member in self.group if member.state != UNREACHABLE]
        return 2 * len(reachable) > len(self.group)


@dataclass(frozen=True)
class Topology:
    """The state of a cluster's group at one point in time.

    Attributes:
        cluster: Name of the InnoDBCluster.
        expected: Number of servers in the spec.
        members: The members in the majority view. Empty if no majority agrees.
        primary: The single ONLINE primary that more than half of the group reports, or None.
        quorum: Whether more than half of the members report the same view, and most members in that view are reachable.
        views: Each server's own view, by pod name.
        unreachable: The error for each pod that did not report a view. A type such as `Saturated` gives the cause.
        different_rows: The pods in which compare-members has found rows that differ from the primary's.
        has_damaged_comparison: Whether the record of those pods cannot be read.
    """

    cluster: str
    expected: int
    members: tuple[Member, ...] = ()
    primary: Member | None = None
    quorum: bool = False
    views: Mapping[str, View] = field(default_factory=dict)
    unreachable: Mapping[str, str] = field(default_factory=dict)
    different_rows: tuple[str, ...] = ()
    has_damaged_comparison: bool = False

    @property
    def online(self) -> int:
        """Number of members that are ONLINE in the majority's view."""
        return len(self.online_members)

    @property
    def online_members(self) -> list[Member]:
        return [member for member in self.members if member.is_online]

    @property
    def online_with_address(self) -> list[Member]:
        """The ONLINE members whose pods have an IP address, so that a step can connect to them."""
        return [member for member in self.online_members if member.address]

    @property
    def online_pods(self) -> set[str]:
        return {member.pod for member in self.online_members}

    @property
    def primary_pod(self) -> str:
        """The pod of the single primary, or an empty string."""
        return self.primary.pod if self.primary else ""

    @property
    def primaries(self) -> list[Member]:
        """The members with the role PRIMARY, in any state and in either mode."""
        return [member for member in self.members if member.is_primary]

    @property
    def is_multi_primary(self) -> bool:
        return len(self.primaries) > 1

    @property
    def secondaries(self) -> tuple[Member, ...]:
        """Members that are ONLINE and not the primary."""
        primary_id = self.primary.id if self.primary else ""
        return tuple(member for member in self.online_members if member.id != primary_id)

    @property
    def is_whole(self) -> bool:
        """Whether the group has one primary and exactly the expected number of members, all ONLINE."""
        return self.primary is not None and self.online == len(self.members) == self.expected

    def member_in_pod(self, pod: str) -> Member | None:
        """Return the member that runs in `pod`, as the majority sees it."""
        return next((member for member in self.members if member.pod == pod), None)

    def summary(self) -> str:
        """Return a one-line summary, such as "3/3 ONLINE, primary demo-0"."""
        if not self.members:
            return f"no majority view: {len(self.views)} of {self.expected} servers respond"
        states = sorted({member.state for member in self.members} - {ONLINE})
        others = [f"{sum(m.state == state for m in self.members)} {state}" for state in states]
        leader = f"primary {self.primary.name}" if self.primary else "no primary"
        return ", ".join([f"{self.online}/{self.expected} ONLINE", *others, leader])


def locate_members(views: Mapping[str, View], addresses: Mapping[str, str]) -> dict[str, View]:
    """Return the views with each member's pod and address filled in.

    Args:
        views: Views by pod name.
        addresses: IP address by pod name, including the pods that did not report a view.
    """
    pod_of = {view.own_id: pod for pod, view in views.items()}

    def with_pod(member: Member) -> Member:
        pod = pod_of.get(member.id, "")
        if not pod:
            first = member.host.split(".")[0]
            matches = [name for name, ip in addresses.items() if member.host == ip or first == name]
            pod = matches[0] if len(matches) == 1 and matches[0] not in views else ""
        return replace(member, pod=pod, address=addresses.get(pod, ""))

    return {
        pod: View(view.own_id, tuple(with_pod(member) for member in view.members), view.writable)
        for pod, view in views.items()
    }


def majority_topology(
    cluster: str,
    expected: int,
    views: Mapping[str, View],
    unreachable: Mapping[str, str],
) -> Topology:
    """Derive the topology from the members' views.

    A view is considered only if its server is in a group and can reach more than half of that group. A membership list
    has a majority if more than half of the members on it report that same list. The primary is the member that more
    than half of the group reports as the ONLINE primary, unless it has restarted since.
    """
    agreeing: dict[frozenset[str], list[View]] = {}
    for view in views.values():
        if view.has_quorum:
            agreeing.setdefault(frozenset(member.id for member in view.group), []).append(view)
    majorities = [(ids, holders) for ids, holders in agreeing.items() if 2 * len(holders) > len(ids)]
    if not majorities:
        return Topology(cluster, expected, views=views, unreachable=unreachable)
    # Two groups can each have a majority, for example if a server bootstrapped its own group.
    # Use the largest group that has a majority. If two groups tie for largest, report that there is no majority.
    majorities.sort(key=lambda pair: len(pair[0]), reverse=True)
    if len(majorities) > 1 and len(majorities[0][0]) == len(majorities[1][0]):
        return Topology(cluster, expected, views=views, unreachable=unreachable)
    ids, holders = majorities[0]
    primary_id = _elected(holders, len(ids))
    # Prefer the primary's own view, which has the most recent member states.
    freshest = next((view for view in holders if view.own_id == primary_id), holders[0])
    outside = {view.own_id for view in views.values() if not view.group}
    current = [_unless_restarted(member, outside) for member in freshest.group]
    members = tuple(sorted(current, key=lambda member: (member.pod, member.host, member.port)))
    primary = next((member for member in members if member.id == primary_id and member.id not in outside), None)
    return Topology(
        cluster=cluster,
        expected=expected,
        members=members,
        primary=primary,
        quorum=True,
        views=views,
        unreachable=unreachable,
    )


def _unless_restarted(member: Member, outside: set[str]) -> Member:
    """Believe a primary that says that it is in no group. It can restart before the others notice its crash."""
    has_restarted = (member.role, member.state) == ("PRIMARY", ONLINE) and member.id in outside
    return replace(member, state=OFFLINE, role="") if has_restarted else member


def _elected(holders: list[View], size: int) -> str:
    """Return the server UUID of the primary that most members agree on, or an empty string.

    More than half of the group's `size` members must report that server as the only ONLINE primary.
    """
    votes: dict[str, int] = {}
    for view in holders:
        primaries = [member.id for member in view.group if member.is_primary and member.is_online]
        if len(primaries) == 1:
            votes[primaries[0]] = votes.get(primaries[0], 0) + 1
    return next((candidate for candidate, count in votes.items() if 2 * count > size), "")


def read_view(address: str, credentials: Credentials, *, timeout: float = 3.0, port: int = SERVER_PORT) -> View:
    """Query one server for its view of the group. Raise mysql.connector.Error if the connection or login fails."""
    connection = connect(address, port, credentials, timeout=timeout, read_timeout=timeout)
    try:
        return query_view(connection)
    finally:
        close(connection)


DIFFERENT_ROWS = "tiphys.dev/different-rows"
"""The annotation of an InnoDBCluster that stores `DifferentRows`."""


@dataclass(frozen=True)
class DifferentRows:
    """The findings of compare-members. A rebuilt member has a new UUID, so the result no longer applies to it.

    Attributes:
        servers: Whether each server differed from the primary of that time, by UUID.
        disputed: Whether that primary may be the wrong side.
        since: Unix time at which these differences were first found.
        digest: A checksum of the differences.
        selection: The comparison's `include` and `exclude`.
    """

    servers: dict[str, bool] = field(default_factory=dict)
    disputed: bool = False
    since: float = 0
    digest: int = 0
    selection: str = ""

    @classmethod
    def of(cls, cluster: Cluster) -> DifferentRows:
        try:
            stored = json.loads(cluster.annotations.get(DIFFERENT_ROWS, "{}"))
            rows = cls(**{name: value for name, value in stored.items() if name in cls.__dataclass_fields__})
            return replace(rows, servers=dict(rows.servers.items()), since=float(rows.since))
        except ValueError, TypeError, AttributeError:
            return _DamagedDifferentRows()

    def mark(self, topology: Topology) -> Topology:
        return replace(topology, different_rows=tuple(self.pods(topology)))

    def includes_primary(self, topology: Topology) -> bool:
        """Return whether a server that differed has since become the primary."""
        return bool(topology.primary and self.servers.get(topology.primary.id))

    def pods(self, topology: Topology) -> list[str]:
        """Return the responding pods whose rows are known to differ from those of the current primary."""
        side = self.includes_primary(topology)
        return sorted(pod for pod, view in topology.views.items() if self.servers.get(view.own_id, side) != side)


class _DamagedDifferentRows(DifferentRows):
    """A record that cannot be read. compare-members stores one only if rows differ, but the members are unknown."""

    def mark(self, topology: Topology) -> Topology:
        return replace(topology, has_damaged_comparison=True)


def query_view(connection: Connection) -> View:
    """Query the view of the group over an open connection."""
    own_id, read_only = query(connection, "SELECT @@server_uuid, @@global.super_read_only")[0]
    rows = query(connection, VIEW_SQL)
    members = tuple(
        Member(
            id=str(row[0]),
            host=str(row[1]),
            port=int(row[2] or 0),
            state=str(row[3]),
            role=str(row[4]),
            version=str(row[5]),
        )
        for row in rows
    )
    return View(str(own_id), members, not read_only)


def read_views(
    addresses: Mapping[str, str], credentials: Credentials, *, timeout: float = 3.0
) -> tuple[dict[str, View], dict[str, str]]:
    """Query all servers in parallel for their views of the group.

    Args:
        addresses: IP address by pod name. A pod with an empty address counts as unreachable.
        timeout: Seconds to wait for the connection and for each query.

    Returns:
        The views by pod name, and the error for each pod that did not report a view.

    Raises:
        Refused: No server reported a view, and a certificate was rejected. Waiting would not help.
        UnverifiedPeer: No server reported a view, and a certificate could not be verified yet.
    """
    rejections: dict[str, mysql.connector.Error] = {}

    def read_one(pod: str) -> View | str:
        if not addresses[pod]:
            return "the pod has no address"
        try:
            return read_view(addresses[pod], credentials, timeout=timeout)
        except (mysql.connector.Error, OSError) as error:
            if isinstance(error, mysql.connector.Error) and error.errno in REJECTIONS:
                rejections[pod] = error
                return Unverified(error.msg)
            reason_type = _REASON_TYPES.get(error.errno, str)
            return reason_type(f"{type(error).__name__}: {error}")

    if not addresses:
        return {}, {}
    answers = dict(zip(addresses, map_in_threads(read_one, addresses), strict=True))
    views = {pod: answer for pod, answer in answers.items() if isinstance(answer, View)}
    if rejections and not views:
        first = rejections[min(rejections)]
        kind = Refused if first.errno == NOT_VERIFIED else UnverifiedPeer
        raise kind(f"Did not log in to {', '.join(sorted(rejections))}: {first.msg}")
    return locate_members(views, addresses), {pod: answer for pod, answer in answers.items() if isinstance(answer, str)}


def server_addresses(pods: list[Object]) -> dict[str, str]:
    """Return the IP address of each pod by name. The address is empty if the pod has none yet, or has ended."""
    return {name_of(pod): address_of(pod) for pod in pods}


def read_topology(cluster: ClusterHandle, *, timeout: float = 3.0) -> Topology:
    """Read the current topology of a cluster.

    Args:
        timeout: Seconds to wait for each member. All members are queried in parallel.

    Raises:
        BadParameters: The cluster does not exist.
    """
    resource = cluster.read()
    addresses = server_addresses(cluster.servers())
    views, unreachable = read_views(addresses, cluster.credentials, timeout=timeout)
    return DifferentRows.of(resource).mark(majority_topology(cluster.name, resource.server_count, views, unreachable))


def executed_gtids(address: str, pod: str, credentials: Credentials, timeout: float) -> str:
    with session(address, SERVER_PORT, credentials, what=pod, timeout=timeout) as connection:
        return str(query(connection, "SELECT @@global.gtid_executed")[0][0])
