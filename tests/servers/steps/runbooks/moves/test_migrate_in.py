"""Tests of migrate-in with a real source and a group of one."""

import re
import shlex
import subprocess
import threading
from contextlib import ExitStack

import pytest

from steps.backups.dumping import dump
from steps.backups.dumping.watchdog import SnapshotLost
from steps.clients.mysql import driver
from steps.clients.mysql.connection import query, session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.facts.values import Volume
from steps.cluster.state.move_channel import FOR_CHANNEL
from steps.core import advice
from steps.core.errors import BadParameters, Refused, StepError
from steps.core.registry import steps_of
from steps.migration.ending import maintain
from steps.migration.source import Schemas, SourceServer
from steps.runbooks.migrate_in import preflight, step
from tests.help.mysql.group import ROOT
from tests.help.mysql.login import login_as
from tests.help.mysql.moving_shop import open_shop, repeating, restart, source_server, sql
from tests.help.mysql.tls import issued, write_files
from tests.help.programs.needed_programs import require
from tests.help.runbooks.move_cures import run_printed
from tests.help.runbooks.moves import call, can_write, compare, follow, kill_after, migrate, switch
from tests.help.suite.selection import soak_but
from tests.help.waiting import eventually

PHASES = [
    "steps.backups.dumping.dump._write_definitions",
    "steps.backups.scratch.dump.write_dump",
    "steps.backups.loading.tables.load_rows",
    "steps.runbooks.migrate_in.copy.on_primary",
    "steps.migration.accounts._run",
    "steps.migration.channel.Channel.prove_position",
    "steps.migration.channel.Channel.create",
]


def schemas(server):
    return [name for (name,) in sql(server, "SHOW DATABASES") if Schemas().schema(name)]


@pytest.mark.variation
def test_preflight_lists_all_obstacles_and_its_statements_remove_them(sides):
    sql(
        sides.source,
        "CREATE TABLE shop.`key``less` (n CHAR(9) NOT NULL, UNIQUE (n(3)))",
        "CREATE TABLE shop.old (n INT PRIMARY KEY) ENGINE = MyISAM",
        "REVOKE EVENT, PROCESS, REPLICATION CLIENT ON *.* FROM mover",
        "ALTER USER app IDENTIFIED BY 'new' RETAIN CURRENT PASSWORD",
        "SET GLOBAL binlog_format = MIXED, GLOBAL binlog_expire_logs_seconds = 600",
    )
    sql(sides.target, "CREATE DATABASE other")
    before = [sql(each, "SHOW BINARY LOGS") for each in (sides.source, sides.target)]
    with pytest.raises(Refused, match="already has data in other") as refused:
        migrate()
    assert before == [sql(each, "SHOW BINARY LOGS") for each in (sides.source, sides.target)] and not sides.move
    assert [run_printed(each.manual, sides.source, None) for each in refused.value.advice] == [True] * 6
    sql(sides.target, "DROP DATABASE other")
    assert migrate(dry_run=True).verdict == "planned" and not sides.move
    assert follow(*advice.take_offered()).verdict == "following"
    assert "equal the source" in follow(*advice.take_offered()).summary


@pytest.mark.variation
@pytest.mark.parametrize(
    ("variables", "obstacle"),
    [
        ({"version": "11.8.3-MariaDB"}, "cannot follow MariaDB"),
        ({"version": "99.1.0", "lower_case_table_names": "1"}, "upgrade the cluster.*lower_case_table_names=1"),
        ({"log_bin": "OFF", "gtid_mode": "ON_PERMISSIVE", "server_id": "100"}, "log_bin.*gtid_mode.*server_id 100"),
    ],
)
def test_incompatible_variables_are_obstacles(sides, monkeypatch, variables, obstacle):
    def changed(connection, statement):
        is_changed = statement == "SHOW GLOBAL VARIABLES" and connection.user == "mover"
        return query(connection, statement) + is_changed * list(variables.items())

    monkeypatch.setattr(preflight, "query", changed)
    with pytest.raises(Refused, match=obstacle) as refused:
        migrate(dry_run=True)
    assert refused.value.outputs.verdict == "refused"


