"""Tests of `import-sql` with a real group and a real bucket."""

import os
import shlex
from types import SimpleNamespace

import mysql.connector
import pytest

from steps.backups.encryption import Key, Keyring
from steps.backups.loading.rows import Target
from steps.backups.restoring.unfinished import read_unfinished
from steps.backups.swap import replace as swap
from steps.backups.swap.rename import Swap
from steps.clients.mysql.connection import query, session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused, StepError, Temporary
from steps.runbooks.restore.abandon import abandon_restores
from steps.sql_import import load, rows, staging, statements
from steps.sql_import.reading import programs
from steps.sql_import.reading.decoding import decoded
from steps.sql_import.stored_file import StoredFile, upload_file
from tests.help.killing import Killed
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, mysql_group
from tests.help.runbooks.import_sql import DUMP_OPTIONS, SHOP, contents, import_text, run_client
from tests.help.runbooks.import_sql import sql as sql  # Imported as a pytest fixture.
from tests.help.waiting import eventually

TABLE = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT);\n"


@pytest.mark.parametrize(
    "options",
    [
        ("--databases", "shop"),
        pytest.param(("--all-databases",), marks=pytest.mark.soak),
        pytest.param(
            ("--set-gtid-purged=OFF", "--skip-extended-insert", "--hex-blob", "-B", "shop"), marks=pytest.mark.soak
        ),
    ],
)
def test_mysqldump_output_reaches_all_members_and_replaces_on_request(group, bucket, sql, options):
    host = group[0].address
    run_client("mysql", host, input=SHOP.encode())
    source, dump = contents(host, "shop"), run_client("mysqldump", host, *DUMP_OPTIONS, *options)
    sql("DROP DATABASE shop")

    result = import_text(bucket, group, dump)

    assert (result.missing, result.aside) == ([], [])
    assert [contents(server.address, "shop") for server in group] == [source] * 3
    assert dict(sql("SELECT event_name, status FROM information_schema.events")) == {
        "tidy": "ENABLED",
        "paused": "DISABLED",
    }
    sql("UPDATE shop.audit SET note = 'newer'")
    with pytest.raises(Refused, match=r"already has shop\.a"):
        import_text(bucket, group, dump)

    result = import_text(bucket, group, dump, replace=True)

    assert not result.missing and contents(group[2].address, "shop") == source
    grants = "SELECT user, db, routine_name FROM mysql.procs_priv"
    with session(group[2].address, 3306, ROOT) as secondary:
        assert query(secondary, grants) == sql(grants)
    assert sql(f"SELECT DISTINCT note FROM {result.aside[0]}.audit") == [("newer",)]


@pytest.mark.variation
def test_other_objects_of_an_existing_schema_are_kept(group, bucket, sql):
    run_client("mysql", group[0].address, input=SHOP.encode())
    before = contents(group[0].address, "shop")
    text = """SET foreign_key_checks = 0;
        CREATE TABLE shop.child (id INT PRIMARY KEY, CONSTRAINT c FOREIGN KEY (id) REFERENCES types (id));
        INSERT INTO shop.child VALUES (5); create view joined as select id from child join shop.types using (id);"""

    assert import_text(bucket, group, text, schema="shop", dry_run=True).found.objects
    assert contents(group[0].address, "shop") == before
    result = import_text(bucket, group, text, schema="shop")

    after = contents(group[0].address, "shop")
    assert "REFERENCES `types`" in after.pop("child")[0] and after.pop("joined")[1] == [(5,)]
    assert after == before and not result.aside


def test_rejected_row_changes_nothing_and_is_not_quoted(group, bucket, sql):
    with pytest.raises(StepError, match=r"line 3 .*Duplicate entry") as raised:
        import_text(bucket, group, TABLE + "INSERT INTO t VALUES (4711, 1);\n" * 2, schema="shop")
    assert "4711" not in str(raised.value) and not sql("SHOW DATABASES LIKE 'shop%'")


def test_statement_that_misses_the_staging_schema_cannot_change_live_rows(group, bucket, sql, monkeypatch):
    import_text(bucket, group[:1], TABLE, schema="shop")
    monkeypatch.setattr(statements, "redirected", lambda action, *_rest: action.sql)
    with pytest.raises(StepError, match="denied"):
        import_text(bucket, group, TABLE + "INSERT INTO shop.t VALUES (1, 1);", schema="shop", replace=True)
    assert not sql("SELECT * FROM shop.t")


