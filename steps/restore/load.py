"""Doing a restore: guards first, then phase by phase, and back to what was there where it fails for good."""

from __future__ import annotations

import re
import time
import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from steps.declare import parameter
from steps.dumps import restore_state
from steps.dumps.manifest import MANIFEST
from steps.dumps.metadata import NEVER_RESTORED, RestorePlan, TablePlan, read_plan
from steps.dumps.restore_state import LOCK, Restore
from steps.dumps.scope import ExistingObjects, read_existing_objects
from steps.dumps.source import Source
from steps.errors import Refused, StepError, Temporary
from steps.log import log
from steps.mysql.connection import query
from steps.restore import displaced_tables
from steps.restore import gtids as load_gtids
from steps.restore import objects as load_objects
from steps.restore.disabled_events import with_disabled_events
from steps.restore.grants import grant_privileges
from steps.restore.load_statements import load_statement
from steps.restore.load_tables import count_rows as count_rows  # noqa: PLC0414 - released under this name
from steps.restore.load_tables import join_names, load_tables, refuse_incomplete
from steps.restore.missing import MissingObjects, describe_missing, read_missing
from steps.restore.old_rows import describe_old_rows
from steps.restore.replace import discard, replace_tables
from steps.restore.rows import Target
from steps.restore.settings import prepare_cluster

LOCK_SECONDS = 20
"""How long to wait for a restore that was killed: the server ends its session once it notices."""


@dataclass(frozen=True)
class RestoreOutputs:
    """What restore tells."""

    backup: str = parameter("The backup that was restored.", is_global=True)
    rows: int = parameter("Rows in the restored tables.", is_global=True)
    seconds: float = parameter("Duration of the restore in seconds, including pauses after a crash.", is_global=True)
    seconds_applied: float = parameter("Seconds until every ONLINE member had applied all rows.", is_global=True)
    gtid: str = parameter("Transactions in the backup (a GTID set).", is_global=True)
    gtids_taken: str = parameter(
        "Whether the cluster adopted the backup's GTIDs: taken-over; too-many: no, there are too many; "
        "not-new: no, the cluster was not empty.",
        is_global=True,
    )
    aside: str = parameter(
        "Schemas with the replaced tables, separated by commas. Drop them when you no longer need them.",
        is_global=True,
    )
    checked: str = parameter(
        "How the files were checked: sha256, or only lengths if the dump has no tiphys.json.",
        is_global=True,
    )
    verdict: str = parameter("complete, or incomplete if the server refused some objects.", is_global=True)
    missing_objects: str = parameter("Objects that are missing or incomplete, separated by commas.", is_global=True)
    members_online: int = parameter("Number of members that are ONLINE.", is_global=True, default=1)
    transactions: int = parameter("Transactions replayed from the binlog archive.", is_global=True, default=0)
    last_gtid: str = parameter("The last of them.", is_global=True, default="")
    last_committed: str = parameter("When that was committed.", is_global=True, default="")
    next_gtid: str = parameter("The first archived transaction after the target.", is_global=True, default="")
    next_committed: str = parameter("When that was committed.", is_global=True, default="")
    disabled_events: str = parameter(
        "Events that are disabled on request, or because they changed after the backup: enable them with ALTER EVENT.",
        is_global=True,
        default="",
    )
    prepared_xa: str = parameter(
        "XA transactions that are prepared and hold row locks, each with the statements that end it.",
        is_global=True,
        default="",
    )
    left_out: str = parameter(
        "The include and exclude patterns that the backup was made with; empty if it is complete.",
        is_global=True,
        default="",
    )
    old_rows: str = parameter(
        "Replaced tables with rows that the restored ones lack or have with other values, separated by semicolons.",
        is_global=True,
        default="",
    )


