"""Tests of the steps of repair-cluster with real servers and no operator."""

import json
import re
from datetime import UTC, datetime, timedelta

import pytest

from steps.clients.mysql.connection import close, query
from steps.clients.mysql.held_gtids import held_gtids
from steps.clients.s3.bucket import Bucket
from steps.cluster.locks import cluster_lock, multi_primary
from steps.cluster.locks.hold import acquire_lock
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.operator.names import METADATA
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.repair import plan
from steps.cluster.state.topology import read_topology
from steps.core.errors import BadParameters, Incomplete, Refused, TimedOut
from steps.orchestration.diagnosis.diagnose import diagnose_cluster
from steps.orchestration.diagnosis.follow_up import follow_up
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.repair_cluster.archive import read_archived
from steps.runbooks.repair_cluster.step import repair_cluster, repair_preflight
from tests.help.backups.binlogs import Archived, sql
from tests.help.cluster.approval import approve
from tests.help.cluster.group_cluster import make_cluster
from tests.help.cluster.own_group import adopt, own_group, write_outside_group
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import FORGET, GROUP, ROOT
from tests.help.mysql.stuck_group import join_and_die
from tests.help.server_fixtures import own_kube as own_kube  # Imported as the pytest fixture `kube`.
from tests.help.waiting import eventually

pytestmark = pytest.mark.timeout(1200)
NO_DECISIONS = {"accept": None, "winner": None, "fenced": None}
BOOTSTRAP = "group_replication_bootstrap_group"


def preflight(**decisions):
    return repair_preflight.call(
        namespace="tiphys", cluster="demo", workflow="run-1", **NO_DECISIONS | decisions, dry_run=True
    )


def repair(timeout_seconds=600, **decisions):
    options = NO_DECISIONS | decisions
    return repair_cluster.call(
        namespace="tiphys",
        cluster="demo",
        workflow="run-1",
        **options,
        timeout_seconds=timeout_seconds,
        kept_gtids=None,
    )


@pytest.fixture
def running(kube, group):
    adopt(kube, group)
    return group


def test_member_that_the_metadata_lacks_is_registered(kube, running, monkeypatch):
    monkeypatch.setattr(plan, "REGISTER_PRIMARY_SECONDS", 0)
    primary = running[0]
    ((uuid,),) = sql(primary, "SELECT @@server_uuid")
    attributes = json.dumps({"group_replication_group_name": GROUP})
    cluster = f"REPLACE INTO {METADATA}.clusters (cluster_id, cluster_name, attributes)"
    sql(primary, f"{cluster} VALUES ('{GROUP}', 'demo', '{attributes}')", FORGET % f"'{uuid}'")
    assert "add demo-0 to the cluster metadata" in preflight().plan
    assert repair().new_primary == "demo-0"
    entry = f"SELECT endpoint, attributes->>'$.recoveryAccountUser' FROM {METADATA}.v2_instances"
    assert sql(primary, f"{entry} WHERE mysql_server_uuid = '{uuid}'") == [(f"{primary.address}:3306", "repl")]


@pytest.mark.variation
def test_active_run_keeps_its_lock_while_the_group_runs_and_a_stale_lock_is_restored(kube, running):
    lock = ClusterLock("restart-1", "rolling-restart", cluster_lock.now())
    acquire_lock(ClusterHandle(kube, "demo"), lock)
    holding = {"mutex": {"holding": [{"mutex": "tiphys/Mutex/change-demo", "holder": "tiphys/restart-1"}]}}
    status = {"phase": "Running", "synchronization": holding}
    kube.create("workflows", object_of("Workflow", "restart-1", "argoproj.io/v1alpha1", spec={}, status=status))
    with pytest.raises(Refused, match="locked by workflow 'restart-1'") as refused:
        preflight()
    assert "tiphys terminate restart-1" in refused.value.outputs.plan
    with pytest.raises(Refused, match="locked by"):
        repair()
    kube.delete("workflows", "restart-1")
    assert "The lock of restart-1 is restored" in repair().summary
    assert cluster_lock.read(kube.cluster("demo")) == lock


@pytest.mark.variation
def test_multi_primary_annotation_does_not_become_a_lock(kube, running):
    multi_primary.write(
        ClusterHandle(kube, "demo"), multi_primary.MultiPrimaryMode("topology-1", cluster_lock.now(), "demo-0")
    )
    repair()
    assert cluster_lock.read_annotation(kube.cluster("demo")) is None


def test_exit_handler_resets_the_bootstrap_flag_of_a_killed_step(kube, running):
    state = {"actions": ["bootstrap"], "source": "demo-0"}
    acquire_lock(ClusterHandle(kube, "demo"), ClusterLock("run-1", "repair-cluster", cluster_lock.now(), state))
    sql(running[0], f"SET PERSIST {BOOTSTRAP} = ON")
    roll_back_run.function("tiphys", "demo", "run-1", True)
    persisted = f"SELECT COUNT(*) FROM performance_schema.persisted_variables WHERE variable_name = '{BOOTSTRAP}'"
    assert sql(running[0], f"SELECT @@{BOOTSTRAP}, ({persisted})") == [(0, 0)]


