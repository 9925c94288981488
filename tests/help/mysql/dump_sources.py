"""Servers of each installed MySQL and MariaDB version, and a description of a database that can be compared."""

import os
import re
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import mysql.connector

from steps.clients.mysql.connection import query, quoted
from tests.help import PROJECT
from tests.help.runbooks.import_sql import DEFINER, ROOT_OR_LOCKED
from tests.help.waiting import eventually
from tiphys.local.mysql import packages, versions
from tiphys.local.mysql.installation import MySQL, unpacked

DATABASE = PROJECT / "tests/data" / "dump-source.sql"
SCHEMAS = ("shop", "shop é-2")
_PORTABLE = {
    "schemata": ("schema_name", "default_collation_name"),
    "tables": ("table_schema", "table_name, table_type, engine, table_comment"),
    "columns": (
        "table_schema",
        "table_name, column_name, ordinal_position, character_set_name, column_comment, extra LIKE '%INVISIBLE%'",
    ),
    "statistics": ("table_schema", "table_name, index_name, seq_in_index, column_name, non_unique, sub_part"),
    "partitions": ("table_schema", "partition_name, partition_description"),
    "referential_constraints": (
        "constraint_schema",
        "constraint_name, referenced_table_name, REPLACE(delete_rule, 'RESTRICT', 'NO ACTION')",
    ),
    "check_constraints": ("constraint_schema", "'check'"),
    "views": ("table_schema", f"table_name, check_option, security_type, {DEFINER}"),
    "triggers": ("trigger_schema", f"trigger_name, action_order, action_timing, action_statement, {DEFINER}"),
    "routines": ("routine_schema", f"routine_name, routine_definition, routine_comment, security_type, {DEFINER}"),
    "events": ("event_schema", "event_name, event_definition, event_comment, starts, execute_at, time_zone"),
}
"""The schema column and the compared columns of tables in information_schema. MariaDB has the same values in them."""
_ONLY_MYSQL = {
    "views": "view_definition, collation_connection",
    "triggers": "CONCAT(sql_mode), collation_connection, database_collation",
    "routines": "CONCAT(sql_mode), collation_connection, database_collation, sql_data_access, is_deterministic",
    "events": "CONCAT(sql_mode), collation_connection, database_collation, on_completion",
}


def installation_names():
    """Return "default" for the project's own MySQL, and the name of each additional MySQL or MariaDB version."""
    return ["default", *sorted(root.name for root in versions.folder().glob("*.*"))]


def installation_of(name):
    if name == "default":
        return packages.ensure()
    root = versions.folder() / name
    return unpacked(root, name) if name.startswith("mariadb") else versions.described(root)


@dataclass
class Source:
    """A running server that accepts connections only on a socket."""

    installation: MySQL
    socket: Path

    @property
    def is_mariadb(self):
        return self.installation.version.startswith("mariadb")

    def run(self, program, *arguments, **options):
        """Run mysql or mysqldump, or MariaDB's equivalent, and return the output."""
        program = {"mysql": "mariadb", "mysqldump": "mariadb-dump"}[program] if self.is_mariadb else program
        command = self.installation.command(program, "--no-defaults", f"--socket={self.socket}", "-uroot", *arguments)
        environment = {**os.environ, **self.installation.environment}
        return subprocess.run(command, env=environment, check=True, stdout=subprocess.PIPE, **options).stdout

    def connect(self):
        options = {"collation": "utf8mb4_general_ci", "ssl_disabled": True, "use_pure": True}
        return mysql.connector.connect(unix_socket=str(self.socket), user="root", **options)


@contextmanager
def source_server(installation, folder, gtids):
    """Run a server that has the database of `DATABASE`."""
    source, data = Source(installation, folder / "s"), folder / "data"
    environment = {**os.environ, **installation.environment}
    options = ["--no-defaults", *installation.server_options, f"--datadir={data}", f"--socket={source.socket}"]
    options += ["--skip-networking", "--log-bin=binlog", "--server-id=1", "--default-time-zone=-03:00"]
    options += [f"--log-error={folder / 'error.log'}", "--innodb-flush-log-at-trx-commit=2", "--sync-binlog=0"]
    if source.is_mariadb:
        command = installation.command("mariadbd", *options)
        _initialize_mariadb(installation, command, data, environment)
    else:
        packages.copy_data(data, installation, settings=())
        options += ["--character-set-server=utf8mb4"]
        options += ["--mysqlx=OFF", "--enforce-gtid-consistency=ON", f"--gtid-mode={'ON' if gtids else 'OFF'}"]
        command = installation.command("mysqld", *options)
    with subprocess.Popen(command, env=environment, cwd=folder) as process:
        try:
            eventually(lambda: process.poll() is not None or source.socket.exists(), "the source server")
            assert process.poll() is None, (folder / "error.log").read_text()
            source.run("mysql", "--comments", "--default-character-set=utf8mb4", input=DATABASE.read_bytes())
            yield source
        finally:
            process.kill()


def _initialize_mariadb(installation, command, data, environment):
    """Create the system tables. The script mariadb-install-db cannot start programs through their own loader."""
    (data / "mysql").mkdir(parents=True)
    (tables,) = installation.basedir.glob("share/*/m*_system_tables.sql")
    sql = b"USE mysql;\nSET @auth_root_socket = NULL;\n" + tables.read_bytes()
    sql += tables.with_stem(f"{tables.stem}_data").read_bytes()
    subprocess.run([*command, "--bootstrap"], input=sql, env=environment, check=True)


def describe(connection, portable):
    """Return the definitions and the stored bytes of `SCHEMAS`. If `portable`, omit what MariaDB shows differently."""
    query(connection, "SET time_zone = '+00:00'")
    found = {}
    for schema in SCHEMAS:
        for table, (key, columns) in _PORTABLE.items():
            columns += "" if portable or table not in _ONLY_MYSQL else f", {_ONLY_MYSQL[table]}"
            rows = query(connection, f"SELECT {columns} FROM information_schema.{table} WHERE {key} = '{schema}'")
            found[schema, table] = sorted((row for row in rows if row[0] is not None), key=str)
        for table, kind in query(connection, f"SHOW FULL TABLES IN {quoted(schema)}"):
            name = f"{quoted(schema)}.{quoted(table)}"
            columns = query(connection, f"SHOW COLUMNS IN {name}")
            values = (f"{quoted(each[0])} + 0e0" if each[1] == "float" else quoted(each[0]) for each in columns)
            select = ", ".join(f"SHA2(CAST({value} AS BINARY), 256)" for value in values)
            found[name, "rows"] = sorted(query(connection, f"SELECT {select} FROM {name}"), key=str)
            if portable and kind != "VIEW":
                found[name, "types"] = [re.sub(r"(?<=int|ear)\(\d+\)|(?<=geom)etry", "", each[1]) for each in columns]
            elif not portable:
                # The server names a column's character set if the statement that created the table did.
                definition = ROOT_OR_LOCKED.sub("DEFINER=default", query(connection, f"SHOW CREATE TABLE {name}")[0][1])
                found[name, "definition"] = re.sub(r" CHARACTER SET \w+(?= COLLATE)", "", definition)
    return found
