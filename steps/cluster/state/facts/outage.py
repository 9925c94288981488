"""Pure functions that explain why a group is down, and whether the operator can restore it.

Oracle's operator reboots a group only if every pod responds and no member has lost its data. It restores a lost quorum
only when a server restarts, and only if no absent server might still be running (`repair_cluster` in
cluster_controller.py of operator 9.3).

The texts are sent to chat, so they consist of fixed text and object names, and never quote a log or an Event.
"""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.lost_nodes import is_on_lost_node
from steps.clients.kube.pods import (
    abandoning_finalizers,
    conditions,
    has_condition,
    is_ready,
    is_terminating,
    last_change,
    name_of,
)
from steps.clients.mysql.connection import Credentials, query
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.model.spec.innodbcluster import claim_name, pod_name
from steps.cluster.state.topology import LoginDenied, Topology, executed_gtids, server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import Advice
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.timestamps import parse_time

STARTUP = timedelta(seconds=60)
"""A container that exits with an error within this time has failed to start."""

OPERATOR_SECONDS = 120
"""Time after a server's start in which the operator may restart the group. It acts only on pod events."""

OVERDUE_MINUTES = 5
"""Time after which waiting is no longer advised. The operator normally restores a group within two minutes."""

DISK_FULL = re.compile(
    r"Disk is full|Operating system error number 28\b|Error number 28 means"
    r"|Error writing file '[^']*' \((OS )?errno:? 28 "
)
DAMAGED = re.compile(r"[Cc]orrupt|[Cc]hecksum mismatch|Failed to initialize DD Storage Engine")
"""Messages in the error log. A full disk can cause both kinds."""

_NORMAL_WAITS = (None, "ContainerCreating", "PodInitializing", "CrashLoopBackOff")
_SIGKILL = 137

STUCK_SECONDS = 60
"""How long a group may reject a restarted member. A working group expels the old incarnation in about 10 s."""

REJECTING_SQL = (
    "SELECT COALESCE(TIMESTAMPDIFF(SECOND, MIN(logged), NOW(6)), 0) FROM performance_schema.error_log"
    " WHERE subsystem = 'Repl' AND LOCATE('Old incarnation found', data) AND logged > ALL"
    " (SELECT logged FROM performance_schema.error_log WHERE LOCATE('Group membership changed', data))"
)
"""Seconds since the group first rejected a member's new incarnation, with no change of membership since."""


def show_repair(cluster: str) -> Advice:
    return Advice(reason="A dry run shows the plan.", runbook="repair-cluster", parameters={"cluster": cluster})


def repair_command(cluster: str, namespace: str = "") -> str:
    """Return the command that shows the plan for a repair. It changes nothing."""
    return show_repair(cluster).command(namespace).removesuffix(" --wait")


@dataclass(frozen=True)
class Outage:
    """The state of a cluster that has no working group.

    Attributes:
        obstacles: The reasons why the operator cannot restore the group. Empty if it probably will.
        is_unconfirmed: Whether no server responded although no pod shows a problem. The group may then be working.
    """

    obstacles: tuple[str, ...] = ()
    is_unconfirmed: bool = False

    def advice(self, cluster: str, namespace: str = "") -> str:
        """Return the next step. The text ends with a command."""
        dry_run = f"get a repair plan with: {repair_command(cluster, namespace)}"
        if self.is_unconfirmed:
            return (
                "no server could be queried, so check the pods, the network and the root password in the cluster's "
                f"Secret; if the group is down, {dry_run}"
            )
        if self.obstacles:
            return f"the operator cannot restore the group, because {'; '.join(self.obstacles)}. To continue, {dry_run}"
        return f"wait for the operator to restore the group; if that takes over {OVERDUE_MINUTES} minutes, {dry_run}"


def explain_outage(
    topology: Topology,
    servers: Sequence[Object],
    executed: Mapping[str, GtidSet],
    now: datetime,
    causes: Mapping[str, str] | None = None,
) -> Outage:
    """Find the obstacles that keep the operator from restoring a group. There are none if the group has a quorum.

    Args:
        servers: The server pods.
        executed: The executed GTID set of each server that responded, by pod name.
        causes: The reason why a server failed to start, by pod name, if its log shows one.
    """
    if topology.quorum:
        return Outage()
    if not topology.views and all(map(is_ready, servers)):
        return Outage(is_unconfirmed=True)
    writers = sorted(pod for pod, view in topology.views.items() if view.writable and view.has_quorum)
    if len(writers) > 1 and len({frozenset(m.id for m in topology.views[pod].group) for pod in writers}) > 1:
        return Outage((f"{' and '.join(writers)} are the primaries of separate groups",))

    pods = {name_of(pod): pod for pod in servers}
    expected = [pod_name(topology.cluster, ordinal) for ordinal in range(topology.expected)]
    cut_off, stopped = {}, {}
    for name in sorted({*expected, *pods} - set(topology.views)):
        if name not in pods:
            stopped[name] = f"the pod {name} does not exist"
        elif reason := _why_cut_off(pods[name], isinstance(topology.unreachable.get(name), LoginDenied)):
            cut_off[name] = reason
        elif reason := _why_stopped(pods[name], now, (causes or {}).get(name, "")):
            stopped[name] = reason
    absent = (*cut_off.values(), *stopped.values())

    survivors = sorted(pod for pod, view in topology.views.items() if view.group)
    if not survivors:
        return Outage((*absent, *_data_obstacles(executed)) or _missed_restart(topology, servers, now))
    is_one_returning = bool(set(expected) - {*survivors, *stopped})
    if not absent or (is_one_returning and not cut_off):
        return Outage()
    return Outage((f"the quorum is lost, with only {', '.join(survivors)} left in the group", *absent))


