"""Schemas, views, stored programs and accounts are unchanged after a backup and a restore."""

from collections.abc import Iterator
from typing import Any

import mysql.connector
import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, quoted, session
from steps.clients.s3.bucket import Bucket
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import STANDALONE, alone
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.mysql.features import has_feature, if_feature, require_feature
from tests.help.mysql.group import ROOT, Server

SCHEMAS = ("art `x`%s", "beta", "gamma")
A = quoted(SCHEMAS[0])
TEST_USERS = "user NOT LIKE 'mysql.%' AND user NOT IN ('root', 'repl')"

STATEMENTS = (
    f"CREATE SCHEMA {A} CHARACTER SET latin1 COLLATE latin1_german1_ci",
    "CREATE SCHEMA beta CHARACTER SET utf8mb4 COLLATE utf8mb4_ja_0900_as_cs",
    "CREATE SCHEMA gamma",
    f"USE {A}",
    "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(40) CHARACTER SET utf8mb4, n INT DEFAULT 0)",
    "INSERT INTO t (v) VALUES ('a'), ('ü😀'), (NULL)",
    "CREATE TABLE log (id INT PRIMARY KEY AUTO_INCREMENT, what TEXT)",
    # Accounts and roles.
    "CREATE USER 'no one'@'no.where'",
    "GRANT ALL ON *.* TO 'no one'@'no.where'",
    "CREATE ROLE reader, 'odd role'@'%.example', writer",
    "GRANT SELECT ON *.* TO reader",
    f"GRANT INSERT, UPDATE (v, n), SELECT (id) ON {A}.t TO writer",
    "GRANT reader TO writer WITH ADMIN OPTION",
    r"CREATE USER 'o''brien\\'@'10.0.0.0/255.0.0.0' IDENTIFIED BY 'p''w' DEFAULT ROLE reader, writer"
    " REQUIRE SUBJECT '/CN=x' ISSUER '/CN=y' WITH MAX_QUERIES_PER_HOUR 7 MAX_USER_CONNECTIONS 3"
    " PASSWORD EXPIRE INTERVAL 90 DAY PASSWORD HISTORY 5 PASSWORD REUSE INTERVAL 30 DAY PASSWORD REQUIRE CURRENT"
    " FAILED_LOGIN_ATTEMPTS 4 PASSWORD_LOCK_TIME UNBOUNDED",
    "GRANT reader, writer TO `o'brien\\`@`10.0.0.0/255.0.0.0`",
    "SET DEFAULT ROLE reader, writer TO `o'brien\\`@`10.0.0.0/255.0.0.0`",
    "CREATE USER locked@localhost IDENTIFIED BY 'x' REQUIRE X509 PASSWORD EXPIRE ACCOUNT LOCK"
    " COMMENT 'it''s \\\"odd\\\" 😀'",
    "CREATE USER described IDENTIFIED WITH caching_sha2_password BY 'y' REQUIRE SSL PASSWORD EXPIRE NEVER"
    """ ATTRIBUTE '{"team": "a\\\\"b", "n": [1, null]}'""",
    "CREATE USER nopass@'%'",
    "CREATE USER sized IDENTIFIED BY 'z' REQUIRE CIPHER 'ECDHE-RSA-AES128-GCM-SHA256'",
    "GRANT BACKUP_ADMIN, CONNECTION_ADMIN ON *.* TO described WITH GRANT OPTION",
    "GRANT ROLE_ADMIN ON *.* TO described",
    f"GRANT ALL ON {A}.* TO described WITH GRANT OPTION",
    "GRANT SELECT ON `be%a`.* TO described",
    "GRANT PROXY ON nopass TO described WITH GRANT OPTION",
    "GRANT 'odd role'@'%.example' TO nopass",
    # Stored programs, with existing and missing definers.
    "CREATE DEFINER = described FUNCTION plus(x INT, y VARCHAR(9) CHARSET latin1) RETURNS VARCHAR(20) CHARSET utf8mb4"
    " DETERMINISTIC COMMENT 'it''s; --' SQL SECURITY INVOKER RETURN"
    " CONCAT(x, CONVERT(y USING utf8mb4), ';;', '😀') -- don't; stop",
    f"GRANT EXECUTE, ALTER ROUTINE ON FUNCTION {A}.plus TO nopass",
    "CREATE DEFINER = 'no one'@'no.where' PROCEDURE `p;;'%s`(IN a INT, OUT b TEXT) READS SQL DATA BEGIN"
    " DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN END; /* ;; DELIMITER // */ SELECT 1; SET b = '\\n;;'; END",
    "SET SESSION sql_mode = 'ANSI_QUOTES,PIPES_AS_CONCAT,NO_BACKSLASH_ESCAPES'",
    # The parameter is named `delimiter` because that word is also a command of the `mysql` client.
    "CREATE FUNCTION cut(t TEXT, delimiter CHAR(1)) RETURNS TEXT DETERMINISTIC RETURN LEFT(t, INSTR(t, delimiter ))",
    """CREATE FUNCTION ansi() RETURNS TEXT DETERMINISTIC RETURN 'back\\' || 'slash'""",
    "SET SESSION sql_mode = DEFAULT",
    "SET NAMES latin1",
    "CREATE PROCEDURE in_latin1() SELECT 'x'",
    "SET NAMES utf8mb4",
    # The routine that uses these libraries is in a schema that comes earlier in alphabetical order.
    # An apostrophe in JavaScript does not start an SQL string.
    *if_feature(
        "libraries",
        "CREATE LIBRARY gamma.`li``b;;%s` COMMENT 'it''s' LANGUAGE JAVASCRIPT"
        " AS $$ // don't; ;;\n export function f(n) { return `${n--} 😀` } $$",
        "CREATE LIBRARY gamma.dollars LANGUAGE JAVASCRIPT AS $x$ $$ 'it $x$",
        "CREATE LIBRARY beta.bytes LANGUAGE WASM AS x'0061736d01000000'",
        "GRANT EXECUTE ON LIBRARY gamma.dollars TO nopass",
        "SET SESSION sql_mode = 'ANSI_QUOTES'",
        'CREATE LIBRARY ansi LANGUAGE JAVASCRIPT AS $$ export const a = "it\'s" $$',
        "SET SESSION sql_mode = DEFAULT",
        "CREATE FUNCTION js(n INT) RETURNS INT DETERMINISTIC LANGUAGE JAVASCRIPT"
        " USING (gamma.`li``b;;%s` AS lib, beta.bytes, ansi) AS $$ // don't\n return lib.f(n) $$",
    ),
    # Several triggers for the same event, whose order must be preserved.
    "CREATE TRIGGER second BEFORE INSERT ON t FOR EACH ROW SET NEW.n = NEW.n * 2",
    "CREATE DEFINER = described TRIGGER first BEFORE INSERT ON t FOR EACH ROW PRECEDES second SET NEW.n = NEW.n + 1",
    "CREATE TRIGGER `t;;'` AFTER UPDATE ON t FOR EACH ROW BEGIN INSERT INTO log (what) VALUES ('u;'); END",
    # These views depend on each other across schemas, so creating them in alphabetical order would fail.
    # The definer of `beta.y` does not exist.
    f"CREATE VIEW {A}.z AS SELECT id, v, plus(id, 'x') AS more FROM t",
    f"CREATE DEFINER = 'no one'@'no.where' SQL SECURITY DEFINER VIEW beta.y AS SELECT * FROM {A}.z",
    f"CREATE ALGORITHM = MERGE SQL SECURITY INVOKER VIEW {A}.a AS SELECT id, v FROM {A}.t WHERE id > 0 WITH CASCADED"
    " CHECK OPTION",
    "CREATE VIEW gamma.`odd ``v`` %s` AS SELECT y.id AS `a``b`, '\\\\' AS `c;--` FROM beta.y",
    "CREATE ALGORITHM = TEMPTABLE VIEW gamma.top AS WITH RECURSIVE r AS (SELECT 1 AS n UNION ALL SELECT n + 1 FROM r"
    " WHERE n < 3) SELECT r.n, o.`a``b` FROM r LEFT JOIN gamma.`odd ``v`` %s` o ON o.`a``b` = r.n",
    # Drop the definer's account only after creating the views.
    # MySQL cannot create a view that selects from another view with a missing definer.
    "DROP USER 'no one'@'no.where'",
    # Events.
    "SET SESSION time_zone = '+05:30'",
    "CREATE EVENT asleep ON SCHEDULE EVERY 1 YEAR STARTS '2099-01-01 00:00:00' ENDS '2199-01-01' ON COMPLETION PRESERVE"
    " DISABLE COMMENT 'x''y' DO BEGIN DELETE FROM log; SET @a = ';;'; END",
    "SET SESSION time_zone = DEFAULT",
    "CREATE DEFINER = described EVENT awake ON SCHEDULE AT '2099-01-01 00:00:00' ENABLE DO DELETE FROM log",
    "CREATE EVENT beta.nowhere ON SCHEDULE EVERY 7 DAY STARTS '2099-05-05 05:05:05' DISABLE ON REPLICA DO SELECT 1",
    "CREATE EVENT `e;'%s` ON SCHEDULE EVERY '1:30' MINUTE_SECOND STARTS '2099-05-05' DO SELECT 1",
)


