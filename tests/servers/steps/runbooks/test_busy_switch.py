"""Tests of switches while clients hold transactions and locks on a real group."""

import os
import signal
import subprocess
import sys
import threading
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.history import HISTORY_ANNOTATION, HistoryStore
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.event_handover import keeping_events
from steps.cluster.operations.restarts.set_primary import move_primary
from steps.cluster.operations.switching import candidates, pending, quiet, rules
from steps.cluster.operations.switching.action import GroupAction
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.topology import read_topology
from steps.core.advice import Risk
from steps.core.errors import BadParameters, Refused, Temporary, TimedOut, VerdictAborted
from steps.core.threads import start_daemon
from steps.drills.faults.drain import fault as drain
from steps.drills.faults.drain.inventory import DrainOptions
from steps.drills.faults.fault import FaultContext
from steps.drills.target import choose_target
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.rolling_restart.step import rolling_restart
from steps.runbooks.scale_cluster.step import scale_cluster
from steps.runbooks.set_topology.step import set_topology
from steps.runbooks.switch_primary.step import switch_primary
from tests.help.cluster.group_cluster import NET, make_pod, run
from tests.help.cluster.group_cluster import kube as kube
from tests.help.cluster.group_cluster import place as place
from tests.help.cluster.group_kubelet import primary
from tests.help.mysql.group import ROOT
from tests.help.mysql.sessions import AS_STEP, busy_schema
from tests.help.runbooks.approval import ask_and_approve
from tests.help.runbooks.switch import switch
from tests.help.waiting import eventually

pytestmark = pytest.mark.both_versions
TARGET = {"namespace": "tiphys", "cluster": "demo", "workflow": "switch-1"}
EVENT = "CREATE EVENT tick ON SCHEDULE EVERY 1 HOUR STARTS NOW() + INTERVAL 1 HOUR DO DO 1"


@pytest.fixture
def old(group, kube):
    """The primary at the start of each test, which is demo-2."""
    pending.wait_for_group_action(ClusterHandle(kube, "demo"))
    run(group[2], "SELECT group_replication_switch_to_single_primary_mode(@@server_uuid)")
    run(group[2], "SELECT group_replication_set_as_primary(@@server_uuid)")
    return group[2]


@pytest.fixture
def sessions(old, group, monkeypatch):
    monkeypatch.setattr(candidates, "PROOF_SECONDS", 0)
    with busy_schema(old, group) as opened:
        yield opened


@contextmanager
def while_waiting(monkeypatch, action):
    """Call `action` when the switch first logs that it waits for a session."""
    calls = []

    def log(event, **fields):
        if event == "sessions-awaited" and not calls:
            calls.append(action())

    monkeypatch.setattr(quiet, "log", log)
    yield
    assert calls, "the switch did not wait"


def aged(sessions, server, *statements, **login):
    return sessions.hold(server, *statements, "DO SLEEP(1.1)", **login)


def one_line(text):
    return " ".join(text.split())


def block_appliers(sessions, old, *members):
    reports = [sessions.hold(member, "BEGIN", "SELECT * FROM stock") for member in members]
    sessions.hold(old, "ALTER TABLE stock ADD note TEXT")
    return [report.connection_id for report in reports]


def event_status(server):
    return run(server, "SELECT status FROM information_schema.events WHERE event_name = 'tick'")[0][0]


@pytest.mark.quick_cases("SET autocommit = 0")
@pytest.mark.parametrize("begin", ["BEGIN", "SET autocommit = 0"])
def test_transaction_can_commit_and_others_work_during_the_wait(kube, group, old, sessions, monkeypatch, begin):
    slow = aged(sessions, old, begin, "UPDATE stock SET n = 1")

    def work_and_commit():
        sessions.hold(old, "INSERT INTO orders () VALUES ()")
        query(slow, "COMMIT")

    with while_waiting(monkeypatch, work_and_commit):
        assert "Ended" not in switch("demo-0").summary
    assert run(group[0], "SELECT stock.n FROM busy.stock, busy.orders") == [(1,)]


