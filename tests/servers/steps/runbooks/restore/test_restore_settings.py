"""Tests of restores and recoveries from a server with different settings, events or prepared XA transactions."""

import re
from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.dump_format.source_settings import SourceSettings, read_settings
from steps.backups.dumping import dump
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import prepare_cluster
from steps.backups.recovery import conflicts
from steps.backups.recovery import run as recovery
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.cluster.health.data import judge_prepared
from steps.cluster.model.spec.innodbcluster import new_password
from steps.cluster.state.facts.read_servers import read_long_prepared, read_server
from steps.cluster.state.operator.accounts import create_admin_statements
from steps.core.errors import Refused, StepError, Temporary
from steps.runbooks.backup import job
from steps.runbooks.restore import step as restore_step
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.recovery import borrowed, reset
from tests.help.backups.server import test_address
from tests.help.mysql.group import ROOT, as_new, mysql_group
from tests.help.waiting import eventually
from tiphys.local.innodbcluster.accounts import generated_password

WIDE = f"CREATE TABLE bank.wide (id INT PRIMARY KEY, {', '.join(f'c{n} BINARY(250)' for n in range(40))})"
FUNCTION = "CREATE FUNCTION bank.fee() RETURNS INT RETURN 3"
CLERK = ("CREATE USER clerk", "GRANT SELECT ON *.* TO clerk")


@pytest.fixture(scope="module")
def source(server):
    yield server
    reset(server)


@pytest.fixture
def copy(second_server):
    with borrowed(second_server) as server:
        yield server


@pytest.fixture
def bank(source, bucket):
    reset(source)
    cluster = Archived([source], bucket)
    cluster.commit("CREATE SCHEMA bank", "CREATE TABLE bank.t (id INT PRIMARY KEY, n INT)")
    cluster.commit("INSERT INTO bank.t VALUES (1, 10)")
    return cluster


def recover(cluster, copy, *, others=(), target=None, **options):
    cluster.catch_up()
    return recovery.recover(Target(copy.address, ROOT, others=others), cluster.plan(**(target or {})), **options)


def backup(cluster):
    return S3Source(cluster.bucket, backup_prefix(cluster.back_up()))


def restore(files, copy, **options):
    return restore_from(files, Target(copy.address, ROOT), name="backup", **{"only": [], **options})


def persisted(server):
    rows = sql(server, "TABLE performance_schema.persisted_variables")
    # The `slave_` variables are deprecated aliases.
    return {name: value for name, value in rows if not name.startswith("slave_")}


def assert_same(one, other, *statements):
    for statement in statements:
        assert sql(one, statement) == sql(other, statement)


@pytest.mark.variation
@pytest.mark.parametrize("recorded", [True, False])
def test_settings_changed_after_the_backup_do_not_stop_the_replay(bank, source, copy, monkeypatch, recorded):
    if not recorded:
        for module in (dump, job):
            monkeypatch.setattr(module, "read_settings", lambda *_: SourceSettings())
    assert bool(read_plan(backup(bank)).settings.variables) == recorded
    bank.commit("SET GLOBAL log_bin_trust_function_creators = ON, GLOBAL partial_revokes = ON")
    bank.commit("SET innodb_strict_mode = OFF", WIDE, FUNCTION, *CLERK, "REVOKE SELECT ON bank.* FROM clerk")
    assert recover(bank, copy).verdict == "complete"
    assert_same(source, copy, "SHOW GRANTS FOR clerk", "SELECT bank.fee()", "SHOW CREATE TABLE bank.wide")
    assert sql(copy, "SELECT @@log_bin_trust_function_creators, @@innodb_strict_mode, @@event_scheduler") == [
        (0, 1, "ON")
    ]
    assert persisted(copy) == {"partial_revokes": "ON"}


