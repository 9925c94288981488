"""Tests of what an approval of set-resources, set-config and upgrade-cluster covers, against a real group."""

import shlex
from datetime import UTC, datetime

import pytest

from steps.cluster.locks import cluster_lock
from steps.cluster.model.policy import approved_plan, protection
from steps.cluster.model.policy.approval import AWAITS_APPROVAL
from steps.cluster.model.policy.declaration import PROTECTED
from steps.core.errors import Refused
from steps.runbooks.set_config.step import SetConfig, set_config
from steps.runbooks.set_resources.step import SetResources, set_resources
from steps.runbooks.upgrade_cluster.step import UpgradeCluster, check_upgrade, upgrade_cluster
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.mysql.releases import INSTALLED, PREVIOUS
from tests.help.runbooks.restarting import RESOURCES, UPGRADE, run_step
from tests.help.runbooks.restarting import operator_objects as operator_objects  # Imported as a pytest fixture.

pytestmark = [pytest.mark.variation, pytest.mark.timeout(900), pytest.mark.usefixtures("operator_objects")]


@pytest.fixture
def applied(monkeypatch):
    """The names of the runbooks that have reached `apply`, which changes nothing in these tests."""
    names = []
    for change in (SetConfig, SetResources, UpgradeCluster):
        monkeypatch.setattr(change, "apply", lambda self, found: names.append(self.declaration.name))
        monkeypatch.setattr(change, "verify", lambda self, found: None)
    return names


@pytest.fixture
def approve(kube, group, applied, monkeypatch, tmp_path):
    """Run a step on the protected cluster, approve its plan, and then write to the cluster and switch its primary."""

    def run_and_approve(step, *arguments):
        waiting = run_step(step, *arguments)
        assert waiting.summary.startswith(AWAITS_APPROVAL) and (tmp_path / protection.ASKS).read_text() == "true"
        assert not applied and cluster_lock.read(kube.cluster("demo")) is None
        monkeypatch.setenv(approved_plan.VARIABLE, (tmp_path / approved_plan.REQUESTED).read_text())
        monkeypatch.setenv(protection.APPROVED_AT, datetime.now(UTC).isoformat())
        sql(group[0], "CREATE SCHEMA busy", "DROP SCHEMA busy")
        sql(group[1], "SELECT group_replication_set_as_primary(@@server_uuid)")
        return waiting

    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setenv(protection.CAN_ASK, "true")
    kube.label("innodbclusters", "demo", {PROTECTED: "true"})
    yield run_and_approve
    sql(group[0], "SELECT group_replication_set_as_primary(@@server_uuid)")


def test_set_resources_is_refused_if_it_would_replace_other_values(kube, approve, applied):
    approve(set_resources, *RESOURCES)
    run_step(set_resources, *RESOURCES)
    server = {"name": "mysql", "image": f"localhost/host:{PREVIOUS}", "resources": {"limits": {"memory": "8Gi"}}}
    kube.patch("statefulsets", "demo", {"spec": {"template": {"spec": {"containers": [server]}}}})
    with pytest.raises(Refused, match="does not cover this: .*8Gi -> 4Gi"):
        run_step(set_resources, *RESOURCES)
    assert applied == ["set-resources"]


def test_set_config_is_refused_if_it_would_change_another_member(group, approve, applied):
    settings = "--settings=long_query_time=3; back_log=123"
    sql(group[2], "SET GLOBAL long_query_time = 3")
    try:
        approve(set_config, settings)
        run_step(set_config, settings)
    finally:
        sql(group[2], "SET GLOBAL long_query_time = DEFAULT")
    with pytest.raises(Refused, match=r"does not cover this: set long_query_time=3 on demo-2\."):
        run_step(set_config, settings)
    assert applied == ["set-config"]


def test_upgrade_is_refused_if_it_would_restart_another_server(kube, approve, applied):
    def set_image(version):
        server = {"name": "mysql", "image": f"localhost/host:{version}"}
        kube.patch("pods", "demo-2", {"spec": {"containers": [server]}})

    set_image(INSTALLED)
    assert not approve(check_upgrade, *UPGRADE).goes_on
    assert run_step(check_upgrade, *UPGRADE).goes_on
    run_step(upgrade_cluster, *UPGRADE)
    set_image(PREVIOUS)
    for step in (check_upgrade, upgrade_cluster):
        with pytest.raises(Refused, match=r"does not cover this: restart demo-2\."):
            run_step(step, *UPGRADE)
    assert applied == ["upgrade-cluster"]


def advised_arguments(error):
    [entry] = error.advice
    words = shlex.split(entry.action("tiphys").splitlines()[-1])
    return [f"--{word}" for word in words if "=" in word]


def test_larger_pool_needs_a_paused_sync_but_more_memory_does_not(kube, applied):
    kube.label("innodbclusters", "demo", {"kustomize.toolkit.fluxcd.io/name": "db"})
    run_step(set_resources, *RESOURCES)
    with pytest.raises(Refused, match="flux suspend") as raised:
        run_step(set_resources, *RESOURCES, "--buffer-pool=2G")
    assert raised.value.advice[0].manual
    run_step(set_resources, *advised_arguments(raised.value))
    assert applied == ["set-resources"] * 2


def test_refused_upgrade_advises_a_run_with_a_paused_sync(kube):
    kube.label("innodbclusters", "demo", {"kustomize.toolkit.fluxcd.io/name": "db"})
    with pytest.raises(Refused) as raised:
        run_step(check_upgrade, *UPGRADE, "--dry-run=true")
    assert run_step(check_upgrade, *advised_arguments(raised.value)).goes_on
