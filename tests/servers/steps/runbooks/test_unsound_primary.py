"""Tests that no runbook chooses a shifted or diverged member as the primary, against a real group."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from steps.clients.mysql.connection import query, session
from steps.cluster.locks.hold import hold_lock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.group_mode.switch import to_single
from steps.cluster.operations.restarts import restart
from steps.cluster.operations.restarts.restart_plan import SPARED, RestartOptions
from steps.cluster.operations.restarts.soundness import warn_of_unsound_members
from steps.cluster.state import divergence
from steps.cluster.state.facts import read_facts
from steps.cluster.state.topology import DIFFERENT_ROWS, read_topology
from steps.core import advice
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.registry import Switchover
from steps.runbooks.rolling_restart.step import rolling_restart
from steps.runbooks.scale_cluster.step import scale_cluster
from steps.runbooks.set_config.step import set_config
from steps.runbooks.set_resources.step import set_resources
from steps.runbooks.set_topology.step import set_topology
from steps.runbooks.switch_primary.step import switch_primary
from steps.runbooks.upgrade_cluster.step import check_upgrade
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.cluster.group_kubelet import primary
from tests.help.mysql.divergence import catch_up, commit_empty, executed, insert, on_secondary, purge, stopped
from tests.help.mysql.group import GROUP, ROOT
from tests.help.runbooks import restarting
from tests.help.runbooks.restarting import operator_objects as operator_objects  # Imported as a pytest fixture.
from tests.help.runbooks.switch import NO_APP, switch
from tests.help.waiting import eventually

pytestmark = pytest.mark.timeout(900)
HIT = "UPDATE shop.hits SET n = n + 1"
MEMBERS = "SELECT member_state FROM performance_schema.replication_group_members"
TO_MULTI = "SELECT group_replication_switch_to_multi_primary_mode()"
WEIGHT = "SELECT @@global.group_replication_member_weight"


@pytest.fixture(autouse=True)
def shop(group, monkeypatch):
    """Give demo-1 the highest weight. Afterwards, make demo-0 the primary and remove all traces of a divergence."""
    monkeypatch.setattr(read_facts, "ERRANT_SECONDS", 2.0)
    sql(group[0], "CREATE SCHEMA shop", "CREATE TABLE shop.t (id INT AUTO_INCREMENT PRIMARY KEY, note LONGBLOB)")
    sql(group[0], "CREATE TABLE shop.hits (id INT PRIMARY KEY, n INT)", "INSERT INTO shop.hits VALUES (1, 0)")
    sql(group[1], "SET GLOBAL group_replication_member_weight = 90")
    yield
    sql(group[0], "SELECT group_replication_switch_to_single_primary_mode(@@server_uuid)")
    sql(group[0], "SELECT group_replication_set_as_primary(@@server_uuid)", "DROP SCHEMA shop")
    eventually(lambda: not any(sql(server, "SHOW SCHEMAS LIKE 'shop'") for server in group))
    if any(executed(server) != executed(group[0]) for server in group):
        for server in group[1:]:
            sql(server, "STOP GROUP_REPLICATION", "RESET REPLICA ALL FOR CHANNEL 'group_replication_applier'")
            on_secondary(server, "RESET BINARY LOGS AND GTIDS", f"SET GLOBAL gtid_purged = '{executed(group[0])}'")
        for server in group[1:]:
            server.join()
    for server in group:
        sql(server, "SET GLOBAL group_replication_member_weight = 50")
        purge(server)


def shift(group, number):
    """Trigger MySQL's bug: rejoin just after a tagged transaction, as MySQL Shell does, while a client writes."""

    def write_when_member_enters():
        with session(group[0].address, 3306, ROOT) as connection:
            eventually(lambda: len(query(connection, MEMBERS)) == 3, seconds=120, interval=0.02)
            for _ in range(3):
                query(connection, HIT)

    for _ in range(8):
        with ThreadPoolExecutor(1) as pool, stopped(group, number):
            sql(group[0], *[HIT] * 30, "SET gtid_next = 'AUTOMATIC:mysqlsh'", "CREATE USER r", "DROP USER r")
            pool.submit(write_when_member_enters)
        sql(group[0], HIT)
        catch_up(group)
        try:
            eventually(lambda: executed(group[number]) - executed(group[0]), seconds=3)
        except AssertionError:
            continue
        return
    pytest.fail("the member was not shifted; this MySQL version may have fixed the bug")