@pytest.mark.variation
@pytest.mark.parametrize("when", ["before the backup", "after the backup", "never"])
def test_replayed_statements_give_the_same_privileges_as_on_source(bank, source, copy, monkeypatch, when):
    switch = "SET GLOBAL partial_revokes = ON, GLOBAL automatic_sp_privileges = OFF"
    bank.commit(switch if when == "before the backup" else "DO 0")
    bank.back_up()
    bank.commit(switch if when == "after the backup" else "DO 0")
    bank.commit(*CLERK, "GRANT INSERT ON bank.* TO clerk", "REVOKE ALL ON bank.* FROM clerk")
    bank.commit("CREATE USER author IDENTIFIED BY 'x'", "GRANT CREATE ROUTINE ON bank.* TO author")
    with session(source.address, 3306, replace(ROOT, user="author", password="x")) as connection:
        connection.cmd_query("CREATE PROCEDURE bank.p() DO 0")
    later = {}
    if when == "after the backup":
        bank.catch_up()
        kube = type("Kube", (), {"namespace": "tiphys", "find_cluster": lambda *_: {}})()
        monkeypatch.setattr(restore_step, "root_credentials", lambda *_: ROOT)
        monkeypatch.setattr(restore_step, "primary_session", lambda *_: session(source.address, 3306, ROOT))
        later = restore_step.restrictive_settings(kube, bank.plan())
    recover(bank, copy, later_settings=later)
    assert_same(source, copy, "SHOW GRANTS FOR clerk", "SHOW GRANTS FOR author", "SELECT @@partial_revokes")


@pytest.mark.variation
@pytest.mark.parametrize(
    ("switch", "source_runs", "uncertain"),
    [
        pytest.param("never", True, "", marks=pytest.mark.soak),
        pytest.param("first", True, "", marks=pytest.mark.soak),
        pytest.param("last", True, "account clerk, account author, account caller", marks=pytest.mark.soak),
        ("first", False, "account clerk, account author, account caller"),
    ],
)
def test_accounts_are_reported_if_a_setting_is_not_confirmed(bank, copy, monkeypatch, switch, source_runs, uncertain):
    change = "SET GLOBAL partial_revokes = ON, GLOBAL automatic_sp_privileges = OFF"
    bank.commit("CREATE USER caller, app", "CREATE PROCEDURE bank.old() DO 0", "CREATE PROCEDURE bank.kept() DO 0")
    bank.commit("GRANT EXECUTE ON PROCEDURE bank.old TO caller", "GRANT EXECUTE ON PROCEDURE bank.kept TO app")
    bank.back_up()
    bank.commit(change if switch == "first" else "DO 0")
    bank.commit(*CLERK, "GRANT INSERT ON bank.* TO clerk", "REVOKE ALL ON bank.* FROM clerk")
    bank.commit("CREATE USER author IDENTIFIED BY 'x'", "GRANT CREATE ROUTINE ON bank.* TO author")
    with session(bank.primary.address, 3306, replace(ROOT, user="author", password="x")) as connection:
        connection.cmd_query("CREATE PROCEDURE bank.p() DO 0")
    bank.commit("DROP PROCEDURE bank.old")
    # The result of these statements is the same with any setting.
    bank.commit("GRANT ALL ON bank.* TO app", "REVOKE DROP ON bank.* FROM app", "DROP PROCEDURE bank.kept")
    bank.commit("CREATE DEFINER = app PROCEDURE bank.kept() DO 1", "GRANT EXECUTE ON PROCEDURE bank.kept TO app")
    bank.commit(change if switch == "last" else "DO 0", "CREATE PROCEDURE bank.by_root() DO 0")
    bank.catch_up()
    plan = bank.plan()
    resource = SimpleNamespace(created_at=plan.backup.begin) if source_runs else None
    kube = SimpleNamespace(namespace="tiphys", find_cluster=lambda _: resource)
    monkeypatch.setattr(restore_step, "root_credentials", lambda *_: ROOT)
    monkeypatch.setattr(restore_step, "primary_session", lambda *_: session(bank.primary.address, 3306, ROOT))
    later, live = restore_step.restrictive_settings(kube, plan), restore_step.live_settings(kube, plan)
    done = recover(bank, copy, later_settings=later, live_settings=live)
    assert (done.verdict, done.missing_objects) == ("incomplete" if uncertain else "complete", uncertain)
    grants = {user: f"SHOW GRANTS FOR {user}" for user in ("clerk", "author", "caller", "app")}
    wrong = [f"account {user}" for user, show in grants.items() if sql(copy, show) != sql(bank.primary, show)]
    assert ", ".join(wrong) == uncertain


