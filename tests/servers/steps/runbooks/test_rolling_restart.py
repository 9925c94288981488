"""Tests of rolling restarts on a real group, with a real API server and a thread that simulates the kubelet."""

import signal
from collections.abc import Iterator
from typing import Any

import pytest

from steps.clients.mysql.connection import close, query
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts import rejoin
from steps.cluster.operations.restarts import restart as core
from steps.cluster.operations.restarts.restart import MemberNotRejoined, RestartEvent, identities, restart
from steps.cluster.operations.restarts.restart_plan import Method, RestartOptions, server_instance
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.topology import read_topology
from steps.cluster.state.waiting import read_cluster
from steps.core.errors import Refused, StepError, VerdictAborted
from steps.runbooks.rolling_restart.step import RollingRestartOutputs, rolling_restart
from tests.help.cluster.group_kubelet import Kubelet, primary, started
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, Server
from tests.help.mysql.sessions import busy_schema
from tests.help.waiting import eventually

RUN = "rolling-1"

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
def kubelet(group: list[Server], kube: Kube) -> Iterator[Kubelet]:
    simulator = Kubelet(kube, group)
    if kube.find("innodbclusters", "demo") is None:
        simulator.create_cluster()
    for name in simulator.servers:
        simulator.report_running(name)
    simulator.start()
    before = signal.getsignal(signal.SIGTERM)
    yield simulator
    signal.signal(signal.SIGTERM, before)
    simulator.broken.clear()
    cluster_lock.release(ClusterHandle(kube, "demo"), RUN)
    eventually(lambda: read_topology(ClusterHandle(kube, "demo")).is_whole, "all members to be ONLINE", interval=0.2)
    simulator.stop()


def acquire_lock(kube: Kube) -> None:
    cluster_lock.acquire(
        ClusterHandle(kube, "demo"), cluster_lock.ClusterLock(RUN, "rolling-restart", cluster_lock.now())
    )


def run(kubelet: Kubelet, options: RestartOptions, **more: Any) -> list[RestartEvent]:
    events: list[RestartEvent] = []
    restart(ClusterHandle(kubelet.kube, "demo", ROOT), options, workflow=RUN, on_progress=events.append, **more)
    return events


def test_each_server_restarts_once_and_the_primary_last(kubelet: Kubelet) -> None:
    before, old = started(kubelet), primary(kubelet.kube)
    done = rolling_restart.call(
        namespace="tiphys",
        cluster="demo",
        workflow=RUN,
        method="pod",
        since=None,
        member_timeout_seconds=0,
        measure=False,
        app_url=None,
        app_verify_tls=True,
        dry_run=False,
    )
    assert isinstance(done, RollingRestartOutputs)
    assert done.restarted == "demo-2,demo-1,demo-0" and old == "demo-0"
    assert done.new_primary == primary(kubelet.kube) == "demo-1"
    after = started(kubelet)
    assert all(after[name] != before[name] for name in before)
    assert read_cluster(ClusterHandle(kubelet.kube, "demo", ROOT)).pending.reasons() == [], (
        "no member was left out of the metadata"
    )
    assert "3 of 3 restarted" in done.summary and "primary demo-0 -> demo-1" in done.summary
    assert done.write_downtime_seconds is None
    assert cluster_lock.read(kubelet.kube.cluster("demo")) is None


@pytest.mark.variation
def test_method_server_skips_servers_that_were_already_restarted(kubelet: Kubelet) -> None:
    before, old = started(kubelet), primary(kubelet.kube)
    spared, chosen = sorted(set(before) - {old})
    instances = {str(pod["metadata"]["name"]): server_instance(pod) for pod in kubelet.kube.servers("demo")}
    known = {spared: "an earlier identity", old: "an earlier identity"}
    assert identities(instances, Method.SERVER)[chosen]
    acquire_lock(kubelet.kube)
    # According to `known`, every server except `chosen` has already been restarted.
    events = run(kubelet, RestartOptions(Method.SERVER, original_identities=known))
    after = started(kubelet)
    assert [each.kind for each in events] == ["restarting", "restarted"] and events[0].pod == chosen
    assert {name for name in before if after[name] != before[name]} == {chosen}
    assert primary(kubelet.kube) == old


