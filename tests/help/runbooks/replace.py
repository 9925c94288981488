"""Helpers for tests of `restore replace=true`: small backups, and restores that are killed at a chosen statement."""

import re
import threading
import uuid
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import FolderSource, S3Source, read_all
from steps.clients.mysql import driver
from steps.clients.mysql.connection import query, quoted
from steps.clients.s3.bucket import Bucket
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import alone
from tests.help.killing import Killed
from tests.help.mysql.group import ROOT

READS = re.compile(r"\s*(SELECT|SHOW|USE|(/\*!\d+ )?SET (?!GLOBAL))", re.IGNORECASE)


def run(connection: Any, statements: Iterable[str]) -> None:
    for statement in statements:
        query(connection, statement)


def backup_of(address: str, bucket: Bucket, folder: Path) -> FolderSource:
    """Back up a server, and copy the backup into a folder."""
    # Use a random cluster name, so that two backups in the same second get different names.
    topology = alone(address, f"c{uuid.uuid4().hex[:8]}")
    name = back_up(BackupJob(topology, ROOT, bucket, "tiphys", Selection(exclude_users=("root", "repl")), parallel=2))[
        0
    ].name
    source = S3Source(bucket, backup_prefix(name))
    for file in source.files():
        (folder / file).write_bytes(read_all(source, file))
    return FolderSource(folder)


def user_schemas(connection: Any) -> set[str]:
    system = {"mysql", "sys", "information_schema", "performance_schema", "mysql_innodb_cluster_metadata"}
    return {row[0] for row in query(connection, "SHOW DATABASES")} - system


def drop_schemas(connection: Any) -> None:
    drops = [f"DROP SCHEMA {quoted(schema)}" for schema in user_schemas(connection)]
    run(connection, ["SET foreign_key_checks = 0", *drops, "SET foreign_key_checks = 1"])


def definitions(connection: Any, *schemas: str) -> dict[str, Any]:
    """Return the definitions of the given schemas and their objects, without auto-increment counters."""
    found: dict[str, Any] = {}
    for schema in schemas:
        query(connection, f"USE {quoted(schema)}")
        found[schema] = query(connection, f"SHOW CREATE DATABASE {quoted(schema)}")
        for (name,) in query(connection, "SHOW TABLES"):
            created = query(connection, f"SHOW CREATE TABLE {quoted(name)}")[0][1]
            found[f"{schema}.{name}"] = re.sub(r" AUTO_INCREMENT=\d+", "", created)
        found[f"{schema} triggers"] = [row[:5] + row[6:] for row in query(connection, "SHOW TRIGGERS")]
        found[f"{schema} events"] = query(connection, "SHOW EVENTS")
        routines = "SELECT routine_name, routine_definition FROM information_schema.routines WHERE routine_schema = %s"
        found[f"{schema} routines"] = sorted(query(connection, routines, [schema]))
    return found


def leftovers(connection: Any) -> list[str]:
    """Return the schemas, tables, triggers and constraints that still have a temporary name from a restore."""
    columns = {
        "schemata": "schema_name",
        "tables": "table_name",
        "triggers": "trigger_name",
        "table_constraints": "constraint_name",
    }
    return [
        row[0]
        for view, column in columns.items()
        for row in query(connection, f"SELECT {column} FROM information_schema.{view} WHERE {column} LIKE 'tiphys\\_%'")
    ]


@contextmanager
def before_each_change(action: Callable[[str], None]) -> Iterator[None]:
    """Call `action` before each write statement of a restore.

    After `action` has raised `Killed`, the restore cannot send any more statements.
    """
    send = driver.Connection.cmd_query
    lock = threading.Lock()
    dead = threading.Event()

    def intercept(connection: Any, statement: str | bytes, *arguments: Any, **options: Any) -> Any:
        # Intercept only the restore's sessions. They are the only ones that allow LOAD DATA LOCAL.
        if connection._allow_local_infile:
            sql = statement if isinstance(statement, str) else statement.decode()
            with lock:
                if dead.is_set():
                    raise Killed
                try:
                    if not READS.match(sql):
                        action(sql)
                except Killed:
                    dead.set()
                    raise
        return send(connection, statement, *arguments, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(driver.Connection, "cmd_query", intercept)
        yield


def at(pattern: str, action: Callable[[], object], occurrence: int = 1) -> Any:
    """Call `action` once, before the nth write statement that matches `pattern`."""
    seen = []

    def count(sql: str) -> None:
        if re.search(pattern, sql):
            seen.append(sql)
            if len(seen) == occurrence:
                action()

    return before_each_change(count)


def die() -> None:
    raise Killed


def die_at(patch: pytest.MonkeyPatch, module: Any, after: int) -> None:
    """Make `module` raise `Killed` on its Nth write statement, where N is `after`."""
    left = [after]
    run = query

    def query_or_die(connection: Any, sql: str, parameters: Any = ()) -> Any:
        if not sql.lstrip().startswith(("SELECT", "SHOW", "USE", "SET")):
            left[0] -= 1
            if not left[0]:
                raise Killed
        return run(connection, sql, parameters)

    patch.setattr(module, "query", query_or_die)
