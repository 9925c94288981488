"""Loads a SQL file with the `mysql` client and with Tiphys, and compares rows, definitions and counters."""

import re
import subprocess

import pytest

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.connection import query, quoted, session
from steps.core.errors import StepError
from tests.help.mysql.group import ROOT, as_new
from tests.help.runbooks.import_sql import ROOT_OR_LOCKED, import_text, run_client
from tiphys.runs.sql_file import sql_text

PROGRAMS = {
    "trigger": "event_object_table, event_manipulation, action_timing, action_order, action_statement",
    "routine": "routine_type, dtd_identifier, routine_definition, security_type, sql_data_access, database_collation",
    "event": "event_definition, interval_value, interval_field, status, time_zone",
}
ALLOWED = {
    r"engine (\w+) changed to InnoDB": (r"ENGINE( ?= ?)\w+", "ENGINE"),
    r"table option ROW_FORMAT removed": (r" ROW_FORMAT=FIXED", ""),
    r"invisible primary key added to (?P<table>\S+)": (r"\n.*`my_row_(id|key)`.*", ""),
    r"index added to (?P<table>\S+),": (r"\n  KEY (`\w+`) \(\1\)| AUTO_INCREMENT=\d+", ""),
    r"function declared as READS SQL DATA": (r"CONTAINS SQL|MODIFIES SQL DATA", "READS SQL DATA"),
    r"definer \S+ does not exist": (r"DEFINER=\S+", ""),
}
"""The difference in definitions that each listed adaptation allows. None allows a difference in rows."""


def describe(server):
    """Return the definition and the rows of every object, except for the tables that an import has moved aside."""
    found = {}
    with session(server.address, 3306, ROOT, read_timeout=600) as connection:
        query(connection, "SET sql_mode = '', time_zone = '+00:00'")
        for (schema,) in query(connection, "SHOW DATABASES"):
            if schema in SYSTEM_SCHEMAS or "__before_" in schema:
                continue
            query(connection, f"USE {quoted(schema)}")
            found[schema] = query(connection, "SELECT @@collation_database")[0][0], None
            for kind, columns in PROGRAMS.items():
                select = f"SELECT {kind}_name, CONCAT('DEFINER=', definer), sql_mode, collation_connection, {columns}"
                where = f"FROM information_schema.{kind}s WHERE {kind}_schema = DATABASE()"
                for name, *values in query(connection, f"{select} {where}"):
                    values = [sorted(value) if isinstance(value, set) else value for value in values]
                    found[f"{kind} {schema}.{name}"] = " ".join(map(str, values)), None
            for name, kind in query(connection, "SHOW FULL TABLES"):
                definition = query(connection, f"SHOW CREATE TABLE {quoted(name)}")[0][1]
                found[f"{schema}.{name}"] = definition, None if kind == "VIEW" else _rows(connection, quoted(name))
    return found


def _rows(connection, table):
    values = []
    for name, kind, *_ in query(connection, f"SHOW COLUMNS FROM {table} WHERE field NOT LIKE 'my_row_%'"):
        value = f"CAST({quoted(name)} AS BINARY)"
        # The two loads do not run at the same time.
        if kind.startswith(("datetime", "timestamp")):
            value = f"IF(ABS(TIMESTAMPDIFF(MINUTE, {quoted(name)}, NOW())) < 30, 'now', {value})"
        elif kind.startswith(("bigint", "int")):
            value = f"IF(ABS(1e0 * {quoted(name)} - UNIX_TIMESTAMP()) < 1800, 'now', {value})"
        values.append(f"IFNULL(HEX({value}), 'NULL')")
    row = f"CAST(CONV(LEFT(SHA2(CONCAT_WS(',', {', '.join(values)}), 256), 15), 16, 10) AS UNSIGNED)"
    return query(connection, f"SELECT COUNT(*), SUM({row}) FROM {table}")


def comparable(objects, adaptations):
    result = {}
    for name, (definition, rows) in objects.items():
        # SHOW CREATE TABLE repeats the character set of a collation if the statement that created the table did.
        text = re.sub(r" CHARACTER SET \w+(?= COLLATE)|,(?=\n)", "", definition)
        text = ROOT_OR_LOCKED.sub("DEFINER=default", text)
        for pattern, change in ALLOWED.items():
            matches = filter(None, (re.match(pattern, adaptation) for adaptation in adaptations))
            if any(match.groupdict().get("table", name) == name for match in matches):
                text = re.sub(*change, text)
        result[name] = (
            text if " AUTO_INCREMENT" in text.rpartition("\n)")[0] else re.sub(r" AUTO_INCREMENT=\d+", "", text),
            rows,
        )
    return result


@pytest.fixture
def compare(server, standalone, bucket, tmp_path):
    """Returns the result of an import that matches `mysql`, or its error if `fails` allows both to fail.

    `before` and `afterwards` run on both sides. The standalone server is first the reference, then the scratch server.
    """

    def client(where, text, *arguments, **options):
        run_client("mysql", where.address, "--default-character-set=utf8mb4", *arguments, input=text, **options)

    def run(file, before="", afterwards="", schema="shop", fails=False, **request):
        if isinstance(file, str | bytes):
            text, file = file, tmp_path / "input.sql"
            file.write_bytes(text.encode() if isinstance(text, str) else text)
        use = f"CREATE DATABASE IF NOT EXISTS {schema}; USE {schema};\n" * bool(schema)
        for each in (server, standalone):
            as_new(each)
            if before:
                client(each, (use + before).encode())
        with session(server.address, 3306, ROOT) as connection:  # `mysql` uses the server's time zone.
            request.setdefault("time_zone", query(connection, "SELECT @@global.time_zone")[0][0])
        # Newer clients run `source` only with --commands.
        options = ["--loose-commands", "--init-command=SET sql_log_bin = 0", *filter(None, [schema])]
        client(standalone, f"{use}SET GLOBAL log_bin_trust_function_creators = 1".encode())
        try:
            client(standalone, file.read_bytes(), *options, cwd=file.parent, stderr=subprocess.PIPE)
        except subprocess.CalledProcessError as rejected:
            assert fails, rejected.stderr
            print(rejected.stderr[-300:])
            unchanged = describe(server)
            with pytest.raises(StepError) as raised:
                load(file, schema, request)
            assert describe(server) == unchanged
            return raised.value
        assert fails is not True, "mysql loads the file"
        client(standalone, f"{use}{afterwards}".encode())
        expected = describe(standalone)
        result = load(file, schema, request)
        client(server, f"{use}{afterwards}".encode())
        adaptations = result.found.adaptations
        assert not result.missing, result.missing
        actual, expected = comparable(describe(server), adaptations), comparable(expected, adaptations)
        for name in sorted(actual.keys() | expected.keys()):
            assert actual.get(name) == expected.get(name), f"{name}:\n{actual.get(name)}\n{expected.get(name)}"
        return result

    def load(file, schema, request):
        text = b"".join(sql_text(file, lambda _size: None))
        return import_text(bucket, [server], text, standalone, schema=schema, **request)

    yield run
    for each in (server, standalone):
        client(each, b"SET GLOBAL sql_mode = DEFAULT, time_zone = DEFAULT, log_bin_trust_function_creators = DEFAULT")
