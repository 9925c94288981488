"""Server restarts for static settings, with early detection of a server that fails to start."""

import math
import re
from collections.abc import Callable, Collection, Mapping

from steps.clients.kube.api import Object
from steps.clients.kube.pods import is_ready, name_of
from steps.cluster.locks.hold import expiry_time
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.server_container import INIT_CONTAINER, SERVER_CONTAINER, crash_count
from steps.cluster.operations.restarts.down_members import delete_broken
from steps.cluster.operations.restarts.restart import MemberNotRejoined, RestartEvent, restart
from steps.cluster.operations.restarts.restart_plan import (
    SPARED,
    START_SECONDS,
    Method,
    RestartOptions,
    server_instance,
)
from steps.cluster.state.waiting import ClusterSnapshot, wait_until
from steps.core.errors import StepError, VerdictAborted
from steps.core.log import log
from steps.core.polling import now
from steps.core.termination import abort_if_stopped
from steps.runbooks.set_config.apply import SettingRejected

ENDS = 2
"""Number of crashes in a new pod after which a server is considered unable to start with the settings."""
LOOK_SECONDS = 1.0
LOG_LINES = 200
_ERROR = re.compile(r"^\S+ \d+ \[ERROR\] (?:\[[^]]*\] )*(?P<text>.*)$", re.MULTILINE)


def roll(
    cluster: ClusterHandle,
    pods: Collection[str],
    identities: Mapping[str, str],
    *,
    workflow: str,
    seconds: int = 0,
    stop_reason: Callable[[], str] = lambda: "",
    verify: Callable[[str], None] = lambda pod: None,
) -> list[str]:
    """Restart the given pods one at a time, as rolling-restart does. Return the pods that were restarted.

    The cluster's size is not checked here, because set-config has already required `allow-outage` for a small cluster.

    Args:
        identities: UID of each pod before the change. A pod is considered restarted once its UID has changed.
        workflow: Owner of the cluster lock.
        seconds: Timeout for each member. 0 derives it from the pod's grace period.
        stop_reason: Polled during the restart. A non-empty result stops it.
        verify: Called with each restarted pod before the next restart. If it raises, the restart stops.

    Raises:
        SettingRejected: A server failed to start or to rejoin the group.
        Refused: The quorum would be at risk, or a disruption budget blocks an eviction.
        VerdictAborted: `stop_reason` returned a reason.
    """
    restarted: list[str] = []
    crashes = _CrashWatcher(cluster, identities)

    def on_progress(progress: RestartEvent) -> None:
        progress.write_log()
        if progress.kind == "restarted":
            verify(progress.pod)
            restarted.append(progress.pod)

    original = {name_of(pod): SPARED for pod in cluster.servers()} | {pod: identities[pod] for pod in pods}
    options = RestartOptions(method=Method.POD, member_seconds=seconds, original_identities=original, allow_outage=True)
    try:
        restart(
            cluster,
            options,
            workflow=workflow,
            on_progress=on_progress,
            stop_reason=lambda: stop_reason() or crashes.failure(),
        )
    except VerdictAborted as error:
        if crashes.pod:
            raise SettingRejected(crashes.pod, crashes.why) from error
        raise
    except MemberNotRejoined as error:
        raise SettingRejected(error.pod, f"{error}{_first_error(cluster.kube, error.pod)}") from error
    return restarted


class _CrashWatcher:
    """Detects a server that crashes repeatedly in its new pod.

    Attributes:
        pod: Pod of the crashing server. Empty until one is found.
        why: Error message of that server.
    """

    def __init__(self, cluster: ClusterHandle, identities: Mapping[str, str]) -> None:
        self._cluster, self._known = cluster, identities
        self._last = -math.inf
        self.pod = self.why = ""

    def failure(self) -> str:
        """Return the reason to stop the restart, or an empty string if no server is crashing."""
        if not self.pod and now() - self._last > LOOK_SECONDS:
            self._last = now()
            for pod in self._cluster.servers():
                container = crashed_container(pod, ENDS)
                if container and server_instance(pod).uid != self._known.get(name_of(pod)):
                    self.pod = name_of(pod)
                    self.why = f"mysqld does not start{_first_error(self._cluster.kube, self.pod, container)}"
        return f"{self.pod}: {self.why}" if self.pod else ""


def crashed_container(pod: Object, times: int) -> str:
    return next((name for name in (INIT_CONTAINER, SERVER_CONTAINER) if crash_count(pod, name) >= times), "")


def _first_error(kube: Kube, pod: str, container: str = SERVER_CONTAINER) -> str:
    """Return the first error in a crashed server's log, prefixed with ": ", or an empty string if none is found."""
    for previous in (True, False):
        try:
            match = _ERROR.search(kube.log(pod, container, lines=LOG_LINES, previous=previous))
        except StepError as error:
            log("log-read-failed", pod=pod, why=str(error))
            continue
        if match:
            return f": {re.sub(r'^/[^ ]*/', '', match['text'])}"
    return ""


def bring_back(
    cluster: ClusterHandle, identities: Mapping[str, str], seconds: float, stop_reason: Callable[[], str]
) -> None:
    """Wait up to `seconds` until all members are ONLINE and ready.

    A restarted pod whose server crashes is deleted, so that its replacement reads the current ConfigMap.

    Args:
        identities: UID of each pod before it was restarted.

    Raises:
        TimedOut: The group is still degraded.
        VerdictAborted: `stop_reason` returned a reason.
    """
    deleted: set[str] = set()

    def unmet(snapshot: ClusterSnapshot) -> str:
        abort_if_stopped(stop_reason)
        if pod := replace_crashing(cluster.kube, snapshot, identities, deleted):
            return f"{pod} is being replaced"
        missing = [name_of(pod) for pod in snapshot.servers if not is_ready(pod)]
        complete = snapshot.topology.is_whole and len(snapshot.servers) == snapshot.topology.expected
        return (
            ""
            if complete and not missing
            else f"{snapshot.topology.summary()}; not ready: {', '.join(missing) or 'none'}"
        )

    deadline = now() + seconds
    wait_until(cluster, unmet, what=f"{cluster}: all members are ONLINE", deadline=deadline)


def replace_crashing(kube: Kube, snapshot: ClusterSnapshot, identities: Mapping[str, str], deleted: set[str]) -> str:
    """Delete one restarted pod whose server crashes and that is not yet in `deleted`. Return its name, or ""."""
    why = "its server does not start with the pod's copy of the settings"
    for pod in snapshot.servers:
        is_candidate = name_of(pod) not in deleted and _is_crashing(pod, identities)
        if is_candidate and delete_broken(kube, snapshot, [pod], why):
            deleted.add(name_of(pod))
            return name_of(pod)
    return ""


def _is_crashing(pod: Object, identities: Mapping[str, str]) -> bool:
    return bool(crashed_container(pod, 1)) and server_instance(pod).uid != identities.get(name_of(pod), "")


def lock_lifetime(restarts: int) -> int:
    """Return the lock lifetime in seconds for a run outside a workflow, based on the number of restarts."""
    return 600 + restarts * START_SECONDS


def expiry(restarts: int) -> str:
    """Return the time at which a lock acquired now would expire (see `lock_lifetime`)."""
    return expiry_time(lock_lifetime(restarts))