@pytest.mark.soak
def test_obstacles_of_an_old_managed_server(sides, tmp_path):
    with source_server(tmp_path / "old", f"{sides.source.address}9", "8.0.33") as old:
        open_shop(old)
        sql(
            old,
            "ALTER USER app IDENTIFIED WITH mysql_native_password BY 'x'",
            "CREATE TABLE mysql.rds_configuration (name TEXT, value TEXT)",
            "INSERT mysql.rds_configuration VALUES ('binlog retention hours', NULL)",
            *("SET GLOBAL partial_revokes = ON", "REVOKE TRIGGER ON shop.* FROM mover"),
        )
        sides.set_secret(host=old.address)
        with pytest.raises(Refused, match=r"REVOKE hides.*retention hours', 24.*mysql_native_password") as refused:
            migrate()
        grant, alter = re.findall(r"GRANT [^;]*|ALTER USER .* BY", str(refused.value))
        sql(old, grant, f"{alter} 'x'", "UPDATE mysql.rds_configuration SET value = 24")
        assert migrate(dry_run=True).verdict == "planned"


def test_snapshot_needs_no_gap_as_long_as_a_round_trip(sides, monkeypatch):
    def distant(connection, *arguments, send=driver.Connection.cmd_query, **options):
        if connection.user == "mover":
            with lock:
                send(writer, "INSERT shop.fixed () VALUES ()")
        return send(connection, *arguments, **options)

    lock = threading.Lock()
    with session(sides.source.address, 3306, ROOT) as writer, monkeypatch.context() as patch:
        patch.setattr(driver.Connection, "cmd_query", distant)
        with SourceServer.read(sides.kube, "old").snapshot(Schemas(), 1) as taken:
            assert query(taken.readers[0], "SELECT COUNT(*) > 10 FROM shop.fixed") == [(1,)]


@pytest.mark.variation
def test_bad_input_is_explained(sides, monkeypatch):
    for parameters, error, text in [
        ({"source": "missing"}, BadParameters, "Secret missing does not exist"),
        ({"source": ""}, BadParameters, "Set source"),
        ({"pause": True, "abandon": True}, BadParameters, "only one"),
        ({"pause": True}, Refused, "nothing to pause"),
        ({"exclude": "shpo"}, Refused, "no schema matches shpo.*shop"),
    ]:
        with pytest.raises(error, match=text):
            migrate(**parameters)
    for values, text in [
        ({"port": "x"}, "a number"),
        ({"password": "x"}, "Correct Secret old"),
        ({"ca.crt": "x"}, "PEM"),
    ]:
        sides.set_secret(**values)
        with pytest.raises((BadParameters, Refused), match=text):
            migrate()
    with pytest.raises(Refused, match="does not follow a server"):
        compare()
    sides.set_secret(password="x" * 33 + "\n", port=" 3306\n")
    sql(sides.source, f"ALTER USER mover IDENTIFIED BY '{'x' * 33}'")
    monkeypatch.setattr(step, "read_volumes", lambda *_: [Volume("demo-0", "", 2**30, 2**30 - 1000)])
    with pytest.raises(Refused, match=r"at most 32 bytes.*free space") as refused:
        migrate()
    assert refused.value.advice[0].runbook == "resize-storage"
    sql(sides.source, "REVOKE ALL, GRANT OPTION FROM mover")
    with pytest.raises(Refused, match="GRANT SELECT, SHOW VIEW"):
        migrate()
    assert not sides.move


