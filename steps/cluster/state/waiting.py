"""Cluster snapshots and functions that wait for a cluster condition. Each change in the unmet condition is logged."""

from collections.abc import Callable, Collection, Hashable
from contextlib import suppress
from dataclasses import dataclass, field, replace

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import backoff_reason, is_ready, name_of, why_not_ready
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.state.cluster_set import ClusterSet, cluster_set_of
from steps.cluster.state.member_progress import READ_INTERVAL_SECONDS, read_progress
from steps.cluster.state.operator.accounts import operator_login
from steps.cluster.state.operator.pending_work import PendingWork, read_pending_work
from steps.cluster.state.operator.sidecar import SetupWatch, is_configured
from steps.cluster.state.topology import DifferentRows, Topology, majority_topology, read_views, server_addresses
from steps.core.errors import BadParameters, Temporary, TimedOut
from steps.core.log import log
from steps.core.polling import poll
from steps.core.progress_wait import ProgressWait

OPERATOR_SECONDS = 120.0
"""Time to wait for the operator to finish setting up servers. After an error, the operator retries 60 s later."""

METADATA_SECONDS = 10.0
"""Seconds to keep retrying a read of the cluster metadata. Such reads fail while the primary is being switched."""

FAILOVER_SECONDS = 45.0
"""Time to wait for a group to detect a failed primary and elect a new one.

MySQL 9.7.4 took 16 to 22 s with the default group_replication_member_expel_timeout of 5.
"""

CRASH_LOOP_RESTARTS = 3
"""Restarts after which a new server is considered unable to start. A clone restarts it once."""

_SLOW_JOIN_ADVICE = (
    "If a clone stops or restarts, check that server's log and free space. If a backlog grows, reduce the writes, or "
    "raise replica_parallel_workers."
)


class ClusterRejected(BadParameters):
    """The operator rejected an InnoDBCluster and will not create its servers."""


class WaitTimedOut(TimedOut):
    """A cluster did not reach a condition. `readings` describes the progress of its joining servers, if any."""

    def __init__(self, message: str, readings: str = "") -> None:
        super().__init__(message)
        self.readings = readings


def is_rejected(cluster: Cluster) -> bool:
    """Return whether the operator rejected an InnoDBCluster, which it indicates with the status INVALID."""
    status = (cluster.get("status") or {}).get("cluster") or {}
    return status.get("status") == "INVALID"


def is_being_created(cluster: Cluster) -> bool:
    """Return whether the operator has accepted an InnoDBCluster but has yet to create its group."""
    status = cluster.get("status") or {}
    return not status.get("createTime") and (status.get("cluster") or {}).get("status") in ("PENDING", "INITIALIZING")


def crash_loop(pods: list[Object]) -> str:
    """Describe the first server pod of a new cluster in which mysqld keeps failing, or return an empty string."""
    for pod in pods:
        status = pod.get("status") or {}
        for container in [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]:
            if container["name"] in ("initmysql", "mysql") and container.get("restartCount", 0) >= CRASH_LOOP_RESTARTS:
                alone = {**pod, "status": {"containerStatuses": [container]}}
                if "CrashLoopBackOff" in (reason := backoff_reason(alone)):
                    return f"pod {name_of(pod)} is in a crash loop: {reason}"
    return ""


