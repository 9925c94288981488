"""The certificates of a cluster's servers and Routers, as Kubernetes vouches for them.

A port forward reaches a pod through its kubelet, whichever program has the pod's address. The certificate that it shows
is therefore the pod's own, even if it is self-signed. A certificate is read once in a process, and stays valid while
the API server is away. One that an earlier step has recorded on a pod is not read again.
"""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cache, partial

lazy import mysql.connector

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import address_of, is_ready, name_of, runtime_class
from steps.clients.kube.port_forward import LOOPBACK, forward
from steps.clients.mysql.connection import (
    ROUTER_RO_PORT,
    ROUTER_RW_PORT,
    SERVER_PORT,
    Credentials,
    close,
    connect,
    read_certificate,
)
from steps.clients.mysql.reserved import is_too_many_connections, wait_for_reserved
from steps.clients.mysql.tls import (
    NOT_VERIFIED,
    NOT_YET_VERIFIED,
    NotedCertificate,
    Peer,
    Trust,
    UnknownCertificate,
    Verified,
    rejection,
)
from steps.cluster.model.certificate_records import ServerAddress, is_recorded, note_verified
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.core import polling
from steps.core.errors import StepError

_PORTS = {"mysqld": (SERVER_PORT,), "mysqlrouter": (ROUTER_RW_PORT, ROUTER_RO_PORT)}
"""The ports that show a pod's certificate, by its component. A Router closes a port that has no destination."""
_MAX_FAILURES = 2
_FIRST_PAUSE_SECONDS, _LONGEST_PAUSE_SECONDS = 0.25, 30.0
_READ_AHEAD_SECONDS = 0.25
_LOGIN_SECONDS = 2.0


@dataclass(frozen=True)
class _Failure:
    """The reason why the peer at an address was rejected, and the time before which it is not tried again."""

    message: str
    errno: int
    pause: float
    until: float


@dataclass
class _Knowledge:
    """This process's lookups for one cluster. `pods` has the UIDs of those whose certificate was read."""

    fingerprints: set[str] = field(default_factory=set)
    pods: set[str] = field(default_factory=set)
    failures: dict[tuple[str, int], _Failure] = field(default_factory=dict)
    locks: dict[str, threading.Lock] = field(default_factory=lambda: defaultdict(threading.Lock))


@cache
def _knowledge_of(api_server: str, namespace: str, cluster: str) -> _Knowledge:
    return _Knowledge()


class _NotVouched(Exception):
    """No pod of the cluster has shown a peer's certificate. The message says why."""


