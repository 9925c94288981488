"""Tests `tiphys sessions` and the cures that it prints, against the sessions of a real group."""

import json
import shlex
import time
from contextlib import closing
from dataclasses import replace

import mysql.connector
import pytest
from click.testing import CliRunner

from steps.clients.mysql.connection import WORKFLOW_ATTRIBUTE, query
from steps.cluster.health.stalls import findings, waits
from steps.cluster.model.policy import approved_plan
from steps.cluster.state.activity import row_locks
from steps.cluster.state.activity.read import POLL_SECONDS
from steps.core import advice
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.threads import start_daemon
from steps.runbooks.end_sessions import kill
from steps.runbooks.end_sessions import step as runbook_step
from steps.runbooks.incident_report.step import incident_report
from tests.help import PROJECT
from tests.help.cluster.group_cluster import kube as kube
from tests.help.cluster.group_cluster import place as place
from tests.help.cluster.group_cluster import run
from tests.help.local.apiserver import object_of
from tests.help.mysql.sessions import AS_STEP, busy_schema
from tests.help.waiting import eventually
from tiphys.cli import cli
from tiphys.commands import sessions as sessions_command

pytestmark = pytest.mark.both_versions
READ = ("BEGIN", "SELECT * FROM stock")
WRITE = ("BEGIN", "UPDATE stock SET n = 4711")


@pytest.fixture
def primary(group, kube):
    return group[0]


@pytest.fixture
def sessions(primary, group, monkeypatch, tmp_path):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setattr(waits, "STALL_SECONDS", 1)
    with busy_schema(primary, group) as opened:
        yield opened


