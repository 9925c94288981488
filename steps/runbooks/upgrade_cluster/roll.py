"""The rolling upgrade, which sets the new version and then replaces and verifies the Routers and each server."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import query
from steps.clients.mysql.version import Version, version_or_zero
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import ROUTER_CONTAINER, pause_updates, unrecoverable, updates_paused
from steps.cluster.model.operator.names import router_deployment
from steps.cluster.model.operator.registered import ROUTER_VERSIONS_SQL
from steps.cluster.operations.restarts.restart import RestartEvent, restart
from steps.cluster.operations.restarts.restart_plan import RestartOptions
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from steps.core.errors import Refused, StepError, VerdictAborted
from steps.core.log import log
from steps.runbooks.upgrade_cluster.revert import require_version
from steps.runbooks.upgrade_cluster.rollback import OPERATOR_SECONDS, set_version, wait_for_operator, wait_for_routers
from steps.runbooks.upgrade_cluster.survey import server_versions


class WrongVersion(StepError):
    """A server or Router reports a version that differs from its image tag."""


@dataclass
class RollingUpgrade:
    """One upgrade of a cluster. The caller must hold the cluster lock.

    Attributes:
        workflow: Owner of the cluster lock.
        router: New value of ``spec.router.version``, or None if the cluster does not set it.
        options: Options for the rolling restart. They select the servers that still have to be replaced.
        on_progress: Called for each server restart, each primary switch and the Router upgrade.
        stop_reason: Polled during the run. A non-empty result stops it.
        routers_seconds: Timeout for the Router upgrade.
    """

    cluster: ClusterHandle
    workflow: str
    target: Version
    router: str | None
    options: RestartOptions
    on_progress: Callable[[RestartEvent], None]
    stop_reason: Callable[[], str]
    routers_seconds: float = 300.0
    _unrecoverable_looks: dict[str, int] = field(default_factory=dict)

    @property
    def _router_tag(self) -> str:
        return self.router or str(self.target)

    def run(self) -> None:
        """Upgrade the cluster, and return when every server and Router reports the target version.

        Raises:
            StepError: A server or Router failed to start or has the wrong version. Nothing is rolled back here.
            VersionReverted: Another client changed spec.version.
        """
        self.apply()
        self.verify()

    def apply(self) -> None:
        version = str(self.target)
        pause_updates(self.cluster.kube, self.cluster.name)
        log("version-requested", cluster=self.cluster.name, version=version)
        set_version(self.cluster, version, self.router)
        wait_for_operator(self.cluster, version, self.router, OPERATOR_SECONDS, self._require_version)
        if not updates_paused(self.cluster.kube.get("statefulsets", self.cluster.name)):
            raise Refused(
                f"The update strategy of StatefulSet {self.cluster} did not stay OnDelete, so it replaces pods in "
                "its own order. Stop the controller or tool that resets the strategy, then try again."
            )
        log("router-upgrade-started", cluster=self.cluster.name, version=self._router_tag)
        self.on_progress(RestartEvent("routers", router_deployment(self.cluster.name), "router"))
        started = time.monotonic()
        wait_for_routers(self.cluster, self._router_tag, seconds=self.routers_seconds, check=self._check_routers)
        seconds = time.monotonic() - started
        log("routers-upgraded", cluster=self.cluster.name, version=self._router_tag, seconds=round(seconds, 2))
        self.on_progress(RestartEvent("routers-ready", router_deployment(self.cluster.name), "router", seconds=seconds))
        restart(
            self.cluster,
            self.options,
            workflow=self.workflow,
            on_progress=self._progress,
            stop_reason=self._stop_reason,
            unrecoverable=self._unrecoverable,
        )

    def _require_version(self) -> None:
        require_version(self.cluster.read(), str(self.target))

    def _stop_reason(self) -> str:
        """Check that spec.version is unchanged, then return the reason to stop, if any.

        The rolling restart calls this before each eviction and while it waits.
        """
        self._require_version()
        return self.stop_reason()

    def verify(self) -> ClusterSnapshot:
        """Verify the group and return its snapshot. Raise WrongVersion if a server or Router has another version."""
        snapshot = read_cluster(self.cluster)
        if not snapshot.topology.is_whole:
            raise StepError(f"The group is degraded after the last server was upgraded: {snapshot.topology.summary()}")
        versions = server_versions(snapshot.topology, self.cluster.credentials)
        if mismatched := {pod: version for pod, version in versions.items() if version != self.target}:
            raise WrongVersion(self._describe_mismatch(mismatched))
        routers = self._router_versions(snapshot)
        oldest = version_or_zero(self._router_tag).without_update
        if outdated := {router: version for router, version in routers.items() if version_or_zero(version) < oldest}:
            details = ", ".join(f"{router} reports {version}" for router, version in outdated.items())
            raise WrongVersion(f"Not every Router runs version {self._router_tag}: {details}.")
        log("version-verified", servers={pod: str(version) for pod, version in versions.items()}, routers=routers)
        # The caller is about to re-enable the StatefulSet's rolling updates, so check that spec.version is unchanged.
        # If spec.version had been reverted, the StatefulSet would roll the old image out to every server.
        self._require_version()
        return snapshot

    def _router_versions(self, snapshot: ClusterSnapshot) -> dict[str, str]:
        """Return the versions that the Routers registered in the cluster metadata, by pod name."""
        primary = snapshot.topology.primary
        assert primary is not None  # `verify` has already checked that there is a primary.
        addresses = {str(pod["status"].get("podIP")): name_of(pod) for pod in snapshot.routers}
        try:
            with primary.session(self.cluster.credentials) as connection:
                rows = query(connection, ROUTER_VERSIONS_SQL)
        except StepError as error:
            log("router-read-failed", why=str(error))
            return {}
        registered = {*addresses, *addresses.values()}
        return {
            addresses.get(str(router), str(router)): str(version)
            for router, version in rows
            if version and router in registered
        }

    def _progress(self, progress: RestartEvent) -> None:
        """Report an event, and verify the version of a restarted server before the next one stops."""
        self.on_progress(progress)
        if progress.kind != "restarted":
            return
        snapshot = read_cluster(self.cluster)
        version = server_versions(snapshot.topology, self.cluster.credentials).get(progress.pod)
        if version != self.target:
            raise WrongVersion(self._describe_mismatch({progress.pod: version}))
        log("member-upgraded", pod=progress.pod, version=str(version))

    def _describe_mismatch(self, versions: dict[str, Version] | dict[str, Version | None]) -> str:
        details = ", ".join(f"{pod} reports version {version}" for pod, version in versions.items())
        return (
            f"{details}, although its image tag is {self.target}. Check which version the image {self.target} "
            f"contains (kubectl describe pod {next(iter(versions))} -n {self.cluster.namespace})."
        )

    def _unrecoverable(self, pod: Object) -> str:
        return unrecoverable(pod, str(self.target))

    def _check_routers(self, snapshot: ClusterSnapshot) -> None:
        require_version(snapshot.cluster, str(self.target))
        if reason := self.stop_reason():
            raise VerdictAborted(f"Stopped while the Routers were being replaced: {reason}.")
        for pod in snapshot.routers:
            if why := unrecoverable(pod, self._router_tag, ROUTER_CONTAINER):
                name = name_of(pod)
                self._unrecoverable_looks[name] = self._unrecoverable_looks.get(name, 0) + 1
                if self._unrecoverable_looks[name] > ROUTER_LOOKS:
                    raise StepError(
                        f"Router {name} failed to start on version {self._router_tag}: {why}. No server was "
                        "changed, and the old Routers are still serving."
                    )


ROUTER_LOOKS = 20
"""Number of polls, at two per second, after which a Router pod that cannot start fails the upgrade."""
