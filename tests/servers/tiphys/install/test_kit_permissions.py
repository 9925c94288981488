"""Tests of steps with and without the node permissions, behind a proxy that enforces the roles in the manifests."""

import json
import re
import shlex
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from steps.clients.kube import cordon
from steps.cluster.health.finding import UNKNOWN, health
from steps.cluster.health.placement import judge_cordons
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.locks.cluster_lock import ClusterLock
from steps.cluster.model.client import connect
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.operator.version import read_operator
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.state.facts.read_kube import read_placement
from steps.core.errors import Refused
from steps.drills.faults.drain.fault import NAME, DrainNode
from steps.drills.faults.drain.inventory import DrainOptions, inspect_node
from steps.drills.faults.drain.permissions import CordonNotRemoved
from steps.orchestration.rollback import step as undo
from steps.orchestration.schedules.idle import IDLE_LABEL, SCHEDULE
from steps.orchestration.schedules.start import ScheduleProblem
from steps.runbooks.reap.step import reap
from steps.runbooks.schedule_binlogs.step import reconcile
from steps.runbooks.switch_primary.step import node_problem
from tests.help.drills.facts import topology
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import pod
from tests.help.tiphys.rbac_proxy import acting_as
from tests.help.workflows.roles import documents
from tiphys.install import parts
from workflows import archive_binlogs, schedule_binlogs

ALL_ROLES = documents("roles.yaml")
KIT_ROLES = [item for item in ALL_ROLES if parts.part_of(item) == parts.KIT]


@pytest.fixture
def admin(own_api, monkeypatch):
    monkeypatch.setattr(undo, "PRIMARY_TIMEOUT", 0.0)
    with own_api.connect() as kube:
        make_book(kube)
        kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node-1"}})
        for name in ("demo", "other"):
            kube.create("innodbclusters", new_cluster(name, ClusterRequest(3, 1)))
        yield kube


def start_drain(kube, run):
    cluster_lock.acquire(ClusterHandle(kube, "demo"), ClusterLock(run, NAME, cluster_lock.now()))
    cordon.cordon(kube, "node-1", cordon.Cordon(run, kube.namespace, cluster_lock.now()))


def is_cordoned(kube):
    return cordon.is_cordoned(kube.get("nodes", "node-1"))


def is_locked(kube, cluster):
    return cluster_lock.read(kube.cluster(cluster)) is not None


def run_reap(api, roles):
    with acting_as(api, "tiphys-reap", roles):
        return reap.function(namespace="tiphys")


def inspect_as_drill(api, admin, roles):
    server = pod("demo-0", "tiphys", nodeName="node-1")
    server["metadata"]["labels"] = {"mysql.oracle.com/cluster": "demo", "component": "mysqld"}
    admin.create("pods", server)
    with acting_as(api, "tiphys-drains", roles) as account, closing(connect("tiphys")) as kube:
        try:
            return inspect_node(ClusterHandle(kube, "demo"), topology(), DrainOptions("run-1"))
        finally:
            assert account.writes == account.denied == []


def test_reap_without_node_permissions_releases_a_stale_lock(own_api, admin):
    cluster_lock.acquire(ClusterHandle(admin, "demo"), ClusterLock("gone", "switchover", cluster_lock.now()))
    with acting_as(own_api, "tiphys-reap", KIT_ROLES) as account:
        assert reap.function(namespace="tiphys").reaped == 1
    assert account.denied == [("GET", "/api/v1/nodes")]
    assert not is_locked(admin, "demo")


@pytest.mark.variation
def test_reap_reports_a_cordon_that_it_may_not_remove_and_cleans_up_the_rest(own_api, admin):
    start_drain(admin, "drain-1")
    cluster_lock.acquire(ClusterHandle(admin, "other"), ClusterLock("gone", "switchover", cluster_lock.now()))
    for _ in range(2):
        with pytest.raises(CordonNotRemoved, match=r"drain-1 may have left a node cordoned.*--only-node-permissions"):
            run_reap(own_api, KIT_ROLES)
        assert is_cordoned(admin)
        assert not is_locked(admin, "demo") and not is_locked(admin, "other")

    run_reap(own_api, ALL_ROLES)
    assert not is_cordoned(admin)
    assert journal.entries(admin) == []


def test_command_in_the_cordon_error_lets_reap_succeed_again(own_api, admin):
    start_drain(admin, "drain-1")
    with pytest.raises(CordonNotRemoved) as error:
        run_reap(own_api, KIT_ROLES)
    words = shlex.split(re.findall("`(kubectl .*?)`", str(error.value))[-1])
    admin.patch("configmaps", words[-3], json.loads(words[-1]))
    assert run_reap(own_api, KIT_ROLES).reaped == 0