@pytest.mark.variation
def test_age_before_the_run_does_not_shorten_a_transactions_time(kube, old, sessions, monkeypatch):
    slow = sessions.hold(old, "BEGIN", "UPDATE stock SET n = 1", "DO SLEEP(6)")
    with while_waiting(monkeypatch, lambda: start_daemon(lambda: [query(slow, "DO SLEEP(1)"), slow.commit()])):
        switch("demo-0", transaction_seconds=5)
    assert run(old, "SELECT n FROM busy.stock") == [(1,)]


@pytest.mark.quick_cases("lock")
@pytest.mark.parametrize(
    ("statements", "detail"),
    [(["BEGIN", "UPDATE stock SET n = 1"], "1 row changed"), (["LOCK TABLES stock WRITE"], "locking busy.stock")],
    ids=["transaction", "lock"],
)
def test_blocker_is_named_and_ended_and_the_group_stays_whole(kube, group, old, sessions, statements, detail):
    blocker = aged(sessions, old, *statements)
    bystander = sessions.hold(old)
    name = f"session {blocker.connection_id} of app@"
    assert name in one_line(switch("demo-0", dry_run=True).summary)
    summary = one_line(switch("demo-0", transaction_seconds=1).summary)
    assert f"Ended and rolled back: {name}" in summary and detail in summary
    assert not blocker.is_connected()
    sessions.hold(group[0], "UPDATE stock SET n = n + 2")
    eventually(lambda: query(bystander, "SELECT n FROM stock") == [(2,)])
    assert read_topology(ClusterHandle(kube, "demo", ROOT)).is_whole
    assert HISTORY_ANNOTATION not in kube.cluster("demo").annotations


@pytest.mark.variation
def test_statement_that_waits_for_the_blocker_survives(kube, old, sessions):
    aged(sessions, old, "BEGIN", "UPDATE stock SET n = 1")
    _, update = sessions.start(old, "UPDATE stock SET n = 7")
    switch("demo-0", transaction_seconds=2)
    assert update.exception(30) is None
    assert run(old, "SELECT n FROM busy.stock") == [(7,)]


def test_switch_is_refused_if_every_candidate_is_blocked(kube, group, old, sessions):
    reports = block_appliers(sessions, old, *group[:2])
    with pytest.raises(Refused, match=rf"demo-0 .* session {reports[0]} of app.*demo-1 .* session {reports[1]} of"):
        switch()
    assert primary(kube) == "demo-2"


@pytest.mark.variation
def test_candidate_that_is_blocked_after_the_plan_is_replaced(kube, group, old, sessions, monkeypatch):
    aged(sessions, old, "BEGIN")
    run(group[0], "SET GLOBAL group_replication_member_weight = 90")
    try:
        with while_waiting(monkeypatch, lambda: block_appliers(sessions, old, group[0])):
            outputs = switch(transaction_seconds=1)
    finally:
        run(group[0], "SET GLOBAL group_replication_member_weight = 50")
    assert outputs.new_primary == "demo-1" and "demo-0 was planned" in outputs.summary
    sessions.hold(group[1], "UPDATE stock SET note = 'written'")


@pytest.mark.variation
def test_no_session_is_ended_if_the_candidate_has_a_table_lock(kube, group, old, sessions):
    idle = aged(sessions, old, "BEGIN")
    sessions.hold(group[0], "FLUSH TABLES WITH READ LOCK")
    with pytest.raises(Refused, match="demo-0 .*locking all tables"):
        move_primary(ClusterHandle(kube, "demo", ROOT), "demo-0", timeout=2, running_seconds=1)
    assert idle.is_connected()


@pytest.mark.variation
@pytest.mark.parametrize("login", [{"user": "mysqlrouter"}, AS_STEP])
def test_sessions_of_the_clusters_own_software_are_never_ended(kube, old, sessions, login):
    other = sessions.hold(old, "BEGIN")
    own = aged(sessions, old, "BEGIN", **login)
    with pytest.raises(Refused, match="is never ended"):
        move_primary(ClusterHandle(kube, "demo", ROOT), "demo-0", timeout=5, running_seconds=1)
    assert own.is_connected() and other.is_connected()


