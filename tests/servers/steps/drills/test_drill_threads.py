"""A drill's monitoring threads survive unexpected responses."""

import socket
import threading
from collections.abc import Iterator
from typing import Any, cast

import pytest

from steps.clients.kube.api import Object
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import Temporary
from steps.drills import abort_limits, sampler
from steps.drills.abort_limits import KillSwitch
from steps.drills.faults.samples import MemberSample
from steps.drills.sampler import GroupSampler, MemberSampler, PodSampler
from steps.drills.workload.clock import Clock
from tests.help.mysql.login import login_as
from tests.help.waiting import eventually

ROOT = login_as("root", "x")


class FailsOnce:
    """A fake API server whose first request fails. Later requests report that the kill switch is off."""

    def __init__(self, first: Exception) -> None:
        self.first: Exception | None = first

    def _answer(self) -> None:
        if (error := self.first) is not None:
            self.first = None
            raise error

    def find(self, resource: str, name: str) -> Object | None:
        self._answer()
        return {"data": {"drills": "off"}}

    def servers(self, cluster: str) -> list[Object]:
        self._answer()
        return [{"metadata": {"name": "demo-0", "uid": "u"}}]

    def routers(self, cluster: str) -> list[Object]:
        return []


@pytest.fixture(autouse=True)
def short_intervals(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(abort_limits, "KILL_SWITCH_INTERVAL", 0.01)
    monkeypatch.setattr(sampler, "POD_SECONDS", 0.01)


def kube(first: Exception) -> Kube:
    return cast(Kube, FailsOnce(first))


@pytest.mark.parametrize("first", [ValueError("no JSON"), Temporary("no answer")])
def test_kill_switch_is_read_again_after_an_error(first: Exception) -> None:
    switch = KillSwitch(kube(first))
    switch.start()
    eventually(lambda: not switch.is_alive() or bool(switch.reason))
    assert "disabled by the kill switch" in switch.reason


def test_pods_are_sampled_again_after_an_error() -> None:
    pods = PodSampler(ClusterHandle(kube(ValueError("no JSON")), "demo"), Clock(), serves=lambda address: True)
    pods.start()
    eventually(lambda: not pods.is_alive() or "demo-0" in pods.current)
    pods.stop()
    assert "demo-0" in pods.current and pods.failures == 1


@pytest.fixture
def gibberish() -> Iterator[tuple[str, int]]:
    """A server that sends an invalid MySQL handshake."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        finished = threading.Event()

        def serve() -> None:
            while not finished.is_set():
                accepted, _ = listener.accept()
                with accepted:
                    accepted.sendall(b"\x03\x00\x00\x00\x0a\x39\x00")

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        yield cast(tuple[str, int], listener.getsockname())
        finished.set()
        socket.create_connection(listener.getsockname()).close()
        thread.join(10)


def test_invalid_handshake_gives_no_view_and_is_retried(gibberish: tuple[str, int]) -> None:
    samples: list[MemberSample] = []
    member = MemberSampler("demo-0", lambda: gibberish[0], ROOT, Clock(), samples.append, gibberish[1])
    member.start()
    eventually(lambda: not member.is_alive() or len(samples) > 2)
    member.stop()
    member.join(10)
    assert len(samples) > 2 and all(sample.view is None and sample.error for sample in samples)


def test_sampler_that_failed_to_start_stops_without_error() -> None:
    """An error from `stop` would mask the startup error, whose exit code makes Argo retry the step."""
    group: Any = GroupSampler(ClusterHandle(kube(Temporary("no answer")), "demo", ROOT), Clock())
    with pytest.raises(Temporary):
        group.start()
    group.stop()


class OneRouter:
    """A cluster with one Router. Its pod stays Ready across a restart, as it does with the operator's probe."""

    container = "r1"

    def servers(self, cluster: str) -> list[Object]:
        return []

    def routers(self, cluster: str) -> list[Object]:
        conditions = [{"type": "Ready", "status": "True"}]
        containers = [{"name": "router", "containerID": self.container}]
        status = {"podIP": "127.0.0.9", "conditions": conditions, "containerStatuses": containers}
        return [{"metadata": {"name": "demo-router-a", "uid": "u"}, "status": status}]


def test_restarted_router_is_ready_only_once_it_accepts_a_connection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    attempts: list[tuple[str, int]] = []
    bootstrapped = threading.Event()

    def connect(address: str, port: int, *_: Any, **__: Any) -> Any:
        attempts.append((address, port))
        if not bootstrapped.is_set():
            raise OSError("refused")
        return closed

    closed = cast(Any, type("Connection", (), {"close": lambda self: None}))()
    monkeypatch.setattr(sampler, "connect", connect)
    router = OneRouter()
    pods = GroupSampler(ClusterHandle(cast(Kube, router), "demo", ROOT), Clock()).pods
    pods.sample_all()
    assert pods.routers["demo-router-a"].ready and not attempts, "no connection is attempted before the fault"
    router.container = "r2"
    pods.sample_all()
    assert not pods.routers["demo-router-a"].ready and attempts == [("127.0.0.9", 6446)]
    bootstrapped.set()
    pods.sample_all()
    pods.sample_all()
    assert pods.routers["demo-router-a"].ready and len(attempts) == 2, (
        "no further attempt after a successful connection"
    )
    assert [(sample.container, sample.ready) for sample in pods.samples] == [("r1", True), ("r2", False), ("r2", True)]
