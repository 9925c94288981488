"""Tests that every abort condition stops a drill's fault. The group is real, and only the API server is fake."""

import copy
import os
import re
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import cast

import pytest

from steps.clients.kube.api import ExecResult, Object
from steps.clients.kube.errors import Unreachable
from steps.clients.mysql.connection import close, query
from steps.cluster.locks.journal import JOURNAL_CONFIGMAP
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.settings import SETTINGS
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import Topology, majority_topology, read_views
from steps.core.errors import Refused
from steps.core.termination import stop_on_sigterm
from steps.drills import run
from steps.drills.facts import DrillFacts
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.registry import FAULTS
from steps.drills.measurement import Measurement
from steps.drills.options import DrillParameters
from steps.drills.report.result import evaluate
from steps.drills.run import Drill
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, Server, mysql_group
from tests.help.mysql.router import router
from tests.help.mysql.tls import any_certificate as any_certificate  # Imported as a pytest fixture.
from tests.help.waiting import eventually

# The driver does not close the socket of a lost connection, which causes a warning during garbage collection.
pytestmark = [
    pytest.mark.filterwarnings("ignore:unclosed <(ssl.SSLSocket|socket.socket):ResourceWarning"),
    pytest.mark.usefixtures("any_certificate"),
]
HOST = own_subnet(74)


class FakeKube:
    """A fake API server with a pod for each server. Container commands run on this machine."""

    namespace = "tiphys"

    def __init__(self, servers: list[Server], router_address: str) -> None:
        self.servers_, self.router, self.gone = servers, router_address, False
        self.addresses = {f"demo-{number}": server.address for number, server in enumerate(servers)}
        self.objects: dict[tuple[str, str], Object] = {
            ("configmaps", SETTINGS): {"data": {"drills": "on"}},
            ("configmaps", JOURNAL_CONFIGMAP): {},
            ("innodbclusters", "demo"): {"spec": {"instances": 3, "secretName": "root"}},
        }
        for pod, address in self.addresses.items():
            ready = [{"type": "Ready", "status": "True"}]
            container = {"name": "mysql", "containerID": f"c-{pod}", "restartCount": 0}
            status = {"podIP": address, "conditions": ready, "containerStatuses": [container]}
            self.objects["pods", pod] = {"metadata": {"uid": f"u-{pod}"}, "spec": {}, "status": status}
        for (_, name), stored in self.objects.items():
            stored.setdefault("metadata", {}).update(name=name, resourceVersion="1")

    def find(self, resource: str, name: str) -> Object | None:
        return copy.deepcopy(self.objects.get((resource, name)))

    def get(self, resource: str, name: str) -> Object:
        return copy.deepcopy(self.objects[resource, name])

    def cluster(self, name: str) -> Cluster:
        return Cluster(self.get("innodbclusters", name))

    find_cluster = cluster

    def secret(self, name: str) -> dict[str, str]:
        return {"rootUser": ROOT.user, "rootPassword": ROOT.password}

    def patch_cluster(self, name: str, change: Object, resource_version: str = "") -> None:
        self.patch("innodbclusters", name, change, resource_version)

    def patch(self, resource: str, name: str, change: Object, resource_version: str = "") -> None:
        def merge(into: Object, new: Object) -> None:
            for key, value in new.items():
                if isinstance(value, dict):
                    merge(into.setdefault(key, {}), value)
                else:
                    into[key] = value

        merge(self.objects[resource, name], change)

    def servers(self, cluster: str) -> list[Object]:
        return [self.get("pods", pod) for pod in self.addresses]

    def routers(self, cluster: str) -> list[Object]:
        return []

    def service_address(self, cluster: str) -> str:
        return self.router

    def execute(self, pod: str, container: str, command: Sequence[str], *, timeout: float) -> ExecResult:
        if self.gone:
            raise Unreachable("the API server is gone")
        done = subprocess.run(command, capture_output=True, text=True, timeout=timeout)
        return ExecResult(done.returncode, done.stdout, done.stderr)

    def topology(self) -> Topology:
        views, silent = read_views(self.addresses, ROOT)
        return majority_topology("demo", 3, views, silent)

    def primary(self) -> Server:
        found = self.topology().primary
        assert found is not None
        return next(server for server in self.servers_ if server.address == found.address)