def why_absent(pod: Object, now: datetime, cause: str, denies_login: bool) -> str:
    """Describe a server that does not respond and needs help. Return "" if it may still start."""
    return _why_cut_off(pod, denies_login) or _why_stopped(pod, now, cause)


def _why_cut_off(pod: Object, denies_login: bool) -> str:
    """Describe a server that cannot be queried but might still be running. Return "" for any other server."""
    name = name_of(pod)
    if is_on_lost_node(pod):
        return f"{name} is on the node {lookup(pod, 'spec', 'nodeName')}, which is unreachable"
    if not has_condition(pod, "ContainersReady") or is_terminating(pod):
        return ""
    if denies_login:
        cluster, _, ordinal = name.rpartition("-")
        claim = claim_name(cluster, int(ordinal))
        return f"{name} is running but denies the login (error 1045), so its volume {claim} may have old passwords"
    return f"{name} is running but does not respond, so it hangs or is cut off from the network"


def _why_stopped(pod: Object, now: datetime, cause: str = "") -> str:
    """Describe a pod whose server is not expected to start without help. Return "" if it may still start.

    Args:
        cause: The reason why the server failed to start, if its log shows one.
    """
    name, by_type = name_of(pod), conditions(pod)
    target = f"{name} -n {namespace}" if (namespace := lookup(pod, "metadata", "namespace")) else name
    if is_terminating(pod):
        return f"{name} is stuck in Terminating" if abandoning_finalizers(pod, now) else ""
    if lookup(by_type, "PodScheduled", "reason") == "Unschedulable":
        return f"{name} cannot be scheduled on any node (see kubectl describe pod {target})"
    for key in ("initContainerStatuses", "containerStatuses"):
        for container in lookup(pod, "status", key) or []:
            if failure := _start_failure(target, container, cause):
                return f"{name} cannot start: {failure}"
    since = parse_time(lookup(by_type, "ContainersReady", "lastTransitionTime"))
    if since and now - since > timedelta(minutes=OVERDUE_MINUTES):
        return f"{name} has not finished starting after {int((now - since).total_seconds() // 60)} minutes"
    return ""


def _start_failure(pod: str, container: Object, cause: str) -> str:
    name, waiting = container["name"], lookup(container, "state", "waiting", "reason")
    if waiting not in _NORMAL_WAITS:
        return f"its container {name} is in the state {waiting} (see kubectl describe pod {pod})"
    ended = lookup(container, "state", "terminated") or lookup(container, "lastState", "terminated") or {}
    started, finished = parse_time(ended.get("startedAt")), parse_time(ended.get("finishedAt"))
    if container.get("ready") or not ended.get("exitCode") or (started and finished and finished - started > STARTUP):
        return ""
    if ended.get("reason") == "OOMKilled":
        return f"its container {name} is killed for lack of memory"
    if ended["exitCode"] == _SIGKILL:
        return ""
    reason = (
        cause if cause and name == SERVER_CONTAINER else f"its container {name} exits with code {ended['exitCode']}"
    )
    return f"{reason} (see kubectl logs {pod} -c {name} --previous)"


def _missed_restart(topology: Topology, servers: Sequence[Object], now: datetime) -> tuple[str, ...]:
    """The operator misses the restart of servers that have started together with it, as after a power cut."""
    starts = [last_change(pod, SERVER_CONTAINER) for pod in servers]
    is_overdue = all(start and now - start > timedelta(seconds=OPERATOR_SECONDS) for start in starts)
    if not is_overdue or len(topology.views) < topology.expected:
        return ()
    return ("all servers are running, and it acts only when it sees one restart",)


def _data_obstacles(executed: Mapping[str, GtidSet]) -> list[str]:
    """Return the reasons why MySQL Shell would refuse to reboot a group from these servers."""
    histories = {pod: gtids for pod, gtids in sorted(executed.items()) if gtids}
    if not histories:
        return []  # A new cluster has no transactions yet.
    obstacles = [f"{pod} is an empty server that has lost its data" for pod in sorted(executed) if pod not in histories]
    if not any(all(own.contains(other) for other in histories.values()) for own in histories.values()):
        obstacles.append(f"none of {', '.join(histories)} has all the transactions of the others")
    return obstacles


def read_outage(snapshot: ClusterSnapshot, credentials: Credentials, timeout: float = 5.0) -> Outage:
    """Explain why the group is down. No server is queried if the group has a quorum."""
    if snapshot.topology.quorum:
        return Outage()
    addresses, executed = server_addresses(snapshot.servers), {}
    for pod in snapshot.topology.views:
        with suppress(StepError):
            executed[pod] = GtidSet.parse(executed_gtids(addresses[pod], pod, credentials, timeout))
    return explain_outage(snapshot.topology, snapshot.servers, executed, datetime.now(UTC))


def is_stuck_alone(topology: Topology, credentials: Credentials, timeout: float) -> bool:
    """Return whether a group of one waits for the vote of a member that died while joining."""
    primary = topology.primary
    if primary is None or topology.online > 1 or topology.expected == 1:
        return False
    try:
        with primary.session(credentials, timeout=timeout) as connection:
            return int(query(connection, REJECTING_SQL)[0][0]) >= STUCK_SECONDS
    except StepError:
        return False