@pytest.mark.variation
def test_failed_replay_resets_relaxed_settings_and_keeps_scheduler_off(bank, copy):
    bank.back_up()
    bank.commit("CREATE USER clerk")
    bank.commit("SET sql_log_bin = 0", "GRANT INSERT ON bank.* TO clerk")
    revoked = bank.commit("REVOKE INSERT ON bank.* FROM clerk")
    sql(copy, "SET PERSIST replica_parallel_workers = 3")
    with pytest.raises(StepError, match="1141"):
        recover(bank, copy)
    assert persisted(copy) == {"event_scheduler": "OFF", "replica_parallel_workers": "32"}
    assert sql(copy, "SELECT @@partial_revokes, @@innodb_strict_mode") == [(0, 1)]
    recover(bank, copy, target={"skip": revoked})
    assert persisted(copy) == {"replica_parallel_workers": "3"}


@pytest.mark.variation
def test_an_empty_cluster_adopts_the_settings_and_one_in_use_keeps_its_own(bank, source, copy, capsys):
    bank.commit("SET GLOBAL div_precision_increment = 9, GLOBAL innodb_default_row_format = compact")
    bank.commit("SET GLOBAL log_bin_trust_function_creators = ON", FUNCTION)
    bank.commit("ALTER TABLE bank.t ADD third DOUBLE AS (CAST(n / 3 AS CHAR)) STORED")
    files = backup(bank)
    restore(files, copy)
    formats = "SELECT row_format FROM information_schema.innodb_tables WHERE name = 'bank/t'"
    assert_same(source, copy, "TABLE bank.t", formats, "SHOW CREATE FUNCTION bank.fee")
    assert persisted(copy)["div_precision_increment"] == "9"
    reset(copy)
    sql(copy, "CREATE SCHEMA other")
    restore(files, copy, only=["bank"])
    assert not persisted(copy) and "settings-differ" in capsys.readouterr().err


@pytest.mark.variation
def test_plugins_and_components_that_statements_need_are_installed(bank, source, copy):
    needed, idle = "'file://component_audit_api_message_emit'", "'file://component_log_sink_json'"
    plugins = {"mysql_no_login": "mysql_no_login.so", "simple_parser": "mypluglib.so", "rewriter": "rewriter.so"}
    try:
        bank.commit(f"INSTALL COMPONENT {idle}", f"INSTALL COMPONENT {needed}")
        bank.commit(*(f"INSTALL PLUGIN {name} SONAME '{library}'" for name, library in plugins.items()))
        bank.commit("CREATE USER owner IDENTIFIED WITH mysql_no_login", "GRANT SKIP_QUERY_REWRITE ON *.* TO owner")
        plan = read_plan(backup(bank))
        bank.commit("CREATE TABLE bank.notes (id INT PRIMARY KEY, t TEXT, FULLTEXT (t) WITH PARSER simple_parser)")
        with pytest.raises(Refused, match=r"mysql_no_login, privilege SKIP_QUERY_REWRITE.*INSTALL PLUGIN Rewriter"):
            prepare_cluster(Target(copy.address, ROOT, others=(copy.address,)), plan)
        prepare_cluster(Target(copy.address, ROOT, others=(copy.address,)), plan, accept_missing=True)
        assert recover(bank, copy).verdict == "complete"
        assert_same(source, copy, "SHOW CREATE USER owner", "SHOW GRANTS FOR owner", "SHOW CREATE TABLE bank.notes")
        assert sql(copy, "SELECT QUOTE(component_urn) FROM mysql.component") == [(needed,)]
    finally:
        for server in (source, copy):
            as_new(server)
            for name in [*(f"PLUGIN {name}" for name in plugins), f"COMPONENT {needed}", f"COMPONENT {idle}"]:
                with suppress(StepError):
                    sql(server, f"UNINSTALL {name}")


