"""Tests that the application's scheduled events keep running when the primary of a real group changes."""

import shlex
from dataclasses import replace

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.clients.mysql.connection import session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.event_handover import enable_events
from steps.cluster.state.events import read_group_events, recorded_events
from steps.cluster.state.topology import majority_topology, read_topology
from steps.core.advice import Risk
from steps.core.errors import StepError, Temporary
from steps.orchestration.diagnosis.diagnose import diagnose_cluster
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.repair_cluster.step import repair_cluster, repair_preflight
from steps.runbooks.switch_primary.step import SwitchPrimary
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.mysql.group import ROOT, group_as_new
from tests.help.runbooks.switch import switch
from tests.help.waiting import eventually

pytestmark = pytest.mark.both_versions
STATUS = "SELECT event_name, status FROM information_schema.events ORDER BY 1"
ATTRIBUTES = (
    "SELECT event_name, definer, time_zone, event_definition, interval_value, starts, sql_mode, on_completion,"
    " event_comment, character_set_client, collation_connection FROM information_schema.events ORDER BY 1"
)
DECISIONS = {"accept": None, "winner": None, "fenced": None}
STOPPED = [("off", "REPLICA_SIDE_DISABLED"), ("tické", "REPLICA_SIDE_DISABLED")]
RUNNING = [("off", "REPLICA_SIDE_DISABLED"), ("tické", "ENABLED")]


@pytest.fixture(autouse=True)
def events(group, kube):
    """An event that inserts a row every second and a disabled one, both created on demo-0."""
    group_as_new(group)
    sql(group[0], "CREATE SCHEMA s", "CREATE TABLE s.t (id INT AUTO_INCREMENT PRIMARY KEY)", "CREATE USER `a@pp`")
    sql(group[0], "GRANT ALL ON s.* TO `a@pp`", "CREATE EVENT s.off ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM s.t")
    tick = "CREATE DEFINER = `a@pp` EVENT s.tické ON SCHEDULE EVERY 1 SECOND ON COMPLETION PRESERVE COMMENT 'c'"
    with session(group[0].address, 3306, ROOT) as connection:
        connection.cmd_query("SET NAMES latin1, time_zone = '+02:00', sql_mode = ''")
        connection.cmd_query(f"{tick} DO INSERT INTO s.t VALUES ()".encode("latin1"))
    yield
    group_as_new(group)


def fail_over(server):
    """Move the primary without Tiphys."""
    sql(server, "SELECT group_replication_set_as_primary(@@server_uuid)")


def assert_ticks(server):
    before = sql(server, "SELECT COUNT(*) FROM s.t")
    eventually(lambda: sql(server, "SELECT COUNT(*) FROM s.t") > before, "the event to run")


def event_findings(kube):
    return [each for each in diagnose_cluster(ClusterHandle(kube, "demo")).causes if each.check == "events"]


def test_switch_enables_exactly_the_enabled_events_with_their_attributes(group, kube):
    attributes = sql(group[0], ATTRIBUTES)
    for number in (1, 0):
        switch(f"demo-{number}")
        assert_ticks(group[number])
        assert sql(group[number], STATUS) == (RUNNING if number else [("off", "DISABLED"), RUNNING[1]])
        assert sql(group[number], ATTRIBUTES) == attributes
    assert not recorded_events(kube.cluster("demo")) and not event_findings(kube)


@pytest.mark.slow
def test_other_failover_is_found_backed_up_as_intended_and_repaired(group, kube, bucket):
    fail_over(group[1])
    switch("demo-2")
    assert sql(group[2], STATUS) == STOPPED, "a switch enables only what ran before it"
    topology = read_topology(ClusterHandle(kube, "demo", ROOT))
    manifest = back_up(BackupJob(topology, ROOT, bucket, "tiphys", Selection(), parallel=1))[0]
    (schema,) = (each for each in read_plan(S3Source(bucket, backup_prefix(manifest.name))).schemas if each.name == "s")
    assert "PRESERVE ENABLE COMMENT" in schema.ddl and "PRESERVE DISABLE DO DELETE" in schema.ddl
    (finding,) = event_findings(kube)
    (advice,) = finding.advice
    assert finding.seen.endswith(": s.tické") and (advice.runbook, advice.risk) == ("repair-cluster", Risk.NONE)
    assert (
        "events: s.tické."
        in repair_preflight.call(namespace="tiphys", cluster="demo", workflow="run-1", **DECISIONS, dry_run=True).plan
    )
    repaired = repair_cluster.call(
        namespace="tiphys", cluster="demo", workflow="run-1", **DECISIONS, timeout_seconds=60, kept_gtids=None
    )
    assert "enable the scheduled events s.tické" in repaired.summary
    assert_ticks(group[2])
    assert sql(group[2], STATUS) == RUNNING and not event_findings(kube)