@pytest.mark.variation
def test_statement_hidden_after_a_procedure_is_not_run(group, bucket, sql, monkeypatch):
    import_text(bucket, group[:1], TABLE, schema="shop")
    monkeypatch.setattr(programs, "has_second_statement", lambda _words: False)
    with pytest.raises(StepError, match="rejected line 2"):
        import_text(bucket, group, "DELIMITER $$\nCREATE PROCEDURE p() DO 1; DROP TABLE shop.t$$\n", schema="shop2")
    assert sql("SHOW TABLES FROM shop") == [("t",)]


def test_rows_keep_their_order_if_it_matters(group, bucket, sql, monkeypatch):
    monkeypatch.setattr(rows, "TRANSACTION_BYTES", 1)
    numbers = range(1, 41)
    text = TABLE + "".join(f"INSERT INTO t (n) VALUES ({n});\n" for n in numbers)
    text += TABLE.replace(" t ", " u ") + "".join(f"INSERT INTO u VALUES ({n}, 0);\n" for n in numbers)
    text += "".join(f"REPLACE INTO u VALUES (40, {n});\n" for n in numbers)
    import_text(bucket, group, text, schema="shop")
    assert sql("SELECT * FROM shop.t ORDER BY 1") == [(n, n) for n in numbers]
    assert sql("SELECT COUNT(*), SUM(n) FROM shop.u") == [(40, 40)]


@pytest.mark.soak
def test_old_dump_of_two_schemas_is_adapted(group, bucket, sql, standalone):
    text = b"""SET NAMES latin1, sql_mode = ''; START TRANSACTION;
        CREATE DATABASE shop2 DEFAULT CHARACTER SET utf8; CREATE DATABASE shop; USE shop;
        CREATE TABLE shop2.late (id INT NOT NULL, name VARCHAR(2)) ENGINE=MyISAM;
        INSERT INTO shop2.late VALUES (1, '\xe9'), (2, 'too long');
        ALTER TABLE shop2.late ADD PRIMARY KEY (id), ENGINE=InnoDB;
        CREATE TABLE keyless (late INT); INSERT INTO keyless VALUES (2), (1);
        ALTER TABLE keyless ADD CONSTRAINT FOREIGN KEY (late) REFERENCES shop2.late (id);
        CREATE TABLE gone (id INT PRIMARY KEY);
        CREATE TRIGGER old BEFORE INSERT ON gone FOR EACH ROW SET NEW.id = 1; DROP TABLE gone;
        CREATE TRIGGER shop2.named BEFORE INSERT ON shop2.late FOR EACH ROW SET NEW.name = '\xe4';
        CREATE DEFINER = gone@localhost FUNCTION shop2.f() RETURNS INT RETURN 1;
        CREATE VIEW v AS SELECT CONCAT(name, '\xfc'), shop2.f() FROM shop2.late JOIN keyless ON id = late ORDER BY id;
        CREATE TABLE absent (n INT); CREATE VIEW broken AS SELECT * FROM absent; DROP TABLE absent; COMMIT;"""

    result = import_text(bucket, group, text, standalone, invisible_key=True)

    assert sql("SELECT * FROM shop.v") == [("éü", 1), ("toü", 1)]
    assert "REFERENCES `shop2`.`late`" in sql("SHOW CREATE TABLE shop.keyless")[0][1]
    assert "utf8mb3" in sql("SHOW CREATE DATABASE shop2")[0][1]
    assert sql("SELECT action_statement FROM information_schema.triggers WHERE trigger_schema LIKE 'shop%'") == [
        ("SET NEW.name = 'ä'",)
    ]
    assert ["shop.broken" in item for item in result.missing] == [True]
    assert "warning 1265" in result.notes[0]


@pytest.mark.soak
@pytest.mark.parametrize(
    ("module", "function"),
    [(load, "actions"), (rows, "query"), (Swap, "_rename"), (Swap, "_prepare"), (swap, "_finish")],
)
def test_killed_import_can_be_repeated(group, bucket, sql, monkeypatch, module, function):
    def kill(*_arguments):
        raise Killed

    text = TABLE + "INSERT INTO t VALUES (1, 2); CREATE VIEW v AS SELECT n FROM t;"
    text += "CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 9;"
    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(module, function, kill)
        patch.setattr(load, "_discard", kill)
        import_text(bucket, group, text, schema="shop")
    import_text(bucket, group, text, schema="shop")
    sql("INSERT INTO shop.t VALUES (2, 0)")
    assert sql("SELECT * FROM shop.v") == [(2,), (9,)] and sql("SHOW TABLES IN shop") == [("t",), ("v",)]


