"""Tests of replaying binlog statements that refer to objects that are missing or different after the restore."""

import subprocess

import pytest

from steps.backups.binlogs.archive.piece_file import open_piece
from steps.core.errors import Refused
from tests.help.backups.binlogs import sql
from tests.help.backups.recovery import recover_into
from tests.help.mysql.features import has_feature
from tests.help.mysql.group import ROOT
from tiphys.binlogs.summary import summarize
from tiphys.local.mysql import packages

pytestmark = pytest.mark.variation


def tables(server):
    names = "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables"
    return [name for (name,) in sql(server, f"{names} WHERE table_schema IN ('app', 'staging') ORDER BY 1")]


@pytest.mark.parametrize("staging", ["staging.*", "staging"])
def test_tables_renamed_from_excluded_names_are_recovered(source, copy, staging):
    source.commit("CREATE SCHEMA staging", "CREATE TABLE app.prices (id INT PRIMARY KEY, cents INT)")
    source.commit(
        "CREATE TABLE app.users (id INT PRIMARY KEY, city VARCHAR(9))", "INSERT INTO app.users VALUES (1, 'Oslo')"
    )
    source.commit("CREATE TABLE app.old (id INT PRIMARY KEY)", "CREATE TABLE staging.old (id INT PRIMARY KEY)")
    source.back_up(exclude=(staging, "*._*_new"))
    source.commit(
        "CREATE TABLE staging.prices LIKE app.prices",
        "INSERT INTO staging.prices VALUES (1, 150)",
        "RENAME TABLE app.prices TO staging.prices_old, staging.prices TO app.prices",
        "CREATE TABLE app._unused_new (PRIMARY KEY (id)) SELECT * FROM app.prices",
        "CREATE TABLE app._users_new LIKE app.users",
        "ALTER TABLE app._users_new ADD mail VARCHAR(9) AFTER id",
        "INSERT INTO app._users_new (id, city) SELECT * FROM app.users",
        "RENAME TABLE app.users TO app._users_old, app._users_new TO app.users",
        "DROP TABLE app._users_old, staging.old, app.old",
        "INSERT INTO app.users VALUES (2, 'bob@', 'Rome')",
    )
    assert recover_into(copy, source).verdict == "complete"
    assert tables(copy) == ["app.prices", "app.users"] and sql(copy, "TABLE app.prices") == [(1, 150)]
    assert sql(copy, "TABLE app.users") == [(1, None, "Oslo"), (2, "bob@", "Rome")]
    assert (("staging",) in sql(copy, "SHOW SCHEMAS")) == (staging == "staging.*")


def test_renamed_table_with_excluded_rows_is_reported(source, copy):
    definition = "(id INT PRIMARY KEY) CHARSET utf8mb4"
    source.commit(f"CREATE TABLE app.tmp_load {definition}", "INSERT INTO app.tmp_load VALUES (1)")
    source.back_up(exclude=("app.tmp_*",))
    source.commit(f"CREATE TABLE IF NOT EXISTS app.tmp_load {definition}", "RENAME TABLE app.tmp_load TO app.loaded")
    with pytest.raises(Refused, match="table app.loaded: .* the backup excludes it"):
        recover_into(copy, source)


def test_an_exclude_pattern_does_not_affect_accounts_and_grants(source, copy):
    source.commit("CREATE TABLE app.order_history (id INT PRIMARY KEY)", "CREATE USER gone, clerk")
    source.back_up(exclude=("*_history",))
    source.commit("DROP USER gone", "ALTER USER clerk IDENTIFIED BY 'Only-for-tests-1'")
    source.commit("GRANT SELECT ON app.order_history TO clerk", "GRANT SELECT ON performance_schema.threads TO clerk")
    assert recover_into(copy, source).verdict == "complete"
    for statement in (
        "SHOW GRANTS FOR clerk",
        "SELECT user, HEX(authentication_string) FROM mysql.user WHERE user IN ('gone', 'clerk')",
    ):
        assert sql(copy, statement) == sql(source.primary, statement)


def test_a_child_of_an_excluded_table_is_recovered(source, copy):
    child = "(id INT PRIMARY KEY, session INT, FOREIGN KEY (session) REFERENCES sessions (id))"
    source.commit("CREATE TABLE app.sessions (id INT PRIMARY KEY)", f"CREATE TABLE app.carts {child}")
    source.back_up(exclude=("app.sessions",))
    source.commit(
        "INSERT INTO app.sessions VALUES (1)", "INSERT INTO app.carts VALUES (1, 1)", f"CREATE TABLE app.likes {child}"
    )
    assert recover_into(copy, source).verdict == "complete"
    assert tables(copy) == ["app.carts", "app.likes"] and sql(copy, "TABLE app.carts") == [(1, 1)]


def test_broken_views_stale_grants_and_tablespaces_need_no_second_run(source, copy, request):
    request.addfinalizer(lambda: sql(source.primary, "DROP TABLE IF EXISTS app.archive", "DROP TABLESPACE cold"))
    source.commit("CREATE TABLE app.base (id INT PRIMARY KEY)", "CREATE USER clerk", "CREATE TABLESPACE cold")
    source.commit(*(f"CREATE VIEW app.{name} AS SELECT id FROM app.base" for name in ("dropped", "repaired")))
    source.commit("GRANT SELECT, INSERT ON app.base TO clerk", "DROP TABLE app.base")
    source.back_up()
    source.commit(
        "DROP VIEW app.dropped", "ALTER VIEW app.repaired AS SELECT 1", "REVOKE SELECT ON app.base FROM clerk"
    )
    source.commit("CREATE TABLE app.archive (id INT PRIMARY KEY, tablespace INT) TABLESPACE cold")
    source.commit("--\nCREATE TABLE app.base (id INT PRIMARY KEY)", "DROP TABLE IF EXISTS app.repaired")
    if has_feature("CREATE VIEW IF NOT EXISTS"):
        source.commit("CREATE VIEW IF NOT EXISTS app.repaired AS SELECT 2")
    source.commit("ALTER VIEW app.repaired AS SELECT 3")
    assert recover_into(copy, source).verdict == "complete"
    assert tables(copy) == ["app.archive", "app.base", "app.repaired"]
    assert sql(copy, "SHOW GRANTS FOR clerk") == sql(source.primary, "SHOW GRANTS FOR clerk")


