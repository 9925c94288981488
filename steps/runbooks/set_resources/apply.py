"""Applies a change of resources in a safe order, and watches for pods that cannot run with it."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating, name_of, why_not_ready
from steps.clients.mysql.option_file import has_value
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.config import stored
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import pause_updates, resume_updates
from steps.cluster.model.operator.resources import server_resources, template_resources, write_resources
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.model.spec.amounts import differences
from steps.cluster.model.spec.sizing import POOL
from steps.cluster.operations.restarts.down_members import wait_for_members
from steps.cluster.operations.restarts.restart import RestartEvent, restart
from steps.cluster.operations.restarts.restart_plan import START_SECONDS, RestartOptions
from steps.cluster.operations.restarts.revisions import outdated_identities, outdated_pods, update_revision
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.termination import abort_if_stopped
from steps.runbooks.set_resources.buffer_pool import Pool, config_with_pool, resize_members
from steps.runbooks.set_resources.plan import ResourceChange
from steps.runbooks.set_resources.rescue import of_other_version, starved_pods
from steps.runbooks.set_resources.survey import read_servers


class OutOfMemory(StepError):
    """A server was killed with its new memory limit."""


def pod_failure(pod: Object, since: datetime, pending_seconds: float, now: datetime) -> StepError | None:
    """Return why a pod cannot run with its resources, if it cannot. A kill before `since` is ignored."""
    for container in lookup(pod, "status", "containerStatuses") or []:
        for state in ("state", "lastState"):
            ended = lookup(container, state, "terminated") or {}
            is_killed = container["name"] == SERVER_CONTAINER and ended.get("reason") == "OOMKilled"
            if is_killed and datetime.fromisoformat(ended["finishedAt"]) >= since:
                return OutOfMemory(
                    f"{name_of(pod)} was killed for lack of memory (OOMKilled). Set more memory or a smaller pool."
                )
    age = (now - Meta(pod).created_at).total_seconds()
    if not pod["spec"].get("nodeName") and age > pending_seconds:
        return StepError(
            f"{name_of(pod)} stayed Pending for {pending_seconds:.0f} s and {why_not_ready(pod).rstrip('.')}. Request "
            "less, or add a larger node."
        )
    return None


@dataclass
class Rollout:
    """One attempt to apply a change. It skips what an earlier attempt has done.

    Attributes:
        lock: The cluster lock, which the caller holds.
        on_progress: Called for each restart and switchover.
        stop_reason: Polled during the run. A non-empty result stops it.
        down: The members that did not return during a rescue.
        is_partial: Whether a rescue had to leave the running servers alone.
    """

    cluster: ClusterHandle
    lock: ClusterLock
    change: ResourceChange
    options: RestartOptions
    pending_seconds: int
    on_progress: Callable[[RestartEvent], None]
    stop_reason: Callable[[], str]
    down: Sequence[str] = ()
    is_partial: bool = False

    def run(self) -> None:
        """Apply and verify the change. Nothing is rolled back here."""
        self.apply()
        self.verify()

    def apply(self) -> None:
        self._check()
        resources = self.change.resources
        if resources is not None:
            is_written = not differences(
                template_resources(self.cluster.kube.get("statefulsets", self.cluster.name)), resources
            )
            if self.change.shrinks and not is_written:
                self._resize(shrink_only=True)
            if self.change.restarts:
                pause_updates(self.cluster.kube, self.cluster.name)
            write_resources(self.cluster, spec=resources, template=resources)
            log("resources-stored", cluster=self.cluster.name, resources=resources)
        if self.change.is_rescue:
            seconds = self.options.member_seconds or START_SECONDS
            self.down = wait_for_members(self.cluster, seconds, self._replace_starved)
            pods = self.cluster.servers()
            is_upgrading = of_other_version(pods, self.cluster.kube.get("statefulsets", self.cluster.name))
            self.is_partial = bool(self.down or is_upgrading) or (len(pods) < 3 and not self.options.allow_outage)
            if self.is_partial:
                return
        # If no pod is outdated, this only waits for a member that an interrupted attempt left restarting.
        identities = outdated_identities(self.cluster, update_revision(self.cluster))
        restart(
            self.cluster,
            replace(self.options, original_identities=identities, allow_outage=True),
            workflow=self.lock.workflow,
            on_progress=self.on_progress,
            stop_reason=self._check_pods,
        )
        self._resize(shrink_only=False)

    def _replace_starved(self, snapshot: ClusterSnapshot) -> bool:
        """Delete the starved pods that have the old resources. Return whether a pod is yet to get a node."""
        self._check()
        starved = starved_pods(snapshot)
        spared = of_other_version(starved, self.cluster.kube.get("statefulsets", self.cluster.name))
        for pod in outdated_pods(starved, update_revision(self.cluster)):
            if not is_terminating(pod) and name_of(pod) not in spared:
                with suppress(NotFound, Conflict):
                    self.cluster.kube.delete("pods", name_of(pod), uid=Meta(pod).uid)
                    log("pod-deleted", pod=name_of(pod), why="it does not run with the old resources")
        return not all(pod["spec"].get("nodeName") for pod in starved)

    def _resize(self, *, shrink_only: bool) -> None:
        size = self.change.pool
        if size is None:
            return
        # Persist the size, because a restarted container still reads its pod's old copy of the ConfigMap.
        pools = dict.fromkeys(self.change.old_pools, Pool(size, persisted=size))
        topology = read_cluster(self.cluster).topology
        if not topology.is_whole:
            raise StepError(f"The buffer pool was not resized, because the group is degraded: {topology.summary()}.")
        resize_members(topology, self.cluster.credentials, pools, shrink_only=shrink_only, check=self._check)
        current = stored.read(self.cluster)
        stored.write(self.cluster, config_with_pool(current, size), [current])

    def _check_pods(self) -> str:
        """Raise StepError if a pod fails with the new resources. Otherwise return the reason to stop, if any."""
        since = datetime.fromisoformat(self.lock.since)
        for pod in self.cluster.servers():
            is_changed = not differences(server_resources(pod["spec"]), self.change.resources or {})
            if is_changed and (failure := pod_failure(pod, since, self.pending_seconds, datetime.now(UTC))):
                raise failure
        return self.stop_reason()

    def _check(self) -> None:
        abort_if_stopped(self._check_pods)

    def verify(self) -> None:
        """Re-enable rolling updates if all members are ONLINE and have the new values. Otherwise raise StepError."""
        self._check_pods()
        if self.is_partial:
            return
        snapshot = read_cluster(self.cluster)
        if not snapshot.topology.is_whole:
            raise StepError(f"The group is degraded after the change: {snapshot.topology.summary()}.")
        missing = [
            f"{name_of(pod)} {line}"
            for pod in snapshot.servers
            for line in differences(server_resources(pod["spec"]), self.change.resources or {})
        ]
        for server in read_servers(snapshot, self.cluster.credentials) if self.change.pool else ():
            if not has_value(POOL, str(self.change.pool), server.settings):
                missing.append(f"{server.pod} {POOL}: {server.settings[POOL]} -> {self.change.pool}")
        if missing:
            raise StepError(
                f"These changes did not take effect: {'; '.join(missing)}. Check whether an admission webhook or "
                "another client changes the servers."
            )
        if self.change.restarts:
            resume_updates(self.cluster.kube, self.cluster.name)