def restore_from(
    source: Source,
    target: Target,
    *,
    name: str,
    only: list[str],
    tables: Sequence[tuple[str, str]] = (),
    replace: bool = False,
    must_be_empty: bool = False,
    take_gtids: bool = False,
    invisible_key: bool = False,
    parallel: int = 4,
    workflow: str = "",
    accept_missing: bool = False,
    keep_events_disabled: bool = False,
) -> RestoreOutputs:
    """Restore a dump into the group whose primary is `target`.

    Args:
        source: the dump.
        target: the primary.
        name: of the backup.
        only: schemas to restore; all where this and `tables` are empty.
        tables: single tables to restore, as schema and table.
        replace: load into staging schemas and swap, instead of refusing tables that exist.
        must_be_empty: refuse a cluster that has any other schema.
        take_gtids: make a new cluster count the backup's transactions as its own.
        invisible_key: give tables without a key an invisible one.
        parallel: connections that load rows.
        workflow: this run's name; empty by hand.
        accept_missing: keep what was replaced aside, even where the server does not take all that comes instead.
        keep_events_disabled: create the events disabled.

    Raises:
        Refused: the cluster has what would be overwritten, or cannot take what is in the dump. Nothing was changed.
        StepError: the dump is damaged, or the server refuses something.
        Temporary: S3 or the server is not there; calling this again goes on.
    """
    started = time.monotonic()
    plan = read_plan(source, only, tables)
    plan, disabled = with_disabled_events(plan) if keep_events_disabled else (plan, [])
    stated = [table.rows for table in plan.tables]
    log(
        "backup-read",
        place=plan.place,
        schemas=[schema.name for schema in plan.schemas],
        tables=len(plan.tables),
        chunks=len(plan.chunks),
        rows=None if None in stated else sum(rows or 0 for rows in stated),
        seconds=round(time.monotonic() - started, 3),
    )
    check_tables(plan.tables, invisible_key)
    options = RestoreOptions(workflow, invisible_key, replace, must_be_empty, take_gtids, parallel, accept_missing)
    with target.session() as connection:
        check_server(connection, plan)
        if not query(connection, "SELECT GET_LOCK(%s, %s)", [LOCK, LOCK_SECONDS])[0][0]:
            raise Temporary("Another restore works on this cluster now: let it end, then run this one again.")
        prepare_cluster(target, plan, accept_missing=accept_missing)
        state = _begin(connection, target, plan, options)
        if state.phase != "done":
            if state.phase in restore_state.REPLACE_PHASES:
                replace_tables(connection, source, target, plan, state, parallel, accept_missing)
            else:
                _run_or_roll_back(connection, source, target, plan, state, options)
            if state.gtids == "wanted":
                taken = load_gtids.take_over(target, plan.instance.gtid_executed)
                restore_state.save_value(connection, state, "gtids", taken)
            restore_state.enter_phase(connection, state, "done")
        rows = sum(restore_state.loaded_rows(connection, state).values())
        seconds = next(each.seconds for each in restore_state.read_restores(connection) if each.id == state.id)
        aside = displaced_tables.read_displaced(connection, state)
        missing = read_missing(connection, state.id)
    places = ",".join(aside.schemas.values())
    log("restore-finished", backup=name, rows=rows, seconds=round(seconds, 3), gtids=state.gtids, old_tables_in=places)
    checked = "sha256" if MANIFEST in source.files() else "lengths"
    seconds = round(seconds, 3)
    verdict = "incomplete" if missing else "complete"
    return RestoreOutputs(
        name,
        rows,
        seconds,
        seconds,
        plan.instance.gtid_executed,
        state.gtids,
        places,
        checked,
        verdict,
        describe_missing(missing),
        disabled_events=",".join(disabled),
        old_rows=describe_old_rows(aside),
    )


@dataclass(frozen=True)
class RestoreOptions:
    """How a restore was asked for: see `restore_from`."""

    workflow: str
    invisible_key: bool
    replace: bool
    must_be_empty: bool
    take_gtids: bool
    parallel: int
    accept_missing: bool


def check_tables(tables: list[TablePlan], invisible_key: bool) -> None:
    """Refuse tables whose rows a group does not take, or that are written in a form that is not read here.

    Raises:
        Refused: the group does not take some; they are named.
        InvalidDump: rows are in an unknown form.
    """
    for table in tables:
        load_statement(table.meta)
    keyless = [table.name for table in tables if not table.shape.has_key and table.data_bytes > 0]
    if keyless and not invisible_key:
        raise Refused(
            f"A group refuses rows of tables without a primary key (error 3098): {join_names(keyless)}. Nothing was "
            "changed. Set invisible-key=true to give them an invisible one, or restore other schemas (schemas=a,b)."
        )


def check_server(connection: Any, plan: RestorePlan) -> None:
    """Refuse a dump of a newer server than the one it goes to.

    Raises:
        Refused: it is newer.
    """
    mine = str(query(connection, "SELECT VERSION()")[0][0])
    if is_older(mine, plan):
        raise Refused(
            f"The backup is of MySQL {plan.instance.server_version}, the cluster runs {mine}: an older server may not "
            "take it. Nothing was changed. Upgrade the cluster first."
        )


def is_older(version: str, plan: RestorePlan) -> bool:
    """Tell whether a server of a version is of an older series than the one that a dump is of."""
    return release_of(plan.instance.server_version) > release_of(version)


def release_of(version: str) -> tuple[int, int]:
    """Return the first two numbers of a server's version."""
    found = re.match(r"(\d+)\.(\d+)", version)
    return (int(found.group(1)), int(found.group(2))) if found else (0, 0)


def check_empty(connection: Any, plan: RestorePlan, invisible_key: bool) -> None:
    """Refuse a cluster that has other schemas, before it is deployed anew; one where this restore broke off is well.

    Raises:
        Refused: it has some.
    """
    there = read_existing_objects(connection)
    if (
        restore_state.find_resumable(
            restore_state.read_restores(connection), there, plan, "", invisible_key, replace=True
        )
        is None
    ):
        _refuse_other_schemas(there)