@pytest.fixture(scope="module")
def found(server: Server, bucket: Bucket) -> Iterator[tuple[dict[str, Any], dict[str, Any]]]:
    """Two snapshots of all database objects, taken before the backup and after the restore."""
    with session(STANDALONE, 3306, ROOT) as connection:
        socket = str(server.folder / "s")
        with mysql.connector.connect(unix_socket=socket, user="root", use_pure=True) as first:
            query(first, "GRANT PROXY ON ''@'' TO root@'%' WITH GRANT OPTION")
        for statement in STATEMENTS:
            query(connection, statement)
        before = read_objects(connection)
        selection = Selection(exclude_users=("root", "repl"))
        manifest, _ = back_up(BackupJob(alone(STANDALONE), ROOT, bucket, "tiphys", selection, parallel=2))
        for schema in SCHEMAS:
            query(connection, f"DROP SCHEMA {quoted(schema)}")
        for user, host in query(connection, f"SELECT user, host FROM mysql.user WHERE {TEST_USERS}"):
            query(connection, f"DROP USER {quoted(user)}@{quoted(host)}")
        source = S3Source(bucket, backup_prefix(manifest.name))
        restore_from(source, Target(STANDALONE, ROOT), name=manifest.name, only=[])
        yield before, read_objects(connection)
        query(connection, "REVOKE PROXY ON ''@'' FROM root@'%'")


