"""Checks that the pods with a runtime class accept the port forwards through which steps verify certificates."""

import socket
from collections.abc import Iterator

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_ready, name_of, runtime_class
from steps.clients.kube.port_forward import LOOPBACK, forward
from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.resource import API_VERSION
from steps.core.errors import StepError
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import ERROR, WARNING, Finding

_CHECK = "sandboxed-pods"
_GREETING_SECONDS = 10.0
_SERVER, _ROUTER = "mysqld", "mysqlrouter"
_PORTS = {_SERVER: SERVER_PORT, _ROUTER: ROUTER_RW_PORT}
_FIXES = {
    _SERVER: "give the servers a certificate from a CA (docs/tls.md), or remove runtimeClassName from spec.podSpec",
    _ROUTER: "remove runtimeClassName from spec.router.podSpec; a CA does not help for Routers",
}


def check(kube: ObjectClient) -> Iterator[Finding]:
    for (cluster, component), pod in _pods_to_probe(kube).items():
        subject = f"pod {name_of(pod)} has the runtime class {runtime_class(pod)}"
        try:
            is_reachable = _sends_greeting(kube, name_of(pod), _PORTS[component])
        except Forbidden:
            yield Finding(_CHECK, WARNING, f"{subject}, and you do not have permission to test a port forward to it")
            continue
        if not is_reachable:
            text = f"{subject} and accepts no port forward, so steps cannot verify {cluster} and do not log in there"
            yield Finding(_CHECK, ERROR, text, (_FIXES[component],))


def _pods_to_probe(kube: ObjectClient) -> dict[tuple[str, str], Object]:
    """Return one pod for each cluster and component that has a runtime class and needs port forwards."""
    pods = [pod for pod in kube.readable("v1", "Pod", labels=CLUSTER_LABEL) if runtime_class(pod) and is_ready(pod)]
    clusters = kube.readable(API_VERSION, "InnoDBCluster") if pods else []
    self_signed = {name_of(cluster) for cluster in clusters if cluster["spec"].get("tlsUseSelfSigned")}
    chosen = {}
    for pod in pods:
        cluster = Meta(pod).labels[CLUSTER_LABEL]
        component = Meta(pod).labels.get("component", "")
        is_self_signed_server = component == _SERVER and cluster in self_signed
        if is_self_signed_server or component == _ROUTER:
            chosen[cluster, component] = pod
    return chosen


def _sends_greeting(kube: ObjectClient, pod: str, port: int) -> bool:
    try:
        with (
            forward(kube, pod, port) as local_port,
            socket.create_connection((LOOPBACK, local_port), _GREETING_SECONDS) as connection,
        ):
            return bool(connection.recv(1))
    except Forbidden:
        raise
    except StepError, OSError:
        return False
