"""Runs an import: checks the file, fills the staging schemas, and swaps the tables in as a restore does.

The import is recorded like a restore with `replace`, so health checks and backups recognize an unfinished one. A
file of many small tables may skip the staging schemas (see `steps.sql_import.in_place`).
"""

import hashlib
import re
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.backups.dump_format.source import FolderSource
from steps.backups.loading import state as restore_state
from steps.backups.loading.missing import read_missing
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import LOCK_SECONDS
from steps.backups.restoring.stored_request import parameters_of, save_parameters
from steps.backups.swap.displaced_tables import plan_moves, read_displaced, save_moves
from steps.backups.swap.old_rows import describe_old_rows
from steps.backups.swap.rename import Guard
from steps.backups.swap.replace import discard, replace_tables
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, unquoted
from steps.clients.mysql.tokens import Name
from steps.clients.mysql.version import version_or_zero
from steps.cluster.destruction.gate import drop_if_empty
from steps.cluster.state.function_calls import missing_call_warnings
from steps.cluster.state.restores.scope import Scope, read_existing_objects
from steps.cluster.state.restores.state import (
    ENDED_PHASES,
    IN_PLACE,
    LOCK,
    ROLLED_BACK,
    STAGING_PHASES,
    Restore,
    marked_schemas,
    read_restores,
)
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.text import counted, join_names
from steps.sql_import import in_place
from steps.sql_import.definer import check_definer, create_definer
from steps.sql_import.reading.actions import actions
from steps.sql_import.reading.decoding import decoded
from steps.sql_import.reading.model import Action, FileContents, Key, RawStatement, key_of
from steps.sql_import.reading.splitting import split
from steps.sql_import.reading.survey import survey
from steps.sql_import.script.adapt import adaptation_error
from steps.sql_import.script.beside import scratch_beside
from steps.sql_import.script.needs import Needs, scan
from steps.sql_import.script.objects import list_objects
from steps.sql_import.script.server import Scratch
from steps.sql_import.script.transfer import Transfer
from steps.sql_import.staged_objects import delete_definitions, plan_of, read_plan
from steps.sql_import.staging import stage
from steps.sql_import.statements import Rejected
from steps.sql_import.stored_file import StoredFile

PLACE = "SQL file "
"""The prefix of the column `backup` that distinguishes an import from a restore."""
_ENGINE_LIMITS = (1005, 1030, 1031, 1071, 1075, 1117, 1118, 1478, 1709)
"""Errors for tables and rows that other engines accept, but InnoDB does not."""


@dataclass(frozen=True)
class Request:
    """The parameters of an import. The step's options describe them."""

    schema: str = ""
    replace: bool = False
    invisible_key: bool = False
    parallel: int = 4
    dry_run: bool = False
    workflow: str = ""
    definer: str = ""
    time_zone: str = ""


@dataclass
class Result:
    """The survey of the file and the outcome of its import.

    Attributes:
        notes: Sentences about replaced objects and warnings.
        definer_notes: Sentences about the locked account as which objects run.
        aside: The schemas that hold the replaced tables.
        missing: The objects that the server rejected after the swap, each with the reason.
        needs: The existing objects that a script uses. None for a plain dump.
    """

    found: FileContents
    notes: list[str] = field(default_factory=list)
    definer_notes: list[str] = field(default_factory=list)
    aside: list[str] = field(default_factory=list)
    missing: list[str] = field(default_factory=list)
    needs: Needs | None = None
    fingerprint: str = ""

    def is_recorded_as(self, state: Restore) -> bool:
        return state.fingerprint == self.fingerprint and (
            bool(self.needs) or state.scope.schemas == set(self.found.schemas)
        )


