"""Compares restored data with its backup by chunk contents, table row counts and object names."""

import hashlib
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

lazy import mysql.connector

from steps.backups.dump_format import layout
from steps.backups.dump_format.ddl_reader import create_table
from steps.backups.dump_format.histograms import read_histograms
from steps.backups.dump_format.manifest import File, Manifest
from steps.backups.dump_format.metadata import RestorePlan, TablePlan
from steps.backups.dump_format.reread import reread_chunk, reread_types
from steps.backups.dump_format.row_hash import RowHash
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dump_format.server_schema import read_libraries
from steps.backups.dump_format.source import Source, read_all
from steps.backups.dump_format.stored_columns import differing_columns, zoned_columns
from steps.backups.loading.objects import missing_accounts, restorable_accounts
from steps.backups.loading.rows import Target
from steps.backups.scratch.records import ObjectCounts, TableResult
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Connection, query, quoted, session, translate_error
from steps.core.errors import StepError, Temporary
from steps.core.log import Progress, log
from steps.core.text import join_names
from steps.core.threads import share_work
from steps.orchestration.verification.server_failure import server_failure

READ_TIMEOUT_SECONDS: float | None = None
"""Statements have no time limit, because CHECK TABLE returns nothing until it has read the whole table.

TCP keepalive ends the wait if the server's node is lost, and the liveness probe restarts a server that is frozen.
"""

_SERVER = "the scratch cluster"


@dataclass
class _TableFindings:
    """The findings for one table. Several threads update them concurrently."""

    rows: int = -1
    same: int = 0
    uncompared: int = 0
    check: str = ""
    bad: list[str] = field(default_factory=list)
    seconds: float = 0.0


@dataclass(frozen=True)
class _Task:
    """One check of one table. `size` estimates its cost, so that the largest tasks can start first."""

    table: str
    size: int
    work: Callable[[Connection, _TableFindings], None]


def compare_tables(target: Target, plan: RestorePlan, manifest: Manifest, parallel: int) -> list[TableResult]:
    """Compare every table with the backup by chunk checksums and row count, and run CHECK TABLE.

    Raises:
        Temporary: The server is unavailable.
    """
    found = {table.name: _TableFindings() for table in plan.tables}
    lock = threading.Lock()
    # CHECK TABLE reads all rows, and the comparison reads those of the comparable chunks again.
    compared = sum(chunk.data_bytes for chunk in plan.chunks if manifest.files[chunk.file].is_comparable)
    bar = Progress("tables", plan.data_bytes + compared, "bytes")

    def advance(size: int) -> None:
        with lock:
            bar.advance(size)

    tasks = [task for table in plan.tables for task in _tasks(table, manifest, lock, advance)]
    # Start with the largest tasks, so that all connections finish at about the same time.
    tasks.sort(key=lambda task: task.size, reverse=True)

    def work(pending: Iterator[_Task]) -> None:
        while task := next(pending, None):
            with session(
                target.host, target.port, target.credentials, what=_SERVER, read_timeout=READ_TIMEOUT_SECONDS
            ) as connection:
                # Reconnect after a failed task, because it may have left unread rows on the connection.
                while _run(connection, task, found[task.table], lock) and (task := next(pending, None)):
                    # Reset the session, because a task can change the SQL mode and the time zone.
                    connection.cmd_reset_connection()

    share_work(work, tasks, parallel)
    bar.finish()
    return [_table_result(table, found[table.name]) for table in plan.tables]


