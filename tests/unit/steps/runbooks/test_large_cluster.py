"""Runs the wait of each runbook that makes a member join, with its default timeout, on a simulated cluster of 2 TB."""

import json
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock

import pytest

from steps.backups.restoring import cloning
from steps.cluster.locks import hold
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts import rejoin, restart
from steps.cluster.operations.restarts.restart_plan import RestartOptions, ServerInstance
from steps.cluster.state.operator.pending_work import PendingWork
from steps.core import polling
from steps.core.errors import StepError, TimedOut
from steps.core.runbook import declarations
from steps.drills import run as drills
from steps.runbooks.deploy_cluster import step as deploy
from steps.runbooks.rebuild_member import result
from steps.runbooks.rebuild_member import step as rebuild
from steps.runbooks.scale_cluster import step as scale
from steps.runbooks.scale_cluster.plan import Action
from tests.help.cluster.large_cluster import CLONE_SECONDS, POD, ROOT, LargeCluster, MinuteClock
from tests.help.workflows.rendered_templates import manifests
from workflows.building.overrides import NO_DEADLINE_SECONDS, NO_TIMEOUT

TARGET = {"namespace": "tiphys", "cluster": "demo", "workflow": "run-1"}
HOUR = 3600


@pytest.fixture(autouse=True)
def clock():
    with polling.use_clock(minutes := MinuteClock()):
        yield minutes


def stub(monkeypatch, module, *names):
    for name in names:
        monkeypatch.setattr(module, name, MagicMock())


def connected(change, cluster):
    change.kube = cluster.kube
    change.handle.credentials = ROOT
    return change


def scale_up(cluster, monkeypatch, timeout):
    stub(monkeypatch, scale, "configure_server")
    monkeypatch.setattr(scale, "JoiningServers", lambda *_: Mock(assist=lambda _: ""))
    monkeypatch.setattr(scale.ScaleCluster, "history_store", MagicMock())
    change = connected(scale.ScaleCluster(scale.ScaleClusterOptions(**TARGET, timeout_seconds=timeout)), cluster)
    change.apply(SimpleNamespace(scaling=SimpleNamespace(actions=[Action("add-server", 3, POD)])))


def deploy_more(cluster, monkeypatch, timeout):
    stub(monkeypatch, deploy, "create_or_update", "StartupWatch", "gitops", "prove_write", "_describe_patch")
    stub(monkeypatch, deploy, "withdraw_record", "with_declared", "end_expiry_of_production", "copy_marks")
    monkeypatch.setattr(deploy, "JoiningServers", lambda *_: Mock(assist=lambda _: ""))
    monkeypatch.setattr(deploy, "explaining_startup", lambda *_: nullcontext())
    monkeypatch.setattr(deploy, "_allowed_difference", lambda *_: Mock(patch={}))
    for name in ("find_earlier", "leftover_claims", "unused_claims"):
        monkeypatch.setattr(deploy, name, lambda *_: [])
    cluster.kube.find_cluster = cluster.kube.cluster
    options = deploy.DeployOptions(namespace="tiphys", cluster="demo", timeout_seconds=timeout)
    change = connected(deploy.Deployment(options), cluster)
    found = change.plan().found
    change.apply(found)
    assert change._deadline(found) > polling.now(), "the test write needs time too"


def rebuild_member(cluster, monkeypatch, timeout):
    stub(monkeypatch, rebuild, "configure_server", "Clone")
    stub(monkeypatch, result, "ClonedServers")
    monkeypatch.setattr(result.volume, "old_claim", lambda *_: None)
    monkeypatch.setattr(result, "query", lambda *_: [])
    monkeypatch.setattr(rejoin, "_apply_lag", lambda *_: "")
    change = connected(rebuild.Rebuild(rebuild.RebuildOptions(**TARGET, member=POD), seconds=timeout), cluster)
    change.held = Mock(lock=Mock(previous_state={"donor": "demo-0"}))
    change.apply(rebuild._Found(pod=POD, is_deleted=True))


def grow_copy(cluster, monkeypatch, _timeout):
    stub(monkeypatch, cloning, "ApplierWatch", "ClonedServers")
    monkeypatch.setattr(cloning, "guarding_joins", lambda *_: nullcontext())
    assert cloning.grow(ClusterHandle(cluster.kube, "demo"), Mock(credentials=ROOT), 3) == 3


def restart_member(cluster, monkeypatch, timeout):
    stub(monkeypatch, restart, "HistoryStore")
    monkeypatch.setattr(restart, "read_cluster", cluster.snapshot)
    monkeypatch.setattr(restart.cluster_lock, "read", lambda _: Mock(workflow="run-1"))
    monkeypatch.setattr(rejoin, "_apply_lag", lambda *_: "")
    options = RestartOptions(member_seconds=timeout or 0)
    rolling = restart._RollingRestart(ClusterHandle(cluster.kube, "demo", ROOT), options, "run-1", Mock(), lambda: "")
    rolling._restart_server(ServerInstance(POD, uid="old"), cluster.snapshot().topology, 1, 3)