def test_invisible_key_is_replaced_by_a_key_added_later(source, copy):
    source.commit(
        *(f"CREATE TABLE app.{name} (n INT NOT NULL)" for name in ("numbered", "keyed", "indexed", "keyless"))
    )
    source.commit("CREATE TABLE app.counted (n INT AUTO_INCREMENT, KEY (n))")
    source.back_up()
    source.commit(
        "ALTER TABLE app.numbered ADD id INT AUTO_INCREMENT PRIMARY KEY FIRST",
        "ALTER TABLE app.keyed ALGORITHM = INPLACE, ADD PRIMARY KEY (n)",
        "CREATE UNIQUE INDEX u ON app.indexed (n) LOCK = NONE",
        "ALTER TABLE app.counted ADD PRIMARY KEY (n)",
        "ALTER TABLE app.keyless ADD note TEXT",
    )
    keyed = ("numbered", "keyed", "indexed", "counted")
    source.commit(*(f"INSERT INTO app.{name} (n) VALUES (7)" for name in keyed))
    assert recover_into(copy, source, invisible_key=True).verdict == "complete"
    for statement in (f"{verb} app.{name}" for name in keyed for verb in ("SHOW COLUMNS FROM", "TABLE")):
        assert sql(copy, statement) == sql(source.primary, statement)
    assert [row[0] for row in sql(copy, "SHOW COLUMNS FROM app.keyless")] == ["my_row_id", "n", "note"]


@pytest.mark.parametrize(
    "changes",
    [
        ["ALTER TABLE app.t ADD note TEXT", "CREATE INDEX by_n ON app.t (n)"],
        ["ALTER TABLE app.t MODIFY id BIGINT AUTO_INCREMENT AFTER n"],
        [
            "ALTER TABLE app.t ADD note TEXT",
            "ALTER TABLE app.t ADD PRIMARY KEY (id, n)",
            "DELETE FROM app.t WHERE n = 2",
        ],
    ],
)
def test_keyless_table_with_auto_increment_has_a_usable_key_after_the_replay(source, copy, changes):
    source.commit("CREATE TABLE app.t (id INT AUTO_INCREMENT, n INT DEFAULT 0, KEY (id), PRIMARY KEY (n))")
    source.commit("INSERT INTO app.t VALUES (1, 1), (1, 2), (2, 3)", "ALTER TABLE app.t DROP PRIMARY KEY")
    source.back_up()
    source.commit(*changes)

    assert recover_into(copy, source, invisible_key=True).verdict == "complete"

    rows = "SELECT * FROM app.t ORDER BY id, n"
    assert sql(copy, rows) == sql(source.primary, rows)
    assert sql(copy, "SHOW KEYS FROM app.t WHERE key_name = 'PRIMARY'")
    values = ", ".join("DEFAULT" for _ in sql(source.primary, "SHOW COLUMNS FROM app.t"))
    sql(copy, *[f"INSERT INTO app.t VALUES ({values})"] * 2)
    assert sql(copy, "SELECT id FROM app.t WHERE n = 0 ORDER BY id") == [(3,), (4,)]


def test_temporary_tables_in_statement_format_are_skipped(source, copy):
    source.commit("CREATE TABLE app.t (id INT PRIMARY KEY)", "INSERT INTO app.t VALUES (1)")
    source.back_up()
    logged = source.commit(
        "SET binlog_format = STATEMENT",
        "CREATE TEMPORARY TABLE app.t (id INT AUTO_INCREMENT PRIMARY KEY, n INT)",
        "ALTER TABLE app.t ADD note TEXT",
        "TRUNCATE app.t",
        "CREATE INDEX i ON app.t (n)",
        "DROP TABLE app.t",
    )
    done = recover_into(copy, source)
    assert (done.verdict, done.transactions) == ("complete", len(logged)) and len(logged) >= 4
    assert sql(copy, "TABLE app.t") == [(1,)]


def test_statements_of_latin1_client_are_listed_and_replayed(source, copy):
    source.commit("CREATE TABLE app.café (id INT PRIMARY KEY)", "CREATE TABLE app.thé (id INT PRIMARY KEY)")
    source.commit("CREATE TABLE app.crème (id INT PRIMARY KEY)")
    source.back_up(exclude=("app.café",))
    mysql = packages.find()
    options = ("--no-defaults", "--default-character-set=latin1", "-h", source.primary.address, "-u", ROOT.user)
    text = "TRUNCATE app.café; DROP TABLE app.café, app.thé;".encode("latin1")
    subprocess.run(
        mysql.command("mysql", *options), input=text, env={**mysql.environment, "MYSQL_PWD": ROOT.password}, check=True
    )
    assert recover_into(copy, source).verdict == "complete" and tables(copy) == ["app.crème"]
    changes = []
    for piece in source.archive.pieces(source.plan().numbers):
        with open_piece(source.bucket, piece, None) as reader:
            changes += [
                change for transaction in reader.transactions() for change in summarize(transaction, reader, "").changes
            ]
    assert ("truncate", ("app", "café")) in changes
