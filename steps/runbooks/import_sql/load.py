"""Runs an import: checks the file, fills the staging schemas, and swaps the tables in as a restore does.

The import is recorded like a restore with `replace`, so health checks and backups recognize an unfinished one.
"""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.backups.dump_format.source import FolderSource
from steps.backups.loading import state as restore_state
from steps.backups.loading.load import LOCK_SECONDS
from steps.backups.loading.missing import read_missing
from steps.backups.loading.rows import Target
from steps.backups.loading.stored_request import parameters_of, save_parameters
from steps.backups.swap.catalog import read_catalog
from steps.backups.swap.displaced_tables import plan_moves, read_displaced, save_moves
from steps.backups.swap.old_rows import describe_old_rows
from steps.backups.swap.replace import discard, replace_tables
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted, unquoted
from steps.clients.mysql.tokens import Name
from steps.cluster.restores.scope import Scope, read_existing_objects
from steps.cluster.restores.state import ENDED_PHASES, LOCK, ROLLED_BACK, STAGING_PHASES, Restore, read_restores
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.report.text import counted, join_names
from steps.runbooks.import_sql.reading.actions import actions
from steps.runbooks.import_sql.reading.decoding import decoded
from steps.runbooks.import_sql.reading.model import Survey
from steps.runbooks.import_sql.reading.splitting import split
from steps.runbooks.import_sql.reading.survey import survey
from steps.runbooks.import_sql.staged_objects import delete_definitions, plan_of, read_plan
from steps.runbooks.import_sql.staging import stage
from steps.runbooks.import_sql.stored_file import StoredFile

PLACE = "SQL file "
"""The prefix of the column `backup` that distinguishes an import from a restore."""

_OBJECTS = """
SELECT 'table', table_schema, table_name FROM information_schema.tables
UNION ALL SELECT LOWER(routine_type), routine_schema, LOWER(routine_name) FROM information_schema.routines
UNION ALL SELECT 'trigger', trigger_schema, LOWER(trigger_name) FROM information_schema.triggers
UNION ALL SELECT 'event', event_schema, LOWER(event_name) FROM information_schema.events
"""


@dataclass(frozen=True)
class Request:
    """The parameters of an import. The step's options describe them."""

    schema: str = ""
    replace: bool = False
    invisible_key: bool = False
    parallel: int = 4
    dry_run: bool = False
    workflow: str = ""


@dataclass
class Result:
    """The survey of the file and the outcome of its import.

    Attributes:
        notes: Sentences about replaced objects and warnings.
        aside: The schemas that hold the replaced tables.
        missing: The objects that the server rejected after the swap, each with the reason.
    """

    found: Survey
    notes: list[str] = field(default_factory=list)
    aside: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)


def import_file(file: StoredFile, target: Target, request: Request) -> Result:
    """Import a file into the group whose primary is `target`.

    Raises:
        Refused: The file cannot be imported, or its objects exist. Nothing was changed.
        StepError: The server rejected a statement.
        Temporary: S3 or the server is unavailable. Call this again.
    """
    found = _check_file(file, target, request)
    result = Result(found)
    with target.session() as connection:
        # This session is idle during the load, and must keep the lock.
        query(connection, "SET wait_timeout = 604800")
        if not request.dry_run and not query(connection, "SELECT GET_LOCK(%s, %s)", [LOCK, LOCK_SECONDS])[0][0]:
            raise Temporary("A restore or import is running on this cluster. Wait for it, then run the import again.")
        state = None if request.dry_run else _end_earlier_imports(connection, target, file, found, request)
        if state is None:
            if existing := check_existing(connection, found, request):
                result.notes.append(f"Existing objects that it replaces: {join_names(existing)}.")
            if request.dry_run:
                return result
            plan = plan_of(PLACE + file.key[-400:], file.sha256, found.schemas)
            state = restore_state.begin_restore(
                connection, plan, request.workflow, request.invisible_key, [], gtids="not-new", staged=True
            )
            options = parameters_of(schema=request.schema, replace=request.replace, invisible_key=request.invisible_key)
            save_parameters(connection, state.id, {"file": file.key, **options})
            try:
                todo = actions(split(decoded(file.chunks("load"))), found)
                warnings = stage(target, state, found, todo, request.parallel)
                check_existing(connection, found, request)
                plan, there = read_plan(connection, state), read_existing_objects(connection)
                save_moves(connection, state, plan_moves(connection, plan.scope, there, state.id, False, plan.coverage))
            except BaseException:
                with suppress(StepError):
                    _discard(connection, target, state)
                raise
            result.notes += [
                f"MySQL gave {counted(count, 'warning')} for the rows of {name}, so values may have been changed."
                for name, count in warnings.most_common(20)
            ]
            restore_state.enter_phase(connection, state, STAGING_PHASES[-1])
            _swap(connection, target, state)
        aside = read_displaced(connection, state)
        result.aside = sorted(set(aside.schemas.values()) & read_existing_objects(connection).schemas)
        if old_rows := describe_old_rows(aside):
            result.notes.append(f"Old rows that the file lacks or changes: {old_rows}")
        result.missing = [f"{item}: {item.reason}" for item in read_missing(connection, state.id)]
    return result