def drill(cluster, monkeypatch, timeout):
    stub(monkeypatch, drills, "as_last_seen", "last_acknowledged")
    monkeypatch.setattr(drills, "TICK_SECONDS", 0)
    monkeypatch.setattr(drills, "recovery_timeout", lambda *_: 180)
    run = MagicMock(_by_hand=False, _clock=polling.now, _context=Mock(cluster=Mock(credentials=ROOT)))
    run._parameters = Mock(timeout_seconds=timeout or 0, settle_seconds=0)
    run._measurement.injected_at = 0
    run._fault.proof.return_value = Mock(at=0, text="killed")
    run._injection = Mock(under_way=False, is_active=lambda _: False)
    run._sampler.pods.address = lambda pod: f"10.0.0.{pod[-1]}"
    run._must_stop.return_value = run._abort_limits.exceeded_limit.return_value = ""
    run._application_grace.return_value = 0
    run._wait_seconds = run._recovery_seconds = partial(drills.Drill._recovery_seconds, run)
    run._describe_timeout = partial(drills.Drill._describe_timeout, run)
    run._group_is_whole = lambda: cluster.state == "ONLINE"

    def read_samples():
        polling.sleep(1)
        run._snapshots = [cluster.snapshot()]

    run._read_samples = read_samples
    drills.Drill._inject_and_watch(run)
    end, reason = run._end.call_args.args
    if end != "recovered":
        raise TimedOut(reason)


WAITS = {
    "create-standby": (grow_copy, 2700),
    "deploy-cluster": (deploy_more, 600),
    "failover-drill": (drill, 180),
    "node-drain-drill": (drill, 180),
    "rebuild-member": (rebuild_member, 3600),
    "resize-storage": (restart_member, 630),
    "restore": (grow_copy, 2700),
    "rolling-restart": (restart_member, 630),
    "scale-cluster": (scale_up, 900),
    "set-config": (restart_member, 630),
    "set-resources": (restart_member, 630),
    "upgrade-cluster": (restart_member, 630),
}
"""The wait of each runbook, and its stall limit."""
FIXED_LIMIT = {"repair-cluster"}
JOINING = [name for name, each in declarations().items() if each.joins_members and name not in FIXED_LIMIT]
CLONING_WAITS = (grow_copy, deploy_more, rebuild_member, scale_up)
CLONING = [name for name in WAITS if WAITS[name][0] in CLONING_WAITS]
POLLS = 180
"""The time that three polls take."""


def run(runbook, monkeypatch, timeout=None, **behavior):
    wait, _ = WAITS[runbook]
    cluster = LargeCluster(clones=wait in CLONING_WAITS, **behavior).install(monkeypatch)
    wait(cluster, monkeypatch, timeout)
    return cluster


@pytest.mark.parametrize("runbook", JOINING)
def test_wait_lasts_while_the_member_advances(runbook, monkeypatch, capsys):
    assert run(runbook, monkeypatch).state == "ONLINE"
    assert polling.now() > 2 * HOUR
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    reports = [each for each in lines if each["event"] == "progress-reported" and each["unit"] == "transactions"]
    halfway = next(each for each in reports if each["percent"] >= 50)
    assert halfway["eta_seconds"] == pytest.approx(5000, rel=0.05)


@pytest.mark.quick_cases("scale-cluster-5400.0", "rolling-restart-5400.0")
@pytest.mark.parametrize("freezes_at", [1.5 * HOUR, 2.5 * HOUR])
@pytest.mark.parametrize("runbook", JOINING)
def test_wait_ends_soon_after_the_member_freezes(runbook, monkeypatch, freezes_at):
    with pytest.raises(StepError, match=r"demo-2.* is at [\d,]+ of|demo-2 has returned but is not catching up"):
        run(runbook, monkeypatch, freezes_at=freezes_at)
    assert polling.now() - freezes_at == pytest.approx(WAITS[runbook][1], abs=POLLS)


@pytest.mark.quick_cases("rolling-restart")
@pytest.mark.parametrize("runbook", JOINING)
def test_member_that_falls_further_behind_is_given_up(runbook, monkeypatch):
    with pytest.raises(StepError, match=r"backlog has grown.*reduce the writes|is not catching up"):
        run(runbook, monkeypatch, applies_per_second=4000)
    assert polling.now() < CLONE_SECONDS + WAITS[runbook][1] + 2 * POLLS


