"""Readiness checks for the platform's components, made from outside their processes.

The API server is ready when it responds, the S3 server when it has answered a signed request, the kubelet when its
nodes are Ready, and the gateway when it accepts connections. The other components start by opening a watch, so they are
ready as soon as they are connected to the API server.
"""

from dataclasses import dataclass
from pathlib import Path

from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.api.objects import is_ready
from tiphys.local.kubelet.node_loss import lost_at
from tiphys.local.platform.addresses import Socket, is_connected, listens, sockets
from tiphys.local.platform.record import PartState, Record
from tiphys.local.process.settings import NAMESPACE, Settings
from tiphys.local.s3.state import State

MAX_RESTARTS = 4
"""Number of restarts after which a component is reported as failed. The supervisor still keeps restarting it."""


@dataclass(frozen=True)
class Readiness:
    """The observed state of one component.

    Attributes:
        state: One of ``ready``, ``starting``, ``restarting``, ``absent``, ``failed`` and ``stopped``.
        detail: Short explanation shown next to the state.
    """

    state: str
    detail: str = ""

    @property
    def settled(self) -> bool:
        """Whether `tiphys up` can stop waiting for this component."""
        return self.state in ("ready", "absent", "failed")


async def read_readiness(settings: Settings, kube: Kube) -> dict[str, Readiness]:
    """Return the readiness of every component in the supervisor's state file."""
    record = Record.load(settings.home)
    table = sockets()
    api_ready = await _api_is_ready(settings, kube, table)
    parts = {}
    for name, state in record.parts.items():
        if state.state != "running":
            shown_state = {"waiting": "starting", "stopping": "stopped"}.get(state.state, state.state)
            if shown_state == "restarting" and state.restarts >= MAX_RESTARTS:
                shown_state = "failed"
            parts[name] = Readiness(shown_state, state.message)
        elif name == "s3":
            parts[name] = s3_readiness(settings.home)
        elif name == "apiserver":
            parts[name] = Readiness("ready" if api_ready else "starting", settings.api_url if api_ready else "")
        elif not api_ready:
            parts[name] = Readiness("starting", "waiting for the API server")
        else:
            parts[name] = _connection_readiness(state, settings, table)
            if parts[name].state == "ready" and name == "kubelet":
                # Nodes stay Ready after the kubelet is killed.
                # Check the nodes only while the kubelet is connected to the API server.
                parts[name] = await _node_readiness(settings, kube)
            elif parts[name].state == "ready" and name == "gateway":
                parts[name] = await _webhook_readiness(settings, kube, table)
    return parts


async def _api_is_ready(settings: Settings, kube: Kube, table: list[Socket]) -> bool:
    if not listens(settings.api_host, settings.api_port, table):
        return False
    try:
        await kube.wait_ready(0.0)
        return True
    except ApiError, OSError:
        return False


def s3_readiness(home: Path) -> Readiness:
    """Return the S3 server's readiness as recorded in its state file."""
    state = State.load(home)
    name = " ".join(filter(None, (state.kind, state.version)))
    detail = "; ".join(filter(None, (name, state.message)))
    phase = "starting" if state.phase == "stopped" else state.phase
    return Readiness(phase, detail)


async def _node_readiness(settings: Settings, kube: Kube) -> Readiness:
    try:
        nodes = await kube.list("nodes")
    except ApiError:
        return Readiness("starting")
    ready = sum(map(is_ready, nodes))
    enough = sum(bool(is_ready(node) or lost_at(node)) for node in nodes) >= settings.nodes
    return Readiness("ready" if enough else "starting", f"{ready} of {settings.nodes} nodes Ready")


def _connection_readiness(state: PartState, settings: Settings, table: list[Socket]) -> Readiness:
    if is_connected(state.pid, settings.api_host, settings.api_port, table):
        return Readiness("ready")
    return Readiness("starting", "not connected to the API server yet")


async def _webhook_readiness(settings: Settings, kube: Kube, table: list[Socket]) -> Readiness:
    if listens("127.0.0.1", settings.webhook_port, table):
        return Readiness("ready", f"http://127.0.0.1:{settings.webhook_port}")
    try:
        if not await kube.list("eventsources", NAMESPACE):
            return Readiness("ready", "not listening for webhooks because there is no EventSource")
    except ApiError:
        pass
    return Readiness("starting", f"not listening on port {settings.webhook_port} yet")