def _refuse_other_schemas(there: ExistingObjects) -> None:
    if others := sorted(there.schemas - set(NEVER_RESTORED)):
        raise Refused(
            f"create=true is for a new cluster, and this one has {join_names(others)} already: nothing was restored. "
            "Leave create away to restore into it, or name another cluster."
        )


def _begin(connection: Any, target: Target, plan: RestorePlan, options: RestoreOptions) -> Restore:
    """Go on with a restore that was begun before, or note a new one."""
    there = read_existing_objects(connection)
    found = restore_state.read_restores(connection)
    own = [each for each in found if options.workflow and each.workflow == options.workflow]
    gone = {each.name for restore in own for each in read_missing(connection, restore.id) if each.kind == "table"}
    begun = restore_state.find_resumable(
        found, there, plan, options.workflow, options.invisible_key, options.replace, gone
    )
    if begun is not None:
        log("restore-resumed", phase=begun.phase, begun_seconds_ago=round(begun.seconds, 1))
        return begun
    if options.must_be_empty:
        _refuse_other_schemas(there)
    for other in found:
        if other.phase in restore_state.REPLACE_PHASES and other.scope.overlaps(plan.scope):
            discard(connection, target, other)
            there = read_existing_objects(connection)
    others = there.schemas - set(NEVER_RESTORED)
    new = plan.whole and not others
    restore_id = uuid.uuid4().hex
    accounts = load_objects.missing_accounts(connection, plan)
    if accounts and (strange := sorted(others - {schema.name for schema in plan.schemas})):
        # Logins with old passwords are nobody's wish where others' data lives.
        log("accounts-skipped", accounts=accounts, because="the cluster has other schemas", schemas=strange)
        accounts = []
    return restore_state.begin_restore(
        connection,
        plan,
        options.workflow,
        options.invisible_key,
        accounts,
        gtids=("wanted" if options.take_gtids else "not-asked") if new else "not-new",
        aside=displaced_tables.plan_moves(connection, plan.scope, there, restore_id),
        restore_id=restore_id,
        staged=options.replace and not options.must_be_empty and bool(plan.schemas),
    )


def _run_or_roll_back(
    connection: Any, source: Source, target: Target, plan: RestorePlan, state: Restore, options: RestoreOptions
) -> None:
    """Load into the live schemas.

    Earlier releases moved replaced tables aside before the load. If such a restore is resumed and fails for good, they
    are put back, provided that no client's rows are lost by it.

    Raises:
        StepError: as the work does; its message then also tells what became of the old tables.
        Temporary: as the work does: nothing is put back, the next attempt goes on.
    """
    if state.phase == restore_state.ROLLING_BACK:
        displaced_tables.rollback(target, state)
        raise StepError(f"{state.failure} What had been moved aside is back where it was.")
    try:
        _run_phases(connection, source, target, plan, state, options)
    except Temporary:
        raise
    except StepError as error:
        aside = displaced_tables.read_displaced(connection, state)
        if not (places := aside.schemas):
            raise
        nothing_made = state.phase == "aside" and displaced_tables.nothing_displaced(connection, aside)
        if not nothing_made and (why := displaced_tables.reason_to_keep(target, state, plan)):
            where = ", ".join(f"{schema} in {place}" for schema, place in places.items())
            raise type(error)(
                f"{error} What had been moved aside stays there ({where}), since {why}. To go back by hand: move away "
                f"{state.scope}, RENAME the old tables back, and run column `back` of "
                f"{restore_state.SCHEMA}.restore_aside for the restore {state.id}."
            ) from error
        restore_state.save_value(connection, state, "failure", str(error))
        restore_state.enter_phase(connection, state, restore_state.ROLLING_BACK)
        displaced_tables.rollback(target, state)
        raise type(error)(f"{error} What had been moved aside is back where it was.") from error


def _run_phases(
    connection: Any, source: Source, target: Target, plan: RestorePlan, state: Restore, options: RestoreOptions
) -> None:
    """Do what is still missing of a restore, phase by phase.

    The dump's SQL runs in sessions of its own: it may leave them with any character set, mode or time zone.
    """
    missing = MissingObjects(connection, state)
    if state.phase == "aside":
        displaced_tables.displace(target, state, plan)
        restore_state.enter_phase(connection, state, "tables")
    plan = load_tables(connection, source, target, plan, state, missing, options.parallel, restore_state.PHASES[1:5])
    for make in (load_objects.create_objects, load_objects.create_events):
        with target.session() as worker:
            make(worker, plan, missing)
    grant_privileges(target, plan, state.accounts or [], missing)
    with target.session() as worker:
        displaced_tables.restore_grants(worker, displaced_tables.read_displaced(connection, state))
    if not options.accept_missing and displaced_tables.read_displaced(connection, state).schemas:
        refuse_incomplete(connection, state)
