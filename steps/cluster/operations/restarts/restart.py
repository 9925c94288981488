"""A rolling restart of a cluster's servers that keeps the quorum throughout.

The cluster's state is read again before each restart, so the order adapts to a failover and an interrupted run can
resume.
"""

import math
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound, TooManyRequests, Unreachable
from steps.clients.kube.pods import name_of, why_not_ready
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.history import HistoryStore
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.server_container import SERVER_CONTAINER, last_failure
from steps.cluster.operations.election import DEFAULT_WEIGHT, applier_queues, election_weights, temporary_weights
from steps.cluster.operations.restarts.rejoin import why_not_rejoined
from steps.cluster.operations.restarts.restart_plan import (
    Method,
    RestartOptions,
    ServerInstance,
    reasons_not_to_stop,
    restart_order,
    server_instance,
)
from steps.cluster.operations.restarts.set_primary import move_primary
from steps.cluster.operations.restarts.soundness import switch_refusals, unsound_members
from steps.cluster.operations.switching.candidates import ranked_pods, unready_members
from steps.cluster.operations.switching.rules import UNCOMPARED, SwitchRules
from steps.cluster.state.topology import Topology
from steps.cluster.state.waiting import OPERATOR_SECONDS, ClusterSnapshot, WaitTimedOut, read_cluster, wait_until
from steps.core.errors import Refused, StepError, TimedOut, VerdictAborted
from steps.core.log import log
from steps.core.polling import now, poll

UNRECOVERABLE_SECONDS = 20.0
"""Seconds to wait before giving up on a pod that seems unrecoverable. This tolerates a brief image registry outage."""
NOT_LOWEST_VERSION = "not the lowest version in the group"
NEWER_PRIMARY_REFUSALS = (NOT_LOWEST_VERSION, "version that is greater than the one of some of the members")
"""Fragments of the errors that MySQL returns if the new primary runs a newer version than another member.

The first fragment is from MySQL 8.4.2 and 9.7.4, and the second is from 8.0.33. These errors occur during an upgrade,
when the primary is the only member that still runs the old version.
"""
STABLE_TIMEOUT = 60.0
"""Maximum seconds to wait between restarts for all members to be ONLINE and all pods to be ready."""
EVICTION_SECONDS = 60.0
"""How long a disruption budget may block an eviction while all members are ONLINE.

A budget's status lags by only a few seconds, so a budget that blocks for longer is assumed to block permanently.
"""
EVICTION_RETRY_SECONDS = 1.0
METHOD_SERVER_HINT = "set method=server to restart mysqld without evicting the pods"


@dataclass(frozen=True)
class RestartEvent:
    """The start or end of a server restart or a primary switch.

    Attributes:
        kind: "restarting", "restarted", "switching" or "switched".
        pod: The restarted server, or the new primary.
        previous: For a restart, the server's role before the run. For a switch, the pod of the old primary.
        number: Position of the server in this run, starting at 1. It is 0 for a switch.
        total: Number of servers that this run restarts.
        seconds: Duration of the action. It is 0 for a start event.
    """

    kind: str
    pod: str
    previous: str
    number: int = 0
    total: int = 0
    seconds: float = 0.0

    def write_log(self) -> None:
        """Log the event if it is about a restart. Primary switches are logged by `move_primary` instead."""
        if self.kind == "restarting":
            log("member-restart-started", pod=self.pod, role=self.previous, number=f"{self.number}/{self.total}")
        if self.kind == "restarted":
            log("member-restarted", pod=self.pod, role=self.previous, seconds=round(self.seconds, 2))


class MemberNotRejoined(StepError):
    """The member in `pod` was stopped and did not rejoin the group. No further member was stopped."""

    def __init__(self, message: str, pod: str) -> None:
        super().__init__(message)
        self.pod = pod