def show(*options):
    result = CliRunner().invoke(cli, ["sessions", "-n", "tiphys", "-c", "demo", *options], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return json.loads(result.stdout) if "--json" in options else result.stdout


def found(check, severity="critical"):
    """Wait until a check has the first finding, and return the JSON document."""

    def read():
        document = show("--json")
        return [(each["check"], each["severity"]) for each in document["findings"][:1]] == [
            (check, severity)
        ] and document

    return eventually(read, check, interval=0.2)


def call(step, parameters):
    words = [f"--{name}={value}" for name, value in {"namespace": "tiphys", "cluster": "demo", **parameters}.items()]
    advice.take_offered()
    return step.call(**step.make_context(step.name, words).params)


def end(parameters):
    return call(runbook_step.end_sessions, {name: value for name, value in parameters.items() if name != "dry-run"})


def complete(**parameters):
    """Return the parameters of the real run that a dry run advises."""
    assert not call(runbook_step.sessions_preflight, parameters).go
    [real] = advice.take_offered()
    return real.parameters


def follow(screen):
    """Run the command with which a screen ends."""
    words = shlex.split(screen.replace("\\\n", "").splitlines()[-1])
    assert words[:5] == ["tiphys", "submit", "end-sessions", "-n", "tiphys"] and "dry-run=false" in words
    return end(dict(word.split("=", 1) for word in words if "=" in word))


def pile_up(sessions, primary, statements):
    holder = sessions.hold(primary, *statements)
    _, alter = sessions.start(primary, "ALTER TABLE stock ADD note INT")
    eventually(lambda: run(primary, "SELECT 1 FROM performance_schema.metadata_locks WHERE lock_status = 'PENDING'"))
    readers = [sessions.start(primary, f"SELECT * FROM stock WHERE n = 4711{each}")[1] for each in range(3)]
    return holder, alter, readers


def test_printed_command_ends_an_idle_reader_and_spares_another_transaction(sessions, primary):
    bystander = sessions.hold(primary, "BEGIN", "INSERT INTO orders (n) VALUES (1)")
    holder, alter, readers = pile_up(sessions, primary, READ)
    seen = found("lock waits")["findings"][0]["seen"]
    assert "4 sessions on demo-0" in seen and f"busy.stock, blocked by session {holder.connection_id} of app@" in seen
    screen = show()
    print(screen)
    assert max(map(len, screen.splitlines())) <= 80 and "     └─ 3 sessions of app" in screen
    assert "= 4711" not in screen and "= 4711" in " ".join(show("--show-values").split())
    assert follow(screen).ended == 1
    assert [each.exception(60) for each in (alter, *readers)] == [None] * 4
    query(bystander, "COMMIT")
    assert "No stall was found" in show()


def test_waiting_alter_is_cancelled_before_changes_are_rolled_back(sessions, primary):
    holder, alter, readers = pile_up(sessions, primary, WRITE)
    cancel, disconnect = found("lock waits")["next"]
    assert (cancel["risk"], disconnect["risk"]) == ("none", "data-loss")
    end(cancel["parameters"])
    assert alter.exception(60).errno == 1317 and not any(each.exception(60) for each in readers)
    query(holder, "COMMIT")
    assert run(primary, "SELECT n FROM busy.stock") == [(4711,)]


@pytest.mark.variation
@pytest.mark.parametrize("max_pairs", [0, 5000])
def test_chain_of_row_locks_leads_to_its_root(sessions, primary, monkeypatch, max_pairs):
    monkeypatch.setattr(row_locks, "MAX_PAIRS", max_pairs)
    run(primary, "INSERT INTO busy.stock VALUES (2, 0)")
    root = sessions.hold(primary, "BEGIN", "UPDATE stock SET n = 9 WHERE id = 2")
    _, middle = sessions.start(primary, "UPDATE stock SET n = n + 1")
    found("lock waits")
    last = [sessions.start(primary, "UPDATE stock SET n = n + 1 WHERE id = 1")[1] for _ in range(3)]
    eventually(lambda: [len(each["waiters"]) for each in show("--json")["lock_waits"]] == [4], interval=0.2)
    seen = found("lock waits")["findings"][0]["seen"]
    assert f"rows of busy.stock, blocked by session {root.connection_id} " in seen
    follow(show())
    assert not any(each.exception(60) for each in (middle, *last))
    assert run(primary, "SELECT n FROM busy.stock") == [(4,), (1,)]


@pytest.mark.variation
@pytest.mark.parametrize(
    "holding",
    ["LOCK TABLES stock READ", "FLUSH TABLES WITH READ LOCK", "HANDLER stock OPEN", "SELECT SLEEP(99) FROM stock"],
)
def test_reader_that_blocks_an_applier_is_ended(sessions, primary, group, holding):
    (sessions.start if "SLEEP" in holding else sessions.hold)(group[1], holding)
    run(primary, "ALTER TABLE busy.stock ADD note INT")
    assert "the applier on demo-1" in found("lock waits", "warning")["findings"][0]["seen"]
    assert follow(show()).ended == 1
    eventually(lambda: run(group[1], "SHOW COLUMNS FROM busy.stock LIKE 'note'"))


@pytest.mark.variation
def test_transaction_for_which_a_switch_blocks_all_clients_is_ended(sessions, primary, group, monkeypatch):
    monkeypatch.setattr(findings, "STALL_SECONDS", 0)
    sessions.hold(primary, *WRITE)
    switch = start_daemon(lambda: run(group[1], "SELECT group_replication_set_as_primary(@@server_uuid, 600)"))
    try:
        [cure] = found("group action")["next"]
        assert cure["risk"] == "data-loss" and end(cure["parameters"]).ended == 1
    finally:
        sessions.end()
        switch.result(120)
        run(primary, "SELECT group_replication_set_as_primary(@@server_uuid)")


@pytest.mark.quick_cases("reused")
@pytest.mark.parametrize(
    "later", [["COMMIT"], ["COMMIT", *READ], ["UPDATE stock SET n = 1"]], ids=["finished", "reused", "has-written"]
)
def test_work_that_changes_just_before_the_kill_is_left_alone(sessions, primary, monkeypatch, later):
    connection = sessions.hold(primary, *READ)
    parameters = complete(sessions=f"0:{connection.connection_id}")

    def change_first(*arguments):
        for statement in later:
            query(connection, statement)
        return kill.end_named(*arguments)

    monkeypatch.setattr(runbook_step, "end_named", change_first)
    outputs = end(parameters)
    assert outputs.ended == 0 and "left alone" in outputs.summary
    query(connection, "COMMIT")


@pytest.mark.variation
def test_name_from_before_a_restart_ends_nothing(sessions, primary, monkeypatch):
    connection = sessions.hold(primary, *WRITE)
    parameters = complete(sessions=f"0:{connection.connection_id}")
    read = kill.query_load
    monkeypatch.setattr(kill, "query_load", lambda *arguments: replace(read(*arguments), server_run="later"))
    assert end(parameters).ended == 0
    query(connection, "COMMIT")


@pytest.mark.variation
def test_real_run_with_only_an_id_is_refused_with_the_complete_run(sessions, primary):
    connection = sessions.hold(primary, *WRITE)
    time.sleep(POLL_SECONDS)  # Otherwise, InnoDB may repeat the transactions that the previous test has read.
    with pytest.raises(Refused, match="complete names") as refused:
        end({"sessions": f" Demo-0:{connection.connection_id}, "})
    assert connection.is_connected()
    assert "1 row changed" in end(refused.value.advice[0].parameters).summary


@pytest.mark.variation
@pytest.mark.parametrize("parameters", [{}, {"sessions": "57"}, {"sessions": "7:57"}, {"statements": "shop-0:57"}])
def test_request_that_names_no_session_of_the_cluster_is_rejected(sessions, parameters):
    with pytest.raises(BadParameters):
        end(parameters)


@pytest.mark.variation
def test_own_sessions_of_the_cluster_and_of_tiphys_are_never_ended(sessions, primary, kube):
    router = sessions.hold(primary, *READ, user="mysqlrouter")
    backup = sessions.hold(primary, *READ, **AS_STEP)
    for parameters in (
        {"account": "mysqlrouter"},
        *({"sessions": f"0:{each.connection_id}"} for each in (router, backup)),
    ):
        with pytest.raises(Refused, match="never ended") as refused:
            end(parameters)
    kube.create("workflows", object_of("Workflow", "backup-1", "argoproj.io/v1alpha1", spec={"entrypoint": "backup"}))
    command = refused.value.advice[0].manual.splitlines()[1]
    assert CliRunner().invoke(cli, shlex.split(command)[1:]).exit_code == 0
    assert (
        kube.get("workflows", "backup-1")["spec"]["shutdown"] == "Terminate"
    )  # This run has no pod to clean up after.
    assert router.is_connected() and backup.is_connected()


def test_leaked_connections_are_closed_through_the_reserved_connection(sessions, primary):
    holding = ("BEGIN", "LOCK TABLES stock READ", "DO GET_LOCK('job', 0)", "HANDLER stock OPEN")
    kept = [sessions.hold(primary, each) for each in holding]
    kept += [sessions.hold(primary, user="mysqlrouter"), sessions.hold(primary, **AS_STEP)]
    leaked = [sessions.hold(primary) for _ in range(6)]
    leaked.append(sessions.hold(primary, conn_attrs={WORKFLOW_ATTRIBUTE: "a"}))
    with closing(primary.connect()) as root:
        [(_, connected)] = query(root, "SHOW STATUS LIKE 'Threads_connected'")
        query(root, f"SET GLOBAL max_connections = {connected}")
        try:
            assert "(app 11" in found("connections")["findings"][0]["seen"]
            assert end({"account": "APP", "idle-seconds": 0}).ended == 0
            assert end({"account": "app", "idle-seconds": 3600}).ended == 0
            assert end({"account": "'app'", "idle-seconds": 0}).ended == 7
        finally:
            query(root, "SET GLOBAL max_connections = DEFAULT")
    assert all(each.is_connected() for each in kept) and not any(each.is_connected() for each in leaked)


@pytest.mark.variation
def test_idle_connection_that_begins_a_transaction_after_the_plan_is_kept(sessions, primary, monkeypatch):
    connection = sessions.hold(primary)

    def begin_first(*arguments):
        query(connection, "BEGIN")
        return kill.close_if_unused(*arguments)

    monkeypatch.setattr(runbook_step, "close_if_unused", begin_first)
    assert end({"account": "app", "idle-seconds": 0}).summary == "Closed 0 idle connections of app."
    query(connection, "COMMIT")


@pytest.mark.variation
def test_run_fails_with_the_next_cure_if_the_stall_goes_on(sessions, primary, monkeypatch):
    monkeypatch.setattr(runbook_step, "DRAIN_SECONDS", 0)
    sessions.hold(primary, *READ)
    holder, alter, _ = pile_up(sessions, primary, READ)
    found("lock waits")
    with pytest.raises(StepError, match="the stall goes on") as failure:
        end(complete(sessions=f"0:{holder.connection_id}"))
    monkeypatch.setattr(runbook_step, "DRAIN_SECONDS", 60)
    end(failure.value.advice[0].parameters)
    assert alter.exception(60) is None


@pytest.mark.variation
def test_run_shows_a_long_rollback_and_waits_for_it(sessions, primary, capsys):
    doubling = ["INSERT INTO stock (n) SELECT n FROM stock"] * 19
    connection = sessions.hold(primary, "BEGIN", *doubling)
    end(complete(sessions=f"0:{connection.connection_id}"))
    assert not run(primary, f"SELECT 1 FROM performance_schema.processlist WHERE id = {connection.connection_id}")
    assert "session-rollback-awaited" in capsys.readouterr().err


@pytest.mark.variation
def test_production_approves_only_the_named_work(sessions, primary, kube, monkeypatch, tmp_path, request):
    approved, other = (complete(sessions=f"0:{sessions.hold(primary, *READ).connection_id}") for _ in range(2))
    kube.label("innodbclusters", "demo", {"tiphys.dev/environment": "production"})
    request.addfinalizer(lambda: kube.label("innodbclusters", "demo", {"tiphys.dev/environment": None}))
    assert call(runbook_step.sessions_preflight, approved).needs_approval
    monkeypatch.setenv(approved_plan.VARIABLE, (tmp_path / approved_plan.REQUESTED).read_text())
    with pytest.raises(Refused, match="does not cover"):
        end(other)
    assert end(approved).ended == 1


@pytest.mark.variation
def test_report_has_the_tree_without_values_and_names_stay_text(sessions, primary, tmp_path):
    table = "`<b>{{x}}\x1b[2J`"
    sessions.hold(primary, f"CREATE TABLE {table} LIKE stock", f"LOCK TABLES {table} WRITE")
    sessions.start(primary, f"SELECT 'card-number' FROM {table}")
    found("lock waits")
    outputs = call(incident_report, {})
    page = outputs.html.read_text()
    assert (outputs.cause, outputs.health) == ("stalled", "critical") and "end-sessions" in outputs.advice
    assert "└─ demo-0:" in page and "busy.&lt;b&gt;" in page and "<code>tiphys submit end-sessions" in page
    for text in (page, outputs.json.read_text(), outputs.advice, show()):
        assert "card-number" not in text and "\x1b" not in text and "{{x" not in text


@pytest.mark.variation
def test_watch_reads_again_until_it_is_interrupted(sessions, monkeypatch):
    screens = []

    def screen(members):
        screens.append(members)
        if len(screens) > 2:
            raise KeyboardInterrupt
        return []

    monkeypatch.setattr(sessions_command, "screen", screen)
    monkeypatch.setattr(sessions_command, "WATCH_SECONDS", 0)
    assert show("--watch").count("Sessions of demo") == 2


@pytest.mark.variation
def test_manuals_schema_change_gives_way_on_the_primary_and_reaches_a_blocked_secondary(sessions, primary, group):
    recipe = (PROJECT / "docs/application-hangs.md").read_text().split("```sql")[1].split("```")[0].split(";")[:-1]
    forgotten = sessions.hold(primary, *READ)
    sessions.hold(group[2], *READ)
    with pytest.raises(mysql.connector.Error, match="1205"):
        sessions.hold(primary, *recipe)
    sessions.hold(primary, "UPDATE stock SET n = 1")
    query(forgotten, "COMMIT")
    sessions.hold(primary, *recipe)
    found("lock waits", "warning")
    follow(show())
    eventually(lambda: run(group[2], "SHOW COLUMNS FROM busy.stock LIKE 'note'"))