def read_objects(connection: Any) -> dict[str, Any]:
    """Return the definitions of all objects by kind and name, with fully qualified names."""
    query(connection, "USE mysql")
    query(connection, "SET SESSION print_identified_with_as_hex = ON, information_schema_stats_expiry = 0")
    ours = "IN (" + ", ".join("'" + schema.replace("'", "''") + "'" for schema in SCHEMAS) + ")"
    found: dict[str, Any] = {}
    for schema in SCHEMAS:
        found[f"schema {schema}"] = query(connection, f"SHOW CREATE SCHEMA {quoted(schema)}")
    for kind, table, name in (
        ("VIEW", "views", "table_name"),
        ("TRIGGER", "triggers", "trigger_name"),
        ("EVENT", "events", "event_name"),
        ("FUNCTION", "routines", "routine_name"),
        ("PROCEDURE", "routines", "routine_name"),
        *if_feature("libraries", ("LIBRARY", "libraries", "library_name")),
    ):
        schema = {"VIEW": "table_schema"}.get(kind, f"{name.removesuffix('_name')}_schema")
        only = f" AND routine_type = '{kind}'" if table == "routines" else ""
        rows = query(connection, f"SELECT {schema}, {name} FROM information_schema.{table} WHERE {schema} {ours}{only}")
        for owner, object_name in rows:
            row = query(connection, f"SHOW CREATE {kind} {quoted(owner)}.{quoted(object_name)}")[0]
            # Omit a trigger's creation time (last field) and the client character set, which comes from the dump.
            charset = {"VIEW": 2, "TRIGGER": 3, "EVENT": 4, "FUNCTION": 3, "PROCEDURE": 3, "LIBRARY": 3}[kind]
            kept = [*row[:charset], *row[charset + 1 :]]
            found[f"{kind.lower()} {owner}.{object_name}"] = kept[:-1] if kind == "TRIGGER" else kept
    order = "SELECT trigger_name, action_timing, event_manipulation, action_order, sql_mode FROM"
    found["order of triggers"] = query(
        connection, f"{order} information_schema.triggers WHERE trigger_schema {ours} ORDER BY 1"
    )
    for user, host in query(connection, f"SELECT user, host FROM mysql.user WHERE {TEST_USERS}"):
        account = f"{quoted(user)}@{quoted(host)}"
        found[f"user {account}"] = query(connection, f"SHOW CREATE USER {account}")
        found[f"grants {account}"] = sorted(query(connection, f"SHOW GRANTS FOR {account}"))
    found["attributes"] = query(
        connection, f"SELECT user, host, user_attributes FROM mysql.user WHERE {TEST_USERS} ORDER BY 1"
    )
    for table in ("default_roles", "role_edges"):
        found[table] = sorted(query(connection, f"SELECT * FROM mysql.{table}"))
    found["rows"] = [query(connection, f"SELECT * FROM {A}.{name} ORDER BY 1") for name in ("t", "z", "a")]
    return found


def test_comparison_covers_every_object(found: tuple[dict[str, Any], dict[str, Any]]) -> None:
    kinds = [name.split()[0] for name in found[0]]
    expected = {
        "schema": 3,
        "view": 5,
        "trigger": 3,
        "event": 4,
        "function": 4 if has_feature("libraries") else 3,
        "procedure": 2,
        "library": 4 if has_feature("libraries") else 0,
        "user": 8,
    }
    assert {kind: kinds.count(kind) for kind in expected} == expected


@pytest.mark.parametrize(
    "kind",
    [
        "schema",
        "view",
        "trigger",
        "event",
        "function",
        "procedure",
        "library",
        "user",
        "grants",
        "order",
        "rows",
        "default_",
    ],
)
def test_objects_of_each_kind_round_trip(found: tuple[dict[str, Any], dict[str, Any]], kind: str) -> None:
    if kind == "library":
        require_feature("libraries")
    before, after = ({name: value for name, value in objects.items() if name.startswith(kind)} for objects in found)
    assert before and before == after


def test_roles_and_user_attributes_round_trip(found: tuple[dict[str, Any], dict[str, Any]]) -> None:
    for table in ("role_edges", "attributes"):
        assert found[0][table] and found[0][table] == found[1][table]
