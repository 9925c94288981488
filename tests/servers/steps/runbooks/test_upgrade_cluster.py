"""Tests of upgrade-cluster on a real group. The servers keep their version, so an upgrade to another rolls back."""

from typing import Any
from unittest.mock import Mock

import pytest

from steps.clients.mysql.connection import session
from steps.cluster.locks import cluster_lock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import pause_updates, tags, updates_paused
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.operations.restarts import down_members
from steps.core.errors import Refused, StepError
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.upgrade_cluster import rehearsal
from steps.runbooks.upgrade_cluster.rollback import NAME, ROLLBACK_FAILED, set_version, try_rollback
from steps.runbooks.upgrade_cluster.step import CheckUpgradeOutputs, check_upgrade
from tests.help.cluster.group_kubelet import primary
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT
from tests.help.mysql.releases import AFTER_NEXT, INSTALLED, NEXT, NEXT_MAJOR, PREVIOUS, PREVIOUS_SERIES
from tests.help.runbooks.upgrade import RUN, Platform, assert_settled, containers, pod_uids, upgrade
from tests.help.runbooks.upgrade import platform as platform  # Imported as a pytest fixture.
from tests.help.waiting import eventually

pytestmark = pytest.mark.timeout(900)


def check(version: str, **more: Any) -> CheckUpgradeOutputs:
    given = {"backup_max_age": "0", "make_backup": False, "accept": None, "measure": False, "dry_run": False, **more}
    done = check_upgrade.call(namespace="tiphys", cluster="demo", workflow=RUN, version=version, **given)
    assert isinstance(done, CheckUpgradeOutputs)
    return done


def ensure_upgraded(platform: Platform) -> None:
    """Upgrade to the installed version unless an earlier test has done so."""
    if platform.version() != INSTALLED:
        upgrade(INSTALLED)


def test_secondaries_are_upgraded_before_the_primary(platform: Platform) -> None:
    assert check(INSTALLED).goes_on
    before, old = pod_uids(platform), primary(platform.kube)
    done = upgrade(INSTALLED)
    order = done.upgraded.split(",")
    assert sorted(order) == sorted(before) and order[-1] == old
    assert (done.old_version, done.version) == (PREVIOUS, INSTALLED)
    assert done.new_primary == primary(platform.kube) != old
    after = pod_uids(platform)
    assert all(after[name] != before[name] for name in before)
    assert_settled(platform.kube, INSTALLED)
    assert not check(INSTALLED).goes_on, "nothing is left to do"
    upgrade(INSTALLED)
    assert pod_uids(platform) == after, "a repeated upgrade restarts nothing"


@pytest.mark.variation
def test_missing_image_stops_at_the_first_server_and_rolls_back(platform: Platform) -> None:
    ensure_upgraded(platform)
    before, old = pod_uids(platform), primary(platform.kube)
    with pytest.raises(
        StepError, match=rf"mysql cannot get its image \(ErrImagePull: none\).*rolled back to {INSTALLED}"
    ):
        upgrade(AFTER_NEXT)
    changed = {name for name, uid in pod_uids(platform).items() if uid != before[name]}
    assert len(changed) == 1 and old not in changed and primary(platform.kube) == old
    assert_settled(platform.kube, INSTALLED)


@pytest.mark.variation
def test_server_version_that_differs_from_its_image_rolls_back(platform: Platform) -> None:
    ensure_upgraded(platform)
    before = pod_uids(platform)
    with pytest.raises(
        StepError, match=rf"reports version {INSTALLED}, although its image tag is {NEXT}.*rolled back to {INSTALLED}"
    ):
        upgrade(NEXT)
    assert sum(uid != before[name] for name, uid in pod_uids(platform).items()) == 1
    assert_settled(platform.kube, INSTALLED)


@pytest.mark.variation
def test_interrupted_upgrade_is_rolled_back_by_the_exit_handler(platform: Platform) -> None:
    ensure_upgraded(platform)
    kube = platform.kube
    chosen = max(set(platform.servers) - {primary(kube)})
    before = {"version": INSTALLED, "target": AFTER_NEXT, "back": "in place", "servers": {}}
    cluster_lock.acquire(ClusterHandle(kube, "demo"), cluster_lock.ClusterLock(RUN, NAME, cluster_lock.now(), before))
    pause_updates(kube, "demo")
    set_version(ClusterHandle(kube, "demo"), AFTER_NEXT, None)
    eventually(lambda: platform.version() == AFTER_NEXT)
    kube.evict(chosen)
    eventually(lambda: tags(kube.servers("demo"), SERVER_CONTAINER).get(chosen) == AFTER_NEXT, interval=0.2)
    roll_back_run.function(namespace="tiphys", cluster="demo", workflow=RUN, keep_ledger=True)
    assert_settled(kube, INSTALLED)