@pytest.mark.variation
@pytest.mark.parametrize("loss", rules.SESSION_LOSSES)
def test_costly_work_is_refused_and_the_advice_accepts_it(kube, old, sessions, monkeypatch, loss):
    sessions.hold(old, "BEGIN", "INSERT INTO stock (n) VALUES (1), (2)")
    if loss == rules.RUNNING_DDL:
        sessions.start(old, "ALTER TABLE stock ADD INDEX (n)")
    else:
        monkeypatch.setattr(rules, "LONG_ROLLBACK_ROWS", 2)
    run(old, "DO SLEEP(2)")
    with pytest.raises(Refused, match=f"accept={loss}"):
        rolling_restart.call(**TARGET, dry_run=True)
    with pytest.raises(Refused, match=f"accept={loss}") as refused:
        switch("demo-0", transaction_seconds=1)
    wait, again = refused.value.advice
    assert wait.is_wait and again.risk is Risk.DATA_LOSS
    arguments = [f"--{name}={value}" for name, value in (TARGET | again.parameters).items()]
    outputs = switch_primary.call(**switch_primary.make_context("step", arguments).params)
    assert outputs.new_primary == "demo-0" and "2 rows changed" in one_line(outputs.summary)


@pytest.mark.variation
def test_ddl_that_starts_after_the_plan_is_awaited(kube, group, old, sessions):
    aged(sessions, old, "BEGIN", "SELECT * FROM stock")
    _, alter = sessions.start(old, "ALTER TABLE stock ADD INDEX (n)")
    move_primary(ClusterHandle(kube, "demo", ROOT), "demo-0", running_seconds=1)
    assert alter.exception(30) is None
    assert len(run(group[0], "SHOW INDEX FROM busy.stock")) == 2


@pytest.mark.variation
def test_long_pause_without_a_quiet_moment_leads_the_summary(kube, old, sessions, monkeypatch):
    monkeypatch.setattr(SwitchRules, "search_seconds", 0)
    name = f"session {aged(sessions, old, 'BEGIN', 'UPDATE stock SET n = 1').connection_id} of app@"
    warning, _, rest = one_line(switch("demo-0", transaction_seconds=6, measure=True).summary).partition("demo: ")
    assert warning.startswith("Warning: writes stopped for") and name in warning
    assert f"Ended and rolled back: {name}" in rest and "1 row changed" in rest


@pytest.mark.variation
def test_pause_is_blamed_on_a_transaction_that_commits_in_the_end(kube, old, sessions, monkeypatch):
    monkeypatch.setattr(SwitchRules, "search_seconds", 0)
    idle = aged(sessions, old, "BEGIN", "UPDATE stock SET n = 1")
    commit, watch = threading.Timer(rules.LONG_PAUSE_SECONDS + 1, idle.commit), GroupAction._watch
    monkeypatch.setattr(GroupAction, "_watch", lambda *arguments: commit.start() or watch(*arguments))
    summary = one_line(switch("demo-0", measure=True).summary)
    assert f"waited for session {idle.connection_id} of app@" in summary and "rolled back" not in summary


def begin_with_the_switch(monkeypatch, connection, *statements):
    watch = GroupAction._watch

    def begin_and_watch(*arguments):
        for statement in statements:
            query(connection, statement)
        watch(*arguments)

    monkeypatch.setattr(GroupAction, "_watch", begin_and_watch)
    return f"Ended and rolled back: session {connection.connection_id} of app@"


@pytest.mark.variation
@pytest.mark.parametrize(
    "statements", [["BEGIN", "UPDATE stock SET n = 9"], ["LOCK TABLES stock WRITE"]], ids=["transaction", "lock"]
)
def test_max_pause_ends_and_names_work_that_begins_with_the_switch(kube, group, old, sessions, monkeypatch, statements):
    late = sessions.hold(old)
    named = begin_with_the_switch(monkeypatch, late, *statements)
    summary = one_line(switch("demo-0", transaction_seconds=3600, max_pause_seconds=2).summary)
    assert named in summary and "0 rows" not in summary
    assert not late.is_connected() and run(group[0], "SELECT n FROM busy.stock") != [(9,)]
    assert read_topology(ClusterHandle(kube, "demo", ROOT)).is_whole


