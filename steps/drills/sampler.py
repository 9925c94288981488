"""Threads that sample members and pods during a drill. They use short timeouts and reconnect indefinitely."""

import functools
import threading
from collections.abc import Callable

from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, Connection, Credentials, close, connect, query
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import query_view
from steps.core.errors import StepError
from steps.core.log import log
from steps.drills.faults.samples import ROUTER_CONTAINER, SERVER_CONTAINER, MemberSample, PodSample, pod_sample
from steps.drills.workload.clock import Clock

MEMBER_SECONDS = 0.1
"""Interval between samples of each member."""
POD_SECONDS = 0.25
"""Interval between samples of the pods."""

UPTIME_SQL = "SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Uptime'"


class MemberSampler(threading.Thread):
    """Samples one server's view of the group over a direct connection that bypasses the Router.

    Args:
        address: Returns the pod's current IP address, which changes if the pod is replaced, or an empty string.
        on_sample: Called in this thread with each sample.
    """

    def __init__(
        self,
        pod: str,
        address: Callable[[], str],
        credentials: Credentials,
        clock: Clock,
        on_sample: Callable[[MemberSample], None],
        port: int = SERVER_PORT,
    ) -> None:
        super().__init__(name=f"sampler-{pod}", daemon=True)
        self._pod, self._address, self._credentials, self._port = pod, address, credentials, port
        self._clock, self._on_sample = clock, on_sample
        self._stopped = threading.Event()
        self._connection: Connection | None = None
        self._connected_to = ""
        self._server_started: float | None = None

    def run(self) -> None:
        due = self._clock()
        while not self._stopped.wait(max(0.0, due - self._clock())):
            self._on_sample(self._sample())
            due = max(due + MEMBER_SECONDS, self._clock())
        self._drop()

    def stop(self) -> None:
        """Ask the thread to exit after the current sample."""
        self._stopped.set()

    def _sample(self) -> MemberSample:
        start = self._clock()
        address = self._address()
        if not address:
            self._drop()
            return MemberSample(self._pod, start, self._clock(), None, "the pod has no address")
        try:
            if self._connection is None or self._connected_to != address:
                self._drop()
                self._connection = connect(address, self._port, self._credentials, timeout=1.0, read_timeout=1.0)
                self._connected_to = address
                uptime = float(query(self._connection, UPTIME_SQL)[0][0])
                self._server_started = self._clock() - uptime
            view = query_view(self._connection)
        except Exception as error:
            # Catch all exceptions, because a truncated response does not always raise a MySQL driver error.
            self._drop()
            return MemberSample(self._pod, start, self._clock(), None, f"{getattr(error, 'errno', 0)}: {error}"[:160])
        return MemberSample(self._pod, start, self._clock(), view, "", self._server_started)

    def _drop(self) -> None:
        if self._connection is not None:
            self._connection.shutdown()
        self._connection, self._server_started = None, None


def serves(address: str, credentials: Credentials) -> bool:
    """Return whether the Router at `address` accepts a client connection."""
    try:
        close(connect(address, ROUTER_RW_PORT, credentials, timeout=1.0, read_timeout=1.0))
    except Exception:
        # Catch all exceptions, because a truncated response does not always raise a MySQL driver error.
        return False
    return True


class PodSampler(threading.Thread):
    """Samples a cluster's server and Router pods, and records every change.

    A Router that starts during the drill counts as ready only once it accepts a client connection. Its pod becomes
    Ready earlier, because Oracle's operator (9.1.0-2.2.2, router_objects.py) probes it by reading a file on an emptyDir
    volume, and that file survives a container restart.

    Args:
        serves: Returns whether the Router at an address accepts a client connection.

    Attributes:
        samples: All changes, in chronological order.
        current: Latest sample of each server pod, including deleted pods.
        routers: Latest sample of each Router pod, including deleted pods.
        failures: Number of failed attempts to read the pods.
    """

    def __init__(self, cluster: ClusterHandle, clock: Clock, serves: Callable[[str], bool]) -> None:
        super().__init__(name="sampler-pods", daemon=True)
        self._cluster, self._clock, self._serves = cluster, clock, serves
        self._serving: set[tuple[str, str]] = set()
        self._stopped = threading.Event()
        self.samples: list[PodSample] = []
        self.current: dict[str, PodSample] = {}
        self.routers: dict[str, PodSample] = {}
        self.failures = 0

    def sample_all(self) -> None:
        servers = [pod_sample(0.0, pod, SERVER_CONTAINER) for pod in self._cluster.servers()]
        self.current = self._record_changes(self.current, servers)
        routers = [self._check_router(pod_sample(0.0, pod, ROUTER_CONTAINER)) for pod in self._cluster.routers()]
        self.routers = self._record_changes(self.routers, routers)

    def _check_router(self, router: PodSample) -> PodSample:
        """Report a newly started Router as not ready until it accepts a client connection.

        Routers that were already ready in the first sample are not probed.
        """
        incarnation = (router.uid, router.container)
        if not router.ready or incarnation in self._serving:
            return router
        if self.routers and not self._serves(router.address):
            return router._replace(ready=False)
        self._serving.add(incarnation)
        return router

    def _record_changes(self, previous: dict[str, PodSample], pods: list[PodSample]) -> dict[str, PodSample]:
        """Record a sample for each pod whose state changed, and return the latest sample of every pod."""
        observed = {pod.pod: pod for pod in pods}
        now = self._clock()
        latest = dict(previous)
        for name in {*previous, *observed}:
            sample = observed[name]._replace(at=now) if name in observed else PodSample(now, name, "")
            if name not in previous or previous[name][1:] != sample[1:]:
                self.samples.append(sample)
                latest[name] = sample
        return latest

    def address(self, pod: str) -> str:
        """Return the last known IP address of a pod, or an empty string."""
        sample = self.current.get(pod)
        return sample.address if sample else ""

    def run(self) -> None:
        while not self._stopped.wait(POD_SECONDS):
            try:
                self.sample_all()
            # Catch all exceptions, because stale samples would be treated as current if this thread died.
            except Exception as error:
                if not isinstance(error, StepError):
                    log("pods-read-failed", error=f"{type(error).__name__}: {error}")
                self.failures += 1

    def stop(self) -> None:
        self._stopped.set()


class GroupSampler:
    """Runs the pod sampler and one member sampler per server. `samples` holds member samples in arrival order."""

    def __init__(self, cluster: ClusterHandle, clock: Clock) -> None:
        self.pods = PodSampler(cluster, clock, functools.partial(serves, credentials=cluster.credentials))
        self.samples: list[MemberSample] = []
        self._credentials, self._clock = cluster.credentials, clock
        self._members: list[MemberSampler] = []

    def start(self) -> None:
        """Sample the pods once, then start the threads that sample the pods and each server.

        Raises:
            StepError: The API server does not respond.
        """
        self.pods.sample_all()
        for pod in sorted(self.pods.current):
            # list.append is atomic, so the threads can share the list.
            address = functools.partial(self.pods.address, pod)
            self._members.append(MemberSampler(pod, address, self._credentials, self._clock, self.samples.append))
        for thread in (self.pods, *self._members):
            thread.start()

    def stop(self) -> None:
        """Stop all threads, waiting up to five seconds for each to finish its current sample."""
        self.pods.stop()
        for member in self._members:
            member.stop()
        for thread in (self.pods, *self._members):
            if thread.ident is not None:  # The threads were never started if the initial pod listing failed.
                thread.join(5.0)