@pytest.mark.variation
@pytest.mark.parametrize("gtids", [False, True])
def test_position_of_a_snapshot_is_exact_under_concurrent_commits(sides, gtids, request):
    open_shop(sides.source, gtids=gtids)
    # Each commit is now in the binary log for 10 ms before it becomes visible.
    sql(sides.source, "FLUSH BINARY LOGS", "SET GLOBAL binlog_group_commit_sync_delay = 10000")
    request.addfinalizer(lambda: sql(sides.source, "SET GLOBAL binlog_group_commit_sync_delay = 0"))
    source, seen = SourceServer.read(sides.kube, "old"), []
    with ExitStack() as stack:
        for _ in range(3):
            writer = stack.enter_context(session(source.host, 3306, ROOT))
            stack.enter_context(repeating(lambda w=writer: query(w, "INSERT INTO shop.fixed () VALUES ()"), 0.015))
        for _ in range(20):
            with source.snapshot(Schemas(), 2) as taken:
                counts = {query(reader, "SELECT COUNT(*) - 2 FROM shop.fixed")[0][0] for reader in taken.readers}
                seen.append((taken.binlog_position, counts))
    commits = [row[4] for row in sql(sides.source, f"SHOW BINLOG EVENTS IN '{taken.binlog_file}'") if row[2] == "Xid"]
    assert len(commits) > 20 and seen == [(at, {sum(end <= at for end in commits)}) for at, _ in seen]
    with source.snapshot(Schemas(), 1) as taken, pytest.raises(SnapshotLost):
        sql(sides.source, "ALTER TABLE shop.fixed ADD KEY (value)")
        taken.unlock()


@pytest.mark.variation
@pytest.mark.parametrize("phase", soak_but(PHASES[2:3], PHASES))
def test_killed_step_is_continued(sides, phase):
    with sides.ledger() as ledger:
        kill_after(phase, migrate)
        assert not can_write(sides.target)
        assert follow(sides.move.advice("")).verdict == "following"
        switch()
        ledger.wait(on_cluster=True)
    ledger.check(sides.members)
    sides.assert_clean()


@pytest.mark.variation
@pytest.mark.parametrize("gtids", soak_but([True], [False, True]))
def test_stopped_or_lost_channel_is_continued_only_at_a_proved_position(sides, gtids):
    open_shop(sides.source, gtids=gtids)
    with sides.ledger(rate=50) as ledger:
        migrate()
        for statements in (["STOP REPLICA"], ["STOP REPLICA", "RESET REPLICA ALL"]):
            sql(sides.source, "FLUSH BINARY LOGS")
            file = sql(sides.source, "SHOW BINARY LOGS")[-1][0]
            eventually(
                lambda file=file: maintain(ClusterHandle(sides.kube, "demo")) or sides.move.file == file, "a checkpoint"
            )
            sql(sides.source, f"PURGE BINARY LOGS TO '{file}'")
            ledger.wait()
            sql(sides.target, *(f"{each} {FOR_CHANNEL}" for each in statements))
            with pytest.raises(Refused, match="does not follow its source"):
                compare()
            assert follow(sides.finding().advice[0]).verdict == "following" and compare()
        migrate(pause=True)
        sql(sides.source, "FLUSH BINARY LOGS")
        purge = f"PURGE BINARY LOGS TO '{sql(sides.source, 'SHOW BINARY LOGS')[-1][0]}'"
        eventually(lambda: len(sql(sides.source, purge, "SHOW BINARY LOGS")) == 1, "the purge")
        with pytest.raises(Refused, match="cannot be proved, because the source no longer has") as refused:
            migrate()
        assert follow(*refused.value.advice).verdict == "following" and compare()


def test_schema_that_a_user_creates_after_a_failed_dump_is_not_dropped(sides):
    kill_after(PHASES[0], migrate)
    sql(sides.target, "CREATE DATABASE shop")
    with pytest.raises(Refused, match="already has data in shop"):
        migrate()
    assert migrate(abandon=True) and schemas(sides.target) == ["shop"]


@pytest.mark.variation
def test_ddl_during_the_dump_repeats_it_and_is_applied_once(sides, monkeypatch):
    changes = ["ALTER TABLE shop.fixed ADD more INT", "DROP VIEW shop.total", "RENAME TABLE shop.fixed TO shop.renamed"]
    base_names = dump._base_names
    monkeypatch.setattr(
        dump, "_base_names", lambda found: (changes and sql(sides.source, changes.pop(0))) or base_names(found)
    )
    assert migrate().verdict == "following" and not changes and compare()