def import_file(file: StoredFile, target: Target, request: Request, scratch: Scratch | None = None) -> Result:
    """Import a file into the group whose primary is `target`.

    Args:
        scratch: The server for a file that is not a plain dump. By default, one is started beside the target's cluster.

    Raises:
        Refused: The file cannot be imported, or its objects exist. Nothing was changed.
        StepError: The server rejected a statement.
        Temporary: S3 or the server is unavailable. Call this again.
    """
    result = _check_file(file, target, request)
    with target.session() as connection, ExitStack() as stack:
        if result.needs and not scratch and not request.dry_run:
            scratch = stack.enter_context(scratch_beside(target, file.bucket, request.workflow, result.found.script))
        # This session is idle during the load, and must keep the lock.
        query(connection, "SET wait_timeout = 604800")
        if not request.dry_run:
            busy = "A restore or import is running on this cluster. Wait for it, then run the import again."
            target.take_lock(connection, LOCK, LOCK_SECONDS, busy)
        elif _imports_to_withdraw(connection, target, result):
            result.notes.append("Any tables that an interrupted import has left are moved aside first.")
        state = None if request.dry_run else _end_earlier_imports(connection, target, file, result, request)
        if state is None:
            if existing := check_existing(connection, result.found, request):
                result.notes.append(f"Existing objects that it replaces: {join_names(existing)}.")
            if request.dry_run or not result.needs:  # The objects of a script are known only after it has run.
                result.definer_notes += check_definer(connection, result.found)
            if request.dry_run or not (state := _load(connection, file, target, request, result, scratch)):
                return result
        aside = read_displaced(connection, state)
        result.aside += sorted(set(aside.schemas.values()) & read_existing_objects(connection).schemas)
        if old_rows := describe_old_rows(aside):
            result.notes.append(f"Old rows that the file lacks or changes: {old_rows}")
        result.notes += missing_call_warnings(connection, result.found.schemas.__contains__)
        result.missing = [f"{item}: {item.reason}" for item in read_missing(connection, state.id)]
    return result


def _load(
    connection: Connection, file: StoredFile, target: Target, request: Request, result: Result, scratch: Scratch | None
) -> Restore | None:
    """Fill the staging schemas and swap the tables in. Return None if a script changes nothing."""
    found, transfer = result.found, None
    statements = _statements(file, "load", found.options.sql_mode)
    if result.needs:
        assert scratch is not None
        transfer = Transfer(target, scratch, found, result.needs, request.replace)
        result.notes += transfer.run_script(statements)
        _check_schema(connection, found)
        if not found.schemas:
            return None
        result.definer_notes += check_definer(connection, found)
    plan = plan_of(PLACE + file.key[-400:], result.fingerprint, found.schemas)
    plan = replace(plan, schemas=transfer.plan.schemas) if transfer else plan
    is_in_place = not transfer and in_place.fits(connection, target, found)
    state = restore_state.begin_restore(
        connection, plan, request.workflow, request.invisible_key, [], gtids="not-new", staged=not is_in_place
    )
    options = parameters_of(
        schema=request.schema,
        replace=request.replace,
        invisible_key=request.invisible_key,
        definer=request.definer,
        time_zone=request.time_zone,
    )
    save_parameters(connection, state.id, {"file": file.key, **options})
    try:
        if is_in_place:
            todo = actions(statements, found)
            warnings, definer_notes = in_place.load(connection, target, state, found, todo, request.parallel)
            result.notes += _warning_notes(warnings)
            result.definer_notes += definer_notes
        else:
            _stage(connection, target, state, request, result, transfer or actions(statements, found))
            _swap(connection, target, state, transfer.guard if transfer else None)
    except Rejected as error:
        if error.name in found.converted and error.errno in _ENGINE_LIMITS:
            failure = adaptation_error(str(error.name), "engine changed to InnoDB", error.cause)
            raise failure.add_sequels(*error.sequels or ["Nothing was changed."]) from None
        raise
    return state


def _stage(
    connection: Connection,
    target: Target,
    state: Restore,
    request: Request,
    result: Result,
    source: Transfer | Iterable[Action],
) -> None:
    """Fill the staging schemas from a script's result or with the actions of a plain dump. A failure removes them."""
    found = result.found
    try:
        if isinstance(source, Transfer):
            source.stage(connection, state, request.parallel)
        else:
            result.notes += _warning_notes(stage(target, state, found, source, request.parallel))
            check_existing(connection, found, request)
        plan, there = read_plan(connection, state), read_existing_objects(connection)
        save_moves(
            connection,
            state,
            plan_moves(connection, plan.scope, there, state.id, keep_children=False, coverage=plan.coverage),
        )
        result.definer_notes += create_definer(connection, found)
    except BaseException:
        with suppress(StepError):
            _discard(connection, target, state)
        raise
    restore_state.enter_phase(connection, state, STAGING_PHASES[-1])