def test_unfinished_import_names_its_command_and_can_be_abandoned(group, bucket, sql, monkeypatch):
    def kill(*_arguments):
        raise Killed

    monkeypatch.setattr(rows, "query", kill)
    monkeypatch.setattr(load, "_discard", kill)
    with pytest.raises(Killed):
        import_text(bucket, group, TABLE + "INSERT INTO t VALUES (1, 2);", schema="`shop #é`", invisible_key=True)
    target, resource = Target(group[0].address, ROOT), Cluster(metadata={"name": "demo", "namespace": "db"})
    with target.session() as connection:
        (unfinished,) = read_unfinished(connection, resource)

    key = unfinished.parameters["file"]
    pairs = ("cluster=demo", f"file={key}", "schema=`shop #é`", "invisible-key=true")
    command = ["tiphys", "submit", "import-sql", "-n", "db", *(word for pair in pairs for word in ("-p", pair))]
    assert f"`{shlex.join(command)} --wait`" in unfinished.advice(resource) and bucket.get(key)
    assert unfinished.record.scope.schemas == {"shop #é"} and not unfinished.partial_data
    accounts = "SELECT 1 FROM mysql.user WHERE user LIKE 'tiphys%import'"
    assert sql(accounts)
    abandon_restores(
        ClusterHandle(SimpleNamespace(cluster=lambda _name: resource), "demo"), target, "latest", dry_run=False
    )
    assert not sql(accounts)


@pytest.mark.soak
@pytest.mark.timeout(900)
def test_import_is_repeated_on_the_new_primary_after_a_failover(bucket, tmp_path, monkeypatch):
    text = TABLE + "".join(f"INSERT INTO t VALUES ({n}, {n});\n" for n in range(1, 101))
    run = statements.StagingSession.run

    def ask(server, statement):
        with session(server.address, 3306, ROOT) as connection:
            return query(connection, statement)

    with mysql_group(tmp_path, [f"{own_subnet(98)}.{number}" for number in (21, 22, 23)]) as (old, *others):

        def run_or_kill(self, action):
            if action.line == 50:
                old.kill()
            return run(self, action)

        with monkeypatch.context() as patch, pytest.raises(Temporary):
            patch.setattr(rows, "TRANSACTION_BYTES", 1)
            patch.setattr(statements.StagingSession, "run", run_or_kill)
            import_text(bucket, [old, *others], text, schema="shop")
        (new,) = eventually(lambda: [each for each in others if ask(each, "SELECT @@super_read_only") == [(0,)]])
        assert ask(new, r"SHOW DATABASES LIKE 'tiphys\_%'")

        import_text(bucket, sorted(others, key=lambda each: each is not new), text, schema="shop")

        for server in others:
            assert ask(server, "SELECT COUNT(*), SUM(n) FROM shop.t") == [(100, 5050)]
            assert not ask(server, r"SHOW DATABASES LIKE 'tiphys\_%'")
            assert not ask(server, "SELECT 1 FROM mysql.user WHERE user LIKE 'tiphys%import'")


@pytest.mark.variation
def test_transaction_is_repeated_after_a_deadlock(group, bucket, sql, monkeypatch):
    redirected, deadlocks = statements.redirected, [mysql.connector.Error(errno=rows.DEADLOCK)]

    def fail_once(action, *rest):
        if action.line == 2 and deadlocks:
            raise deadlocks.pop()
        return redirected(action, *rest)

    monkeypatch.setattr(statements, "redirected", fail_once)
    import_text(bucket, group, TABLE + "INSERT INTO t VALUES (1, 2);", schema="shop")
    assert sql("SELECT * FROM shop.t") == [(1, 2)] and not deadlocks