@pytest.mark.variation
def test_transaction_above_the_limit_is_applied_after_the_advised_setting(sides):
    migrate()
    sql(sides.target, "SET GLOBAL group_replication_transaction_size_limit = 50000")
    sql(sides.source, "INSERT shop.carts SET id = 1, doc = JSON_ARRAY(REPEAT('x', 99000))")
    with pytest.raises(StepError, match="error 3100") as failed:
        migrate()
    setting, again, _ = failed.value.advice
    sql(sides.target, f"SET GLOBAL {setting.parameters['settings']}")
    assert follow(again) and "3 rows" in compare().summary


@pytest.mark.variation
def test_broken_channel_names_the_error_and_other_schemas_need_a_new_start(sides):
    migrate()
    sql(sides.source, "CREATE DATABASE new", "CREATE TABLE new.keyless (n INT)", "INSERT INTO new.keyless VALUES (1)")
    eventually(lambda: "has stopped (error " in sides.finding().seen, "the applier to stop")
    with pytest.raises(StepError, match="Table keyless does not have any PRIMARY KEY") as failed:
        follow(sides.finding().advice[0])
    assert [each.parameters["start-over"] for each in failed.value.advice] == ["true"]
    with pytest.raises(Refused, match="other schemas") as refused:
        migrate(exclude="new")
    follow(*refused.value.advice)
    assert schemas(sides.target) == ["shop"] and compare(accept="staying-schemas")


@pytest.mark.variation
@pytest.mark.parametrize(
    "selection", [{"include": "`shop`, t_*"}, {"exclude": "tx?,*er"}, {"include": "*", "exclude": "tx?,*er"}]
)
def test_selected_schemas_are_followed_even_if_they_are_new(sides, selection):
    def create(*names):
        for name in names:
            table = f"{name}.t"
            sql(sides.source, f"CREATE SCHEMA {name}", f"CREATE TABLE {table} (n INT KEY)", f"INSERT {table} SET n = 1")
            sql(
                sides.source,
                f"USE {name}",
                "CREATE PROCEDURE p () DO 1",
                "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DO 1",
            )

    create("t_1", "tx1", "other")
    migrate(**selection)
    create("t_2", "tx2")
    sql(
        sides.source,
        "USE other",
        "ALTER TABLE shop.fixed ADD more INT",
        "ALTER USER app ACCOUNT UNLOCK",
        "DROP EVENT e",
    )
    migrate()
    assert compare(accept="staying-schemas") and not can_write(sides.target)
    switch(accept="staying-schemas")
    assert schemas(sides.target) == ["shop", "t_1", "t_2"] and sql(sides.target, "TABLE t_2.t") == [(1,)]


@pytest.mark.variation
def test_accounts_arrive_with_their_changes_and_own_accounts_stay(sides):
    own, odd = login_as("own", "of-the-target"), login_as("o'd`d% é", "odd")
    name = "`o'd``d% é`"
    sql(sides.target, f"CREATE USER own IDENTIFIED BY '{own.password}'", "GRANT ALL ON shop.* TO own")
    sql(
        sides.source,
        "CREATE USER own, gone, rdsadmin, operator, xtrabackup, ''@localhost",
        "CREATE USER dormant ACCOUNT LOCK COMMENT 'no  ACCOUNT UNLOCK'",
        f"CREATE USER {name} IDENTIFIED BY 'odd' WITH MAX_USER_CONNECTIONS 9",
        f"GRANT ALL ON shop.fixed TO {name}",
        "CREATE DEFINER = mover VIEW shop.by_mover AS SELECT id FROM shop.fixed",
        *("CREATE TABLE shop.dropped (n INT KEY)", "GRANT SELECT, UPDATE (n) ON shop.dropped TO app"),
        "DROP TABLE shop.dropped",
    )
    summary = " ".join(migrate().summary.split())
    assert (
        "left out: @localhost, operator@%, rdsadmin@%, xtrabackup@%" in summary and "its own: own@%, root@%" in summary
    )
    sql(sides.source, "DROP USER gone", "REVOKE DROP ON shop.* FROM writer", "ALTER USER own IDENTIFIED BY 'x'")
    sql(sides.source, "SET PASSWORD FOR own = 'y'", "RENAME USER own TO renamed")
    sql(sides.target, "CREATE USER later")
    approved = compare(dry_run=False)
    assert not can_write(sides.target, own) and not can_write(sides.target, odd)
    switch(compared=approved.compared)
    assert can_write(sides.target) and can_write(sides.target, own) and can_write(sides.target, odd)
    for account in (name, "writer", "dormant", "renamed"):
        for show in (f"SHOW CREATE USER {account}", f"SHOW GRANTS FOR {account}"):
            assert sql(sides.target, show) == sql(sides.source, show)
    assert sql(sides.target, "SELECT CAST(user AS CHAR) FROM mysql.user WHERE user IN ('gone', 'later')") == [
        ("later",)
    ]
    mover = "SELECT account_locked, authentication_string FROM mysql.user WHERE user = 'mover'"
    assert not set(*sql(sides.target, mover)) & set(*sql(sides.source, mover)) and sql(
        sides.target, "TABLE shop.by_mover"
    )