@dataclass(frozen=True)
class ClusterSnapshot:
    """The state of a cluster at one point in time.

    Attributes:
        pending: The operator's pending operations on the servers.
        cluster_set: The cluster's role in a ClusterSet. Only `read_settled_cluster` reads it.
    """

    cluster: Cluster
    servers: list[Object]
    routers: list[Object]
    topology: Topology
    pending: PendingWork = field(default_factory=PendingWork)
    cluster_set: ClusterSet = field(default_factory=ClusterSet)

    @property
    def ready_routers(self) -> int:
        return sum(is_ready(pod) for pod in self.routers)

    def missing(self, servers: int, routers: int) -> str:
        """Describe any mismatch with the expected numbers of ONLINE members and ready Routers, or return ""."""
        unmet = []
        if not self.topology.members:
            unmet.append(f"the group has not formed yet ({len(self.topology.views)} of {servers} servers have started)")
        elif not (self.topology.primary and self.topology.online == len(self.topology.members) == servers):
            unmet.append(f"members: {self.topology.summary()}")
        if len(self.servers) != servers:
            unmet.append(f"server pods: {len(self.servers)} of {servers}")
        if len(self.routers) != routers or self.ready_routers != routers:
            unmet.append(f"routers ready: {self.ready_routers} of {routers} ({len(self.routers)} pods)")
        return "; ".join(unmet)

    def blocking_pods(self) -> dict[str, str]:
        """Describe, by name, each pod that is not ready and each server that did not report its view of the group."""
        pods = {name_of(pod): pod for pod in [*self.servers, *self.routers]}
        reasons = {name: backoff_reason(pod) or why_not_ready(pod) for name, pod in pods.items()}
        not_ready = {name: f"pod {name} {reason}" for name, reason in reasons.items() if reason}
        return not_ready | {
            pod: f"server {pod} did not report its view of the group: {reason}"
            for pod, reason in self.topology.unreachable.items()
            if pod not in not_ready
        }


def read_cluster(cluster: ClusterHandle) -> ClusterSnapshot:
    """Read the InnoDBCluster, its pods and every member's view of the group."""
    resource = cluster.read()
    servers, routers = cluster.servers(), cluster.routers()
    views, unreachable = read_views(server_addresses(servers), cluster.credentials)
    topology = DifferentRows.of(resource).mark(
        majority_topology(cluster.name, resource.server_count, views, unreachable)
    )
    return ClusterSnapshot(
        cluster=resource,
        servers=servers,
        routers=routers,
        topology=topology,
        pending=read_pending_work(topology, servers, cluster.credentials),
    )


def missing_primary(topology: Topology) -> str:
    """Describe the failover in progress. Return "" if there is no failover, or if the group cannot elect a primary."""
    if topology.primary is not None:
        error = topology.unreachable.get(topology.primary.pod)
        return f"primary {topology.primary.pod} does not respond: {error}" if error else ""
    if topology.is_multi_primary or not any(view.has_quorum for view in topology.views.values()):
        return ""
    return f"the group has no primary; {topology.summary()}"


def read_settled_cluster(
    cluster: ClusterHandle, *, seconds: float = OPERATOR_SECONDS, is_new: bool = False
) -> ClusterSnapshot:
    """Wait until no failover is in progress and the operator has set up all servers, then return a snapshot.

    Call this before switching the primary or stopping a server.

    Args:
        seconds: Maximum wait. A timeout is not an error, so check the snapshot's `pending` and `topology`.
        is_new: Whether the group has only just been created.
    """
    logged: list[str] = []
    attempts = poll(seconds, interval=0.5)
    for _ in attempts:
        snapshot = read_cluster(cluster)
        goal, limit, reasons = "the operator has finished setting up the servers", seconds, snapshot.pending.reasons()
        if missing := missing_primary(snapshot.topology):
            goal, limit, reasons = "the failover has finished", min(seconds, FAILOVER_SECONDS), [missing]
        elif snapshot.pending.error:
            limit = min(seconds, METADATA_SECONDS)
        # The first server of a new cluster is the primary before it is registered. Later, that state does not end.
        is_stuck = snapshot.pending.primary_unregistered and not is_new
        if not reasons or is_stuck or attempts.elapsed >= limit:
            break
        if reasons != logged:
            log("condition-unmet", goal=f"{cluster}: {goal}", missing="; ".join(reasons))
            logged = reasons
    return replace(snapshot, cluster_set=cluster_set_of(snapshot.topology, cluster.credentials))