@pytest.mark.variation
@pytest.mark.parametrize(
    "refusal",
    [
        pytest.param("has a version that is greater than the one of some of the members in the group.", id="8.0.33"),
        pytest.param("is not the lowest version in the group.", id="8.4.2", marks=pytest.mark.soak),
    ],
)
def test_group_elects_a_primary_if_switching_to_a_newer_member_is_refused(kubelet, monkeypatch, refusal):
    def refuse(*_, **__):
        raise StepError(f"The appointed primary member {refusal}")

    monkeypatch.setattr(core, "move_primary", refuse)
    old = primary(kubelet.kube)
    upgraded = dict.fromkeys(set(kubelet.servers) - {old}, "an earlier identity")
    acquire_lock(kubelet.kube)
    events = run(kubelet, RestartOptions(Method.SERVER, original_identities=upgraded))
    assert [each.kind for each in events] == ["switching", "restarting", "restarted"]
    assert events[-1].pod == old != primary(kubelet.kube)


@pytest.mark.variation
def test_restart_takes_the_rules_for_sessions_from_its_lock(kubelet):
    old = primary(kubelet.kube)
    others = dict.fromkeys(set(kubelet.servers) - {old}, "an earlier identity")
    state = SwitchRules(transaction_seconds=None).lock_state()
    cluster_lock.acquire(
        ClusterHandle(kubelet.kube, "demo"), cluster_lock.ClusterLock(RUN, "rolling-restart", cluster_lock.now(), state)
    )
    with busy_schema(kubelet.servers[old]) as sessions:
        idle = sessions.hold(kubelet.servers[old], "LOCK TABLES stock READ")
        with pytest.raises(Refused, match=f"session {idle.connection_id} of app"):
            run(kubelet, RestartOptions(Method.SERVER, member_seconds=2, original_identities=others))
        assert idle.is_connected()


@pytest.mark.soak  # Marked as a soak test because test_mysql_upgrade.py already covers a server that does not rejoin.
def test_restart_stops_at_a_member_that_does_not_rejoin_and_resumes(kubelet: Kubelet) -> None:
    before, old = started(kubelet), primary(kubelet.kube)
    first = max(set(before) - {old})
    instances = {str(pod["metadata"]["name"]): server_instance(pod) for pod in kubelet.kube.servers("demo")}
    known = identities(instances, Method.SERVER)
    kubelet.broken.add(first)
    acquire_lock(kubelet.kube)
    with pytest.raises(
        MemberNotRejoined, match=f"{first} did not rejoin the group within 3 s.*2/3 ONLINE.*Not yet restarted"
    ) as raised:
        run(kubelet, RestartOptions(Method.SERVER, member_seconds=3, original_identities=known))
    assert raised.value.pod == first
    assert {name for name, pid in started(kubelet).items() if pid != before[name]} == set(), (
        "no other server was restarted"
    )
    with pytest.raises(Refused, match=r"nothing was changed: the group is degraded \(2/3 ONLINE"):
        run(kubelet, RestartOptions(Method.SERVER))
    kubelet.broken.clear()
    events = run(kubelet, RestartOptions(Method.SERVER, original_identities=known))
    assert [each.pod for each in events if each.kind == "restarted"] == [*sorted(set(before) - {old, first}), old]
    assert next(each.pod for each in events if each.kind == "switched") != old


def test_budget_that_blocks_the_eviction_is_named(kubelet: Kubelet, monkeypatch: pytest.MonkeyPatch) -> None:
    before, kube = started(kubelet), kubelet.kube
    monkeypatch.setattr(core, "EVICTION_SECONDS", 0.5)
    selector = {"matchLabels": {"mysql.oracle.com/cluster": "demo"}}
    spec = {"maxUnavailable": 0, "selector": selector}
    kube.create("poddisruptionbudgets", object_of("PodDisruptionBudget", "holds-all", "policy/v1", spec=spec))
    kube.patch("poddisruptionbudgets", "holds-all", {"status": {"disruptionsAllowed": 0}}, subresource="status")
    acquire_lock(kube)
    try:
        with pytest.raises(
            Refused, match="was not restarted, because a disruption budget blocked its eviction.*holds-all"
        ):
            run(kubelet, RestartOptions())
    finally:
        kube.delete("poddisruptionbudgets", "holds-all")
    assert started(kubelet) == before