@pytest.mark.variation
def test_different_lower_case_table_names_is_refused_before_any_change(bank, copy, monkeypatch):
    folding = SourceSettings({"lower_case_table_names": "1", "div_precision_increment": "9"})
    for module in (dump, job):
        monkeypatch.setattr(module, "read_settings", lambda *_: folding)
    files = backup(bank)
    for attempt in (lambda: restore(files, copy), lambda: recover(bank, copy)):
        with pytest.raises(Refused, match=r"lower_case_table_names=1.*create=true"):
            attempt()
    assert not persisted(copy) and not {("bank",), ("tiphys",)} & set(sql(copy, "SHOW SCHEMAS"))
    assert restore(files, copy, only=["bank"]).rows == 1


@pytest.mark.variation
def test_prepared_xa_transactions_are_reported_with_statements_to_end_them(bank, copy, capsys):
    bank.back_up()
    xids = {"'move-1'": "UPDATE bank.t SET n = 5 WHERE id = 1", "X'27ff','b',7": "INSERT INTO bank.t VALUES (2, 2)"}
    for xid, change in xids.items():
        (last,) = bank.commit(f"XA START {xid}", change, f"XA END {xid}", f"XA PREPARE {xid}")
    bank.commit(*(f"XA COMMIT {xid}" for xid in xids))
    done = recover(bank, copy, target={"until_gtid": last})
    with session(copy.address, 3306, ROOT) as connection:
        server = read_server(connection, "copy-0")
        old = replace(server, prepared_xa=read_long_prepared(connection, seconds=0))
    choices = [choice.split(" or ") for choice in done.prepared_xa.split("; ")]
    sql(copy, choices[0][1], choices[1][0], "UPDATE bank.t SET n = n + 1")
    assert sql(copy, "TABLE bank.t") == [(1, 11), (2, 3)]
    assert "xa-transactions-prepared" in capsys.readouterr().err
    assert not judge_prepared([server]) and done.prepared_xa in judge_prepared([old])[0].run


@pytest.mark.variation
@pytest.mark.parametrize("way", ["restore", "recovery"])
def test_events_stay_disabled_on_request_and_keep_their_definitions(bank, source, copy, way):
    name = "bank.`it's ON COMPLETION PRESERVE ENABLE`"
    bank.commit(
        "CREATE USER janitor",
        "GRANT ALL ON bank.* TO janitor",
        "SET NAMES latin1 COLLATE latin1_bin, sql_mode = 'ANSI_QUOTES'",
        f"CREATE DEFINER = janitor EVENT {name} ON SCHEDULE EVERY 1 SECOND"
        " DO DELETE FROM bank.t WHERE @@server_id = 7 AND 'x' <> ' ON COMPLETION PRESERVE ENABLE'",
    )
    bank.commit("CREATE EVENT bank.paused ON SCHEDULE EVERY 1 SECOND DISABLE DO DO 0")
    files, expected = backup(bank), name.replace("`", "")
    if way == "restore":
        done = restore(files, copy, keep_events_disabled=True)
    else:
        bank.commit("CREATE EVENT bank.later ON SCHEDULE EVERY 1 DAY DO DO 0")
        done, expected = recover(bank, copy, keep_events_disabled=True), f"{expected},bank.later"
    assert done.disabled_events == expected
    assert not sql(copy, "SELECT 1 FROM information_schema.events WHERE status = 'ENABLED' OR last_executed")
    columns = "definer, sql_mode, collation_connection, event_definition"
    assert_same(source, copy, f"SELECT {columns} FROM information_schema.events WHERE event_name LIKE 'it%'")
    assert sql(copy, "TABLE bank.t") == [(1, 10)]
    sql(copy, f"ALTER DEFINER = janitor EVENT {name} ENABLE")
    eventually(lambda: not sql(copy, "TABLE bank.t"))