@pytest.mark.variation
def test_copy_without_following_and_abandoned_moves_leave_nothing_behind(sides, bucket):
    kill_after(PHASES[2], migrate)
    assert sql(sides.target, "SELECT @@binlog_transaction_dependency_history_size")[0][0] < 30_000
    assert migrate(abandon=True).verdict == "abandoned" and not bucket.keys("")
    sides.assert_clean()
    with pytest.raises(Refused, match="already has data in shop"):
        migrate(start_over=True)
    sql(sides.target, "DROP DATABASE shop")
    assert "Disabled events: shop.daily" in migrate(follow=False, workflow="once").summary and can_write(sides.target)
    assert migrate(follow=False, workflow="once").verdict == "copied"
    sides.reset()
    migrate()
    sides.kube.delete("secrets", "old")
    assert migrate(abandon=True).verdict == "abandoned" and can_write(sides.target) and not sides.move
    sides.assert_clean()


@pytest.mark.variation
def test_runbooks_that_would_disturb_the_move_refuse(sides):
    migrate()
    for runbook, parameters in {
        "create-database": {"database": "x"},
        "load-sample-data": {},
        "recover-table": {"tables": "shop.fixed", "until": "latest"},
        "undo-transaction": {"gtid": f"{sides.move.id}:1"},
        "scale-cluster": {"servers": 3, "dry_run": True},
        "rolling-restart": {"allow_outage": True, "dry_run": True},
    }.items():
        first = steps_of(runbook)[0]
        with pytest.raises(Refused, match="is moving in") as refused:
            call(first, **parameters)
    assert follow(refused.value.advice[0]).verdict == "paused"
    (resume,) = advice.take_offered()
    assert "Dry run" in str(call(first, **parameters))
    assert follow(resume).verdict == "following"


@pytest.mark.variation
def test_certificate_and_name_are_verified_by_the_step_and_by_the_channel(sides, tmp_path):
    def present(address):
        """Give the source a new self-signed certificate, and return it."""
        certificate, key = tmp_path / "tls.crt", tmp_path / "tls.key"
        command = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=source -addext subjectAltName=IP:{address}"
        subprocess.run([*command.split(), "-out", certificate, "-keyout", key], check=True, capture_output=True)
        files = f"ssl_ca = '{certificate}', GLOBAL ssl_cert = '{certificate}', GLOBAL ssl_key = '{key}'"
        sql(sides.source, f"SET GLOBAL {files}", "ALTER INSTANCE RELOAD TLS")
        return certificate.read_text()

    sides.set_secret(**{"ca.crt": present("127.0.0.2")})
    with pytest.raises(Refused, match=r"mismatch.*ca.crt in Secret old"):
        migrate()
    authority = present(sides.source.address)
    with pytest.raises(Refused, match="cannot be verified"):
        migrate()
    sides.set_secret(**{"ca.crt": authority})
    assert migrate().verdict == "following"
    restart(sides.source)  # It now has its original certificate.
    eventually(lambda: "cannot connect (error 2026)" in sides.finding().seen, "the channel to reject it")