@pytest.mark.variation
def test_no_eviction_if_a_member_left_while_a_budget_blocked_it(
    kubelet: Kubelet, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A disruption budget does not protect the quorum here, because a pod becomes Ready before its member rejoins."""
    before, kube = started(kubelet), kubelet.kube
    monkeypatch.setattr(core, "STABLE_TIMEOUT", 2.0)
    selector = {"matchLabels": {"mysql.oracle.com/cluster": "demo"}}
    spec = {"maxUnavailable": 0, "selector": selector}
    kube.create("poddisruptionbudgets", object_of("PodDisruptionBudget", "holds-all", "policy/v1", spec=spec))
    kube.patch("poddisruptionbudgets", "holds-all", {"status": {"disruptionsAllowed": 0}}, subresource="status")
    held: list[str] = []

    def lose_another() -> str:
        if held and kube.find("poddisruptionbudgets", "holds-all") is not None:
            other = kubelet.servers[min(set(before) - {held[0], primary(kube)})]
            kubelet.query_one(other.address, "STOP GROUP_REPLICATION")
            kube.delete("poddisruptionbudgets", "holds-all")
            gone.append(other)
        return ""

    gone: list[Server] = []
    acquire_lock(kube)
    try:
        with pytest.raises(Refused, match="the quorum would be at risk"):
            restart(
                ClusterHandle(kube, "demo", ROOT), RestartOptions(), workflow=RUN,
                on_progress=lambda events: held.append(events.pod), stop_reason=lose_another
            )  # fmt: skip
        assert started(kubelet) == before and len(held) == 1
    finally:
        for server in gone:
            server.join()


def test_restart_stops_without_its_lock_or_on_request(kubelet: Kubelet) -> None:
    before = started(kubelet)
    with pytest.raises(Refused, match="lock on cluster demo .* no longer exists"):
        run(kubelet, RestartOptions())
    acquire_lock(kubelet.kube)
    with pytest.raises(VerdictAborted, match="enough"):
        run(kubelet, RestartOptions(), stop_reason=lambda: "enough")
    assert started(kubelet) == before


@pytest.mark.variation
def test_error_in_the_progress_callback_stops_before_the_next_server(kubelet: Kubelet) -> None:
    before = started(kubelet)

    def fail_after_restart(progress: RestartEvent) -> None:
        if progress.kind == "restarted":
            raise StepError(f"{progress.pod} has the wrong value")

    acquire_lock(kubelet.kube)
    with pytest.raises(StepError, match="has the wrong value"):
        restart(
            ClusterHandle(kubelet.kube, "demo", ROOT),
            RestartOptions(Method.SERVER),
            workflow=RUN,
            on_progress=fail_after_restart,
        )
    assert sum(pid != before[name] for name, pid in started(kubelet).items()) == 1


def test_member_has_rejoined_only_after_applying_all_transactions(kubelet: Kubelet) -> None:
    kube, old = kubelet.kube, primary(kubelet.kube)
    chosen = max(set(kubelet.servers) - {old})
    connection = kubelet.servers[old].connect()
    query(connection, "CREATE SCHEMA IF NOT EXISTS t")
    query(connection, "CREATE TABLE IF NOT EXISTS t.t (id INT AUTO_INCREMENT PRIMARY KEY)")
    holder = kubelet.servers[chosen].connect()
    assert rejoin._apply_lag(read_topology(ClusterHandle(kube, "demo")), chosen, ROOT) == ""
    query(holder, "FLUSH TABLES WITH READ LOCK")
    try:
        query(connection, "INSERT INTO t.t VALUES ()")
        assert "1 transactions left to apply" in rejoin._apply_lag(
            read_topology(ClusterHandle(kube, "demo")), chosen, ROOT
        )
    finally:
        query(holder, "UNLOCK TABLES")
        close(holder)
        close(connection)