@pytest.mark.variation
def test_binary_data_without_an_introducer_is_not_reported_as_changed(group, bucket, sql):
    text = b"""SET sql_mode = ''; CREATE TABLE t (id TINYINT PRIMARY KEY, b BLOB); INSERT INTO t VALUES (1, '\xff');
        CREATE TABLE u (id TINYINT PRIMARY KEY, b BLOB); INSERT INTO u VALUES (999, '\xff'), (1, '\xfe');"""
    notes = import_text(bucket, group, text, schema="shop").notes
    assert sql("SELECT HEX(b) FROM shop.t") == [("FF",)] and ["shop.u" in note for note in notes] == [True]


@pytest.mark.variation
def test_call_of_a_missing_function_is_noted(group, bucket, sql):
    (note,) = import_text(bucket, group, "CREATE PROCEDURE p() DO gone();", schema="shop").notes
    assert "lacks GONE(), so these fail when they run: procedure shop.p" in note


@pytest.mark.variation
def test_routine_keeps_the_collation_that_its_schema_had(group, bucket, sql):
    text = """CREATE DATABASE shop COLLATE utf8mb4_bin; ALTER DATABASE shop COLLATE latin1_bin;
        CREATE PROCEDURE shop.p(a TEXT) DO a; ALTER DATABASE shop COLLATE utf8mb4_bin;"""
    import_text(bucket, group, text)
    collations = "SELECT database_collation, default_collation_name FROM information_schema.routines"
    collations += " JOIN information_schema.schemata ON schema_name = routine_schema WHERE schema_name = 'shop'"
    assert sql(collations) == [("latin1_bin", "utf8mb4_bin")]


def test_upload_is_encrypted_and_a_copy_of_it_belongs_to_the_user(bucket):
    keyring, text = Keyring(Key(os.urandom(32))), b"-- " + os.urandom(300_000)
    key = upload_file(bucket, [text], keyring)
    assert text[1000:1020] not in bucket.get(key)
    bucket.put("imports/mine", bucket.get(key))
    bucket.put("imports/plain.sql", text)
    with pytest.raises(Refused, match="set accept=unencrypted"):
        StoredFile(bucket, "imports/plain.sql", keyring)
    accepting = Keyring(keyring.current, accepts_plain=True)
    files = [StoredFile(bucket, name, accepting) for name in (key, "imports/mine", "imports/plain.sql")]
    assert [b"".join(decoded(file.chunks("check"))) for file in files] == [text] * 3
    assert [file.is_upload for file in files] == [True, False, False]
    bucket.put("imports/plain.sql", b"-- changed")
    with pytest.raises(StepError, match="was replaced"):
        list(files[2].chunks("load"))


INDEXED = {
    "item": "CREATE TABLE item (id INT PRIMARY KEY, kind INT, at DATE DEFAULT '0000-00-00', code INT,"
    " UNIQUE KEY (code), KEY (kind), KEY `a b` (at DESC) COMMENT 'x,\\ny' INVISIBLE, KEY ((id + 1)),"
    " CONSTRAINT k FOREIGN KEY (kind) REFERENCES kind (id) ON DELETE CASCADE);\n",
    "kind": "CREATE TABLE kind (n INT PRIMARY KEY, id INT, name CHAR(9), UNIQUE KEY (id), KEY (name(3)));\n",
}
ROWS = {"item": "INSERT INTO item VALUES (1,7,NULL,3);\n", "kind": "INSERT INTO kind VALUES (1,7,'tool');\n"}


@pytest.mark.variation
@pytest.mark.parametrize(
    "parts",
    [
        [INDEXED["item"], ROWS["item"], INDEXED["kind"], ROWS["kind"]],
        [*INDEXED.values(), *ROWS.values()],
    ],
)
def test_deferred_indexes_and_foreign_keys_are_added_as_defined(group, bucket, sql, monkeypatch, parts):
    text = ("SET sql_mode = '', foreign_key_checks = 0;\n" + "".join(parts)).encode()
    sql("CREATE DATABASE shop")
    run_client("mysql", group[0].address, "shop", input=text)
    source, deferred = contents(group[0].address, "shop"), []
    sql("DROP DATABASE shop")
    monkeypatch.setattr(staging, "MIN_BYTES", 1)
    monkeypatch.setattr(staging, "log", lambda _, **fields: deferred.append(fields["indexes"]))

    import_text(bucket, group, text, schema="shop")

    assert deferred == [3, 1]
    assert [contents(server.address, "shop") for server in group] == [source] * 3