@pytest.mark.parametrize("decision", [{"winner": "other-1"}, {"fenced": "1,x"}, {"accept": "divergence"}])
def test_bad_decision_is_rejected(kube, decision):
    make_cluster(kube)
    with pytest.raises(BadParameters):
        preflight(**decision)


@pytest.mark.variation
def test_archived_transactions_are_read(group, own_moto_bucket, monkeypatch):
    source = Archived(group, own_moto_bucket)
    with source.archiving():
        written = source.commit("CREATE SCHEMA IF NOT EXISTS archived")
    monkeypatch.setattr(Bucket, "from_environment", lambda: own_moto_bucket)
    cluster = Cluster(source.resource)
    assert read_archived(cluster) == (None, "not enabled")
    cluster["metadata"]["labels"] = {BINLOGS_LABEL: "on"}
    assert read_archived(cluster)[0].contains(written)
    cluster["metadata"]["creationTimestamp"] = (datetime.now(UTC) + timedelta(days=1)).isoformat()
    assert read_archived(cluster) == (None, "empty")


@pytest.mark.variation
def test_server_that_a_repair_could_not_rejoin_is_offered_a_rebuild(kube, tmp_path):
    def advised():
        return [
            (each.runbook, each.parameters.get("member"))
            for each in diagnose_cluster(ClusterHandle(kube, "demo")).advice
        ]

    variable = "group_replication_gtid_assignment_block_size"
    block_size = f"SET GLOBAL {variable} = {{}}"
    with own_group(kube, tmp_path, 2) as (primary, returned):
        sql(returned, "STOP GROUP_REPLICATION", block_size.format(7))
        assert advised() == [("repair-cluster", None)]
        with pytest.raises(Incomplete, match="accepts writes, but demo-1 could not rejoin") as failed:
            repair()
        assert failed.value.outputs.new_primary == "demo-0"
        assert advised() == [("rebuild-member", "demo-1")]

        sql(returned, block_size.format(sql(primary, f"SELECT @@{variable}")[0][0]))
        assert "2 of 2 members" in repair().summary
        sql(primary, "CREATE SCHEMA later")
        eventually(lambda: sql(returned, "SHOW SCHEMAS LIKE 'later'"))
        sql(returned, "STOP GROUP_REPLICATION")
        assert advised() == [("repair-cluster", None)]


@pytest.mark.soak
def test_relay_log_is_applied_and_a_leftover_mode_is_corrected(kube, tmp_path):
    with own_group(kube, tmp_path, 3) as (primary, behind, other):
        sql(other, "STOP GROUP_REPLICATION", "SET PERSIST group_replication_single_primary_mode = OFF")
        sql(other, "SET PERSIST group_replication_enforce_update_everywhere_checks = ON")
        sql(primary, "CREATE SCHEMA shop", "CREATE TABLE shop.t (id INT PRIMARY KEY)")
        eventually(lambda: sql(behind, "SELECT 1 FROM information_schema.tables WHERE table_schema = 'shop'"))
        blocker = behind.connect()
        query(blocker, "LOCK TABLES shop.t READ")
        sql(primary, *(f"INSERT INTO shop.t VALUES ({row})" for row in range(20)))
        written = held_gtids(primary.address, "demo-0", ROOT)
        eventually(lambda: held_gtids(behind.address, "demo-1", ROOT).contains(written))
        for server in (primary, behind):
            server.kill()
        close(blocker)
        behind.start()
        behind.wait()

        assert "20 of them not applied yet" in preflight(accept="unreachable", fenced="0").plan
        assert repair(accept="unreachable", fenced="0").new_primary == "demo-1"
        assert read_topology(ClusterHandle(kube, "demo")).online == 2
        eventually(lambda: sql(other, "SELECT COUNT(*) FROM shop.t") == [(20,)])


@pytest.mark.variation
def test_approval_for_a_running_group_does_not_cover_its_restart(kube, tmp_path, monkeypatch):
    monkeypatch.setattr(plan, "OPERATOR_SECONDS", 0)

    def ask():
        return repair_preflight.call(namespace="tiphys", cluster="demo", workflow="run-1", dry_run=False)

    with own_group(kube, tmp_path, 1) as (server,):
        kube.label("innodbclusters", "demo", {"tiphys.dev/environment": "production"})
        assert approve(monkeypatch, tmp_path, ask).needs_approval
        sql(server, "CREATE SCHEMA later")
        assert "No action was needed" in repair().summary
        sql(server, "STOP GROUP_REPLICATION")
        with pytest.raises(Refused, match="does not cover this: starting from demo-0"):
            repair()
        assert cluster_lock.read(kube.cluster("demo")) is None
        approve(monkeypatch, tmp_path, ask)
        assert "bootstrap the group on demo-0" in repair().summary


def schemas(server):
    return {name for (name,) in sql(server, "SHOW SCHEMAS")}


