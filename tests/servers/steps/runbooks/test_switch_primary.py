"""Tests of switch-primary against a real group, a Router in front of it, and the real API server."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import mysql.connector
import pytest

from steps.clients.kube.errors import Forbidden
from steps.clients.mysql.connection import close, query
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state import ledger as ledger_table
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.drills.workload import measure as observing
from steps.runbooks.rolling_restart.step import rolling_restart
from steps.runbooks.scale_cluster.step import scale_cluster
from steps.runbooks.set_topology.step import set_topology
from steps.runbooks.switch_primary.step import NAME, node_problem, switch_primary
from tests.help.cluster.group_cluster import NET, run
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import servers as servers  # Imported as a pytest fixture.
from tests.help.cluster.group_kubelet import primary
from tests.help.http_server import Quiet, serving
from tests.help.mysql.group import Server
from tests.help.runbooks.approval import ask_and_approve
from tests.help.runbooks.switch import NO_APP, switch


@contextmanager
def shop() -> Iterator[str]:
    """Run an application that always responds with 200, and yield its URL."""

    class Answers(Quiet):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Length", "0")
            self.end_headers()

    with serving(Answers) as port:
        yield f"http://127.0.0.1:{port}/"


def another(kube: Kube) -> str:
    return next(pod for pod in ("demo-1", "demo-2") if pod != primary(kube))


def test_measured_switch_loses_no_writes_and_cleans_up(
    kube: Kube, servers: list[Server], monkeypatch: pytest.MonkeyPatch
) -> None:
    # Relax the steady-state check, because writes are occasionally slow on a loaded machine.
    monkeypatch.setattr(observing, "STEADY_SECONDS", 0.3)
    monkeypatch.setattr(observing, "STEADY_LIMIT_SECONDS", 120.0)
    old, new = primary(kube), another(kube)
    with shop() as url:
        outputs = switch(new, measure=True, app_url=url)
    assert (outputs.old_primary, outputs.new_primary, primary(kube)) == (old, new, new)
    assert outputs.app_downtime_seconds is not None and outputs.app_downtime_seconds >= 0
    assert re.search(r"application: 0 of [1-9]\d* requests failed", outputs.summary)
    assert outputs.lost_writes == 0 and outputs.write_downtime_seconds is not None
    assert f"demo: primary {old} -> {new}" in outputs.summary and "writes: " in outputs.summary
    assert "acknowledged, 0 lost" in outputs.summary and "not checked" not in outputs.summary
    assert cluster_lock.read(kube.cluster("demo")) is None and journal.entries(kube) == []
    connection = servers[int(new[-1])].connect()
    assert not ledger_table.exists(connection), "the ledger table is dropped"
    close(connection)


@pytest.mark.variation
def test_member_with_the_highest_weight_is_chosen(kube: Kube, servers: list[Server]) -> None:
    old, heavy = primary(kube), another(kube)
    run(servers[int(heavy[-1])], "SET GLOBAL group_replication_member_weight = 90")
    try:
        outputs = switch(dry_run=True)
        assert outputs.summary.startswith(
            f"Dry run, nothing was changed. This would switch the primary of demo from {old}"
        )
        # Accept any queue length, because writes from the previous test may still be in the applier queue.
        assert re.search(rf"{heavy}: weight 90, applier queue \d+, node node-{heavy[-1]}, chosen", outputs.summary)
        assert (outputs.old_primary, outputs.new_primary) == (old, heavy), "a dry run names the planned primary"
        assert primary(kube) == old and outputs.write_downtime_seconds is None
        assert switch().new_primary == heavy == primary(kube)
    finally:
        run(servers[int(heavy[-1])], "SET GLOBAL group_replication_member_weight = 50")


@pytest.mark.variation
def test_member_on_a_cordoned_node_is_not_chosen(kube: Kube) -> None:
    first = another(kube)
    node = f"node-{first[-1]}"
    kube.patch("nodes", node, {"spec": {"unschedulable": True}})
    try:
        outputs = switch(dry_run=True)
        assert f"its node {node} is cordoned" in outputs.summary and f"{first}: weight 50" in outputs.summary
        assert f"to {first}" not in outputs.summary.splitlines()[0]
    finally:
        kube.patch("nodes", node, {"spec": {"unschedulable": None}})
    assert node_problem(kube, "node-9") == "its node node-9 no longer exists"


@pytest.mark.variation
def test_off_node_moves_only_a_primary_that_is_on_the_node(kube: Kube) -> None:
    old = primary(kube)
    node = f"node-{old[-1]}"
    with pytest.raises(Refused, match="name another member"):
        switch(old, off_node=node)
    new = switch(off_node=node).new_primary
    assert old != new == primary(kube)
    again = switch(off_node=node, measure=True)
    assert again.new_primary == new == primary(kube) and "nothing was changed" in again.summary


def test_unknown_off_node_is_refused_only_if_nodes_can_be_read(kube: Kube, monkeypatch) -> None:
    with pytest.raises(Refused, match="no node node-9.* node-0, node-1, node-2"):
        switch(off_node="node-9")
    real = Kube._call

    def call(self, method, path, *rest, **more):
        if "/nodes" in path:
            raise Forbidden("nodes is forbidden")
        return real(self, method, path, *rest, **more)

    monkeypatch.setattr(Kube, "_call", call)
    assert "warning: nodes cannot be read" in switch(off_node="node-9").summary


@pytest.mark.variation
@pytest.mark.parametrize(
    "taint", ["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted", "DeletionCandidateOfClusterAutoscaler"]
)
def test_off_node_avoids_a_node_that_an_autoscaler_will_remove(kube: Kube, taint: str) -> None:
    old = primary(kube)
    for pod in {"demo-0", "demo-1", "demo-2"} - {old}:
        kube.patch("nodes", f"node-{pod[-1]}", {"spec": {"taints": [{"key": taint, "effect": "NoSchedule"}]}})
        try:
            assert switch(off_node=f"node-{old[-1]}", dry_run=True).new_primary not in (old, pod)
        finally:
            kube.patch("nodes", f"node-{pod[-1]}", {"spec": {"taints": None}})


def test_switch_to_the_current_primary_changes_nothing(kube: Kube) -> None:
    old = primary(kube)
    outputs = switch(old)
    assert (outputs.old_primary, outputs.new_primary) == (old, old) and "is already the primary" in outputs.summary


@pytest.mark.variation
def test_interrupted_switch_is_resumed_and_not_repeated(kube: Kube, servers: list[Server]) -> None:
    new = another(kube)
    before = {"from": primary(kube), "to": new}
    cluster_lock.acquire(
        ClusterHandle(kube, "demo"), cluster_lock.ClusterLock("switch-1", NAME, cluster_lock.now(), before)
    )
    # If the step is killed before the switch, a retry keeps the saved target even if another member now ranks higher.
    assert switch().new_primary == new == primary(kube)
    cluster_lock.acquire(
        ClusterHandle(kube, "demo"), cluster_lock.ClusterLock("switch-1", NAME, cluster_lock.now(), before)
    )
    # If the step is killed after the switch, a retry only cleans up.
    connection = servers[int(new[-1])].connect()
    ledger_table.prepare(connection, "switch-1")
    outputs = switch(measure=True)
    assert not ledger_table.exists(connection), "the first attempt's ledger is dropped"
    close(connection)
    assert (outputs.old_primary, outputs.new_primary) == (before["from"], new) and primary(kube) == new
    assert "nothing was measured" in outputs.summary and cluster_lock.read(kube.cluster("demo")) is None


@pytest.mark.variation
def test_lock_release_is_retried_and_its_failure_fails_the_run(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    new, tries, release = another(kube), list[int](), cluster_lock.release

    def flaky_release(*arguments: Any) -> None:
        tries.append(1)
        if len(tries) != 2:
            raise Temporary("the API server is unavailable")
        release(*arguments)

    monkeypatch.setattr(cluster_lock, "release", flaky_release)
    assert switch(new).new_primary == new and len(tries) == 2
    assert cluster_lock.read(kube.cluster("demo")) is None
    monkeypatch.setattr("steps.orchestration.frame.runner.RELEASE_SECONDS", 0.0)
    back = another(kube)
    with pytest.raises(StepError, match="(?s)change is complete.*API server is unavailable.*exit handler") as raised:
        switch(back)
    assert raised.value.outputs.new_primary == back == primary(kube) and not isinstance(raised.value, Temporary)
    release(ClusterHandle(kube, "demo"), "switch-1")


def test_switch_is_refused_if_another_workflow_holds_the_lock(kube: Kube) -> None:
    old = primary(kube)
    cluster_lock.acquire(ClusterHandle(kube, "demo"), cluster_lock.ClusterLock("drill-1", "crash", cluster_lock.now()))
    try:
        with pytest.raises(Refused, match="workflow 'drill-1'"):
            switch()
        with pytest.raises(Refused) as refused:
            switch(dry_run=True)
        outputs = refused.value.outputs
        assert "It would be refused" in outputs.summary and not outputs.new_primary
    finally:
        cluster_lock.release(ClusterHandle(kube, "demo"), "drill-1")
    assert primary(kube) == old


@pytest.mark.variation
def test_approval_covers_another_candidate_but_not_another_old_primary(kube, servers, monkeypatch):
    old = primary(kube)
    planned = ask_and_approve(kube, "demo", monkeypatch, switch)
    assert f"from {old} to {planned.new_primary}" in planned.summary and primary(kube) == old
    [other] = {"demo-0", "demo-1", "demo-2"} - {old, planned.new_primary}
    run(servers[int(other[-1])], "SET GLOBAL group_replication_member_weight = 90")
    try:
        assert switch().new_primary == other
    finally:
        run(servers[int(other[-1])], "SET GLOBAL group_replication_member_weight = 50")
    with pytest.raises(Refused, match=f"does not cover this: switch the primary from {other}"):
        switch()
    assert primary(kube) == other


def test_failed_switch_reports_the_actual_primary(kube, monkeypatch):
    def fail(*_, **__):
        raise StepError("injected")

    old = primary(kube)
    monkeypatch.setattr("steps.runbooks.switch_primary.step.move_primary", fail)
    with pytest.raises(StepError, match="injected") as raised:
        switch()
    assert raised.value.outputs.new_primary == old and "did not complete" in raised.value.outputs.summary
    assert cluster_lock.read(kube.cluster("demo")) is None


@pytest.mark.variation
def test_rolling_restart_ignores_read_replicas(kube: Kube) -> None:
    given = {"method": "pod", "since": None, "member_timeout_seconds": 0, "measure": False, **NO_APP}
    target = {"namespace": "tiphys", "cluster": "demo", "workflow": "mine"}
    outputs = rolling_restart.call(**target, **given, dry_run=True)
    assert "demo-2" in outputs.summary and "demo-reports" not in outputs.summary


@pytest.mark.variation
@pytest.mark.parametrize(
    ("runbook", "given", "plan"),
    [
        (
            switch_primary,
            {"to": None, "measure": False, "transaction_seconds": 20, "timeout_seconds": 60, **NO_APP},
            "summary",
        ),
        (
            rolling_restart,
            {"method": "pod", "since": None, "member_timeout_seconds": 0, "measure": False, **NO_APP},
            "summary",
        ),
        (
            set_topology,
            {"mode": "multi-primary", "primary": None, "lifetime": None, "accept": None, "timeout_seconds": 60},
            "summary",
        ),
        (
            scale_cluster,
            {"servers": 4, "routers": None, "delete_claims": False, "allow_outage": False, "timeout_seconds": 60},
            "plan",
        ),
    ],
    ids=["switch-primary", "rolling-restart", "set-topology", "scale-cluster"],
)
def test_refused_dry_run_fails_like_the_real_run_and_returns_its_plan(
    kube: Kube, runbook: Any, given: dict[str, Any], plan: str
) -> None:
    target = {"namespace": "tiphys", "cluster": "demo"} | ({} if runbook is scale_cluster else {"workflow": "mine"})
    cluster_lock.acquire(ClusterHandle(kube, "demo"), cluster_lock.ClusterLock("drill-1", "crash", cluster_lock.now()))
    try:
        errors = []
        for dry_run in (False, True):
            with pytest.raises(Refused, match=r"Refused, nothing was changed: .*workflow 'drill-1'") as refused:
                runbook.call(**target, **given, dry_run=dry_run)
            errors.append(refused.value)
    finally:
        cluster_lock.release(ClusterHandle(kube, "demo"), "drill-1")
    real, dry = errors
    assert str(real) == str(dry) and real.outputs is None
    assert "would be refused" in getattr(dry.outputs, plan)


def test_unknown_member_error_lists_the_members(kube: Kube) -> None:
    with pytest.raises(BadParameters, match=r"'demo-7'\. The members are: demo-0 \(ONLINE\), demo-1"):
        switch("demo-7")


@pytest.mark.variation
def test_open_transaction_is_aborted_after_its_timeout(kube: Kube, servers: list[Server]) -> None:
    old, new = servers[int(primary(kube)[-1])], another(kube)
    run(old, "CREATE SCHEMA IF NOT EXISTS shop")
    run(old, "CREATE TABLE IF NOT EXISTS shop.t (id INT PRIMARY KEY)")
    idle = old.connect()
    query(idle, "BEGIN")
    query(idle, "INSERT INTO shop.t VALUES (1)")
    assert switch(new, transaction_seconds=1).new_primary == new
    with pytest.raises(mysql.connector.Error):
        query(idle, "COMMIT")
    close(idle)


def test_switch_to_a_member_that_left_the_group_is_refused(kube: Kube, servers: list[Server]) -> None:
    gone = another(kube)
    left = servers[int(gone[-1])]
    run(left, "STOP GROUP_REPLICATION")
    try:
        with pytest.raises(Refused, match=rf"{gone} is not in the group \(it reports its state as OFFLINE\)"):
            switch(gone)
        outputs = switch(dry_run=True)
        assert "1 of 3 members are not ONLINE" in outputs.summary
    finally:
        left.join()


def test_multi_primary_mode_is_refused(kube: Kube, servers: list[Server]) -> None:
    run(servers[0], "SELECT group_replication_switch_to_multi_primary_mode()")
    try:
        with pytest.raises(Refused, match="multi-primary mode"):
            switch()
    finally:
        run(servers[0], "SELECT group_replication_switch_to_single_primary_mode()")


@pytest.mark.variation
def test_measured_switch_is_refused_if_writes_fail(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    old = primary(kube)
    monkeypatch.setattr(Kube, "service_address", lambda *_: f"{NET}.99")
    monkeypatch.setattr(observing, "STEADY_LIMIT_SECONDS", 1.0)
    with pytest.raises(
        Refused, match="did not reach a steady state within 3 s, so nothing was changed: .*measure=false"
    ):
        switch(measure=True)
    assert primary(kube) == old and cluster_lock.read(kube.cluster("demo")) is None
