"""A database with every kind of object and column type, and helpers to dump, import and compare it."""

import os
import re
import subprocess
from contextlib import contextmanager

import pytest

from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import typed
from steps.clients.mysql.connection import query, session
from steps.sql_import.load import Request, import_file
from steps.sql_import.script.server import ImportDump, Scratch
from steps.sql_import.stored_file import StoredFile, upload_file
from tests.help.mysql.group import ROOT, as_new
from tiphys.local.mysql import packages

SHOP = r"""
CREATE DATABASE shop CHARACTER SET latin1; USE shop; SET NAMES utf8mb4, sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
CREATE TABLE types (id INT AUTO_INCREMENT PRIMARY KEY, a TINYINT, b BIGINT UNSIGNED, c DECIMAL(30, 10), d FLOAT,
  e DOUBLE, f BIT(9), g DATE, h TIME(6), i DATETIME(6), j TIMESTAMP(3) NULL, k YEAR, l CHAR(4), m VARCHAR(40) CHARSET
  utf8mb4, n TEXT, o BINARY(3), p VARBINARY(9), q LONGBLOB, r ENUM('x', 'y'), s SET('x', 'y'), t JSON, u GEOMETRY,
  v INT AS (a + 1) STORED, w INT INVISIBLE DEFAULT 7, CONSTRAINT positive CHECK (a > -9));
INSERT INTO types VALUES (0, -8, 18446744073709551615, 1.0000000001, 1.5, 1e-300, b'100100111', '0000-00-00',
  '-838:59:59', '9999-12-31 23:59:59.999999', '2020-03-29 02:30:00.123', 2155, 'é', '😀 shop.types; \\ ''', 'a\r\nb',
  X'00FF27', X'5C001A', X'FFFE0A3B0A', 'y', 'x,y', '{"a": [1, "é"]}', POINT(1, 2), DEFAULT);
INSERT INTO types (id) VALUES (5);
CREATE TABLE shop (id INT PRIMARY KEY, type INT, CONSTRAINT typed FOREIGN KEY (type) REFERENCES types (id));
CREATE TABLE audit (id INT AUTO_INCREMENT PRIMARY KEY, note VARCHAR(20));
CREATE TRIGGER noted AFTER INSERT ON shop FOR EACH ROW INSERT INTO audit (note) VALUES ('first');
CREATE TRIGGER also AFTER INSERT ON shop FOR EACH ROW INSERT INTO shop.audit (note) VALUES ('second');
INSERT INTO shop VALUES (1, 0), (2, 5);
CREATE FUNCTION twice(x INT) RETURNS INT DETERMINISTIC RETURN 2 * x;
DELIMITER //
CREATE PROCEDURE counts() BEGIN SELECT COUNT(*) FROM shop.shop; SELECT 'é;'; END//
DELIMITER ;
CREATE VIEW z AS SELECT shop.id, twice(shop.id) AS doubled FROM shop;
CREATE VIEW a AS SELECT * FROM z;
CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM audit;
CREATE EVENT paused ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DISABLE DO DELETE FROM audit;
"""
DUMP_OPTIONS = ("--routines", "--events", "--single-transaction")
ROOT_OR_LOCKED = re.compile(r"DEFINER=`?(root|tiphys_definer_\w+)`?@\S+")
"""The `mysql` client leaves objects to root, and an import to its locked account."""
DEFINER = "REGEXP_REPLACE(definer, '^(root|tiphys_definer_.*)@.*', 'default')"
OBJECTS = (
    f"SELECT trigger_name, action_order, action_statement, sql_mode, {DEFINER} FROM information_schema.triggers"
    " WHERE trigger_schema = %s ORDER BY 1",
    f"SELECT routine_name, routine_definition, sql_mode, {DEFINER} FROM information_schema.routines"
    " WHERE routine_schema = %s ORDER BY 1",
    "SELECT event_name, event_definition, starts FROM information_schema.events WHERE event_schema = %s ORDER BY 1",
    "SELECT default_collation_name FROM information_schema.schemata WHERE schema_name = %s",
)


@pytest.fixture
def sql(group):
    """Runs statements on the primary. Afterwards, checks that no import has left a staging schema or an account."""
    with session(group[0].address, 3306, ROOT) as connection:
        yield lambda text: query(connection, text)
        schemas = [name for (name,) in query(connection, "SHOW DATABASES")]
        query(connection, "SET foreign_key_checks = 0")
        for name in schemas:
            if name.startswith("shop"):
                query(connection, f"DROP DATABASE {name}")
        for account in query(connection, "SELECT user, host FROM mysql.user WHERE user LIKE 'tiphys_definer%'"):
            query(connection, "DROP USER %s@%s", account)
        assert not [name for name in schemas if name.startswith("tiphys_")]
        assert not query(connection, "SELECT 1 FROM mysql.user WHERE user LIKE 'tiphys%import'")


def run_client(program, host, *arguments, credentials=ROOT, **options):
    """Run mysql or mysqldump, and return its output."""
    mysql = packages.find()
    command = mysql.command(program, "--no-defaults", f"-h{host}", f"-u{credentials.user}", *arguments)
    environment = {**os.environ, **mysql.environment, "MYSQL_PWD": credentials.password}
    options.setdefault("stdout", subprocess.PIPE)
    return subprocess.run(command, env=environment, check=True, **options).stdout


def contents(host, schema, credentials=ROOT):
    """Return the definitions and rows of a schema."""
    with session(host, 3306, credentials) as connection:
        found = {sql: query(connection, sql, [schema]) for sql in OBJECTS}
        for (table,) in query(connection, f"SHOW TABLES IN {schema}"):
            # SHOW CREATE TABLE names a column's character set if the statement that created it did.
            definition = query(connection, f"SHOW CREATE TABLE {schema}.{table}")[0][1]
            definition = ROOT_OR_LOCKED.sub("DEFINER=default", definition)
            rows = query(connection, f"SELECT * FROM {schema}.{table} ORDER BY 1")
            found[table] = definition.replace(" CHARACTER SET utf8mb4", ""), rows
    return found


@contextmanager
def as_scratch(server, bucket):
    """Lend a running server to an import, and reset its data and settings afterwards."""
    if server is None:
        yield None
        return

    def start(_version):
        as_new(server)
        return Target(server.address, ROOT)

    scratch = Scratch(start, ImportDump(bucket, "tests", "run"))
    with session(server.address, 3306, ROOT) as connection:
        before = dict(query(connection, "SHOW GLOBAL VARIABLES WHERE variable_name NOT LIKE 'gtid%'"))
        try:
            yield scratch
        finally:
            scratch.dump.delete()
            as_new(server)
            query(connection, "RESET PERSIST")
            for name, value in query(connection, "SHOW GLOBAL VARIABLES"):
                if before.get(name, value) != value:
                    query(connection, f"SET GLOBAL {name} = %s", [typed(before[name])])


def import_text(bucket, servers, text, scratch=None, **request):
    """Upload and import SQL text, and wait until all servers have applied it."""
    target = Target(servers[0].address, ROOT, others=tuple(server.address for server in servers[1:]))
    key = upload_file(bucket, [text.encode() if isinstance(text, str) else text], None)
    with as_scratch(scratch, bucket) as lent:
        result = import_file(StoredFile(bucket, key, None), target, Request(**request), lent)
    with target.session() as connection:
        gtids = query(connection, "SELECT @@gtid_executed")[0][0]
    for host in target.others:
        with session(host, 3306, ROOT, read_timeout=900) as connection:
            query(connection, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s)", [gtids])
    return result