@pytest.mark.variation
def test_max_pause_does_not_shorten_the_wait_before_the_switch(kube, old, sessions, monkeypatch):
    slow = aged(sessions, old, "BEGIN", "UPDATE stock SET n = 1")
    assert "open 1 s into the switch" in one_line(switch("demo-0", max_pause_seconds=1, dry_run=True).summary)
    with while_waiting(monkeypatch, lambda: start_daemon(lambda: [query(slow, "DO SLEEP(3)"), slow.commit()])):
        switch("demo-0", max_pause_seconds=1)
    assert run(old, "SELECT n FROM busy.stock") == [(1,)]


@pytest.mark.variation
def test_max_pause_ends_a_table_lock_that_begins_with_a_mode_switch(kube, group, old, sessions, monkeypatch):
    set_topology.call(**TARGET, mode="multi-primary")
    with pytest.raises(BadParameters, match="only with transaction-seconds"):
        set_topology.call(**TARGET, mode="single-primary", max_pause_seconds=1)
    named = begin_with_the_switch(monkeypatch, sessions.hold(group[0]), "LOCK TABLES stock WRITE")
    outputs = set_topology.call(**TARGET, mode="single-primary", transaction_seconds=3600, max_pause_seconds=1)
    assert named in one_line(outputs.summary)


def test_restarts_and_rollbacks_get_the_pause_from_the_lock():
    for limit, seconds in ((None, 20), (1, 1), (30, 20)):
        assert SwitchRules.of_lock(SwitchRules(max_pause_seconds=limit).lock_state()).pause_seconds == seconds


@pytest.mark.variation
def test_new_session_does_not_invalidate_an_approval(kube, old, sessions, monkeypatch):
    ask_and_approve(kube, "demo", monkeypatch, lambda: switch("demo-0", transaction_seconds=1))
    aged(sessions, old, "BEGIN")
    assert switch("demo-0", transaction_seconds=1).new_primary == "demo-0"


@pytest.mark.variation
def test_stop_during_the_wait_changes_nothing(kube, old, sessions, monkeypatch):
    idle = aged(sessions, old, "BEGIN")
    with while_waiting(monkeypatch, lambda: os.kill(os.getpid(), signal.SIGTERM)), pytest.raises(VerdictAborted):
        switch("demo-0")
    assert idle.is_connected() and primary(kube) == "demo-2"
    assert cluster_lock.read(kube.cluster("demo")) is None


@pytest.mark.variation
def test_scaling_ends_no_session_and_leaves_no_switch_pending(kube, old, sessions):
    idle = aged(sessions, old, "BEGIN", "SELECT * FROM stock")
    name = f"session {idle.connection_id} of app@"
    assert name in one_line(scale_cluster.call(**TARGET, servers=2, dry_run=True).plan)
    with pytest.raises(Refused, match=f"{name}.*set transaction-seconds"):
        scale_cluster.call(**TARGET, servers=2, timeout_seconds=2)
    assert not pending.pending_action(ClusterHandle(kube, "demo"))
    query(idle, "COMMIT")
    assert primary(kube) == "demo-2" and kube.cluster("demo").server_count == 3


@pytest.mark.variation
def test_mode_switch_ends_a_table_lock_only_if_it_may(kube, group, old, sessions):
    set_topology.call(**TARGET, mode="multi-primary")
    lock = sessions.hold(group[0], "LOCK TABLES stock WRITE")
    with pytest.raises(Refused, match="locking busy.stock"):
        set_topology.call(**TARGET, mode="single-primary", timeout_seconds=2)
    assert lock.is_connected()
    outputs = set_topology.call(**TARGET, mode="single-primary", transaction_seconds=1)
    assert outputs.primaries == "demo-2" and "Ended and rolled back" in outputs.summary
    assert HISTORY_ANNOTATION not in kube.cluster("demo").annotations


@pytest.mark.variation
def test_mode_switch_does_not_start_while_an_applier_waits_in_ddl(kube, group, old, sessions):
    set_topology.call(**TARGET, mode="multi-primary")
    [report] = block_appliers(sessions, old, group[0])
    back = {**TARGET, "mode": "single-primary", "accept": "open-transactions"}
    with pytest.raises(Refused, match=f"waiting for session {report}"):
        set_topology.call(**back, timeout_seconds=2)
    sessions.hold(old, "INSERT INTO orders () VALUES ()")
    assert f"session {report} of app" in one_line(set_topology.call(**back, transaction_seconds=1).summary)


