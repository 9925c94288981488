"""Restarts the servers whose file systems grow only when they are mounted again."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import backoff_reason, is_ready, is_terminating, name_of
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks.hold import HeldLock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.server_container import last_failure
from steps.cluster.operations.restarts.down_members import wait_for_members
from steps.cluster.operations.restarts.restart import RestartEvent, reasons_not_to_restart, restart
from steps.cluster.operations.restarts.restart_plan import SPARED, START_SECONDS, RestartOptions, server_instance
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.termination import abort_if_stopped
from steps.runbooks.resize_storage.stateful_set import is_outdated

DOWN, ONLINE = "down", "online"
"""Keys in the lock's state. Each has the UIDs of the pods that were restarted in that condition, by pod name."""


def has_crashed(pod: Object) -> bool:
    """Return whether a pod's server has failed and is not running, as opposed to starting for the first time."""
    return not server_instance(pod).container and bool(last_failure(pod) or backoff_reason(pod))


@dataclass
class Restarts:
    """The restarts of one run. They are recorded in the lock, so that no server restarts twice."""

    cluster: ClusterHandle
    held: HeldLock
    allow_outage: bool
    stop_reason: Callable[[], str]
    is_automatic: bool
    refusals: Sequence[str] = ()
    """Why the last attempt to restart running servers was not allowed."""

    def recorded(self, key: str) -> dict[str, str]:
        return dict(self.held.lock.previous_state.get(key) or {})

    def is_replacement(self, pod: Object) -> bool:
        """Return whether this run has already restarted the pod's server."""
        uid = Meta(pod).uid
        return bool((self.recorded(DOWN) | self.recorded(ONLINE)).get(name_of(pod), uid) != uid)

    def restart_down(self, pod: Object) -> None:
        """Delete the pod of a server that is not in the group. A disruption budget could block its eviction."""
        self._record(DOWN, [pod])
        with suppress(NotFound, Conflict):
            self.cluster.kube.delete("pods", name_of(pod), uid=Meta(pod).uid)
            log("down-member-restarted", pod=name_of(pod))

    def restart_running(self, pods: Sequence[Object]) -> str:
        """Restart running servers one at a time, with the primary last. Return why that is not safe now, or "".

        If some of them are outside the group, only those are restarted, because the group is degraded without them.
        """
        if self.is_automatic:
            raise StepError(
                f"The file systems of {', '.join(map(name_of, pods))} grow only after a restart, and an automatic "
                "repair does not restart a running server."
            )
        try:
            credentials = find_login(self.cluster.kube, self.cluster.read()).credentials
            snapshot = read_settled_cluster(self.cluster.with_credentials(credentials), seconds=0)
        except StepError as error:
            return str(error).rstrip(".")
        topology, names = snapshot.topology, [name_of(pod) for pod in pods]
        outside = [pod for pod in pods if topology.quorum and topology.member_in_pod(name_of(pod)) is None]
        for pod in outside:
            self.restart_down(pod)
        reasons = reasons_not_to_restart(snapshot, allow_outage=self.allow_outage)
        if topology.primary and topology.primary.pod in names:
            reasons += snapshot.cluster_set.switch_refusals(self.cluster.name)
        self.refusals = reasons
        if outside or reasons:
            return "; ".join(reasons)
        spared = dict.fromkeys(map(name_of, snapshot.servers), SPARED)
        options = RestartOptions(original_identities=spared | _uids(pods), allow_outage=self.allow_outage)

        def record(event: RestartEvent) -> None:
            if event.kind == "restarting":
                self._record(ONLINE, [pods[names.index(event.pod)]])
            event.write_log()

        workflow = self.held.lock.workflow
        restart(
            self.cluster.with_credentials(credentials),
            options,
            workflow=workflow,
            on_progress=record,
            stop_reason=self.stop_reason,
        )
        return ""

    def wait_for_servers(self) -> None:
        """Give the servers time to use their new space. A crashed one is restarted, to skip the kubelet's back-off."""
        credentials = find_login(self.cluster.kube, self.cluster.read()).credentials

        def restart_crashed(snapshot: ClusterSnapshot) -> None:
            abort_if_stopped(self.stop_reason)
            stateful_set = self.cluster.kube.get("statefulsets", self.cluster.name)
            for pod in filter(has_crashed, snapshot.servers):
                if not (is_terminating(pod) or self.is_replacement(pod) or is_outdated(pod, stateful_set)):
                    self.restart_down(pod)

        if self.recorded(DOWN) or any(last_failure(pod) and not is_ready(pod) for pod in self.cluster.servers()):
            wait_for_members(self.cluster.with_credentials(credentials), START_SECONDS, restart_crashed)
        for address in filter(None, server_addresses(self.cluster.servers()).values()):
            # This statement waits behind a write that found the disk full, which MySQL retries once a minute.
            with suppress(StepError), session(address, SERVER_PORT, credentials, read_timeout=70) as connection:
                query(connection, "SHOW BINARY LOGS")

    def _record(self, key: str, pods: Sequence[Object]) -> None:
        self.held.save({key: self.recorded(key) | _uids(pods)})


def _uids(pods: Sequence[Object]) -> dict[str, str]:
    return {name_of(pod): Meta(pod).uid for pod in pods}
