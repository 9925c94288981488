"""Random schemas and accounts are unchanged after a backup and a restore, and verify-backup agrees.

Each run uses a new seed, which is printed on failure. Set ``TIPHYS_SEED`` to repeat it, and ``TIPHYS_ROUNDS`` to run
more rounds.
"""

from __future__ import annotations

import os
import random
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import pytest
from backup_server import alone, unique_cluster
from mysql_group import MEMBER, ROOT, Server
from random_schemas import RandomSchema
from server_state import SYSTEM_SCHEMAS, SYSTEM_USERS, as_restored, differences, quote, read_state

from steps.backups.comparison.accounts import compare_accounts
from steps.backups.comparison.definitions import compare_definitions
from steps.backups.dumps.layout import backup_prefix
from steps.backups.dumps.metadata import read_plan
from steps.backups.dumps.server_schema import Selection
from steps.backups.dumps.source import S3Source
from steps.backups.loading.load import restore_from
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.config import partial_revokes
from steps.runbooks.backup.step import back_up

SEED = int(os.environ.get("TIPHYS_SEED") or random.randrange(10**9))
ROUNDS = int(os.environ.get("TIPHYS_ROUNDS", "5"))
SCHEMAS_PER_ROUND = 6
TARGET_SETTINGS = (
    "sql_safe_updates = ON",
    "max_execution_time = 1",
    "sql_select_limit = 1",
    "max_join_size = 1",
    "time_zone = '-03:00'",
    "sql_mode = 'ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES'",
    "autocommit = OFF",
    "sql_require_primary_key = ON",
    "sql_generate_invisible_primary_key = ON",
    "explicit_defaults_for_timestamp = OFF",
    "sql_quote_show_create = OFF",
    "lc_messages = 'de_DE'",
)


@pytest.fixture
def admin(server: Server) -> Iterator[Any]:
    with session(MEMBER, 3306, ROOT, read_timeout=120) as connection:
        yield connection
        clear(connection)


def clear(admin: Any) -> None:
    query(admin, "SET foreign_key_checks = OFF")
    schemas = f"SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN ({SYSTEM_SCHEMAS})"
    for (schema,) in [*query(admin, schemas), ("tiphys",)]:
        query(admin, f"DROP SCHEMA IF EXISTS {quote(schema)}")
    for user, host in query(admin, f"SELECT user, host FROM mysql.user WHERE user NOT REGEXP {SYSTEM_USERS}"):
        query(admin, f"DROP USER {quote(user)}@{quote(host)}")
    for (space,) in query(admin, "SELECT name FROM information_schema.innodb_tablespaces WHERE name LIKE 'space %'"):
        query(admin, f"DROP TABLESPACE {quote(space)}")
    query(admin, "RESET PERSIST")
    for setting in (*TARGET_SETTINGS, "partial_revokes", "log_bin_trust_function_creators"):
        query(admin, f"SET GLOBAL {setting.split()[0]} = DEFAULT")


def round_trip(admin: Any, bucket: Bucket, statements: Iterable[str], settings: Sequence[str] = ()) -> None:
    """Run `statements`, take a backup, restore it into the emptied server, and check that nothing has changed.

    `settings` changes global variables before the restore.
    """
    query(admin, "SET GLOBAL partial_revokes = ON, GLOBAL log_bin_trust_function_creators = ON")
    with session(MEMBER, 3306, ROOT, read_timeout=120) as connection:
        for statement in statements:
            print(f"{statement:.500};")
            query(connection, statement)
    before = read_state(MEMBER, ROOT.user, ROOT.password)
    # Grants on dropped tables and columns cannot be restored, because GRANT requires the object to exist.
    expected = {key: value for key, value in as_restored(before).items() if key[-1] != "dropped"}
    topology = alone(MEMBER, unique_cluster())
    backup, _ = back_up(topology, ROOT, bucket, "tiphys", Selection(exclude_users=("root", "repl")), parallel=2)
    clear(admin)
    for setting in settings:
        query(admin, f"SET GLOBAL {setting}")
    source = S3Source(bucket, backup_prefix(backup.name))
    restore_from(source, Target(MEMBER, ROOT), name=backup.name, only=[], parallel=2)
    problems = [f"not restored: {row}" for row in query(admin, "SELECT kind, name, reason FROM tiphys.restore_missing")]
    problems += differences(expected, read_state(MEMBER, ROOT.user, ROOT.password))
    with session(MEMBER, 3306, ROOT, read_timeout=120) as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
        plan = read_plan(source)
        for found in (*compare_definitions(connection, plan).values(), compare_accounts(connection, plan, [ROOT.user])):
            problems += [f"verify-backup: {each}" for each in found]
    assert not problems, "\n".join(problems)