def test_restarted_primary_does_not_count_as_running_its_events(kube):
    """For about five seconds after a crash, the others still report the primary as ONLINE, even if it has restarted."""
    topology = read_topology(ClusterHandle(kube, "demo", ROOT))
    assert list(map(str, read_group_events(topology, ROOT).running)) == ["s.tické"]
    outside_group = replace(topology.views["demo-0"], members=(), writable=False)
    restarted = majority_topology("demo", 3, {**topology.views, "demo-0": outside_group}, {})
    assert restarted.primary is None
    with pytest.raises(Temporary, match="currently has no primary"):
        read_group_events(restarted, ROOT)


def forget_status(server):
    """Make a secondary's events look as they do after a rebuild, without changing their versions."""
    times = sql(server, "SELECT event_name, UNIX_TIMESTAMP(last_altered) FROM information_schema.events")
    sql(server, "SET GLOBAL super_read_only = OFF")
    for name, time in times:
        sql(server, f"SET sql_log_bin = 0, timestamp = {time}", f"ALTER EVENT s.{name} DISABLE ON REPLICA")
    sql(server, "SET GLOBAL super_read_only = ON")


@pytest.mark.variation
def test_person_decides_if_no_member_knows_the_status(group, kube):
    fail_over(group[1])
    forget_status(group[0])
    repair_cluster.call(
        namespace="tiphys", cluster="demo", workflow="run-1", **DECISIONS, timeout_seconds=60, kept_gtids=None
    )
    assert sql(group[1], STATUS) == STOPPED
    (finding,) = event_findings(kube)
    off, tick = (shlex.split(command) for command in finding.advice[0].manual.splitlines()[1:])
    assert tick[:3] == ["kubectl", "exec", "demo-1"]
    sql(group[1], tick[-1], off[-1].replace("ENABLE", "DISABLE"))
    assert_ticks(group[1])
    assert not event_findings(kube)


@pytest.mark.variation
@pytest.mark.parametrize("successor", ["retry", "exit handler"])
def test_interrupted_run_is_finished_from_its_record(group, kube, monkeypatch, successor):
    def interrupt(_change, _found):
        raise Temporary("The pod is evicted.")

    with monkeypatch.context() as patch, pytest.raises(Temporary):
        patch.setattr(SwitchPrimary, "verify", interrupt)
        switch("demo-1")
    forget_status(group[0])
    if successor == "retry":
        switch("demo-1")
    else:
        roll_back_run.function("tiphys", "demo", "switch-1", keep_ledger=False)
    assert sql(group[1], STATUS) == RUNNING and not recorded_events(kube.cluster("demo"))


@pytest.mark.variation
def test_event_in_a_read_only_schema_is_a_warning_with_a_cure(group, kube, capsys):
    sql(group[0], "ALTER SCHEMA s READ ONLY = 1")
    try:
        switch("demo-1")
        assert "their schema is READ ONLY: s.tick" in capsys.readouterr().err and event_findings(kube)
        with pytest.raises(StepError, match=r"could not be enabled on demo-1: s\.tické.*read only"):
            enable_events(ClusterHandle(kube, "demo"), only_recorded=False)
    finally:
        sql(group[1], "ALTER SCHEMA s READ ONLY = 0")
    repair_cluster.call(
        namespace="tiphys", cluster="demo", workflow="run-1", **DECISIONS, timeout_seconds=60, kept_gtids=None
    )
    assert sql(group[1], STATUS) == RUNNING


@pytest.mark.variation
def test_plan_warns_of_state_that_only_the_primary_has(group):
    sql(group[0], "SET GLOBAL sort_buffer_size = 524288", "CREATE TABLE s.h (id INT PRIMARY KEY, v INT)")
    try:
        sql(group[0], "ANALYZE TABLE s.h UPDATE HISTOGRAM ON v")
        plan = " ".join(switch("demo-1", dry_run=True).summary.split())
    finally:
        sql(group[0], "SET GLOBAL sort_buffer_size = DEFAULT")
    assert "other values of sort_buffer_size," in plan and "histograms of s.h.v." in plan