def _tasks(
    table: TablePlan, manifest: Manifest, lock: threading.Lock, advance: Callable[[int], None]
) -> Iterable[_Task]:
    name = f"{quoted(table.meta.schema)}.{quoted(table.meta.table)}"
    size = table.data_bytes

    def count(connection: Connection, found: _TableFindings) -> None:
        found.rows = int(query(connection, f"SELECT COUNT(*) FROM {name}")[0][0])

    def recompute(connection: Connection, found: _TableFindings) -> None:
        query(connection, SESSION_SQL)
        zone = table.meta.time_zone
        differing = differing_columns(connection, table.meta.schema, table.meta.table, zoned, zone) if zone else []
        with lock:
            found.bad += [
                f"column {column} differs from its values in the backup, computed in {zone}" for column in differing
            ]
            found.bad += [
                f"column {column} differs from the source, where it was computed in several time zones"
                for column in table.meta.mixed_columns
            ]

    zoned = zoned_columns(create_table(table.ddl) or "")
    if table.meta.mixed_columns or (zoned and table.meta.time_zone):
        yield _Task(table.name, size // 4, recompute)
    yield _Task(table.name, size // 4, count)
    yield _Task(table.name, size // 2, _check_table(name, size, lock, advance))
    for chunk in table.chunks:
        file = manifest.files[chunk.file]
        if not file.is_comparable:
            yield _Task(table.name, 0, _count_uncompared(lock))
        else:
            yield _Task(table.name, chunk.data_bytes, _compare_chunk(table, chunk.file, file, lock, advance))
            if chunk.types:
                types = manifest.files[chunk.types.file]
                yield _Task(table.name, chunk.data_bytes, _compare_types(table, chunk.file, file, types, lock))


def _check_table(
    name: str, size: int, lock: threading.Lock, advance: Callable[[int], None]
) -> Callable[[Connection, _TableFindings], None]:
    def work(connection: Connection, found: _TableFindings) -> None:
        messages = [(str(row[2]), str(row[3])) for row in query(connection, f"CHECK TABLE {name}")]
        advance(size)
        found.check = messages[-1][1] if messages else "nothing"
        if wrong := [
            text for kind, text in messages if kind not in ("status", "note") or (kind, text) == ("status", "")
        ]:
            with lock:
                found.bad.append(f"CHECK TABLE reports: {'; '.join(wrong[:3])}")
        elif not size and [kind for kind, _ in messages] == ["note"]:
            # CHECK TABLE returns only a note for engines such as MEMORY. Accept that if the table is empty.
            found.check = "not supported"
        elif found.check != "OK":
            with lock:
                found.bad.append(f"CHECK TABLE returned {found.check} instead of OK")

    return work


def _count_uncompared(lock: threading.Lock) -> Callable[[Connection, _TableFindings], None]:
    def work(_: Connection, found: _TableFindings) -> None:
        with lock:
            found.uncompared += 1

    return work


def _compare_chunk(
    table: TablePlan, name: str, file: File, lock: threading.Lock, advance: Callable[[int], None]
) -> Callable[[Connection, _TableFindings], None]:
    def work(connection: Connection, found: _TableFindings) -> None:
        row_hash, size = RowHash.like(file), 0
        for part in reread_chunk(connection, table.meta.schema, table.meta.table, file):
            row_hash.update(part)
            size += len(part)
            advance(len(part))
        with lock:
            if row_hash.matches(file):
                found.same += 1
            elif size != file.data_bytes:
                found.bad.append(f"the restored rows of {name} have {size} bytes, but {file.data_bytes} in the backup")
            else:
                found.bad.append(f"the restored rows of {name} have the expected size but different content")

    return work


def _compare_types(
    table: TablePlan, name: str, file: File, types: File, lock: threading.Lock
) -> Callable[[Connection, _TableFindings], None]:
    def work(connection: Connection, found: _TableFindings) -> None:
        sha256 = hashlib.sha256()
        for part in reread_types(connection, table.meta.schema, table.meta.table, file):
            sha256.update(part)
        if sha256.hexdigest() != types.data_sha256:
            with lock:
                found.bad.append(f"values in the restored JSON documents of {name} have other types than in the backup")

    return work


def _run(connection: Connection, task: _Task, found: _TableFindings, lock: threading.Lock) -> bool:
    """Run a task, and return whether it finished. Record errors as findings, unless the server has failed."""
    started = time.monotonic()
    query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
    try:
        task.work(connection, found)
    except (mysql.connector.Error, StepError) as error:
        translated = error if isinstance(error, StepError) else translate_error(error, _SERVER, connection.user)
        if isinstance(translated, Temporary) or server_failure(error):
            raise
        with lock:
            found.bad.append(f"cannot be read: {error}")
        return False
    finally:
        with lock:
            found.seconds += time.monotonic() - started
    return True


def _table_result(table: TablePlan, found: _TableFindings) -> TableResult:
    bad = list(found.bad)
    if table.rows is not None and found.rows not in (-1, table.rows):
        bad.insert(0, f"{found.rows:,} rows were restored, but the backup has {table.rows:,}")
    return TableResult(
        name=table.name,
        rows=max(found.rows, 0),
        expected=table.rows,
        chunks=len(table.chunks),
        same=found.same,
        uncompared=found.uncompared,
        check=found.check,
        bad=tuple(bad),
        seconds=round(found.seconds, 3),
    )


FOUND_SQL = {
    "tables": "SELECT table_name FROM information_schema.tables WHERE table_schema=%s AND table_type='BASE TABLE'",
    "views": "SELECT table_name FROM information_schema.tables WHERE table_schema=%s AND table_type='VIEW'",
    "routines": "SELECT CONCAT(LOWER(routine_type), ' ', routine_name) FROM information_schema.routines"
    " WHERE routine_schema=%s",
    "triggers": "SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema=%s",
    "events": "SELECT event_name FROM information_schema.events WHERE event_schema=%s",
}
"""For each object type, the query that lists the names in one schema."""


def compare_names(connection: Connection, plan: RestorePlan, source: Source) -> list[ObjectCounts]:
    """Compare the names of all tables, views, routines, triggers, events, libraries and accounts with the dump.

    Histograms are identified by their column and number of buckets.
    """
    expected = {kind: set[str]() for kind in (*FOUND_SQL, "libraries", "histograms")}
    found = {kind: set[str]() for kind in expected}
    histograms = read_histograms(connection)
    for schema in plan.schemas:
        base = plan.instance.basenames.get(schema.name, layout.escape(schema.name))
        metadata = layout.Schema.parse(f"{base}.json", read_all(source, f"{base}.json"))
        named = {
            "tables": metadata.tables,
            "views": metadata.views,
            "routines": [f"function {name}" for name in metadata.functions]
            + [f"procedure {name}" for name in metadata.procedures],
            "triggers": [name for table in schema.tables for name in table.meta.triggers],
            "events": metadata.events,
            "libraries": metadata.libraries,
            "histograms": [f"{t.meta.table}.{histogram}" for t in schema.tables for histogram in t.meta.histograms],
        }
        actual = {kind: [row[0] for row in query(connection, sql, [schema.name])] for kind, sql in FOUND_SQL.items()}
        actual["libraries"] = read_libraries(connection, schema.name)
        actual["histograms"] = [
            f"{table}.{histogram}"
            for (table_schema, table), table_histograms in histograms.items()
            if table_schema == schema.name
            for histogram in table_histograms
        ]
        for kind in expected:
            expected[kind] |= {f"{schema.name}: {name}" for name in named[kind]}
            found[kind] |= {f"{schema.name}: {name}" for name in actual[kind]}
    schemas = {schema.name for schema in plan.schemas}
    known = {str(row[0]) for row in query(connection, "SELECT schema_name FROM information_schema.schemata")}
    accounts = set(restorable_accounts(plan))
    lost = set(missing_accounts(connection, plan))
    kinds = [_kind("schemas", schemas, schemas & known)]
    kinds += [_kind(kind, expected[kind], found[kind]) for kind in expected]
    kinds.append(_kind("accounts", accounts, accounts - lost))
    for counts in kinds:
        log("names-compared", kind=counts.kind, expected=counts.expected, found=counts.found, bad=list(counts.bad))
    return kinds


def _kind(kind: str, expected: set[str], found: set[str]) -> ObjectCounts:
    bad = []
    if missing := sorted(expected - found):
        bad.append(f"{kind} in the backup that were not restored: {join_names(missing)}")
    if more := sorted(found - expected):
        bad.append(f"{kind} that are not in the backup: {join_names(more)}")
    return ObjectCounts(kind, len(expected), len(found), tuple(bad))