@pytest.mark.variation
def test_the_scheduler_stays_off_if_the_server_restarts_during_a_recovery(bank, copy, monkeypatch):
    def crash(*_):
        sql(copy, "FLUSH ENGINE LOGS")
        copy.kill()
        raise Temporary("the server is gone")

    bank.back_up()
    bank.commit("UPDATE bank.t SET n = 11")
    with monkeypatch.context() as patch, pytest.raises(Temporary):
        patch.setattr(conflicts, "replay", crash)
        recover(bank, copy)
    copy.start()
    copy.wait()
    assert sql(copy, "SELECT @@event_scheduler") == [("OFF",)]
    recover(bank, copy)
    assert sql(copy, "SELECT n, @@event_scheduler FROM bank.t") == [(11, "ON")] and not persisted(copy)


@pytest.mark.soak
def test_secondaries_stay_in_group_if_source_had_lenient_settings(bank, tmp_path, monkeypatch):
    monkeypatch.setattr("tests.help.mysql.group.GROUP", "8a94f357-aab4-11df-86ab-c80aa9420001")
    bank.back_up()
    bank.commit("SET GLOBAL log_bin_trust_function_creators = ON", FUNCTION, "SET innodb_strict_mode = OFF", WIDE)
    with mysql_group(tmp_path, [test_address(96, 64), test_address(96, 65)]) as (primary, secondary):
        others = (secondary.address,)
        for server in (primary, secondary):
            # The secondary's applier keeps using `innodb_strict_mode=ON` until Group Replication is restarted.
            sql(server, "SET GLOBAL innodb_strict_mode = OFF")
        with pytest.raises(StepError, match=r"innodb_strict_mode=OFF.*rolling-restart"):
            recover(bank, primary, others=others)
        sql(secondary, "STOP GROUP_REPLICATION")
        secondary.join()
        assert recover(bank, primary, others=others).verdict == "complete"
        assert sql(secondary, "SELECT bank.fee(), COUNT(*), @@log_bin_trust_function_creators FROM bank.wide") == [
            (3, 0, 0)
        ]


def test_persisted_settings_are_recorded_without_secrets(copy):
    sql(copy, "SET PERSIST_ONLY time_zone = '+09:00', init_connect = 'SET @key = 42', server_id = 7")
    with session(copy.address, 3306, ROOT) as connection:
        settings = read_settings(connection)
    assert settings.persisted == {"init_connect": None, "time_zone": "+09:00"}
    assert SourceSettings.parse(settings.to_json()) == settings
    assert SourceSettings.parse({"persisted": {"ldap_bind_root_pwd": "x1"}}).persisted == {"ldap_bind_root_pwd": None}


@pytest.mark.variation
def test_empty_cluster_runs_no_events_if_the_source_ran_none(bank, source, copy):
    sql(source, "SET PERSIST event_scheduler = OFF")
    bank.commit("CREATE EVENT bank.tick ON SCHEDULE EVERY 1 SECOND DO UPDATE bank.t SET n = n + 1")
    bank.back_up()
    recover(bank, copy)
    assert sql(copy, "SELECT n, @@event_scheduler FROM bank.t") == [(10, "OFF")]


def test_generated_passwords_satisfy_the_strong_policy(copy, tmp_path):
    passwords = [generate() for generate in (new_password, generated_password) for _ in range(100)]
    words = {word.lower() for password in passwords for word in re.findall(r"[A-Za-z]{4}", password)}
    (tmp_path / "words").write_text("\n".join([*words, "password", ""]))
    with session(copy.address, 3306, ROOT) as connection:
        query(connection, "INSTALL COMPONENT 'file://component_validate_password'")
        try:
            query(connection, "SET GLOBAL validate_password.dictionary_file = %s", [str(tmp_path / "words")])
            query(connection, "SET GLOBAL validate_password.policy = STRONG")
            query(connection, create_admin_statements("clerk")[0])
            strengths = {query(connection, "SELECT VALIDATE_PASSWORD_STRENGTH(%s)", [each])[0][0] for each in passwords}
        finally:
            query(connection, "UNINSTALL COMPONENT 'file://component_validate_password'")
    assert strengths == {100}