def _warning_notes(warnings: Counter[Name]) -> list[str]:
    return [
        f"MySQL gave {counted(count, 'warning')} for the rows of {name}, so values may have been changed."
        for name, count in warnings.most_common(20)
    ]


def _statements(file: StoredFile, activity: str, sql_mode: str) -> Iterator[RawStatement]:
    return split(decoded(file.chunks(activity)), sql_mode=sql_mode)


def _check_file(file: StoredFile, target: Target, request: Request) -> Result:
    """Make the first pass. Raise Refused if the file cannot be imported."""
    with target.session() as connection:
        accounts = [(str(user), str(host)) for user, host in query(connection, "SELECT user, host FROM mysql.user")]
        definer = _find_definer(request.definer, accounts) if request.definer else None
        root = target.credentials.user
        if request.time_zone:
            _require_time_zone(connection, request.time_zone)
        ((version, fold, mode),) = query(connection, "SELECT VERSION(), @@lower_case_table_names, @@global.sql_mode")
        schema = unquoted(request.schema) if re.fullmatch(QUOTED_NAME, request.schema) else request.schema
        schema = schema.lower() if fold else schema
        statements, live = _statements(file, "check", mode), _live_objects(connection)
        found = survey(
            statements,
            schema,
            request.invisible_key,
            accounts,
            definer,
            version_or_zero(version).number,
            bool(fold),
            mode,
            live,
            root,
            request.time_zone,
        )
        if found.refusals:
            raise Refused.because(found.refusals)
        result = Result(found, fingerprint=file.sha256)
        if found.script:
            result.needs = scan(connection, _statements(file, "check", mode), found)
            result.fingerprint = hashlib.sha256(f"{file.sha256} {schema}".encode()).hexdigest()
        # An interrupted import with another definer or time zone must not count as this one.
        for choice in filter(None, [definer, request.time_zone]):
            result.fingerprint = hashlib.sha256(f"{result.fingerprint} {choice}".encode()).hexdigest()
        _check_schema(connection, found)
    log("sql-file-checked", schemas=sorted(found.schemas), statements=found.statements)
    return result


def _require_time_zone(connection: Connection, zone: str) -> None:
    ((converted,),) = query(connection, "SELECT CONVERT_TZ(NOW(), %s, '+00:00')", [zone])
    if converted is None:
        reason = f"the cluster does not know the time zone {zone}. Use an offset such as +01:00, or load MySQL's"
        raise Refused.because([f"{reason} time zone tables"])


def _find_definer(name: str, accounts: list[tuple[str, str]]) -> tuple[str, str]:
    """Return the account for USER or USER@HOST. Raise Refused if it does not exist."""
    user, host = name.rsplit("@", 1) if "@" in name else (name, "%")
    account = (user, host.lower())
    if account not in accounts:
        reason = f"the definer {user}@{host} does not exist. Create it with rights on the imported schemas"
        raise Refused.because([reason])
    return account


def _check_schema(connection: Connection, found: FileContents) -> None:
    """Raise Refused if the import could change a schema other than the one that the user named."""
    schema, changed = found.options.default_schema, set(found.schemas)
    existing = read_existing_objects(connection).schemas.difference(SYSTEM_SCHEMAS)
    if found.enabled_events:
        # An event starts by itself, and can use the file's other programs and views.
        changed |= {name for name in existing if name.lower() in found.qualifiers}
    if schema and (others := sorted(changed - {schema})):
        reason = (
            f"schema is {schema}, but the file or its events could change {join_names(others)}. To import into "
            f"{schema}, remove the file's CREATE DATABASE and USE statements and the other schemas' names. To import "
            "into the schemas that the file names, omit schema (--schema), and add USE if an object has no schema"
        )
        raise Refused.because([reason])