@pytest.fixture(scope="module")
def group(tmp_path_factory: pytest.TempPathFactory) -> Iterator[FakeKube]:
    folder, addresses = tmp_path_factory.mktemp("group"), [f"{HOST}.{n}" for n in (1, 2, 3)]
    with mysql_group(folder, addresses) as servers, router(f"{HOST}.9", addresses):
        yield FakeKube(servers, f"{HOST}.9")


@pytest.fixture
def fake_kube(group: FakeKube, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeKube]:
    """The group with all members ONLINE. Frozen servers are resumed after the test, even if it fails."""
    # Allow more time to reach a steady state, because write latency stabilizes slowly on a loaded machine.
    monkeypatch.setattr(run, "STEADY_LIMIT_SECONDS", 300.0)
    group.objects["configmaps", SETTINGS]["data"]["drills"], group.gone = "on", False
    eventually(lambda: group.topology().is_whole, "all members to be ONLINE", interval=0.2)
    yield group
    for server in group.servers_:
        if server.process is not None and server.process.poll() is None:
            os.kill(server.process.pid, signal.SIGCONT)


def state(server: Server) -> str:
    assert server.process is not None
    return Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(") ")[2][:1]


def drill(
    fake_kube: FakeKube,
    *,
    then: Callable[[], object] = lambda: None,
    stop: Callable[[], str] = lambda: "",
    **limits: float,
) -> tuple[Measurement, Server]:
    """Run a long freeze drill, and call `then` once the primary is frozen.

    Return the measurement and the server that was frozen.
    """
    # Set the abort limits so high that a drill reaches one only if a test lowers it.
    high_limits = {
        "abort_no_quorum_seconds": 500.0,
        "abort_no_primary_seconds": 500.0,
        "abort_write_downtime_seconds": 500.0,
    }
    parameters = DrillParameters(
        steady_seconds=1.0, settle_seconds=0.0, timeout_seconds=300.0, writers=2, readers=0, hold_seconds=400.0,
        **{**high_limits, **limits},  # type: ignore[arg-type]
    )  # fmt: skip
    primary = fake_kube.primary()

    finished = threading.Event()

    def disturb() -> None:
        eventually(lambda: state(primary) == "T" or finished.is_set(), "the freeze", seconds=600)
        if not finished.is_set():
            then()

    facts = DrillFacts("demo", "run-1", {"tiphys.dev/drills": "allowed"}, "on", fake_kube.topology(), 1, 1)
    context = FaultContext(ClusterHandle(cast(Kube, fake_kube), "demo", ROOT))
    watcher = threading.Thread(target=disturb, daemon=True)
    watcher.start()
    try:
        return Drill(facts, context, FAULTS["freeze"], parameters, stop_reason=stop).measure(), primary
    finally:
        finished.set()
        watcher.join(10)


def assert_aborted(found: Measurement, primary: Server, reason: str) -> None:
    assert (found.end, found.still_acting) == ("aborted", "") and reason in found.end_reason, found.end_reason
    assert re.search(r"is running again \(state [^T]\)$", found.fault_ended), found.fault_ended
    assert state(primary) != "T"
    assert found.released_at is not None and found.released_at < found.ended_at
    verdict = evaluate(found, None).verdict
    assert verdict.outcome == "ABORTED"
    assert any(reason in text for text in verdict.reasons) and any("has ended" in text for text in verdict.reasons)