@pytest.mark.quick_cases("scale-cluster")
@pytest.mark.parametrize("runbook", CLONING)
def test_clone_that_restarts_in_a_loop_is_given_up(runbook, monkeypatch):
    with pytest.raises(TimedOut, match=r"after \d+ restarts.*free space"):
        run(runbook, monkeypatch, loops_after=HOUR)
    assert 6 * HOUR < polling.now() < 7 * HOUR + POLLS


@pytest.mark.parametrize("freezes", [False, True])
def test_scale_down_waits_while_the_remaining_members_catch_up(monkeypatch, freezes):
    cluster = LargeCluster(clones=False, **({"freezes_at": HOUR} if freezes else {})).install(monkeypatch)
    topology = Mock(online_pods={"demo-0", "demo-1", POD})
    monkeypatch.setattr(scale, "read_settled_cluster", lambda *_: Mock(topology=topology))
    monkeypatch.setattr(scale, "_claim_uids", lambda _: {})
    monkeypatch.setattr(scale.removal, "check", lambda *_: Mock(refusals=[], held={"demo-1": None}))
    monkeypatch.setattr(scale.removal, "lagging", lambda *_: "" if cluster.state == "ONLINE" else "behind")
    change = connected(scale.ScaleCluster(scale.ScaleClusterOptions(**TARGET)), cluster)
    with pytest.raises(TimedOut, match="demo-1 was not removed") if freezes else nullcontext():
        change._secure_data(Action("remove-server", 2, "demo-1"))
    assert polling.now() > HOUR


@pytest.mark.parametrize(
    "runbook", ["deploy-cluster", "failover-drill", "rebuild-member", "rolling-restart", "scale-cluster"]
)
def test_given_timeout_limits_the_total_time(runbook, monkeypatch):
    with pytest.raises(StepError, match=r"Last readings|demo-2 has returned and is catching up"):
        run(runbook, monkeypatch, timeout=1800)
    assert polling.now() == pytest.approx(1800, abs=POLLS)


@pytest.mark.parametrize(("kind", "is_refused"), [("configure-server", False), ("add-server", True)])
def test_second_scale_up_accepts_that_the_operator_is_adding_its_server(monkeypatch, kind, is_refused):
    monkeypatch.setattr(scale.removal, "check", lambda *_: Mock(refusals=[]))
    cluster = LargeCluster(clones=True)
    change = connected(scale.ScaleCluster(scale.ScaleClusterOptions(**TARGET)), cluster)
    change.snapshot = replace(cluster.snapshot(), pending=PendingWork(unfinished=(POD,)))
    scaling = scale.ScalingPlan((Action(kind, 3, POD), Action("add-server", 4, "demo-3")))
    assert bool(change._refusals(Mock(), scaling)) == is_refused


def test_drill_does_not_wait_longer_for_a_lost_member(monkeypatch):
    with pytest.raises(TimedOut, match="within 180 s.*a server has not returned to the group"):
        run("failover-drill", monkeypatch, freezes_at=0)
    assert polling.now() == 180


@pytest.mark.parametrize("runbook", JOINING)
def test_template_sets_no_limit_on_the_wait(runbook):
    spec = manifests("WorkflowTemplate")[runbook]["spec"]
    steps = [each for each in spec["templates"] if each["name"] in declarations()[runbook].disruptions]
    waiting = [each for each in steps if each["name"] != "drill-undo"]
    assert {each["timeout"] for each in waiting} == {NO_TIMEOUT}
    assert {int(each["activeDeadlineSeconds"]) for each in [spec, *waiting]} == {NO_DEADLINE_SECONDS}
    defaults = {each["name"]: each.get("value") for each in spec["arguments"]["parameters"]}
    # In create-standby and resize-storage, timeout-seconds limits the wait for the follower or the volumes.
    name = "member-timeout-seconds" if WAITS[runbook][0] is restart_member else "timeout-seconds"
    assert runbook == "create-standby" or float(defaults.get(name) or 0) == 0


@pytest.mark.parametrize("workflow", ["", "run-1"])
def test_lock_outside_a_workflow_outlasts_the_wait(monkeypatch, workflow):
    monkeypatch.setenv("TIPHYS_WORKFLOW", workflow)
    stub(monkeypatch, hold, "acquire_lock")
    monkeypatch.setattr(hold, "expiry_time", lambda seconds: f"{polling.now() + seconds:09.0f}")
    cluster = LargeCluster(clones=True).install(monkeypatch)
    handle = ClusterHandle(cluster.kube, "demo", ROOT)
    monkeypatch.setattr(scale.ScaleCluster, "handle", handle)
    with hold.hold_lock(handle, "run-1", "scale-cluster", expires_after=1500) as held:
        scale_up(cluster, monkeypatch, None)
        stored = hold.acquire_lock.call_args.args[1]
        assert stored == held.lock
        assert stored.expires == "" if workflow else int(stored.expires) > polling.now() + 900
        held.keep()