@pytest.mark.variation
def test_source_without_tls_is_refused(sides, request):
    request.addfinalizer(lambda: restart(sides.source))
    sql(sides.source, "SET GLOBAL tls_version = ''", "ALTER INSTANCE RELOAD TLS NO ROLLBACK ON ERROR")
    with pytest.raises(Refused, match="offers no TLS"):
        migrate(dry_run=True)


@pytest.mark.variation
def test_printed_fingerprint_is_verified_by_the_step_and_its_ca_by_the_channel(sides, tmp_path, request):
    def present(keys):
        files = "ssl_ca = '{}', GLOBAL ssl_cert = '{}', GLOBAL ssl_key = '{}'".format(*write_files(tmp_path, keys))
        sql(sides.source, f"SET GLOBAL {files}", "ALTER INSTANCE RELOAD TLS")

    request.addfinalizer(lambda: restart(sides.source))
    present(issued())
    # The password is wrong, so the error would be about the login if one were attempted.
    for fingerprint, problem in (("ab" * 32, "has another fingerprint"), ("", "has neither ca.crt nor fingerprint")):
        sides.set_secret(fingerprint=fingerprint, password="wrong")
        with pytest.raises(Refused, match=problem) as refused:
            migrate()
    openssl, patch = re.search("`(openssl .*)`.*(kubectl .*')", str(refused.value)).groups()
    (tmp_path / "server-cert.pem").write_text(issued()["tls.crt"])
    printed = subprocess.run(openssl.split(), cwd=tmp_path, check=True, capture_output=True, text=True).stdout
    assert printed.partition("=")[2].strip() in patch
    sides.set_secret(fingerprint="")
    subprocess.run([require("kubectl"), *shlex.split(patch)[1:]], check=True)
    migrate(dry_run=True)

    sides.set_secret(fingerprint=printed)
    assert migrate().verdict == "following"
    restart(sides.source)  # It now has its original certificate, from another CA.
    eventually(lambda: "cannot connect (error 2026)" in sides.finding().seen, "the channel to reject it")


@pytest.mark.variation
def test_typed_json_and_a_read_only_schema_survive_start_over_and_cut_over(sides):
    document = "JSON_OBJECT('price', 19.90, 'at', TIMESTAMP'2026-01-02 03:04:05', 'x', 405.40353712197725e0)"
    sql(
        sides.source,
        "CREATE SCHEMA trail",
        "CREATE TABLE trail.log (id INT PRIMARY KEY, doc JSON)",
        f"INSERT INTO trail.log VALUES (1, {document}), (2, JSON_ARRAY(CAST(123456.78 AS DECIMAL(8,2))))",
        "CREATE EVENT trail.e ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' DO DO 0",
        "ALTER SCHEMA trail READ ONLY = 1",
    )
    try:
        migrate()
        sql(sides.target, "ALTER SCHEMA trail READ ONLY = 0", "REPLACE INTO trail.log VALUES (2, '[123456.78]')")
        sql(sides.target, "ALTER SCHEMA trail READ ONLY = 1")
        with pytest.raises(Refused, match="table .*log"):
            compare(dry_run=True)
        migrate(start_over=True, workflow="again")
        switch()
        state = "SELECT options, status FROM information_schema.schemata_extensions, information_schema.events"
        chosen = "WHERE schema_name = 'trail' AND event_schema = 'trail'"
        assert sql(sides.target, f"{state} {chosen}") == [("READ ONLY=1", "ENABLED")]
        rows = "SELECT doc, JSON_TYPE(doc->'$.at') FROM trail.log"
        assert sql(sides.target, rows) == sql(sides.source, rows)
    finally:
        sql(sides.source, "SET GLOBAL read_only = OFF", "ALTER SCHEMA trail READ ONLY = 0", "DROP SCHEMA trail")
