"""Runs a restore with `replace`, which loads into staging schemas, verifies them, swaps the tables and cleans up.

If the restore fails before the swap, the staged tables are discarded. After the swap it cannot be rolled back, because
clients may have written to the new tables.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass

from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.needed_accounts import read_definers
from steps.backups.dump_format.source import Source
from steps.backups.loading import state as restore_state
from steps.backups.loading.grants import grant_privileges
from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS
from steps.backups.loading.missing import MissingObjects, read_missing, without_missing_tables
from steps.backups.loading.objects import create_events, drop_unused_accounts
from steps.backups.loading.read_only import set_read_only
from steps.backups.loading.rows import Target
from steps.backups.loading.tables import load_tables, refuse_incomplete
from steps.backups.swap import children, displaced_tables, old_rows, programs
from steps.backups.swap import triggers as swap_triggers
from steps.backups.swap.catalog import CHECK, TRIGGER, Attached, read_catalog
from steps.backups.swap.constraints import planned_constraints
from steps.backups.swap.old_snapshots import outlast_snapshots
from steps.backups.swap.rename import Guard, Swap
from steps.backups.swap.short_locks import lock_tables, with_short_locks
from steps.backups.swap.staging import TemporaryNames, live_name, qualified, staged_plan
from steps.backups.swap.triggers import Trigger
from steps.clients.mysql.connection import Connection, query
from steps.cluster.destruction.gate import Schemas, Tables, destroy, drop_if_empty
from steps.cluster.model.application_account import import_definer
from steps.cluster.state.group_mode import require_single_primary
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.restores.state import (
    DISCARDING,
    ROLLED_BACK,
    STAGING_PHASES,
    SWAP,
    SWAPPED,
    Restore,
    read_restores,
)
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log


@dataclass(frozen=True)
class Hooks:
    """Callbacks through which `recover-table` extends a restore.

    If hooks are passed, the swap also preserves foreign keys from other tables to the replaced tables. In addition, the
    restore does not compare the old tables with the new ones, but leaves that to the caller.

    Attributes:
        check: Called after all tables are loaded and before the swap. It can raise StepError to prevent the swap.
        lock: Called before a run first changes a live table.
    """

    check: Callable[[Restore, MissingObjects], None] = lambda _state, _missing: None
    lock: Callable[[], None] = lambda: None


def replace_tables(
    connection: Connection,
    source: Source,
    target: Target,
    plan: RestorePlan,
    state: Restore,
    parallel: int,
    accept: bool,
    hooks: Hooks | None = None,
    guard: Guard | None = None,
) -> None:
    """Run the remaining phases of a staged restore. The caller then marks the restore as ``done``.

    Args:
        connection: The session that holds the restore's named lock and writes its state.
        plan: The objects to restore, under their live names rather than their staging names.
        state: A restore in one of REPLACE_PHASES.
        parallel: Number of connections that load rows.
        accept: Replace the old objects even if the server rejects some new ones.
        guard: Called in the session that has locked the old tables. It can raise StepError to prevent the swap.

    Raises:
        StepError: The restore failed. The message says whether the tables were replaced.
        Temporary: The staged tables are kept, and the next attempt resumes the restore.
    """
    names = TemporaryNames(state)
    missing = MissingObjects(connection, state, live_names={staging: live for live, staging in names.schemas.items()})
    try:
        plan = swap_triggers.with_kept_triggers(plan, displaced_tables.read_displaced(connection, state).of("trigger"))
        if state.phase in STAGING_PHASES:
            Swap(connection, state, plan, swap_triggers.read_triggers(plan)).check_names(connection)
            _stage(connection, source, target, plan, state, missing, parallel, accept, hooks)
        if hooks:
            hooks.lock()
        refused = read_missing(connection, state.id)
        plan = without_missing_tables(plan, refused)
        labels = {item.name for item in refused if item.kind == "trigger"}
        triggers = [item for item in swap_triggers.read_triggers(plan) if item.label not in labels]
        if state.phase == SWAP:
            if not restore_state.is_swapped(state, read_existing_objects(connection)):
                require_single_primary(connection, target.cluster)
            if read_only := _read_only_schemas(connection, state):
                with_short_locks(target, names.schemas, lambda worker: set_read_only(worker, read_only, is_on=False))
            swap = Swap(connection, state, plan, triggers, bool(hooks))
            with_short_locks(target, names.schemas, lambda worker: swap.run(worker, guard))
            restore_state.enter_phase(connection, state, SWAPPED)
        _finish(connection, target, plan, state, triggers, missing)
        if not (hooks or plan.is_masked):
            _compare(connection, target, plan, state)
    except Temporary:
        raise
    except StepError as error:
        if restore_state.is_swapped(state, read_existing_objects(connection)):
            error.add_sequels(
                "The tables are replaced and in use, but the restore is not finished.",
                "Correct the cause and run the same restore again.",
            )
            raise
        restore_state.save_value(connection, state, "failure", str(error))
        discard(connection, target, state)
        restore_state.enter_phase(connection, state, ROLLED_BACK)
        error.add_sequels("Nothing was replaced, and the loaded copies were dropped.")
        raise


def _read_only_schemas(connection: Connection, state: Restore) -> list[str]:
    return [move.schema for move in displaced_tables.read_displaced(connection, state).of(displaced_tables.READ_ONLY)]


def _stage(
    connection: Connection,
    source: Source,
    target: Target,
    plan: RestorePlan,
    state: Restore,
    missing: MissingObjects,
    parallel: int,
    accept: bool,
    hooks: Hooks | None,
) -> None:
    names = TemporaryNames(state)
    staged = load_tables(connection, source, target, staged_plan(plan, names), state, missing, parallel, STAGING_PHASES)
    plan = without_missing_tables(plan, read_missing(connection, state.id))
    with target.session() as worker:
        swap_triggers.rehearse_triggers(worker, swap_triggers.read_triggers(plan), names, missing)
    if not accept and displaced_tables.read_displaced(connection, state).schemas:
        with target.session() as worker:
            programs.rehearse_programs(worker, plan, staged, names, missing)
        refuse_incomplete(connection, state)
    if hooks:
        hooks.check(state, missing)
    else:
        with target.session() as worker:
            for item in _kept_child_keys(worker, plan):
                if problem := children.rehearse(worker, item, names):
                    raise Refused(
                        f"The foreign key {item}, a table that the backup left out, cannot refer to the backup's "
                        f"{'.'.join(item.key.parent)}: {problem}. Drop that key, or restore from a different backup."
                    )
    seconds = next(restore.seconds for restore in read_restores(connection) if restore.id == state.id)
    outlast_snapshots(target, staged.tables, seconds)
    pending, _ = restore_state.swap_markers(state)
    query(connection, f"CREATE TABLE IF NOT EXISTS {qualified(pending)} (id INT PRIMARY KEY)")
    restore_state.enter_phase(connection, state, SWAP)


def _kept_child_keys(connection: Connection, plan: RestorePlan) -> list[children.ChildKey]:
    """Return the foreign keys from tables that the backup left out to the restored tables."""
    keys = children.read_child_keys(connection, {live_name(table) for table in plan.tables})
    return [item for item in keys if plan.coverage.leaves_out("table", *item.child)]


def _finish(
    connection: Connection,
    target: Target,
    plan: RestorePlan,
    state: Restore,
    triggers: list[Trigger],
    missing: MissingObjects,
) -> None:
    names = TemporaryNames(state)
    aside = displaced_tables.read_displaced(connection, state)

    def replace_objects(worker: Connection) -> None:
        attached = read_catalog(worker, names.schemas).attached
        for trigger in swap_triggers.waiting_triggers(triggers, names, attached):
            if not programs.has_collation(worker, trigger.table[0], trigger.database):
                programs.alter_schema(worker, trigger.table[0], trigger.database)
            lock_tables(worker, [trigger.table])
            swap_triggers.hand_over(worker, trigger, names, attached)
            query(worker, "UNLOCK TABLES")
        programs.replace_programs(worker, plan, missing)
        displaced_tables.restore_grants(worker, aside)

    with_short_locks(target, names.schemas, replace_objects)
    grant_privileges(target, plan, state.accounts or [], missing)
    with_short_locks(target, names.schemas, lambda worker: create_events(worker, plan, missing))
    with_short_locks(target, names.schemas, lambda worker: _drop_temporary_objects(worker, state))


def _compare(connection: Connection, target: Target, plan: RestorePlan, state: Restore) -> None:
    aside = displaced_tables.read_displaced(connection, state)
    with target.session(ALTER_TIMEOUT_SECONDS) as worker:
        results = old_rows.compare_old_tables(worker, aside)
        old_rows.log_orphans(worker, planned_constraints(plan)[1])
        for item in _kept_child_keys(worker, plan):
            old_rows.count_orphans(worker, item.child, item.key)
    displaced_tables.save_moves(connection, state, [*(m for m in aside.moves if m.kind != old_rows.KIND), *results])


def discard(connection: Connection, target: Target, state: Restore) -> None:
    """Remove the staged tables and temporary objects of a restore that never reached the swap.

    This works without access to the backup.

    Raises:
        Temporary: The swap has already happened, so the restore must be finished instead.
    """
    names = TemporaryNames(state)
    aside = displaced_tables.read_displaced(connection, state)

    def remove(worker: Connection) -> None:
        if restore_state.is_swapped(state, read_existing_objects(worker)):
            raise Temporary(f"The restore of {state.backup} has just replaced {state.scope}. Run it again to finish.")
        restore_state.enter_phase(connection, state, DISCARDING)
        catalog = read_catalog(worker, [*names.schemas, *aside.schemas.values()])
        _drop_temporary_objects(worker, state)
        for move in set(aside.of("check")):
            table, name = json.loads(move.name)
            check = Attached((move.schema, table), CHECK, name)
            if check.table in catalog.tables and check not in catalog.attached:
                query(worker, move.back)
        for item in sorted(catalog.attached):
            if item.kind == TRIGGER and item.name.startswith(names.prefix):
                query(worker, f"DROP TRIGGER IF EXISTS {qualified((item.table[0], item.name))}")
        for schema in aside.schemas.values():
            drop_if_empty(worker, schema)

    drop_loading_account(connection, state)
    with_short_locks(target, names.schemas, remove)
    set_read_only(connection, _read_only_schemas(connection, state), is_on=True)
    drop_unused_accounts(connection, state.accounts or [])
    drop_import_definer(connection, state)
    log("staged-tables-discarded", backup=state.backup, scope=str(state.scope))


def drop_loading_account(connection: Connection, state: Restore) -> None:
    """Drop the account with which an import creates its tables and rows, if it exists."""
    query(connection, f"DROP USER IF EXISTS {TemporaryNames(state).account}")


def drop_import_definer(connection: Connection, state: Restore) -> None:
    """Drop the account that an import has created for its objects, unless those of an earlier import have it."""
    account = import_definer(state.scope.schemas)
    exists = query(connection, "SELECT 1 FROM mysql.user WHERE user = %s AND host = %s", account)
    if exists and "@".join(account) not in read_definers(connection):
        query(connection, "DROP USER IF EXISTS %s@%s", account)


def _drop_temporary_objects(connection: Connection, state: Restore) -> None:
    """Drop a restore's staging schemas and its temporary tables and views. The replaced tables are never dropped."""
    names = TemporaryNames(state)
    catalog = read_catalog(connection, names.schemas)
    incoming = sorted(name for name in catalog.tables if name[1].startswith(f"{names.prefix}new_"))
    destroy(Tables(connection, incoming), names.proof)
    for view in sorted(name for name in catalog.views if name[1].startswith(names.prefix)):
        query(connection, f"DROP VIEW {qualified(view)}")
    destroy(Tables(connection, restore_state.swap_markers(state)), names.proof)
    destroy(Schemas(connection, names.schemas.values()), names.proof)
