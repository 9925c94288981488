"""Pure functions that determine the order of a rolling restart and check whether a server can be stopped safely."""

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from enum import StrEnum

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of, why_not_ready
from steps.cluster.model.operator.server_container import server_status
from steps.cluster.operations.election import DEFAULT_WEIGHT, choose_primary
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import BadParameters
from steps.core.timestamps import format_time

START_SECONDS = 600
"""Time allowed for a stopped server to start, recover, rejoin the group and catch up."""
AHEAD_SECONDS = 60
"""How far `since` may be in the future, to allow for clock skew and for start times that were rounded up."""
SPARED = "-"
"""Placeholder UID for a pod that must not be restarted.

It differs from the pod's real UID, so the rolling restart treats the pod as already restarted.
"""


class Method(StrEnum):
    """Whether to restart the whole pod or only mysqld. Only a pod restart picks up a changed ConfigMap."""

    POD = "pod"
    SERVER = "server"


@dataclass(frozen=True)
class ServerInstance:
    """One run of a mysqld process, with the identifiers and timestamps that change when the server restarts.

    Attributes:
        uid: UID of the pod.
        created: ISO 8601 creation time of the pod, on the API server's clock. Empty if unknown.
        container: ID of the server's container.
        started: ISO 8601 start time of the container, on the node's clock. Empty if it is not running.
        grace_seconds: Termination grace period of the pod, which includes its preStop hook.
    """

    pod: str
    uid: str = ""
    created: str = ""
    container: str = ""
    started: str = ""
    grace_seconds: int = 30

    def identity(self, method: Method) -> str:
        """Return the pod UID or the container ID, depending on `method`. It is empty if the server has none yet."""
        return self.uid if method is Method.POD else self.container

    def started_at(self, method: Method) -> str:
        """Return the start time of the pod or the container, depending on `method`."""
        return self.created if method is Method.POD else self.started


def server_instance(pod: Object) -> ServerInstance:
    """Return the `ServerInstance` that describes the mysqld process in a pod."""
    meta = pod["metadata"]
    server = server_status(pod)
    running = (server.get("state") or {}).get("running") or {}
    grace = (pod.get("spec") or {}).get("terminationGracePeriodSeconds")
    return ServerInstance(
        pod=name_of(pod),
        uid=str(meta.get("uid") or ""),
        created=str(meta.get("creationTimestamp") or ""),
        # Use the container ID only while the container runs, because the pod status keeps the ID after it exits.
        container=str(server.get("containerID") or "") if running else "",
        started=str(running.get("startedAt") or ""),
        grace_seconds=30 if grace is None else int(grace),
    )


@dataclass(frozen=True)
class RestartOptions:
    """Options of a rolling restart.

    Attributes:
        since: Members that started at or after this time are skipped. None restarts all members.
        member_seconds: Timeout for one member to stop, rejoin and catch up. With 0, only a stall ends the wait.
        original_identities: Pod UID or container ID of each server at the start of the run, by pod name. A server
            in this mapping is considered restarted once its ID has changed, regardless of `since`.
        allow_outage: Allow a restart in a cluster that has too few servers to keep its quorum.
    """

    method: Method = Method.POD
    since: datetime | None = None
    member_seconds: int = 0
    original_identities: Mapping[str, str] = field(default_factory=dict)
    allow_outage: bool = False

    def member_timeout(self, server: ServerInstance) -> int:
        """Return the seconds allowed for a member to rejoin, or without progress if `member_seconds` is 0."""
        return self.member_seconds or server.grace_seconds + START_SECONDS

    def is_restarted(self, server: ServerInstance) -> bool:
        """Return whether a server has already been restarted."""
        if server.pod in self.original_identities:
            return (
                bool(server.identity(self.method))
                and server.identity(self.method) != self.original_identities[server.pod]
            )
        started = server.started_at(self.method)
        return self.since is not None and bool(started) and datetime.fromisoformat(started) >= self.since


def ceil_to_second(now: datetime) -> datetime:
    """Round a time up to a whole second, which is the resolution of Kubernetes timestamps."""
    return datetime.fromtimestamp(math.ceil(now.timestamp()), UTC)


def restart_order(pods: Collection[str], topology: Topology, weights: Mapping[str, int]) -> list[str]:
    """Sort pod names into restart order: lowest weight first, and the primary last.

    Args:
        weights: ``group_replication_member_weight`` by pod name. A missing weight counts as MySQL's default of 50.
    """
    primary = topology.primary_pod
    return sorted(pods, key=lambda pod: (pod == primary, weights.get(pod, DEFAULT_WEIGHT), -len(pod), _reversed(pod)))


def _reversed(pod: str) -> tuple[int, ...]:
    """Return a sort key that puts names of equal length in descending order, so the highest ordinal comes first."""
    return tuple(-ord(letter) for letter in pod)