@pytest.mark.variation
def test_indexes_of_a_table_that_could_fill_tmpdir_are_not_deferred(group, bucket, sql, monkeypatch):
    monkeypatch.setattr(staging, "MIN_BYTES", 1)
    monkeypatch.setattr(staging, "MAX_BYTES", 9)
    monkeypatch.setattr(staging, "log", lambda *_, **__: pytest.fail("the index was deferred"))
    import_text(bucket, group, INDEXED["kind"] + ROWS["kind"], schema="shop")


def single_rows(*rows, table=TABLE):
    start = f"SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';\nCREATE DATABASE shop;\nUSE shop;\n{table}"
    return start + "".join(f"INSERT INTO t VALUES ({row});\n" for row in rows)


@pytest.fixture
def inserts(monkeypatch):
    """The INSERT statements that the import has sent."""
    sent, redirected = [], statements.redirected

    def record(action, *arguments):
        if action.sql.startswith(b"INSERT"):
            sent.append(action.sql)
        return redirected(action, *arguments)

    monkeypatch.setattr(statements, "redirected", record)
    return sent


def test_statements_with_one_row_share_a_request(group, bucket, sql, inserts):
    import_text(bucket, group, single_rows(*(f"{number}, {-number}" for number in range(1, 101))))
    assert sql("SELECT COUNT(*), SUM(id + n) FROM shop.t") == [(100, 0)] and len(inserts) == 1


@pytest.mark.variation
def test_generated_keys_are_those_of_single_statements(group, bucket, sql):
    text = single_rows("NULL, 1", "2, 2", *["NULL, 3"] * 10, "13, 4")
    import_text(bucket, group, text)
    imported = contents(group[0].address, "shop")
    sql("DROP DATABASE shop")
    run_client("mysql", group[0].address, input=text.encode())
    assert imported == contents(group[0].address, "shop")


@pytest.mark.parametrize("bad", ["20, NULL", pytest.param("1, 1", marks=pytest.mark.variation)])
def test_bad_row_among_single_rows_fails_with_its_line(group, bucket, sql, bad):
    table = "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL);\n"
    with pytest.raises(StepError, match="rejected line 14 of the file"):
        import_text(bucket, group, single_rows(*(f"{number}, 0" for number in range(1, 10)), bad, table=table))


def _tenants(count, parent="t0"):
    return "SET foreign_key_checks = 0;\n" + "".join(
        f"CREATE DATABASE shop{n}; USE shop{n};\n"
        "CREATE TABLE t0 (id INT PRIMARY KEY);\n"
        f"CREATE TABLE t1 (id INT PRIMARY KEY, CONSTRAINT up FOREIGN KEY (id) REFERENCES {parent} (id));\n"
        f"INSERT INTO t0 VALUES ({n}); INSERT INTO t1 VALUES ({n});\n"
        "CREATE TRIGGER doubled BEFORE INSERT ON t0 FOR EACH ROW SET NEW.id = 2 * NEW.id;\n"
        for n in range(count)
    )


@pytest.mark.variation
@pytest.mark.parametrize(("parent", "connections"), [("t0", 4), ("shop0.t0", 1)])
def test_schemas_get_their_tables_in_parallel_unless_they_are_linked(
    group, bucket, sql, monkeypatch, parent, connections
):
    creators, run = set(), statements.StagingSession.run

    def record(session, action):
        if action.sql.startswith(b"CREATE TABLE"):
            creators.add(session)
        return run(session, action)

    monkeypatch.setattr(statements.StagingSession, "run", record)

    result = import_text(bucket, group, _tenants(6, parent))

    assert (result.missing, result.needs, len(creators)) == ([], None, connections)
    for n in range(6):
        sql(f"INSERT INTO shop{n}.t0 VALUES (50)")
        assert sql(f"SELECT id FROM shop{n}.t0 UNION ALL SELECT id FROM shop{n}.t1") == [(n,), (100,), (n,)]
    assert sql("SELECT DISTINCT trigger_name FROM information_schema.triggers WHERE trigger_schema LIKE 'shop%'") == [
        ("doubled",)
    ]


@pytest.mark.variation
def test_rejected_table_without_rows_stops_the_import(group, bucket, sql):
    broken = "CREATE TABLE wide (id INT PRIMARY KEY, c CHAR(300));\n"
    with pytest.raises(StepError, match="line 17 .*wide"):
        import_text(bucket, group, _tenants(3) + broken)
    assert sql("SHOW DATABASES LIKE 'shop%'") == []
