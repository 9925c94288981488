"""Tests of the scale-cluster lock, and of how each runbook chooses the next primary, against a real group."""

from collections.abc import Iterator
from typing import Any

import pytest

from steps.clients.mysql.connection import close, query
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.locks.hold import hold_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.group_mode.switch import choose
from steps.cluster.operations.restarts import restart
from steps.cluster.operations.restarts.restart_plan import Method, RestartOptions
from steps.cluster.operations.restarts.set_primary import move_primary
from steps.cluster.state import divergence
from steps.cluster.state.topology import read_topology
from steps.core.errors import Refused, Temporary, TimedOut
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.registry import Switchover
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.reap.step import reap
from steps.runbooks.scale_cluster import step as scale_step
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import servers as servers  # Imported as a pytest fixture.
from tests.help.mysql.group import ROOT, Server
from tests.help.runbooks.approval import ask_and_approve
from tests.help.runbooks.switch import switch
from workflows.scale_cluster import build


@pytest.fixture(autouse=True)
def outside_a_workflow(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("TIPHYS_WORKFLOW", raising=False)


def scale(servers: int = 4, *, dry_run: bool = False, **options: Any) -> Any:
    return scale_step.scale_cluster.call(
        namespace="tiphys",
        cluster="demo",
        servers=servers,
        routers=None,
        delete_claims=False,
        allow_outage=False,
        dry_run=dry_run,
        timeout_seconds=60,
        **options,
    )


def holder(kube: Kube) -> str | None:
    lock = cluster_lock.read(kube.cluster("demo"))
    return lock.workflow if lock else None


def fail_scaling(monkeypatch: pytest.MonkeyPatch, error: type[Exception], **options: Any) -> None:
    def fail(*_: Any) -> None:
        raise error("injected")

    with monkeypatch.context() as patch, pytest.raises(error, match="injected"):
        patch.setattr(scale_step, "apply_action", fail)
        scale(**options)


def test_other_runbooks_are_refused_while_scaling(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    refusals = []

    def try_to_switch(*_: Any) -> None:
        with pytest.raises(Refused) as refused:
            switch()
        refusals.append(str(refused.value))

    monkeypatch.setenv("TIPHYS_WORKFLOW", "scale-1")
    monkeypatch.setattr(scale_step, "apply_action", try_to_switch)
    scale()
    assert ["scale-1" in refusal for refusal in refusals] == [True]
    assert holder(kube) is None


@pytest.mark.variation
def test_retry_resumes_under_its_own_lock(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    fail_scaling(monkeypatch, Temporary, workflow="scale-1")
    assert holder(kube) == "scale-1"
    scale(3, workflow="scale-1")
    assert holder(kube) is None


@pytest.mark.parametrize(("error", "workflow"), [(TimedOut, "scale-1"), (Temporary, None)])
def test_failure_without_a_retry_releases_the_lock(
    kube: Kube, monkeypatch: pytest.MonkeyPatch, error: type[Exception], workflow: str | None
) -> None:
    fail_scaling(monkeypatch, error, workflow=workflow)
    assert holder(kube) is None


def test_exit_handler_releases_a_leftover_lock(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    spec = build().to_dict()["spec"]
    handler = next(template for template in spec["templates"] if template["name"] == spec["onExit"])
    assert handler["steps"][0][0]["template"] == roll_back_run.name
    fail_scaling(monkeypatch, Temporary, workflow="scale-1")
    roll_back_run.function("tiphys", "demo", "scale-1", keep_ledger=True)
    assert (holder(kube), journal.entries(kube)) == (None, [])


def test_reap_releases_the_lock_of_a_deleted_workflow(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TIPHYS_WORKFLOW", "scale-1")
    fail_scaling(monkeypatch, Temporary)
    assert holder(kube) == "scale-1"
    reap.function(namespace="tiphys")
    assert (holder(kube), journal.entries(kube)) == (None, [])


def test_lock_of_another_runbook_in_the_same_workflow_is_left_intact(kube: Kube) -> None:
    with hold_lock(ClusterHandle(kube, "demo"), "run-1", "custom", state={"size": 3}) as held:
        with pytest.raises(Refused, match="run-1"):
            scale(workflow="run-1")
        assert cluster_lock.read(kube.cluster("demo")) == held.lock


def set_weight(server: Server, weight: int) -> None:
    connection = server.connect()
    query(connection, f"SET GLOBAL group_replication_member_weight = {weight}")
    close(connection)


@pytest.fixture
def heaviest(kube: Kube, servers: list[Server]) -> Iterator[str]:
    """Make demo-2 the primary and give demo-1 the highest weight. Without weights, demo-0 would be elected next."""
    move_primary(ClusterHandle(kube, "demo", ROOT), "demo-2")
    set_weight(servers[1], 90)
    yield "demo-1"
    set_weight(servers[1], 50)


def test_scale_cluster_prefers_the_highest_weight(heaviest: str) -> None:
    assert f"make {heaviest} the primary" in scale(2, dry_run=True).plan


def test_each_secondary_is_compared_once_if_the_primary_is_removed(servers, heaviest, monkeypatch):
    read, addresses = divergence.read_recent_commits, []
    monkeypatch.setattr(divergence, "read_recent_commits", lambda *given: addresses.append(given[0]) or read(*given))
    scale(2, dry_run=True)
    assert [addresses.count(server.address) for server in servers[:2]] == [1, 1]


@pytest.mark.variation
def test_approval_covers_another_new_primary_but_not_an_added_switch(kube, servers, heaviest, monkeypatch):
    actions = []
    monkeypatch.setattr(scale_step, "apply_action", lambda *given: actions.append(str(given[1])))
    assert f"make {heaviest} the primary" in ask_and_approve(kube, "demo", monkeypatch, lambda: scale(2)).plan
    assert actions == []
    set_weight(servers[1], 10)
    assert scale(2).primary == "demo-0"
    assert actions == ["remove server demo-2 (2 left)"]

    ask_and_approve(kube, "demo", monkeypatch, lambda: scale(2))
    move_primary(ClusterHandle(kube, "demo", ROOT), "demo-2")
    with pytest.raises(Refused, match="does not cover this: switch the primary"):
        scale(2)


@pytest.mark.variation
def test_switch_primary_prefers_the_highest_weight(heaviest: str) -> None:
    assert switch(dry_run=True).new_primary == heaviest


def test_set_topology_prefers_the_highest_weight(kube: Kube, heaviest: str) -> None:
    assert choose(read_topology(ClusterHandle(kube, "demo")), ROOT, "").pod == heaviest


def test_switchover_drill_prefers_the_highest_weight(kube: Kube, heaviest: str) -> None:
    topology = read_topology(ClusterHandle(kube, "demo"))
    chosen = Switchover().preferred_primary(FaultContext(ClusterHandle(kube, "demo", ROOT)), topology)
    assert [member.pod for member in topology.members if member.id == chosen] == [heaviest]


@pytest.mark.variation
def test_rolling_restart_prefers_the_highest_weight(kube: Kube, heaviest: str) -> None:
    def stop_at_first_event(event: restart.RestartEvent) -> None:
        raise Refused(f"{event.kind} {event.pod}")

    options = RestartOptions(Method.POD, original_identities={"demo-0": "replaced", "demo-1": "replaced"})
    with (
        pytest.raises(Refused, match=f"^switching {heaviest}$"),
        hold_lock(ClusterHandle(kube, "demo"), "run-1", "rolling-restart"),
    ):
        restart.restart(ClusterHandle(kube, "demo", ROOT), options, workflow="run-1", on_progress=stop_at_first_event)