def test_exit_handler_without_node_permissions_fails_and_releases_the_lock(own_api, admin):
    start_drain(admin, "drain-1")
    with acting_as(own_api, "tiphys-drains", KIT_ROLES), pytest.raises(CordonNotRemoved):
        undo.roll_back_run.function(namespace="tiphys", cluster="demo", workflow="drain-1", keep_ledger=True)
    assert not is_locked(admin, "demo")


def test_reap_keeps_the_cordon_of_a_drill_with_the_same_name_in_another_namespace(own_api, admin):
    cluster_lock.acquire(ClusterHandle(admin, "demo"), ClusterLock("drain-1", NAME, cluster_lock.now()))
    cordon.cordon(admin, "node-1", cordon.Cordon("drain-1", "team-b", cluster_lock.now()))
    assert run_reap(own_api, ALL_ROLES).reaped == 1
    assert is_cordoned(admin) and not is_locked(admin, "demo")


def test_drain_without_node_permissions_is_refused_with_the_way_to_grant_them(own_api, admin):
    with pytest.raises(Refused, match=r"nothing was changed.*patch nodes.*-n tiphys --only-node-permissions"):
        inspect_as_drill(own_api, admin, KIT_ROLES)


def test_drain_is_refused_if_a_drill_with_the_same_name_in_another_namespace_has_the_node(own_api, admin):
    note = cordon.cordon(admin, "node-1", cordon.Cordon("run-1", "team-b", cluster_lock.now()))
    inventory = inspect_as_drill(own_api, admin, ALL_ROLES)

    def reasons(found):
        return " ".join(DrainNode(found, DrainOptions("run-1")).group_preconditions(topology()))

    assert "cordoned by drill 'run-1' in namespace team-b" in reasons(inventory)
    assert "cordoned" not in reasons(replace(inventory, note=replace(note, namespace="tiphys")))


def test_other_runbooks_continue_if_their_cluster_wide_reads_are_forbidden(own_api, admin):
    cluster = admin.cluster("demo")
    with acting_as(own_api, "tiphys-runbooks", KIT_ROLES) as runbooks, closing(connect("tiphys")) as kube:
        assert node_problem(kube, "node-1") == ""
        findings = judge_cordons(read_placement(kube, cluster, [], []))
    assert [finding.severity for finding in findings] == [UNKNOWN] and health(findings) == "ok"
    with acting_as(own_api, "tiphys-upgrades", KIT_ROLES) as upgrades, closing(connect("tiphys")) as kube:
        assert read_operator(kube, cluster, []) is None
    assert (len(runbooks.denied), len(upgrades.denied)) == (2, 1)


def is_idle(kube):
    return IDLE_LABEL in kube.get("cronworkflows", SCHEDULE)["metadata"]["labels"]


def run_schedule(api):
    with acting_as(api, "tiphys-schedules", KIT_ROLES), closing(connect("tiphys")) as kube:
        return reconcile(kube, datetime.now(UTC))


def test_binlog_schedule_is_idle_until_reap_sees_a_cluster_opt_in(own_api, admin):
    for cluster in admin.clusters():
        admin.label("innodbclusters", cluster.name, {"tiphys.dev/join-guard": "off"})
    admin.create("cronworkflows", schedule_binlogs.build().to_dict())
    assert run_schedule(own_api).clusters == 0
    run_reap(own_api, KIT_ROLES)
    assert is_idle(admin)
    admin.label("innodbclusters", "demo", {BINLOGS_LABEL: "on"})
    run_reap(own_api, KIT_ROLES)
    assert not is_idle(admin)


def test_binlog_schedule_ends_its_idle_state_even_if_s3_is_not_configured(own_api, admin, monkeypatch):
    for cluster in admin.clusters():
        admin.label("innodbclusters", cluster.name, {"tiphys.dev/join-guard": "off"})
    monkeypatch.delenv("S3_BUCKET", raising=False)
    admin.create("cronworkflows", schedule_binlogs.build().to_dict())
    admin.create("workflowtemplates", archive_binlogs.build().to_dict())
    run_schedule(own_api)
    admin.label("innodbclusters", "demo", {BINLOGS_LABEL: "on"})
    with pytest.raises(ScheduleProblem, match="S3") as error:
        run_schedule(own_api)
    assert error.value.outputs.clusters == 1
    assert not is_idle(admin)