class PodCertificates(Trust):
    """Accepts the certificates of one cluster's pods. It is thread-safe.

    Args:
        login: The account with which a lookup logs in to a Router.
    """

    def __init__(self, kube: Kube, cluster: str, login: Credentials) -> None:
        self._login = login
        self._kube = kube
        self._cluster = cluster
        self._known = _knowledge_of(kube.host, kube.namespace, cluster)

    def check(self, peer: Peer) -> None:
        if peer.fingerprint not in self._known.fingerprints:
            raise UnknownCertificate(peer)

    @property
    def advice(self) -> str:
        return f"If that is a pod of {self._cluster}, turn on TLS there. Otherwise another program has the address."

    def server_at(self, address: str) -> ServerAddress:
        return ServerAddress(self._kube.namespace, self._cluster, address)

    def connect[T: Verified](self, host: str, port: int, attempt: Callable[[Trust], T]) -> T:
        """Open a connection. If its certificate is unknown, look it up and connect again.

        The first connection is closed meanwhile, because it may hold the last slot of a full server. A failed lookup is
        followed by another connection too, so that a server which has just stopped is reported as stopped.
        """
        earlier = self._known.failures.get((host, port))
        if earlier and polling.now() < earlier.until:
            raise rejection(earlier.message, earlier.errno)
        failures = 0
        while True:
            try:
                connection = attempt(self)
            except UnknownCertificate as unknown:
                peer = unknown.peer
            else:
                self._known.failures.pop((host, port), None)
                return connection
            try:
                self._look_up(peer, host)
            except (_NotVouched, StepError) as error:
                failures += 1
                if failures == _MAX_FAILURES:
                    raise self._reject(peer, (host, port), error) from None

    @contextmanager
    def reading_ahead(self) -> Iterator[None]:
        """Read the certificates of all pods now, and that of each new pod as soon as it listens."""
        stopped = threading.Event()

        def follow() -> None:
            while not stopped.wait(_READ_AHEAD_SECONDS):
                self._read_new_pods()

        self._read_new_pods()
        threading.Thread(target=follow, name="certificates", daemon=True).start()
        try:
            yield
        finally:
            stopped.set()

    def _read_new_pods(self) -> None:
        """A failure is left to the connection that needs the certificate, which then reports it."""
        with suppress(StepError):
            for pod in self._pods():
                if pod["status"].get("phase") == "Running" and not self._was_read(pod):
                    with suppress(_NotVouched, mysql.connector.Error):
                        self._read(pod)

    def _look_up(self, peer: Peer, host: str) -> None:
        """Read certificates until the peer's is among them. Threads that have met the same one wait for the first."""
        with self._known.locks[peer.fingerprint]:
            if peer.fingerprint in self._known.fingerprints:
                return
            pods = self._pods()
            if any(is_recorded(pod, peer.fingerprint) for pod in pods):
                self._known.fingerprints.add(peer.fingerprint)
                return
            problems = []
            for pod in self._candidates(pods, peer, host):
                try:
                    self._read(pod)
                except _NotVouched as error:
                    problems.append(str(error))
                if peer.fingerprint in self._known.fingerprints:
                    return
        raise _NotVouched(
            problems[0] if problems else f"no pod of {self._cluster} has it, so another program may have that address"
        )

    def _candidates(self, pods: list[Object], peer: Peer, host: str) -> list[Object]:
        """Return the pods that may have the peer's certificate, beginning with the most likely one."""
        at_address = [pod for pod in pods if address_of(pod) == host]
        if at_address and not peer.is_router:
            return at_address

        # A Service leads to any Router, and a Router that passes TLS through shows the certificate of any server.
        def unlikeliness(pod: Object) -> tuple[bool, ...]:
            return pod not in at_address, self._was_read(pod), not is_ready(pod), _component(pod) == "mysqld"

        return sorted(pods, key=unlikeliness)

    def _pods(self) -> list[Object]:
        pods = self._kube.all("pods", f"{CLUSTER_LABEL}={self._cluster}")
        return [pod for pod in pods if _component(pod) in _PORTS and address_of(pod)]

    def _was_read(self, pod: Object) -> bool:
        return Meta(pod).uid in self._known.pods

    def _read(self, pod: Object) -> None:
        """Add a pod's certificate to the known ones. Raise Forbidden if the step may not forward ports."""
        name = name_of(pod)
        for port in _PORTS[_component(pod)]:
            try:
                peer = wait_for_reserved(partial(self._read_port, name, port))
            except Forbidden:
                raise
            except (StepError, mysql.connector.Error, OSError) as error:
                problem = error
            else:
                self._known.fingerprints.add(peer.fingerprint)
                self._known.pods.add(Meta(pod).uid)
                note_verified(self.server_at(address_of(pod)), peer.fingerprint, Meta(pod).uid)
                return
        if is_too_many_connections(problem):
            raise problem
        reason = f"the certificate of pod {name} cannot be read through a port forward ({problem})"
        raise _NotVouched(f"{reason}. {_sandbox_advice(pod)}" if runtime_class(pod) else reason)

    def _read_port(self, pod: str, port: int) -> Peer:
        with forward(self._kube, pod, port) as local_port:
            if port == SERVER_PORT:
                return read_certificate(LOOPBACK, local_port)
            return self._read_router(local_port)

    def _read_router(self, local_port: int) -> Peer:
        """Complete a login, even a denied one. After 100 abandoned logins, a Router would block all port forwards."""
        trust = NotedCertificate()
        try:
            close(connect(LOOPBACK, local_port, replace(self._login, trust=trust), read_timeout=_LOGIN_SECONDS))
        except mysql.connector.Error:
            if trust.peer is None:
                raise
        assert trust.peer is not None
        return trust.peer

    def _reject(self, peer: Peer, address: tuple[str, int], error: Exception) -> Exception:
        """Return the error for a peer, and pause its address. A server blocks a host after 100 abandoned logins."""
        earlier = self._known.failures.get(address)
        pause = min(2 * earlier.pause, _LONGEST_PAUSE_SECONDS) if earlier else _FIRST_PAUSE_SECONDS
        errno = NOT_VERIFIED if isinstance(error, Forbidden) else NOT_YET_VERIFIED
        message = f"The certificate at {peer.address} is not verified: {str(error).rstrip('.')}."
        self._known.failures[address] = _Failure(message, errno, pause, polling.now() + pause)
        return rejection(message, errno)


def _component(pod: Object) -> str:
    return str(Meta(pod).labels.get("component"))


def _sandbox_advice(pod: Object) -> str:
    cause = (
        f"The pod has the runtime class {runtime_class(pod)}, and containerd cannot forward a port into a sandbox such "
        "as gVisor or Kata"
    )
    if _component(pod) == "mysqld":
        return f"{cause}. Give the servers a certificate from a CA, or remove runtimeClassName from spec.podSpec"
    return f"{cause}. Remove runtimeClassName from spec.router.podSpec"