def diverge(group, number):
    """Make a member skip a row, and leave its GTID set equal to the primary's."""
    with stopped(group, number):
        before = executed(group[0])
        sql(group[0], insert())
        on_secondary(group[number], *commit_empty(executed(group[0]) - before))
    catch_up(group)


def run_step(step, *arguments):
    return step.call(**step.make_context(step.name, ["--workflow=run-1", *arguments]).params)


def run_advice():
    """Run the promotion that the last refusal offered, with the step's own parser and defaults."""
    *_, check, promote = advice.take_offered()
    assert (check.runbook, promote.risk) == ("check-cluster", "data-loss")
    step = {"switch-primary": switch_primary, "set-topology": set_topology}[promote.runbook]
    return run_step(step, "--namespace=tiphys", *(f"--{name}={value}" for name, value in promote.parameters.items()))


def set_mode(mode, primary=None, *, dry_run=False):
    return set_topology.call(
        namespace="tiphys",
        cluster="demo",
        workflow="mode-1",
        mode=mode,
        primary=primary,
        lifetime=None,
        accept=None,
        timeout_seconds=120,
        dry_run=dry_run,
    )


def drill_choice(kube):
    topology = read_topology(ClusterHandle(kube, "demo"))
    chosen = Switchover().preferred_primary(FaultContext(ClusterHandle(kube, "demo", ROOT)), topology)
    return next(member.pod for member in topology.members if member.id == chosen)


def restart_primary(kube, on_progress):
    options = RestartOptions(original_identities={"demo-1": SPARED, "demo-2": SPARED})
    with hold_lock(ClusterHandle(kube, "demo"), "run-1", "rolling-restart"):
        restart.restart(ClusterHandle(kube, "demo", ROOT), options, workflow="run-1", on_progress=on_progress)


class Reached(StepError):
    """Ends a restart at the event that a test waits for."""


def restart_choice(kube):
    def stop(event):
        raise Reached(event.pod)

    with pytest.raises(Reached) as reached:
        restart_primary(kube, stop)
    return str(reached.value)


@contextmanager
def writing(*servers):
    done = threading.Event()

    def write(server, offset):
        # Give each writer its own IDs. In multi-primary mode, the group rolls back one of two rows with the same ID.
        own_ids = f"SET SESSION auto_increment_increment = 10, SESSION auto_increment_offset = {offset}"
        while not done.is_set():
            sql(server, own_ids, *[insert(100)] * 20)

    with ThreadPoolExecutor(len(servers)) as pool:
        writers = [pool.submit(write, server, offset) for offset, server in enumerate(servers, start=1)]
        try:
            yield
        finally:
            done.set()
        for writer in writers:
            writer.result()


@pytest.mark.variation
def test_shifted_member_is_not_chosen_in_any_stage_of_the_shift(kube, group):
    def choices():
        return {switch(dry_run=True).new_primary, restart_choice(kube), drill_choice(kube)}

    shift(group, 1)
    assert choices() == {"demo-2"}, "the member is one GTID ahead"
    with writing(group[0]):
        assert choices() == {"demo-2"}, "the member has other transactions under the same GTIDs"
    with stopped(group, 1):
        sql(group[0], *[insert()] * 5)
    catch_up(group)
    counts = [sql(server, "SELECT COUNT(*) FROM shop.t")[0][0] for server in group]
    assert executed(group[1]) == executed(group[0]) and counts[1] < counts[0]
    assert choices() == {"demo-2"}, "the member has skipped a transaction at its next rejoin"
    assert switch().new_primary == primary(kube) == "demo-2"


def test_member_with_different_rows_is_not_promoted(kube, group, request):
    request.addfinalizer(lambda: kube.annotate("innodbclusters", "demo", {DIFFERENT_ROWS: None}))
    servers = {member.id: member.pod == "demo-1" for member in read_topology(ClusterHandle(kube, "demo")).members}
    kube.annotate("innodbclusters", "demo", {DIFFERENT_ROWS: json.dumps({"servers": servers})})
    with pytest.raises(Refused, match="demo-1 has rows that differ"):
        switch("demo-1", dry_run=True)