@pytest.mark.variation
@pytest.mark.parametrize("another_was_upgraded", [False, True])
def test_rollback_does_not_wait_for_a_dead_member(
    platform: Platform, monkeypatch: pytest.MonkeyPatch, another_was_upgraded: bool
) -> None:
    ensure_upgraded(platform)
    kube = platform.kube
    upgraded, dead = sorted(set(platform.servers) - {primary(kube)})
    before = {"version": INSTALLED, "target": NEXT, "back": "in place", "servers": {}}
    lock = cluster_lock.ClusterLock(RUN, NAME, cluster_lock.now(), before)
    cluster_lock.acquire(ClusterHandle(kube, "demo"), lock)
    pause_updates(kube, "demo")
    set_version(ClusterHandle(kube, "demo"), NEXT, None)
    eventually(lambda: platform.version() == NEXT, "the operator to change the template")
    if another_was_upgraded:
        kube.patch("pods", upgraded, {"spec": {"containers": containers(NEXT)}})
    kube.patch("pods", dead, {"status": {"podIP": None}}, subresource="status")
    with monkeypatch.context() as patch:
        patch.setattr(down_members, "STALL_SECONDS", 0.0)
        outcome = try_rollback(ClusterHandle(kube, "demo"), lock)
    stored = cluster_lock.read(kube.cluster("demo"))
    paused = updates_paused(kube.get("statefulsets", "demo"))
    platform.report_running(dead)
    assert f"Not ONLINE: {dead}" in outcome and platform.version() == INSTALLED
    assert outcome.startswith(ROLLBACK_FAILED) == paused == another_was_upgraded
    assert stored is not None and stored.waiting_for == ([dead] if another_was_upgraded else [])
    roll_back_run.function(namespace="tiphys", cluster="demo", workflow=RUN, keep_ledger=True)
    assert_settled(kube, INSTALLED)


@pytest.mark.variation
@pytest.mark.parametrize(
    ("version", "more", "message"),
    [
        (PREVIOUS_SERIES, {}, "is a downgrade"),
        (PREVIOUS, {}, f"downgrade: {PREVIOUS} is older than {INSTALLED}"),
        (NEXT_MAJOR, {}, f"series: {NEXT_MAJOR} is in a different series"),
        (NEXT, {"backup_max_age": "24h"}, "no bucket is configured"),
        (NEXT, {"measure": True}, "no Router is ready"),
    ],
)
def test_unsafe_upgrade_is_refused_before_any_change(
    platform: Platform, version: str, more: dict[str, Any], message: str
) -> None:
    ensure_upgraded(platform)
    before = platform.kube.cluster("demo")["spec"], pod_uids(platform)
    errors = []
    for step, extra in ((check, {}), (upgrade, {}), (check, {"dry_run": True})):
        with pytest.raises(Refused, match=f"nothing was changed.*{message}") as refused:
            step(version, **more, **extra)
        errors.append(refused.value)
    assert str(errors[0]) == str(errors[2]) and message in " ".join(errors[2].outputs.summary.split())
    assert (platform.kube.cluster("demo")["spec"], pod_uids(platform)) == before


@pytest.mark.variation
def test_operator_version_comes_from_the_deployment_before_the_annotation(platform: Platform) -> None:
    ensure_upgraded(platform)
    kube = platform.kube
    kube.create("namespaces", object_of("Namespace", "operators-place"))
    operators = kube.within("operators-place")
    kube.annotate("innodbclusters", "demo", {"mysql.oracle.com/mysql-operator-version": f"{PREVIOUS_SERIES}-2.2.2"})
    try:
        with pytest.raises(
            Refused, match=rf"operator: the operator version is {PREVIOUS_SERIES}-2\.2\.2.*accept=operator"
        ):
            check(NEXT)
        assert check(NEXT, accept="operator").goes_on
        image = f"registry/mysql/community-operator:{NEXT}-2.2.9"
        template = {
            "metadata": {"labels": {"a": "b"}},
            "spec": {"containers": [{"name": "mysql-operator", "image": image}]},
        }
        spec = {"selector": {"matchLabels": {"a": "b"}}, "template": template}
        operators.create("deployments", object_of("Deployment", "mysql-operator", "apps/v1", spec=spec))
        assert check(NEXT).goes_on
    finally:
        kube.annotate("innodbclusters", "demo", {"mysql.oracle.com/mysql-operator-version": None})
        kube.delete("namespaces", "operators-place")


def test_upgrade_is_refused_if_another_workflow_holds_the_lock(platform: Platform) -> None:
    cluster_lock.acquire(
        ClusterHandle(platform.kube, "demo"), cluster_lock.ClusterLock("another", "crash", cluster_lock.now())
    )
    try:
        with pytest.raises(Refused, match="locked by workflow 'another'"):
            upgrade(NEXT)
    finally:
        cluster_lock.release(ClusterHandle(platform.kube, "demo"), "another")


@pytest.mark.variation
def test_new_series_is_refused_if_its_rehearsal_cannot_run(platform: Platform, monkeypatch: Any) -> None:
    monkeypatch.setattr(rehearsal, "scratch_server", Mock(side_effect=Refused("The quota is exhausted.")))
    values = {"accept": "series,operator", "dry_run": True}
    with pytest.raises(Refused, match=r"quota is exhausted.*rehearse=false"):
        check(NEXT_MAJOR, **values)
    check(NEXT_MAJOR, rehearse=False, **values)


@pytest.mark.variation
def test_only_a_new_series_is_refused_while_root_is_connected(platform: Platform, group: Any) -> None:
    address = group[int(primary(platform.kube)[-1])].address
    with session(address, 3306, ROOT) as connection:
        with pytest.raises(Refused, match=f"session {connection.connection_id} of root@"):
            upgrade(NEXT_MAJOR, accept="series,operator")
        assert check(NEXT).goes_on