REGRESSIONS = (
    "CREATE SCHEMA my_shop COLLATE latin1_swedish_ci",
    "USE my_shop",
    "SET sql_mode = ''",
    # These expressions either raise warnings or give results that depend on `ALLOW_INVALID_DATES`.
    "CREATE TABLE t (id INT PRIMARY KEY, v CHAR(10), y INT AS (YEAR(v)) STORED, ip BIGINT AS (INET_ATON(v)))",
    "INSERT INTO t (id, v) VALUES (1, '2026-02-31')",
    "CREATE TABLE checked (v CHAR(1) PRIMARY KEY, CHECK (CAST(v AS DECIMAL) >= 0))",
    "INSERT INTO checked VALUES ('x')",
    "CREATE TABLE keyed (id INT PRIMARY KEY, at TIMESTAMP NOT NULL, dropped INT, KEY (id, (LN(id))))",
    "INSERT INTO keyed VALUES (0, '2026-03-02', 1)",
    "SET sql_mode = 'ALLOW_INVALID_DATES,NO_BACKSLASH_ESCAPES'",
    "CREATE TABLE invalid (day DATE PRIMARY KEY, y INT AS (YEAR(day)) STORED)",
    "INSERT INTO invalid (day) VALUES ('2026-02-31')",
    "CREATE PROCEDURE p(v TEXT) COMMENT 'a\\b\nc' BEGIN -- ;;\n DO 1; END",
    "CREATE FUNCTION undeclared() RETURNS INT RETURN 1",
    "CREATE FUNCTION writes() RETURNS INT MODIFIES SQL DATA BEGIN DELETE FROM t; RETURN ROW_COUNT(); END",
    "CREATE TRIGGER commented BEFORE INSERT ON t FOR EACH ROW SET @a = 1 -- last",
    "CREATE EVENT commented ON SCHEDULE AT '2037-01-01' DO SET @a = 1 # last",
    "ALTER SCHEMA my_shop COLLATE utf8mb4_bin",
    "SET sql_mode = DEFAULT",
    "CREATE TABLE texts (id INT PRIMARY KEY, a TEXT DEFAULT (CONCAT('ü漢', 'it''s')) CHECK (a <> 'ü'),"
    " b TEXT AS (CONCAT('ü漢😀', id)) STORED)",
    "INSERT INTO texts (id) VALUES (1)",
    "CREATE VIEW below AS SELECT id, CONCAT(id, 'x') AS label FROM texts",
    "CREATE VIEW above AS SELECT id FROM below WITH CHECK OPTION",
    "SET collation_connection = latin1_swedish_ci",
    "CREATE TABLE latin (id INT PRIMARY KEY, b TEXT AS (CONCAT('ü''s', id)) STORED)",
    "INSERT INTO latin (id) VALUES (1)",
    "CREATE USER app",
    "GRANT INSERT ON my_shop.* TO app",
    "GRANT DELETE, SELECT (id, dropped) ON keyed TO app WITH GRANT OPTION",
    "ALTER TABLE keyed DROP dropped",
)


def test_regression_schema_round_trips(admin: Any, bucket: Bucket) -> None:
    round_trip(admin, bucket, REGRESSIONS, TARGET_SETTINGS)
    assert query(admin, "SELECT my_shop.writes()") == [(1,)]
    assert query(admin, "SELECT @@partial_revokes") == [(1,)], "otherwise the grant on my_shop would match myXshop"
    assert query(admin, "SHOW COLUMNS FROM my_shop.below LIKE 'label'")[0][2] == "YES", "nullable, as in strict mode"


def test_partial_revokes_is_read_regardless_of_server_wide_limits(admin: Any) -> None:
    # Unlike a low max_execution_time, this limit affects the query every time.
    query(admin, "SET GLOBAL sql_select_limit = 0, GLOBAL partial_revokes = ON")
    assert partial_revokes.is_enabled(MEMBER, ROOT)


def test_non_innodb_tables_are_restored_into_a_group(admin, bucket):
    comment = "ENGINE=MyISAM ROW_FORMAT=FIXED"
    for statement in (
        "CREATE SCHEMA old",
        "CREATE TABLE old.cache (id INT PRIMARY KEY) ENGINE=MEMORY",
        f"CREATE TABLE old.filled (id INT PRIMARY KEY) ENGINE=MyISAM ROW_FORMAT=FIXED COMMENT '{comment}'",
        "CREATE TABLE old.unused (id INT) ENGINE=MyISAM",
        "SET sql_log_bin = OFF",  # Turn off binary logging to simulate rows written before the server joined a group.
        "INSERT INTO old.filled VALUES (7)",
        "SET sql_log_bin = ON",
    ):
        query(admin, statement)
    topology = alone(MEMBER, unique_cluster())
    backup, _ = back_up(topology, ROOT, bucket, "tiphys", Selection(("old",)), parallel=2)
    clear(admin)
    source = S3Source(bucket, backup_prefix(backup.name))
    assert restore_from(source, Target(MEMBER, ROOT), name=backup.name, only=["old"]).verdict == "complete"
    tables = "SELECT engine, table_comment FROM information_schema.tables WHERE table_schema = 'old'"
    assert query(admin, f"{tables} ORDER BY table_name") == [("MEMORY", ""), ("InnoDB", comment), ("MyISAM", "")]
    assert query(admin, "SELECT id FROM old.filled") == [(7,)]
    with session(MEMBER, 3306, ROOT) as connection:
        assert compare_definitions(connection, read_plan(source)) == {}


@pytest.mark.soak
@pytest.mark.parametrize("number", range(ROUNDS))
def test_random_schemas_round_trip(admin: Any, bucket: Bucket, number: int) -> None:
    rng = random.Random(SEED + number)
    settings = rng.sample(TARGET_SETTINGS, 4)
    print(f"TIPHYS_SEED={SEED + number} TIPHYS_ROUNDS=1", settings)
    statements = [sql for each in range(SCHEMAS_PER_ROUND) for sql in RandomSchema(rng, each).statements()]
    round_trip(admin, bucket, statements, settings)