@pytest.mark.slow
def test_named_member_needs_the_acceptance(kube, group, capsys):
    diverge(group, 1)
    warn_of_unsound_members(ClusterHandle(kube, "demo"))
    assert "demo-1 has diverged" in capsys.readouterr().err
    for dry_run in (True, False):
        with pytest.raises(Refused, match="nothing was changed: demo-1 .* different transactions"):
            switch("demo-1", dry_run=dry_run)
    with pytest.raises(BadParameters, match="Set to"):
        switch(accept="divergence")
    with pytest.raises(BadParameters, match="cannot be accepted"):
        switch("demo-1", accept="everything")
    assert primary(kube) == "demo-0"
    assert "warning: demo-1: it has diverged" in run_advice().summary
    assert primary(kube) == "demo-1"


@pytest.mark.variation
def test_restart_remembers_a_divergence_that_is_no_longer_visible(kube, group, monkeypatch):
    def hide_divergence(self, *_):
        purge(group[1])
        self._options = RestartOptions(original_identities={"demo-1": SPARED, "demo-2": SPARED})

    def stop(event):
        raise Reached(event.pod)

    diverge(group, 1)
    monkeypatch.setattr(restart._RollingRestart, "_restart_server", hide_divergence)
    with pytest.raises(Reached, match="demo-2"), hold_lock(ClusterHandle(kube, "demo"), "run-1", "rolling-restart"):
        restart.restart(ClusterHandle(kube, "demo", ROOT), RestartOptions(), workflow="run-1", on_progress=stop)


@pytest.mark.variation
def test_group_does_not_elect_an_unsound_member_if_mysql_forbids_the_switchover(kube, group, monkeypatch):
    def forbid(*_, **__):
        raise StepError(restart.NOT_LOWEST_VERSION)

    def leave_and_join(event):
        if event.kind == "restarting":
            with stopped(group, 0):
                eventually(lambda: any(sql(server, "SELECT @@super_read_only") == [(0,)] for server in group[1:]))
            raise Reached(primary(kube))

    diverge(group, 1)
    sql(group[2], "SET GLOBAL group_replication_member_weight = 0")
    monkeypatch.setattr(restart, "move_primary", forbid)
    with pytest.raises(Reached, match="demo-2"):
        restart_primary(kube, leave_and_join)
    assert [sql(server, WEIGHT)[0][0] for server in group] == [50, 90, 0]


@pytest.mark.variation
def test_set_topology_skips_an_unsound_member_unless_it_is_named_and_accepted(kube, group):
    diverge(group, 1)
    sql(group[0], TO_MULTI)
    assert to_single(ClusterHandle(kube, "demo", ROOT), None, "", 120).primary.pod != "demo-1"
    sql(group[0], TO_MULTI)
    for dry_run in (True, False):
        with pytest.raises(Refused, match="nothing was changed: demo-1 has diverged"):
            set_mode("single-primary", "demo-1", dry_run=dry_run)
    assert run_advice().primaries == "demo-1"


@pytest.mark.variation
def test_busy_or_lagging_members_are_not_taken_for_diverged(kube, group):
    with writing(group[0], group[0]):
        for _ in range(3):
            assert "diverged" not in switch(dry_run=True).summary
        with session(group[1].address, 3306, ROOT) as blocker:
            query(blocker, "LOCK TABLES shop.t READ")
            summary = switch(dry_run=True).summary
            assert "locking shop.t" in summary and "diverged" not in summary
    sql(group[0], TO_MULTI)
    with writing(*group):
        for pod in ("demo-0", "demo-1"):
            set_mode("single-primary", pod, dry_run=True)


@pytest.mark.variation
def test_secondaries_that_commit_before_a_slow_primary_are_not_refused(kube, group, monkeypatch):
    monkeypatch.setattr(read_facts, "ERRANT_SECONDS", 0.0)
    sql(group[0], "SET GLOBAL binlog_group_commit_sync_delay = 1000000")
    try:
        with writing(group[0]):
            eventually(lambda: GROUP in (executed(group[1]) - executed(group[0])).parts)
            for _ in range(5):
                assert "diverged" not in switch(dry_run=True).summary
            sql(group[0], "SET GLOBAL binlog_group_commit_sync_delay = 0")
    finally:
        sql(group[0], "SET GLOBAL binlog_group_commit_sync_delay = 0")