@pytest.mark.variation
def test_drill_is_refused_if_the_primary_changes_before_injection(fake_kube: FakeKube) -> None:
    """The group switches its primary after the safety checks have passed and the target has been chosen."""
    topology = fake_kube.topology()
    other, moved = topology.secondaries[0], threading.Event()

    def switch() -> str:
        if not moved.is_set():
            moved.set()
            connection = fake_kube.primary().connect(read_timeout=60)
            query(connection, "SELECT group_replication_set_as_primary(%s)", (other.id,))
            close(connection)
        return ""

    facts = DrillFacts("demo", "run-1", {"tiphys.dev/drills": "allowed"}, "on", topology, 1, 1)
    parameters = DrillParameters(steady_seconds=1.0, writers=2, readers=0, timeout_seconds=30.0, hold_seconds=1.0)
    with pytest.raises(Refused, match=f"was chosen as the target .current primary: {other.pod}"):
        Drill(
            facts,
            FaultContext(ClusterHandle(cast(Kube, fake_kube), "demo", ROOT)),
            FAULTS["freeze"],
            parameters,
            stop_reason=switch,
        ).measure()
    assert all(state(server) != "T" for server in fake_kube.servers_)


@pytest.mark.variation
def test_write_downtime_limit_aborts_the_drill(fake_kube: FakeKube) -> None:
    assert_aborted(*drill(fake_kube, abort_write_downtime_seconds=2.0), "no write was acknowledged for")


@pytest.mark.variation
def test_no_primary_limit_aborts_the_drill(fake_kube: FakeKube) -> None:
    assert_aborted(*drill(fake_kube, abort_no_primary_seconds=1.0), "the group had no primary for")


@pytest.mark.variation
def test_kill_switch_aborts_the_drill(fake_kube: FakeKube) -> None:
    settings = fake_kube.objects["configmaps", SETTINGS]["data"]
    assert_aborted(
        *drill(fake_kube, then=lambda: settings.update(drills="off")), "drills are disabled by the kill switch"
    )


@pytest.mark.variation
def test_sigterm_aborts_the_drill_and_stops_the_fault(fake_kube: FakeKube) -> None:
    before = signal.getsignal(signal.SIGTERM)
    try:
        found, primary = drill(fake_kube, then=lambda: os.kill(os.getpid(), signal.SIGTERM), stop=stop_on_sigterm())
    finally:
        signal.signal(signal.SIGTERM, before)
    assert_aborted(found, primary, "SIGTERM")


@pytest.mark.slow
def test_fault_that_cannot_be_stopped_makes_the_drill_invalid(fake_kube: FakeKube) -> None:
    def break_all() -> None:
        fake_kube.gone = True
        fake_kube.objects["configmaps", SETTINGS]["data"]["drills"] = "off"

    found, primary = drill(fake_kube, then=break_all)
    assert state(primary) == "T", "the container was unreachable"
    assert found.end == "aborted" and "the API server is gone" in found.still_acting and not found.fault_ended
    verdict = evaluate(found, None).verdict
    assert verdict.outcome == "INVALID" and "may still be affecting the cluster" in verdict.sentence
    assert verdict.reasons[0].startswith("THE FAULT MAY STILL BE ACTIVE:") and "reap-once" in verdict.reasons[0]
    fake_kube.gone = False
    process = found.target.process
    assert process is not None
    saved_state = {
        "primary": found.target.pod,
        "uid": found.target.initial_pod.uid,
        "container": found.target.initial_pod.container,
    }
    saved_state |= {"process": {"pid": process.pid, "started": process.started}}  # type: ignore[dict-item]
    assert FAULTS["freeze"].undo(FaultContext(ClusterHandle(cast(Kube, fake_kube), "demo", ROOT)), saved_state) != []
    assert state(primary) != "T"


@pytest.mark.variation
def test_no_quorum_limit_aborts_the_drill(fake_kube: FakeKube) -> None:
    """This test must run last, because the group does not recover from the loss of quorum."""
    another = next(server for server in fake_kube.servers_ if server is not fake_kube.primary())
    assert_aborted(*drill(fake_kube, then=another.kill, abort_no_quorum_seconds=1.0), "the group had no quorum for")