def preferred_primary(candidates: Sequence[Member], weights: Mapping[str, int], queued: Mapping[str, int]) -> str:
    """Return the pod name of the best candidate for primary, or an empty string if there are no candidates."""
    best = choose_primary(candidates, weights, queued)
    return best.pod if best else ""


def too_few_servers(servers: int) -> list[str]:
    """Return a list with the refusal message if a cluster has too few servers to restart without an outage.

    The list is empty if the cluster has at least three servers.
    """
    if servers >= 3:
        return []
    risk = (
        "the cluster has only one server, so the database is down while it restarts"
        if servers == 1
        else f"the group loses quorum while one of its {servers} servers is down (2 are required)"
    )
    return [f"{risk}: set allow-outage=true to accept that, or scale the cluster to 3 servers or more"]


def outage_notice(pod: str) -> str:
    """Return the warning that restarting a single-server cluster causes downtime, as a line for the plan."""
    return f"take the database down until {pod}, its only server, has restarted"


def restart_scope(pods: Collection[str], servers: int) -> list[str]:
    """Return what the approval of a restart covers. The order is left out, because a failover changes it."""
    outage = ["an outage"] if pods and too_few_servers(servers) else []
    return [*(f"restart {pod}" for pod in pods), *outage]


def reasons_not_to_stop(topology: Topology, pods: Sequence[Object], *, allow_outage: bool = False) -> list[str]:
    """Return the reasons why it is not safe to stop a server now.

    Args:
        pods: The cluster's server pods.
        allow_outage: Accept a cluster of one or two servers. It must still be healthy.
    """
    expected = topology.expected
    reasons = [] if allow_outage else too_few_servers(expected)
    if not topology.is_whole:
        unreachable = "; ".join(f"{pod}: {why}" for pod, why in topology.unreachable.items())
        reasons.append(
            f"the group is degraded ({topology.summary()}{'; ' + unreachable if unreachable else ''}), expected "
            f"{expected}/{expected} ONLINE with one primary: run check-cluster"
        )
    reasons += [f"pod {name_of(pod)} {why}" for pod in pods if (why := why_not_ready(pod))]
    return reasons


@dataclass(frozen=True)
class RestartPlan:
    """The plan of a rolling restart.

    Attributes:
        order: Pods to restart, in order.
        primary: Pod of the primary before the restart.
        done: Pods that have already been restarted, in the order of their restarts.
        seconds: Timeout of each restart, by pod name.
        is_stall_limit: Whether `seconds` counts only the time without progress.
    """

    order: tuple[str, ...]
    primary: str
    done: tuple[str, ...]
    method: Method
    seconds: Mapping[str, int]
    is_stall_limit: bool = False

    def __str__(self) -> str:
        return "; ".join(self.steps()) or "nothing to restart"

    def scope(self) -> list[str]:
        return restart_scope(self.order, len(self.order) + len(self.done))

    def steps(self) -> list[str]:
        """Return a description of each action, in order."""
        lines = [f"skip {pod}, which has already been restarted" for pod in self.done]
        for pod in self.order:
            if len(self.order) + len(self.done) == 1:
                lines.append(outage_notice(pod))
            elif pod == self.primary:
                lines.append(f"switch the primary from {pod} to the best secondary")
            action = "evict its pod" if self.method is Method.POD else "stop mysqld so that its container restarts"
            unit = "s without progress" if self.is_stall_limit else "s"
            lines.append(f"restart {pod} ({action}; at most {self.seconds[pod]} {unit})")
        return lines


def plan(
    servers: Sequence[ServerInstance], topology: Topology, weights: Mapping[str, int], options: RestartOptions
) -> RestartPlan:
    """Plan a rolling restart from the current state of the servers."""
    by_start = sorted(servers, key=lambda server: (server.started_at(options.method), server.pod))
    restarted = [server.pod for server in by_start if options.is_restarted(server)]
    timeouts = {server.pod: options.member_timeout(server) for server in servers if server.pod not in restarted}
    primary = topology.primary_pod
    return RestartPlan(
        order=tuple(restart_order(timeouts, topology, weights)),
        primary=primary,
        done=tuple(restarted),
        method=options.method,
        seconds=timeouts,
        is_stall_limit=not options.member_seconds,
    )


def parse_since(text: str | None) -> datetime | None:
    """Parse an ISO 8601 time with a time zone, or raise BadParameters. Return None if the text is empty."""
    if not text:
        return None
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        time = None
    if time is None or time.tzinfo is None:
        raise BadParameters(
            f"since: {text!r} is not a time with a time zone. Use a value such as 2026-11-21T19:30:00Z."
        )
    return time


def require_past(time: datetime | None, now: datetime) -> datetime | None:
    """Return the `since` time. Raise BadParameters if it is in the future, which would restart every member again."""
    if time is not None and time > now + timedelta(seconds=AHEAD_SECONDS):
        raise BadParameters(
            f"since: {format_time(time)} is in the future, so every server would be restarted. The current time is "
            f"{format_time(now)}. Specify a time in the past, or omit since to restart all servers."
        )
    return time