def offered(**decisions):
    """Return the text of a refused dry run, and the decisions in each repair that it advises."""
    with pytest.raises(Refused) as refused:
        preflight(**decisions)
    runs = [each.parameters for each in refused.value.advice if each.runbook == "repair-cluster"]
    choices = [{"accept": run.get("accept"), "winner": run.get("from"), "fenced": run.get("fenced")} for run in runs]
    return " ".join(refused.value.outputs.plan.split()), choices


@pytest.mark.soak
def test_errant_writes_are_told_from_setup_and_channel_transactions(kube, tmp_path, monkeypatch):
    monkeypatch.setattr(plan, "OPERATOR_SECONDS", 0)
    with own_group(kube, tmp_path, 2) as (first, second):
        ((uuid,),) = sql(first, "SELECT @@server_uuid")
        for server in (second, first):
            sql(server, "STOP GROUP_REPLICATION")
        write_outside_group(first, "CREATE SCHEMA setup")
        first.join(bootstrap=True)
        second.join()
        sql(first, "CREATE SCHEMA shared")
        sql(first, "SET gtid_next = 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1'", "CREATE SCHEMA replicated")
        eventually(lambda: "replicated" in schemas(second))
        sql(second, "STOP GROUP_REPLICATION")
        sql(first, "CREATE SCHEMA ahead", "STOP GROUP_REPLICATION")
        assert "errant" not in preflight().plan
        second.stop()
        alone = {"accept": "unreachable", "fenced": "1"}
        assert "errant" not in preflight(**alone).plan

        write_outside_group(first, "SET gtid_next = 'AUTOMATIC:fix'", "CREATE SCHEMA errant")
        mark = f"demo-0 has 1 transaction ({uuid}:fix:1) that the group never committed"
        text, _ = offered(**alone)
        assert mark in text and re.findall(r"With from=(\S+):", text) == ["demo-0"]

        second.start()
        second.wait()
        # One choice spreads the errant write and the other discards a committed one, so neither is preferred.
        text, (spread, discard) = offered()
        assert (spread["winner"], discard["winner"]) == ("demo-0", "demo-1")
        assert mark in text and "not kept: demo-0 has 2 transactions" in text
        with pytest.raises(Refused, match="never committed"):
            repair()
        done = repair(**discard)
        assert done.new_primary == "demo-1" and not schemas(second) & {"ahead", "errant"}
        rebuild = "-n tiphys -p cluster=demo -p member=demo-0 -p accept=divergence,errant-transactions"
        advice = follow_up("repair-cluster", {"namespace": "tiphys", "cluster": "demo"}, is_refused=False)
        assert [each.runbook for each in advice[:2]] == ["backup", "rebuild-member"]
        assert rebuild in advice[1].command("tiphys")


@pytest.mark.soak
def test_lost_quorum_is_forced_without_the_errant_write_of_a_restarted_member(kube, tmp_path):
    with own_group(kube, tmp_path, 2) as (survivor, restarted):
        written = held_gtids(survivor.address, "demo-0", ROOT)
        eventually(lambda: held_gtids(restarted.address, "demo-1", ROOT).contains(written))
        restarted.kill()
        restarted.start()
        restarted.wait()
        write_outside_group(restarted, "CREATE SCHEMA errant")
        lost = "SELECT 1 FROM performance_schema.replication_group_members WHERE member_state = 'UNREACHABLE'"
        eventually(lambda: sql(survivor, lost))
        text, (discard, _) = offered()
        assert "lost its quorum" in text
        assert repair(**discard).new_primary == "demo-0" and "errant" not in schemas(survivor)


@pytest.mark.soak
def test_repair_waits_for_the_instance_lock_of_mysql_shell(kube, tmp_path, monkeypatch):
    monkeypatch.setattr(plan, "OPERATOR_SECONDS", 0)
    with own_group(kube, tmp_path, 1) as (server,):
        function = "CREATE FUNCTION service_get_write_locks RETURNS INT SONAME 'locking_service.so'"
        sql(server, function, "STOP GROUP_REPLICATION")
        shell = server.connect()
        query(shell, "SELECT service_get_write_locks('AdminAPI_instance', 'AdminAPI_lock', 0)")
        with pytest.raises(TimedOut, match="MySQL Shell is working on demo-0. Nothing was changed"):
            repair(timeout_seconds=5)
        close(shell)
        assert repair().new_primary == "demo-0"


# The driver does not close the socket of a lost connection, which causes a warning during garbage collection.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning", "ignore::ResourceWarning")
@pytest.mark.soak
def test_stuck_group_of_one_is_restarted_without_accept(kube, tmp_path):
    with own_group(kube, tmp_path, 2) as (left, joiner):
        sql(joiner, "STOP GROUP_REPLICATION")
        join_and_die(left, joiner)
        ((acknowledged,),) = sql(left, "SELECT COUNT(*) FROM lasting.t")
        summary = repair().summary
        assert "bootstrap the group on demo-0" in summary and "Could be lost" not in summary
        assert sql(left, "SELECT COUNT(*) FROM lasting.t")[0][0] >= acknowledged