def restart(
    cluster: ClusterHandle,
    options: RestartOptions,
    *,
    workflow: str,
    on_progress: Callable[[RestartEvent], None] = lambda progress: None,
    stop_reason: Callable[[], str] = lambda: "",
    unrecoverable: Callable[[Object], str] = lambda pod: "",
) -> None:
    """Restart the servers that `options` selects, one at a time. The primary is demoted and restarted last.

    The caller must hold the cluster lock. Its state can have the rules for the sessions on the old primary.

    Args:
        workflow: Owner of the cluster lock.
        on_progress: Called at the start and end of each restart and switch. If it raises, the run stops before the
            next server.
        stop_reason: Polled during the run. A non-empty result stops the run.
        unrecoverable: Returns why a restarted pod cannot recover, or an empty string. If the reason persists for
            UNRECOVERABLE_SECONDS, the wait for that pod fails early.

    Raises:
        Refused: The quorum would be at risk, a disruption budget blocks an eviction, or only unsound members could
            become the primary. Earlier restarts are complete.
        MemberNotRejoined: A member did not rejoin within its timeout.
        VerdictAborted: `stop_reason` returned a reason.
    """
    _RollingRestart(cluster, options, workflow, on_progress, stop_reason, unrecoverable).run()


class _RollingRestart:
    def __init__(
        self,
        cluster: ClusterHandle,
        options: RestartOptions,
        workflow: str,
        on_progress: Callable[[RestartEvent], None],
        stop_reason: Callable[[], str],
        unrecoverable: Callable[[Object], str] = lambda pod: "",
    ) -> None:
        self._cluster, self._options = cluster, options
        self._workflow, self._on_progress, self._stop_reason = workflow, on_progress, stop_reason
        self._unrecoverable = unrecoverable
        self._first_primary = ""
        self._group_elects = False
        self._unsound: dict[str, str] = {}
        self._election_weights: dict[str, int] = {}

    def run(self) -> None:
        """Restart the remaining servers one at a time."""
        number = 0
        while True:
            snapshot = self._wait_until_stable(number)
            if number == 0:
                self._record_identities(snapshot)
            remaining = self._not_restarted(snapshot)
            if not remaining:
                return
            primary = snapshot.topology.primary
            assert primary is not None  # `_wait_until_stable` returns only if the group has a primary.
            self._first_primary = self._first_primary or primary.pod
            if set(remaining) == {primary.pod} and snapshot.topology.secondaries and not self._group_elects:
                self._switch(snapshot.topology, remaining, self._switch_rules(snapshot, remaining[primary.pod]))
                continue
            if number == 0 and primary.pod in remaining:
                # A rejoin ends a shift but not its damage, and on a busy cluster the evidence is soon too old to find.
                self._unsound |= unsound_members(snapshot.topology, self._cluster.credentials, [UNCOMPARED])
            number += 1
            weights = election_weights(snapshot.topology, self._cluster.credentials)
            server = remaining[restart_order(remaining, snapshot.topology, weights)[0]]
            with temporary_weights(snapshot.topology, self._cluster.credentials, self._election_weights):
                self._restart_server(server, snapshot.topology, number, number - 1 + len(remaining))

    def _record_identities(self, snapshot: ClusterSnapshot) -> None:
        """Record each server's pod UID or container ID, so that a changed ID reveals a restart.

        IDs that the caller passed in `original_identities` are not overwritten.
        """
        instances = {
            server.pod: server
            for server in map(server_instance, snapshot.servers)
            if not self._options.is_restarted(server)
        }
        original = {**identities(instances, self._options.method), **self._options.original_identities}
        self._options = replace(self._options, original_identities=original)

    def _not_restarted(self, snapshot: ClusterSnapshot) -> dict[str, ServerInstance]:
        instances = [server_instance(pod) for pod in snapshot.servers]
        return {server.pod: server for server in instances if not self._options.is_restarted(server)}

    def _wait_until_stable(self, number: int) -> ClusterSnapshot:
        """Wait until it is safe to stop a server.

        If an interrupted attempt stopped a member, the resumed run also waits for that member to rejoin.
        """
        snapshot = read_cluster(self._cluster)
        self._check_may_continue(snapshot)
        allow_outage = self._options.allow_outage
        if not reasons_not_to_restart(snapshot, allow_outage=allow_outage):
            return snapshot
        timeout = OPERATOR_SECONDS if snapshot.pending.reasons() else STABLE_TIMEOUT
        reasons = reasons_not_to_stop(snapshot.topology, snapshot.servers, allow_outage=allow_outage)
        if number == 0 and reasons:
            if not self._options.original_identities:
                raise Refused.because(reasons)
            timeout = max(
                (float(self._options.member_timeout(server_instance(pod))) for pod in snapshot.servers), default=timeout
            )
        try:
            return self._wait(
                lambda current: "; ".join(reasons_not_to_restart(current, allow_outage=allow_outage)),
                "all members are ONLINE and the operator has finished",
                timeout,
                [name_of(pod) for pod in snapshot.servers],
            )
        except TimedOut as error:
            raise Refused(
                f"Stopped before the next server, because the quorum would be at risk: {error} "
                f"Not restarted: {', '.join(sorted(self._not_restarted(snapshot))) or 'none'}."
            ) from error

    def _check_may_continue(self, snapshot: ClusterSnapshot) -> None:
        if reason := self._stop_reason():
            raise VerdictAborted(f"Stopped: {reason}. The most recently stopped server will rejoin automatically.")
        lock = cluster_lock.read(snapshot.cluster)
        if lock is None or lock.workflow != self._workflow:
            owner = "no longer exists" if lock is None else f"now belongs to workflow {lock.workflow!r}"
            raise Refused(
                f"Stopped before the next server, because this run's lock on cluster {self._cluster} (annotation "
                f"{cluster_lock.ANNOTATION}) {owner}. Another run may be changing the cluster. Try again when that "
                "run has ended."
            )

    def _wait(
        self, unmet: Callable[[ClusterSnapshot], str], what: str, seconds: float, joining: Collection[str]
    ) -> ClusterSnapshot:
        def unmet_or_stopped(snapshot: ClusterSnapshot) -> str:
            self._check_may_continue(snapshot)
            return unmet(snapshot)

        return wait_until(
            self._cluster,
            unmet_or_stopped,
            what=f"{self._cluster}: {what}",
            deadline=now() + seconds,
            joining=joining,
            stall_seconds=0 if self._options.member_seconds else seconds,
        )

    def _switch_rules(self, snapshot: ClusterSnapshot, primary: ServerInstance) -> SwitchRules:
        lock = cluster_lock.read(snapshot.cluster)
        assert lock is not None  # `_wait_until_stable` has checked that this run holds it.
        return replace(
            SwitchRules.of_lock(lock.previous_state),
            wait_seconds=self._options.member_timeout(primary),
            workflow=self._workflow,
            stop_reason=self._stop_reason,
        )

    def _switch(self, topology: Topology, remaining: Collection[str], rules: SwitchRules) -> None:
        """Switch the primary to the best sound candidate among the members that were already restarted."""
        assert topology.primary is not None
        old_primary = topology.primary.pod
        self._unsound |= unsound_members(topology, self._cluster.credentials, rules.accepted)
        restarted = {member.pod: member for member in topology.secondaries if member.pod not in remaining}
        if reasons := switch_refusals(self._cluster.name, restarted, self._unsound):
            raise Refused(f"Stopped before the restart of the primary {old_primary}: {'; '.join(reasons)}.")
        candidates = [member for pod, member in restarted.items() if pod not in self._unsound]
        queued = applier_queues(topology.primary, self._cluster.credentials)
        best, *others = ranked_pods(candidates, election_weights(topology, self._cluster.credentials), queued)
        self._on_progress(RestartEvent("switching", best, old_primary))
        started = time.monotonic()
        try:
            chosen = move_primary(self._cluster, best, rules=rules, alternatives=others)
        except StepError as error:
            if not any(refusal in str(error) for refusal in NEWER_PRIMARY_REFUSALS):
                raise
            # MySQL refuses to promote a member that runs a newer version than the primary.
            # If MySQL refuses the switchover because of the version, restart the primary without a switchover.
            # The group elects a new primary as soon as the old one has shut down cleanly.
            log("primary-switch-failed", pod=best, was=old_primary, why=str(error))
            self._group_elects = True
            if avoided := self._unsound | unready_members(candidates, topology.primary, self._cluster.credentials):
                elected = next((pod for pod in (best, *others) if pod not in avoided), best)
                self._election_weights = {**dict.fromkeys(avoided, 0), elected: DEFAULT_WEIGHT}
            return
        self._on_progress(RestartEvent("switched", chosen.pod, old_primary, seconds=time.monotonic() - started))

    def _restart_server(self, server: ServerInstance, topology: Topology, number: int, total: int) -> None:
        """Restart one server and wait until it has caught up."""
        role = "primary" if server.pod == self._first_primary else "secondary"
        self._on_progress(RestartEvent(kind="restarting", pod=server.pod, previous=role, number=number, total=total))
        started = time.monotonic()
        if self._options.method is Method.POD:
            self._evict(server, number)
        else:
            self._shut_down(server, topology)
        timeout = self._options.member_timeout(server)
        goal = f"server {server.pod} has rejoined and caught up"
        try:
            self._wait(self._rejoin_condition(server), goal, timeout, [server.pod])
        except TimedOut as error:
            readings = error.readings if isinstance(error, WaitTimedOut) else ""
            message = f"{self._describe_not_rejoined(server, timeout)} {readings}".rstrip()
            raise MemberNotRejoined(message, server.pod) from error
        with HistoryStore(self._cluster, self._workflow).updating() as history:
            history.restarted.append(server.pod)
            history.actions.append(f"restarted {server.pod}")
            if not topology.secondaries:
                history.add_pause(time.monotonic() - started, f"the only server, {server.pod}, was restarted")
        self._on_progress(
            RestartEvent(
                kind="restarted",
                pod=server.pod,
                previous=role,
                number=number,
                total=total,
                seconds=time.monotonic() - started,
            )
        )

    def _rejoin_condition(self, server: ServerInstance) -> Callable[[ClusterSnapshot], str]:
        """Return a condition for `wait_until` that is met once a restarted server has rejoined the group.

        The condition raises an error if the pod stays unrecoverable for `UNRECOVERABLE_SECONDS`.
        """
        since: list[float] = []

        def unmet(snapshot: ClusterSnapshot) -> str:
            pod = next((item for item in snapshot.servers if name_of(item) == server.pod), None)
            problem = "" if pod is None or server_instance(pod).uid == server.uid else self._unrecoverable(pod)
            if not problem:
                since.clear()
                return self._unmet(snapshot, server)
            since.append(now())
            if since[-1] - since[0] < UNRECOVERABLE_SECONDS:
                return f"{server.pod}: {problem}"
            raise MemberNotRejoined(
                f"{server.pod} cannot rejoin the group: {problem}. {_describe_others(snapshot.topology)}.", server.pod
            )

        return unmet

    def _describe_not_rejoined(self, server: ServerInstance, timeout: int) -> str:
        """Return the error message for a member that did not rejoin, with its symptoms and the next steps."""
        snapshot = read_cluster(self._cluster)
        pod = next((item for item in snapshot.servers if name_of(item) == server.pod), None)
        observations = [self._unmet(snapshot, server) or "it has rejoined since the timeout"]
        if pod is not None:
            observations += [f"its pod {why}"] if (why := why_not_ready(pod)) else []
            observations += [failure] if (failure := last_failure(pod)) else []
        if error := snapshot.topology.unreachable.get(server.pod):
            observations.append(f"its server does not respond ({error})")
        remaining = sorted(pod for pod in self._not_restarted(snapshot) if pod != server.pod)
        limit = f"within {timeout} s" if self._options.member_seconds else f"after {timeout} s without progress"
        return (
            f"{server.pod} did not rejoin the group {limit}. Status: {'; '.join(observations)}. "
            f"{_describe_others(snapshot.topology)}. Not yet restarted: {', '.join(remaining) or 'none'}. Repair the "
            f"server first. For details, run: kubectl describe pod {server.pod} -n {self._cluster.namespace}; "
            f"kubectl logs {server.pod} -c {SERVER_CONTAINER} -n {self._cluster.namespace}."
        )

    def _evict(self, server: ServerInstance, number: int) -> None:
        """Request the eviction of a server's pod, and retry until the eviction is accepted."""
        deadline = now() + EVICTION_SECONDS
        is_blocked = False
        # The deadline applies only while a disruption budget blocks the eviction. Conflicts are retried indefinitely.
        for attempt, _ in enumerate(poll(math.inf, interval=EVICTION_RETRY_SECONDS)):
            if attempt:
                # Check the group again, because a disruption budget may allow an eviction while a member is down.
                self._wait_until_stable(number)
            try:
                self._cluster.kube.evict(server.pod, uid=server.uid)
                return
            except NotFound, Conflict:
                pod = self._cluster.kube.find("pods", server.pod)
                if pod is None or server_instance(pod).uid != server.uid:
                    return  # The pod has already been deleted or replaced.
            except TooManyRequests as error:
                if not is_blocked:
                    log("eviction-blocked", pod=server.pod, why=str(error))
                is_blocked = True
                if now() >= deadline:
                    raise Refused(
                        f"{server.pod} was not restarted, because a disruption budget blocked its eviction for "
                        f"{EVICTION_SECONDS:.0f} s although all members are ONLINE. {str(error).rstrip('.')}. "
                        f"Change the budget to allow one disruption, or {METHOD_SERVER_HINT}."
                    ) from error
            except Unreachable as error:
                _refuse_several_budgets(server.pod, error)
                raise
            if reason := self._stop_reason():
                raise VerdictAborted(
                    f"Stopped while a disruption budget blocked the eviction of {server.pod}: {reason}."
                )

    def _shut_down(self, server: ServerInstance, topology: Topology) -> None:
        """Shut down mysqld cleanly. Its container restarts, because StatefulSet pods have restartPolicy Always."""
        member = topology.member_in_pod(server.pod)
        assert member is not None  # The group is known to be stable, so every server pod runs a member.
        with session(member.address, SERVER_PORT, self._cluster.credentials, what=f"server {server.pod}") as connection:
            query(connection, "SHUTDOWN")

    def _unmet(self, snapshot: ClusterSnapshot, original: ServerInstance) -> str:
        return why_not_rejoined(snapshot, original, self._options.method, self._cluster.credentials)


def _refuse_several_budgets(pod: str, error: Unreachable) -> None:
    # Kubernetes responds with status 500 if more than one PodDisruptionBudget selects the pod.
    if "PodDisruptionBudget" in str(error):
        raise Refused(
            f"{pod} was not restarted, because its pod cannot be evicted. {str(error).rstrip('.')}. "
            f"Delete all budgets but one, or {METHOD_SERVER_HINT}."
        ) from error


def _describe_others(topology: Topology) -> str:
    if topology.expected == 1:
        return "It is the only server, so the database is down"
    return f"The other members are still serving ({topology.summary()}), and no further member was stopped"


def reasons_not_to_restart(snapshot: ClusterSnapshot, *, allow_outage: bool = False) -> list[str]:
    """Return the reasons why it is not safe to stop a server or switch the primary now."""
    reasons = reasons_not_to_stop(snapshot.topology, snapshot.servers, allow_outage=allow_outage)
    return reasons or snapshot.pending.reasons()


def identities(servers: Mapping[str, ServerInstance], method: Method) -> dict[str, str]:
    """Return each server's pod UID or container ID, keyed by pod name. A run saves these before its first restart."""
    return {pod: server.identity(method) for pod, server in servers.items()}