@pytest.mark.variation
def test_drain_does_not_start_before_every_router_has_followed(kube, old, monkeypatch):
    monkeypatch.setattr(drain, "_ROUTER_SECONDS", 0)
    topology = read_topology(ClusterHandle(kube, "demo", ROOT))
    node = SimpleNamespace(node="node-2", servers=["demo-2"], member=topology.primary, is_primary=True, router="")
    fault = drain.DrainNode(node, DrainOptions("drain-1", switchover_first=True))
    context = FaultContext(ClusterHandle(kube, "demo", ROOT))
    make_pod(kube, "demo-router-b", f"{NET}.99", "mysqlrouter", "router", "node-0")
    try:
        with pytest.raises(TimedOut, match="demo-router-b"):
            fault.inject(context, choose_target(context, fault, topology))
    finally:
        kube.delete("pods", "demo-router-b", grace_seconds=0)
    assert primary(kube) != "demo-2" and not kube.get("nodes", "node-2").get("spec", {}).get("unschedulable")


@pytest.mark.variation
def test_events_resume_after_each_switch_and_before_the_end_of_the_run(kube, group, old, sessions):
    sessions.hold(old, EVENT)
    with keeping_events(ClusterHandle(kube, "demo")):
        for number in (0, 1):
            move_primary(ClusterHandle(kube, "demo", ROOT), f"demo-{number}")
            eventually(lambda member=group[number]: event_status(member) == "ENABLED")


@contextmanager
def step_that_blocks_clients(tmp_path: Path):
    """Run switch-primary in a process that finds no quiet moment, and kill it after the block."""
    program = (
        "from steps.cluster.operations.switching.rules import SwitchRules; SwitchRules.search_seconds = 0;"
        "from steps.cli import main; main()"
    )
    options = [f"--{name}={value}" for name, value in (TARGET | {"to": "demo-0", "transaction-seconds": 200}).items()]
    environment = {**os.environ, "STEP_OUTPUTS": str(tmp_path)}
    with subprocess.Popen([sys.executable, "-c", program, "switch-primary", *options], env=environment) as process:
        try:
            yield
        finally:
            process.kill()


@pytest.mark.variation
@pytest.mark.parametrize("successor", ["retry", "cleanup"])
def test_lock_outlasts_a_killed_step_until_mysql_has_switched(
    kube, group, old, sessions, monkeypatch, tmp_path, successor
):
    idle = aged(sessions, old, EVENT, "BEGIN")
    with step_that_blocks_clients(tmp_path):
        eventually(lambda: (HistoryStore(ClusterHandle(kube, "demo"), "switch-1").read().write_downtime or 0) > 5)

    def go_on():
        return switch("demo-0") if successor == "retry" else roll_back_run.call(**TARGET, keep_ledger=False)

    with monkeypatch.context() as patch, pytest.raises(Temporary, match=f"session {idle.connection_id} of app"):
        patch.setattr(pending, "WAIT_SECONDS", 0)
        go_on()
    assert cluster_lock.read(kube.cluster("demo")) is not None
    sessions.end()
    outputs = go_on()
    assert primary(kube) == "demo-0" and event_status(group[0]) == "ENABLED"
    assert cluster_lock.read(kube.cluster("demo")) is None
    if successor == "retry":
        assert outputs.summary.startswith("Warning: writes stopped for at least")
        assert "The run was interrupted" in outputs.summary and "nothing was measured" not in outputs.summary
        assert outputs.write_downtime_seconds is None


@pytest.mark.variation
def test_switch_is_refused_if_the_new_primary_would_stay_read_only(old):
    action = "member_action('mysql_disable_super_read_only_if_primary', 'AFTER_PRIMARY_ELECTION')"
    run(old, f"SELECT group_replication_disable_{action}")
    try:
        with pytest.raises(Refused, match="would stay read-only"):
            switch()
    finally:
        run(old, f"SELECT group_replication_enable_{action}")
