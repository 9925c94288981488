"""Tests of the decisions of auto-repair against an API server. The health check and the cures are simulated."""

import itertools
from types import SimpleNamespace

import pytest

from steps.clients.kube.workflows import arguments_of, template_of
from steps.cluster.locks import cluster_lock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.auto_repair import MAX_STORAGE, RUNBOOKS
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.advice import Risk, manual, take_offered
from steps.core.submission import submit
from steps.orchestration.auto_repair.start import start_after_check
from steps.orchestration.diagnosis.causes import wait_then_check
from steps.orchestration.manifest import run_manifest
from steps.orchestration.records import RECORDS
from steps.runbooks.auto_repair import step
from tests.help.orchestration.notify import workflow

REPAIR = submit("repair-cluster", "The group is down.", cluster="demo", dry_run=False)
PURGE = submit("purge-binlogs", "The volume is full.", cluster="demo", keep=0)
RESIZE = submit("resize-storage", "The volume is full.", cluster="demo", storage="30Gi")
ROUTER = manual("Check the logs of the Routers.", "Writes do not reach the primary.")
NUMBERS = itertools.count()


def checked(advice):
    critical = [SimpleNamespace(check="writes", seen="no write")] if ROUTER in advice else []
    diagnosis = SimpleNamespace(advice=[] if critical else advice)
    inspection, health = SimpleNamespace(diagnosis=diagnosis), "critical" if advice else "ok"
    return SimpleNamespace(next=advice, of=lambda _: critical, inspection=inspection, health=health)


@pytest.fixture
def repair(kube, monkeypatch):
    """A function that runs the step. It takes the advice of each check, and repeats the last."""
    for resource in ("innodbclusters", "workflows", "configmaps", "workflowtemplates"):
        for item in kube.all(resource):
            kube.delete(resource, item["metadata"]["name"])
    for name in (RECORDS, "tiphys-settings", "tiphys-drills"):
        kube.create("configmaps", {"metadata": {"name": name}})
    kube.create("innodbclusters", new_cluster("demo", ClusterRequest(3, 1)))
    kube.annotate(
        "innodbclusters", "demo", {RUNBOOKS: "Repair-Cluster, purge-binlogs resize-storage", MAX_STORAGE: "20Gi"}
    )

    def finished_run(_kube, runbook, parameters):
        run = run_manifest(f"run-{next(NUMBERS):03}", runbook, "auto-repair", parameters, None)
        return run | {"status": {"phase": "Succeeded"}}

    def run(*checks, operator_seconds=0):
        results = itertools.chain(checks, itertools.repeat(checks[-1]))
        monkeypatch.setattr(step, "examine", lambda *_: checked(next(results)))
        options = step.AutoRepairOptions(namespace="tiphys", cluster="demo", operator_seconds=operator_seconds)
        outputs = step.AutoRepair(options).run()
        take_offered()
        return outputs

    monkeypatch.setattr(step, "automatic_run", finished_run)
    monkeypatch.setattr(step, "CHECK_SECONDS", 0.01)
    return run


def cures(kube):
    return [template_of(run) for run in kube.all("workflows", "tiphys.dev/trigger=auto-repair")]


def test_operator_gets_time_for_its_own_repair(kube, repair):
    wait = wait_then_check("Wait for it", "A server is restarting.", "demo", "tiphys")
    assert repair([wait], [REPAIR], [REPAIR], [], operator_seconds=600).outcome == "unneeded"
    assert cures(kube) == []
    assert repair([wait], [REPAIR], []).outcome == "healed"


def test_cluster_is_healed_only_when_the_routers_have_followed(repair, monkeypatch):
    assert repair([REPAIR], [ROUTER], []).outcome == "healed"
    monkeypatch.setattr(step, "SETTLE_SECONDS", 0)
    assert repair([REPAIR], [ROUTER]).outcome == "stopped"


def test_at_most_three_cures_start_in_an_hour(kube, repair, monkeypatch):
    assert [repair([REPAIR], []).outcome for _ in range(4)] == ["healed"] * 3 + ["stopped"]
    assert len(cures(kube)) == 3
    later = step.time.time() + 3601
    monkeypatch.setattr(step, "time", SimpleNamespace(time=lambda: later))
    healed = repair([REPAIR], [])
    assert (healed.outcome, healed.health) == ("healed", "ok")


def test_useless_cure_is_not_repeated_until_the_incident_has_ended(kube, repair):
    assert all("did not help" in repair([REPAIR]).summary for _ in range(2))
    assert cures(kube) == ["repair-cluster"]
    assert repair([]).outcome == "unneeded"
    assert repair([REPAIR], []).outcome == "healed"


def test_resize_follows_a_useless_purge_up_to_the_maximum(kube, repair):
    assert repair([PURGE, RESIZE]).outcome == "stopped"
    assert cures(kube) == ["purge-binlogs", "resize-storage"]
    assert arguments_of(kube.all("workflows")[1])["storage"] == "20Gi"


@pytest.mark.parametrize(
    ("first", "reason"),
    [
        (submit("repair-cluster", "Lost.", Risk.DATA_LOSS, cluster="demo", dry_run=False), "risk data-loss"),
        (submit("backup", "Diverged.", cluster="demo"), "does not allow backup"),
        (manual("Fence it.", "It may be running."), "needs a person"),
    ],
)
def test_later_entry_does_not_replace_a_first_one_that_needs_a_person(kube, repair, first, reason):
    assert reason in repair([first, REPAIR]).summary
    assert cures(kube) == []


@pytest.mark.parametrize("value", ["off", "false"])
def test_kill_switch(kube, repair, value):
    kube.patch("configmaps", "tiphys-settings", {"data": {"auto-repair": value}})
    assert "kill switch" in repair([REPAIR]).summary
    assert cures(kube) == []


@pytest.mark.parametrize(
    ("other", "outcome"),
    [
        ({"template": "failover-drill"}, "stopped"),
        ({"template": "drain-measure", "cluster": "other"}, "stopped"),
        ({"template": "repair-cluster", "node": {}}, "stopped"),
        ({"template": "failover-drill", "dry_run": "true"}, "healed"),
        ({"template": "failover-drill", "cluster": "other"}, "healed"),
        ({"template": "set-config", "node": {}}, "healed"),
        ({"template": "backup"}, "healed"),
    ],
    ids=str,
)
def test_it_stands_back_only_during_other_changes(kube, repair, other, outcome):
    kube.create("workflows", workflow("other", "Running", **other))
    assert repair([REPAIR], []).outcome == outcome


def test_it_stands_back_while_a_custom_runbook_holds_the_lock(kube, repair):
    kube.create("workflows", workflow("custom", "Running", template="custom"))
    cluster_lock.acquire(ClusterHandle(kube, "demo"), cluster_lock.ClusterLock("custom", "custom", cluster_lock.now()))
    assert "the run custom is working" in repair([REPAIR]).summary


def test_hourly_check_starts_one_run_and_only_for_an_incident_of_an_annotated_cluster(kube, repair):
    kube.create("workflowtemplates", {"metadata": {"name": "auto-repair"}, "spec": {}})
    kube.create("innodbclusters", new_cluster("plain", ClusterRequest(3, 1)))
    start_after_check(kube, kube.cluster("plain"), checked([REPAIR]))
    start_after_check(kube, kube.cluster("demo"), checked([]))
    assert cures(kube) == []
    for _ in range(2):
        start_after_check(kube, kube.cluster("demo"), checked([REPAIR]))
    assert cures(kube) == ["auto-repair"]