def check_existing(connection: Connection, found: FileContents, request: Request) -> list[str]:
    """Return the file's objects that already exist. Raise Refused if there are any and `replace` is not set."""
    live = _live_objects(connection)
    existing = list(dict.fromkeys(str(name) for kind, name in found.objects if key_of(kind, name) in live))
    if existing and not request.replace:
        raise Refused(
            f"The cluster already has {join_names(existing)}. Nothing was changed. Import into another schema or "
            "cluster, or set replace=true (--replace), which keeps the old tables in another schema."
        )
    return existing


def _live_objects(connection: Connection) -> frozenset[Key]:
    """Return the cluster's objects without those of unfinished imports, which `_end_earlier_imports` deals with."""
    unfinished = {schema for _, schemas in _left_in_place(connection) for schema in schemas}
    return frozenset(key for key, item in list_objects(connection).items() if item.name.schema not in unfinished)


def _left_in_place(connection: Connection) -> list[tuple[Restore, set[str]]]:
    """Return each unfinished import in place with the schemas that it has left."""
    records = [each for each in read_restores(connection) if each.phase == IN_PLACE]
    return [(each, marked_schemas(each, read_existing_objects(connection))) for each in records]


def _imports_to_withdraw(connection: Connection, target: Target, result: Result) -> list[Restore]:
    """Return the unfinished imports in place that this one replaces. Raise Refused if it must not replace one."""
    found, replaced = result.found, []
    for earlier, schemas in _left_in_place(connection):
        if schemas & found.schemas.keys():
            if not result.is_recorded_as(earlier):
                reason = f"an import of another file into {earlier.scope} is not finished"
                raise Refused.because([f"{reason}. {in_place.ABANDON}"])
            in_place.check_repeatable(connection, target, earlier, schemas, found)
            replaced.append(earlier)
        elif not schemas:
            replaced.append(earlier)
    return replaced


def _withdraw_imports(connection: Connection, target: Target, result: Result) -> None:
    for earlier in _imports_to_withdraw(connection, target, result):
        if aside := in_place.withdraw(connection, earlier, None):
            result.aside += aside
            result.notes.append(in_place.describe_aside(aside))


def _end_earlier_imports(
    connection: Connection, target: Target, file: StoredFile, result: Result, request: Request
) -> Restore | None:
    """Finish or discard the interrupted imports. Return the state of this import if it is thereby done."""
    _withdraw_imports(connection, target, result)
    scope, done = Scope(frozenset(result.found.schemas)), None
    for other in read_restores(connection):
        same = result.is_recorded_as(other)
        if other.phase in ENDED_PHASES:
            if same and other.phase == "done" and request.workflow == other.workflow != "" and file.key in other.backup:
                tables = {name for kind, name in result.found.objects if kind == "table" and not result.needs}
                there = read_existing_objects(connection)
                done = other if tables <= there.tables and other.scope.schemas <= there.schemas else done
                if marked_schemas(other, there):
                    in_place.remove_temporary_objects(connection, other)
        elif not other.backup.startswith(PLACE):
            if other.scope.overlaps(scope):
                raise Refused.because([f"a restore of {other.scope} is not finished. Finish or abandon it first"])
        elif other.phase == IN_PLACE:
            continue  # It has left schemas that this file does not use.
        elif restore_state.is_swapped(other, read_existing_objects(connection)):
            _swap(connection, target, other)
            done = other if same else done
        else:
            _discard(connection, target, other)
    return done


def _swap(connection: Connection, target: Target, state: Restore, guard: Guard | None = None) -> None:
    """Swap the staged tables in, and create the other objects."""
    # The rows are loaded, so the swap reads no file. The programs were tested when they were staged.
    plan = read_plan(connection, state)
    replace_tables(connection, FolderSource(Path()), target, plan, state, 1, accept=True, guard=guard)
    for schema in read_displaced(connection, state).schemas.values():
        drop_if_empty(connection, schema)
    restore_state.enter_phase(connection, state, "done")
    delete_definitions(connection)


def _discard(connection: Connection, target: Target, state: Restore) -> None:
    with restore_state.local_infile(connection, state):  # This resets the variable after a killed load.
        discard(connection, target, state)
    restore_state.enter_phase(connection, state, ROLLED_BACK)