def wait_until(
    cluster: ClusterHandle,
    unmet: Callable[[ClusterSnapshot], str],
    *,
    what: str,
    deadline: float,
    interval: float = 0.5,
    advice: str = "Check the pod events and the operator's log, then run the step again. It resumes where it stopped.",
    joining: Collection[str] = (),
    stall_seconds: float = 0,
) -> ClusterSnapshot:
    """Poll the cluster until a condition is met, and return the last snapshot.

    Args:
        unmet: Returns a description of what is still missing, or an empty string if the condition is met. Each new
            description is logged.
        what: Description of the goal, for the log and the error message.
        deadline: Time on the clock of `steps.core.polling.now`.
        interval: Seconds between polls.
        advice: What to do after a timeout. It ends the error message.
        joining: The pods whose progress in cloning and catching up is logged.
        stall_seconds: If not 0, that progress, a setup or a join moves the deadline to this many seconds later.

    Raises:
        ClusterRejected: The operator rejected the InnoDBCluster.
        TimedOut: The deadline passed. The message names the unmet condition and the pods that block it. Also
            raised early if a server of a new cluster is in a crash loop, or the sidecar of a joining server is.
    """
    logged = ""
    reported: set[str] = set()
    snapshot: ClusterSnapshot | None = None
    attempts = ProgressWait(deadline, interval, stall_seconds, cluster.renew_lease)
    measured_at = 0.0
    setups = SetupWatch(cluster.kube)
    for elapsed in attempts:
        try:
            snapshot = read_cluster(cluster)
            if elapsed - measured_at >= READ_INTERVAL_SECONDS:
                measured_at = elapsed
                _observe(attempts, cluster, snapshot, joining)
            attempts.reach(_stages_reached(snapshot, joining))
            missing = unmet(snapshot)
        except Temporary as error:  # Keep polling, for example while the API server restarts.
            missing = str(error)
        if not missing:
            attempts.finish()
            return snapshot  # type: ignore[return-value]
        if snapshot and is_rejected(snapshot.cluster) and not snapshot.servers:
            raise ClusterRejected(
                f"The operator rejected InnoDBCluster {cluster}. To see the reason, run: kubectl describe "
                f"innodbcluster {cluster} -n {cluster.namespace}"
            )
        if missing != logged:
            log("condition-unmet", goal=what, missing=missing, seconds=round(attempts.elapsed, 1))
            logged = missing
        for pod in [*snapshot.servers, *snapshot.routers] if snapshot else []:
            if name_of(pod) not in reported and (why := backoff_reason(pod)):
                log("pod-stuck", pod=name_of(pod), why=why)
                reported.add(name_of(pod))
        if snapshot and (reason := _why_cannot_start(snapshot, joining, setups)):
            raise TimedOut(f"{cluster} cannot start: {reason}. Goal: {what}. {advice}")
    blocking = list(snapshot.blocking_pods().values()) if snapshot else []
    stall = f", with no progress for {stall_seconds:.0f} s" if stall_seconds else ""
    readings = f"{attempts.describe()} {_SLOW_JOIN_ADVICE}" if attempts.describe() else ""
    # The first sentence names the cause, because the command line shows only that sentence as the reason for advice.
    cause, *others = blocking or [missing]
    failure = f"Timed out after {attempts.elapsed:.0f} s{stall}: {cause.rstrip('.')}. Goal: {what}."
    state = f"Current state: {missing}." if blocking else ""
    blocked = f"Also blocked by: {'; '.join(others)}." if others else ""
    raise WaitTimedOut(" ".join(filter(None, [failure, state, blocked, readings, advice])), readings)


def _stages_reached(snapshot: ClusterSnapshot, joining: Collection[str]) -> set[Hashable]:
    """Return the joining servers that are set up or ONLINE. Each of those stages can follow a delay of five minutes."""
    configured = {(name_of(pod), "configured") for pod in snapshot.servers if is_configured(pod)}
    online = {(pod, "online") for pod in snapshot.topology.online_pods}
    return {(pod, stage) for pod, stage in configured | online if pod in joining}


def _why_cannot_start(snapshot: ClusterSnapshot, joining: Collection[str], setups: SetupWatch) -> str:
    is_new = is_being_created(snapshot.cluster)
    if is_new and (crash := crash_loop(snapshot.servers)):
        return crash
    return str(setups.lasting_failure(pod for pod in snapshot.servers if is_new or name_of(pod) in joining) or "")


def _observe(wait: ProgressWait, cluster: ClusterHandle, snapshot: ClusterSnapshot, joining: Collection[str]) -> None:
    topology, root = snapshot.topology, cluster.credentials
    for pod, address in server_addresses(snapshot.servers).items():
        if address and pod in joining:
            with suppress(NotFound, Forbidden):
                # A new server has only the operator's account until it has the group's data.
                login = root if pod in topology.views else operator_login(cluster, root)
                if measure := read_progress(pod, address, topology.primary, login):
                    wait.observe(measure)