@pytest.mark.variation
def test_runs_are_refused_if_only_unsound_members_could_take_over(kube, group):
    diverge(group, 1)
    diverge(group, 2)
    before = kube.cluster("demo")
    for dry_run in (True, False):
        with pytest.raises(Refused, match="nothing was changed: demo-1 .*demo-2 .*accept=divergence"):
            switch(dry_run=dry_run)
        with pytest.raises(Refused, match="nothing was changed: demo-1 .*demo-2 "):
            rolling_restart.call(
                namespace="tiphys",
                cluster="demo",
                workflow="run-1",
                method="pod",
                since=None,
                member_timeout_seconds=0,
                measure=False,
                **NO_APP,
                dry_run=dry_run,
            )
        with pytest.raises(Refused, match="nothing was changed: demo-1 .*every member a primary"):
            set_mode("multi-primary", dry_run=dry_run)
    with pytest.raises(Refused, match="accept=divergence"):
        drill_choice(kube)
    assert kube.cluster("demo") == before
    with pytest.raises(Refused, match="Stopped before the restart of the primary demo-0: .*accept=divergence"):
        restart_choice(kube)
    assert primary(kube) == "demo-0"
    assert run_advice().new_primary == primary(kube) == "demo-1"


@pytest.mark.variation
def test_dry_runs_that_would_restart_the_primary_are_refused_if_only_unsound_members_remain(group, operator_objects):
    runs = {
        set_resources: restarting.RESOURCES,
        set_config: ["--settings=back_log=123"],
        check_upgrade: restarting.UPGRADE,
    }
    diverge(group, 1)
    for step, arguments in runs.items():
        restarting.run_step(step, *arguments, "--dry-run=true")
    diverge(group, 2)
    for step, arguments in runs.items():
        with pytest.raises(Refused, match="nothing was changed: .*demo-1 .*demo-2 .*accept=divergence") as refused:
            restarting.run_step(step, *arguments, "--dry-run=true")
        assert "accept=divergence" in refused.value.outputs.summary
    restarting.run_step(set_config, "--settings=long_query_time=3", "--dry-run=true")


def scale_to_two():
    return scale_cluster.call(
        namespace="tiphys",
        cluster="demo",
        servers=2,
        routers=None,
        delete_claims=False,
        allow_outage=False,
        dry_run=True,
        timeout_seconds=60,
    )


@pytest.mark.variation
def test_scale_cluster_refuses_if_all_remaining_members_differ_from_the_primary(kube, group):
    diverge(group, 2)
    [(server_uuid,)] = sql(group[2], "SELECT @@server_uuid")
    sql(group[0], f"SELECT group_replication_set_as_primary('{server_uuid}')")
    with pytest.raises(Refused, match="demo-0 has diverged.*demo-1 has diverged"):
        scale_to_two()
    assert run_advice().new_primary == "demo-0"


def test_member_whose_comparison_fails_is_promoted_only_on_request(kube, group, monkeypatch):
    real, unreadable = divergence.read_recent_commits, {group[1].address}

    def read(address, *arguments):
        if address in unreadable:
            raise Temporary("no answer")
        return real(address, *arguments)

    monkeypatch.setattr(divergence, "read_recent_commits", read)
    assert switch(dry_run=True).new_primary == "demo-2"
    unreadable.add(group[0].address)
    for planned in (lambda: switch(dry_run=True), lambda: drill_choice(kube), lambda: restart_choice(kube)):
        with pytest.raises(Refused, match=r"accept=uncompared: demo-. \(no answer\)"):
            planned()
    assert switch(dry_run=True, accept="uncompared").new_primary == "demo-1"
    advice.take_offered()


@pytest.mark.variation
@pytest.mark.parametrize("record", ['{"servers": {"', '{"servers": []}'])
def test_damaged_record_of_different_rows_stops_a_switch(kube, group, request, record):
    request.addfinalizer(lambda: kube.annotate("innodbclusters", "demo", {DIFFERENT_ROWS: None}))
    kube.annotate("innodbclusters", "demo", {DIFFERENT_ROWS: record})
    with pytest.raises(Refused, match="is damaged"):
        switch("demo-1", dry_run=True)
    kube.annotate("innodbclusters", "demo", {DIFFERENT_ROWS: json.dumps({"servers": {}, "added-later": 1})})
    switch("demo-1", dry_run=True)
