"""The evidence that incident-report collects, as plain data. It still contains secrets."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import (
    OFFLINE,
    ONLINE,
    Topology,
    View,
    locate_members,
    majority_topology,
    server_addresses,
)
from steps.core.documents import lookup
from steps.core.timestamps import parse_time

SERVER = "mysql"
"""Name of the container that runs mysqld."""


@dataclass(frozen=True)
class Gap:
    """Evidence that could not be collected, or was collected only in part."""

    source: str
    reason: str
    remedy: str = ""


@dataclass(frozen=True, order=True)
class ContainerRun:
    """One execution of a container, from start to exit. `number` is the number of restarts that preceded it."""

    pod: str
    uid: str
    container: str
    number: int


@dataclass(frozen=True)
class MemberState:
    """The state that one server reports about itself.

    Attributes:
        received: GTID set that the server has received from the group. It may not have applied all of it.
        errors: The last error of each replication worker and receiver. The messages can contain row values.
    """

    view: View
    executed: str
    received: str
    errors: Sequence[str]
    is_full: bool

    @property
    def state(self) -> str:
        """The member state, such as ONLINE, that the server reports for itself."""
        return next((member.state for member in self.view.members if member.id == self.view.own_id), OFFLINE)


@dataclass(frozen=True)
class Evidence:
    """Everything that was collected about one cluster.

    Attributes:
        since: Start of the period that the report covers.
        resource: The InnoDBCluster, or None if it could not be read.
        runs: The cluster's Workflows, or None if they could not be read.
        members: The servers that responded, by pod name.
        error_logs: Contents of ``performance_schema.error_log`` in the format of the log file, by pod name.
        first: The evidence from before the step waited for a primary, or None if it collected evidence only once.
        is_deleted: Whether the API server said that the InnoDBCluster does not exist.
        unverified: The pods whose servers were not queried, because `mysql-tls-verify` could not verify them.
        tls_advice: Why they could not be verified, and what to do. It is safe to send to chat.
        full: The pods whose servers have reached `max_connections`.
    """

    cluster: str
    namespace: str
    at: datetime
    since: datetime
    resource: Cluster | None = None
    servers: Sequence[Object] = ()
    routers: Sequence[Object] = ()
    claims: Sequence[Object] = ()
    nodes: Sequence[Object] = ()
    events: Sequence[Object] = ()
    runs: Sequence[Object] | None = None
    logs: Mapping[ContainerRun, str] = field(default_factory=dict)
    members: Mapping[str, MemberState] = field(default_factory=dict)
    error_logs: Mapping[str, str] = field(default_factory=dict)
    operator_log: str = ""
    gaps: Sequence[Gap] = ()
    first: Evidence | None = None
    is_deleted: bool = False
    unverified: Sequence[str] = ()
    tls_advice: str = ""
    full: Sequence[str] = ()

    @property
    def is_state_unknown(self) -> bool:
        """Whether certificate verification prevented every query. The servers may be healthy."""
        return bool(self.unverified) and not self.members

    @property
    def expected_pods(self) -> list[str]:
        """Names of the server pods according to the spec, or of the existing server pods if the spec is unknown."""
        if self.resource is None:
            return [name_of(pod) for pod in self.servers]
        return [f"{self.cluster}-{ordinal}" for ordinal in range(int(lookup(self.resource, "spec", "instances") or 1))]

    @property
    def seen_servers(self) -> list[Object]:
        """The server pods from the initial and the latest collection of evidence. Some of them may no longer exist."""
        return [*(self.first.servers if self.first else ()), *self.servers]

    @property
    def topology(self) -> Topology:
        views = {pod: member.view for pod, member in self.members.items()}
        silent = {pod: "no response" for pod in self.expected_pods if pod not in views}
        located = locate_members(views, server_addresses(list(self.servers)))
        return majority_topology(self.cluster, len(self.expected_pods), located, silent)

    @property
    def online(self) -> list[str]:
        """The pods whose servers are ONLINE according to both the majority of the group and the server itself.

        The server's own state is checked too, because the group still lists a member as ONLINE for five seconds after
        it has crashed. A server that refuses the connection with error 1040 has not crashed.
        """
        agreed = self.topology.online_pods
        confirmed = {pod for pod, member in self.members.items() if member.state == ONLINE}
        return sorted(agreed & confirmed.union(self.full))

    @property
    def primaries(self) -> list[str]:
        """The primaries that are ONLINE. There are several only in multi-primary mode."""
        online = self.online
        return [member.pod for member in self.topology.primaries if member.pod in online]

    def after(self, first: Evidence) -> Evidence:
        """Merge this evidence with an earlier collection, `first`, to keep objects and logs that have disappeared."""
        events = {name_of(event): event for event in (*first.events, *self.events)}
        return replace(
            self,
            resource=self.resource or first.resource,
            nodes=list({name_of(node): node for node in (*first.nodes, *self.nodes)}.values()),
            events=list(events.values()),
            runs=first.runs if self.runs is None else self.runs,
            logs={**first.logs, **{run: text for run, text in self.logs.items() if text}},
            operator_log=self.operator_log or first.operator_log,
            first=first,
        )


def event_time(event: Object) -> datetime | None:
    """Return when an Event last occurred. The core and events.k8s.io APIs store this time in different fields."""
    return parse_time(
        lookup(event, "series", "lastObservedTime")
        or event.get("lastTimestamp")
        or event.get("eventTime")
        or lookup(event, "metadata", "creationTimestamp")
    )


def container_statuses(pod: Object) -> list[Object]:
    return [
        *(lookup(pod, "status", "initContainerStatuses") or []),
        *(lookup(pod, "status", "containerStatuses") or []),
    ]


def container_runs(pod: Object) -> Iterator[tuple[ContainerRun, bool, Object | None]]:
    """Yield a tuple for each run (execution) of a pod's containers whose log is still available.

    The tuple contains the run, whether its log must be requested with `previous=true`, and its `terminated` state (None
    if it is still running).
    """
    for status in container_statuses(pod):
        state, last = status.get("state") or {}, lookup(status, "lastState", "terminated")
        run = ContainerRun(name_of(pod), pod["metadata"].get("uid", ""), status["name"], status.get("restartCount", 0))
        if "waiting" in state:
            # While a container waits to restart, `restartCount` has not been incremented yet.
            if last:
                yield run, True, last
            continue
        yield run, False, state.get("terminated")
        if last:
            yield replace(run, number=run.number - 1), True, last