def _check_file(file: StoredFile, target: Target, request: Request) -> Survey:
    """Make the first pass. Raise Refused if the file cannot be imported."""
    with target.session() as connection:
        accounts = [(str(user), str(host)) for user, host in query(connection, "SELECT user, host FROM mysql.user")]
        ((version, fold_case),) = query(connection, "SELECT VERSION(), @@lower_case_table_names")
        existing = {str(name) for (name,) in query(connection, "SHOW DATABASES")}.difference(SYSTEM_SCHEMAS)
    major, minor, patch = map(int, re.findall(r"\d+", version)[:3])
    statements = split(decoded(file.chunks("check")))
    number = major * 10000 + minor * 100 + patch
    schema = unquoted(request.schema) if re.fullmatch(QUOTED_NAME, request.schema) else request.schema
    found = survey(statements, schema, request.invisible_key, accounts, None, number, bool(fold_case))
    if found.refusals:
        raise Refused.because(found.refusals)
    if schema:
        _check_schema(found, schema.lower() if fold_case else schema, existing)
    log("sql-file-checked", schemas=sorted(found.schemas), statements=found.statements)
    return found


def _check_schema(found: Survey, schema: str, existing: set[str]) -> None:
    """Raise Refused if the import could change a schema other than the one that the user named."""
    changed = set(found.schemas)
    if found.enabled_events:
        # An event starts by itself, and can use the file's other programs and views.
        changed |= {name for name in existing if name.lower() in found.qualifiers}
    if others := sorted(changed - {schema}):
        reason = (
            f"schema is {schema}, but the file or its events could change {join_names(others)}. To import into "
            f"{schema}, remove the file's CREATE DATABASE and USE statements and the other schemas' names. To import "
            "into the schemas that the file names, omit schema (--schema), and add USE if an object has no schema"
        )
        raise Refused.because([reason])


def check_existing(connection: Connection, found: Survey, request: Request) -> list[str]:
    """Return the file's objects that already exist. Raise Refused if there are any and `replace` is not set."""
    live = {(str(kind), Name(str(schema), str(name))) for kind, schema, name in query(connection, _OBJECTS)}

    def exists(kind: str, name: Name) -> bool:
        if kind in ("table", "view"):
            return ("table", name) in live
        return (kind, Name(name.schema, name.table.lower())) in live

    existing = list(dict.fromkeys(str(name) for kind, name in found.objects if exists(kind, name)))
    if existing and not request.replace:
        raise Refused(
            f"The cluster already has {join_names(existing)}. Nothing was changed. Import into another schema or "
            "cluster, or set replace=true (--replace), which keeps the old tables in another schema."
        )
    return existing


def _end_earlier_imports(
    connection: Connection, target: Target, file: StoredFile, found: Survey, request: Request
) -> Restore | None:
    """Finish or discard the interrupted imports. Return the state of this import if it is thereby done."""
    scope, done = Scope(frozenset(found.schemas)), None
    for other in read_restores(connection):
        same = other.fingerprint == file.sha256 and other.scope == scope
        if other.phase in ENDED_PHASES:
            if same and other.phase == "done" and request.workflow == other.workflow != "" and file.key in other.backup:
                tables = {name for kind, name in found.objects if kind == "table"}
                done = other if tables <= read_existing_objects(connection).tables else done
        elif not other.backup.startswith(PLACE):
            if other.scope.overlaps(scope):
                raise Refused.because([f"a restore of {other.scope} is not finished. Finish or abandon it first"])
        elif restore_state.is_swapped(other, read_existing_objects(connection)):
            _swap(connection, target, other)
            done = other if same else done
        else:
            _discard(connection, target, other)
    return done


def _swap(connection: Connection, target: Target, state: Restore) -> None:
    """Swap the staged tables in, and create the other objects."""
    # The rows are loaded, so the swap reads no file. The programs were tested when they were staged.
    replace_tables(connection, FolderSource(Path()), target, read_plan(connection, state), state, 1, accept=True)
    for schema in read_displaced(connection, state).schemas.values():
        if not read_catalog(connection, [schema]).tables:
            query(connection, f"DROP DATABASE IF EXISTS {quoted(schema)}")
    restore_state.enter_phase(connection, state, "done")
    delete_definitions(connection)


def _discard(connection: Connection, target: Target, state: Restore) -> None:
    discard(connection, target, state)
    restore_state.enter_phase(connection, state, ROLLED_BACK)
