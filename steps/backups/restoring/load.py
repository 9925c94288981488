"""Runs a restore: checks the preconditions, runs each phase, and rolls back after a permanent failure."""

import dataclasses
import time
import uuid
from collections.abc import Sequence
from dataclasses import dataclass

from steps.backups.dump_format.metadata import NEVER_RESTORED, RestorePlan, TablePlan, read_plan
from steps.backups.dump_format.source import Source
from steps.backups.loading import gtids, objects
from steps.backups.loading import state as restore_state
from steps.backups.loading.disabled_events import with_disabled_events
from steps.backups.loading.grants import grant_privileges
from steps.backups.loading.missing import MissingObjects, describe_missing, read_missing
from steps.backups.loading.read_only import read_only_in_dump, read_only_on_server, set_read_only
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import prepare_cluster
from steps.backups.loading.statements import load_statement
from steps.backups.loading.strict_mode import require_strict_tables
from steps.backups.loading.tables import load_tables, refuse_incomplete
from steps.backups.restoring.resume import find_resumable
from steps.backups.restoring.stored_request import Parameters, save_parameters
from steps.backups.swap import displaced_tables
from steps.backups.swap.displaced_tables import READ_ONLY, Move
from steps.backups.swap.old_rows import describe_old_rows
from steps.backups.swap.replace import Hooks, discard, replace_tables
from steps.backups.swap.short_locks import with_short_locks
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.version import series_of
from steps.cluster.destruction.gate import Schemas, destroy
from steps.cluster.destruction.proofs import Masked
from steps.cluster.state.restores.scope import ExistingObjects, read_existing_objects
from steps.cluster.state.restores.state import (
    LOCK,
    PHASES,
    REPLACE_PHASES,
    ROLLING_BACK,
    SCHEMA,
    Restore,
    read_restores,
)
from steps.core.declare import parameter
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.text import join_names

LOCK_SECONDS = 20
"""Timeout for the restore lock. A killed restore holds it until the server notices and closes its session."""


@dataclass(frozen=True)
class RestoreOutputs:
    backup: str = parameter("The backup that was restored.", is_global=True)
    rows: int = parameter("Rows in the restored tables.", is_global=True)
    seconds: float = parameter("Duration of the restore in seconds, including pauses after a crash.", is_global=True)
    seconds_applied: float = parameter("Seconds until every ONLINE member had applied all rows.", is_global=True)
    gtid: str = parameter("Transactions in the backup (a GTID set).", is_global=True)
    gtids_taken: str = parameter(
        "Whether the cluster adopted the backup's GTIDs: taken-over (yes), too-many (no, there are too many) or "
        "not-new (no, the cluster was not empty).",
        is_global=True,
    )
    aside: str = parameter(
        "Schemas that hold the replaced tables, separated by commas. Dropping them deletes the only copy of any "
        "rows written after the backup, so check old-rows first.",
        is_global=True,
    )
    checked: str = parameter(
        "How the files were verified: sha256, or lengths if the dump has no tiphys.json.",
        is_global=True,
    )
    verdict: str = parameter(
        "Result of the restore: complete, or incomplete if missing-objects names anything.", is_global=True
    )
    missing_objects: str = parameter("Objects that are missing or incomplete, separated by commas.", is_global=True)
    members_online: int = parameter("Number of members that are ONLINE.", is_global=True, default=1)
    transactions: int = parameter("Transactions replayed from the binlog archive.", is_global=True, default=0)
    last_gtid: str = parameter("GTID of the last replayed transaction.", is_global=True, default="")
    last_committed: str = parameter("Commit time of the last replayed transaction.", is_global=True, default="")
    next_gtid: str = parameter("The first archived transaction after the target.", is_global=True, default="")
    next_committed: str = parameter("Commit time of the transaction in next-gtid.", is_global=True, default="")
    disabled_events: str = parameter(
        "Events that do not run, in a copy or because their status is unknown. The output next enables them.",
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
        "Replaced tables with rows that are missing or different in the restored tables, separated by semicolons.",
        is_global=True,
        default="",
    )
    plan: str = parameter(
        "What the run would do, in a dry run or before an approval, or what was abandoned.", is_global=True, default=""
    )
    accounts_created: str = parameter(
        "Accounts that the restore created. With schemas or tables, they are locked definers.",
        is_global=True,
        default="",
    )
    accounts_skipped: str = parameter(
        "Accounts of the backup that were not created, because the cluster has other schemas.",
        is_global=True,
        default="",
    )
    rejected_secrets: str = parameter(
        "Secrets of create-database with which an application cannot log in. The output next has the cure.",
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
    plan: RestorePlan | None = None,
    hooks: Hooks | None = None,
    parameters: Parameters | None = None,
    masked: Masked | None = None,
    keep_read_only: bool = True,
) -> RestoreOutputs:
    """Restore a dump into the group whose primary is `target`.

    Args:
        name: The backup's name, for logs and outputs.
        only: Schemas to restore. If this and `tables` are empty, everything is restored.
        tables: Individual tables to restore, as (schema, table).
        replace: Load into staging schemas and swap, instead of refusing existing tables.
        must_be_empty: Refuse a cluster that has any user schema.
        take_gtids: Mark the backup's transactions as executed if the cluster is new.
        invisible_key: Add an invisible primary key to tables without a key.
        parallel: Number of connections that load rows.
        workflow: Name of the calling workflow. Empty for a manual run.
        accept_missing: Replace existing objects even if the server rejects some of the restored ones.
        keep_events_disabled: Create scheduled events with the status DISABLED.
        plan: The objects to restore, instead of those that `only` and `tables` select.
        parameters: The run's parameters, which are stored with a new restore.
        keep_read_only: Make the schemas READ ONLY that were so in the backup.
        masked: The proof with which the replaced tables are dropped. Without it, they are kept aside.

    Raises:
        Refused: The restore would overwrite data, or the cluster cannot load the dump. Nothing was changed.
        StepError: The dump is damaged, or the server rejected a statement.
        Temporary: S3 or the server is unavailable. Calling this again resumes the restore.
    """
    started = time.monotonic()
    plan = plan or read_plan(source, only, tables)
    plan, disabled = with_disabled_events(plan) if keep_events_disabled else (plan, [])
    row_counts = [table.rows for table in plan.tables]
    log(
        "backup-read",
        place=plan.place,
        schemas=[schema.name for schema in plan.schemas],
        tables=len(plan.tables),
        chunks=len(plan.chunks),
        rows=None if None in row_counts else sum(rows or 0 for rows in row_counts),
        seconds=round(time.monotonic() - started, 3),
    )
    check_tables(plan.tables, invisible_key)
    options = RestoreOptions(workflow, invisible_key, replace, must_be_empty, take_gtids, parallel, accept_missing)
    with target.session() as connection:
        check_server(connection, plan)
        busy = "Another restore is running on this cluster. Wait for it to finish, then run this restore again."
        target.take_lock(connection, LOCK, LOCK_SECONDS, busy)
        is_own_retry = bool(workflow) and any(each.workflow == workflow for each in read_restores(connection))
        # A retry may find secondaries that have cloned the loaded tables.
        if not (accept_missing or is_own_retry):
            require_strict_tables(target, plan)
        prepare_cluster(target, plan, accept_missing=accept_missing)
        state = _begin(connection, target, plan, options, keep_children=bool(hooks), parameters=parameters)
        if target.appliers:
            target.appliers.extend(restore_state.seconds_since_start(connection, state))
        if accept_missing:
            target = dataclasses.replace(target, appliers=None)
        if state.phase != "done":
            if state.phase in REPLACE_PHASES:
                replace_tables(connection, source, target, plan, state, parallel, accept_missing, hooks)
            else:
                _run_or_roll_back(connection, source, target, plan, state, options)
                if hooks:
                    hooks.check(state, MissingObjects(connection, state))
            if state.gtids == "wanted":
                taken = gtids.take_over(target, plan.instance.gtid_executed)
                restore_state.save_value(connection, state, "gtids", taken)
            restore_state.enter_phase(connection, state, "done")
        aside = displaced_tables.read_displaced(connection, state)
        # A whole schema gets the option of the backup, and one that only received tables gets its own back.
        lifted = [move.schema for move in aside.of(READ_ONLY) if move.schema not in plan.scope.schemas]
        if read_only := [*lifted, *(read_only_in_dump(plan) if keep_read_only else ())]:
            with_short_locks(target, read_only, lambda worker: set_read_only(worker, read_only, is_on=True))
        if masked and aside.schemas:
            destroy(Schemas(connection, aside.schemas.values()), masked)
        rows = sum(restore_state.loaded_rows(connection, state).values())
        seconds = next(restore.seconds for restore in read_restores(connection) if restore.id == state.id)
        missing = read_missing(connection, state.id)
        wanted, absent = state.accounts or [], objects.missing_accounts(connection, plan)
    old_schemas = "" if masked else ",".join(aside.schemas.values())
    log(
        "restore-finished",
        backup=name,
        rows=rows,
        seconds=round(seconds, 3),
        gtids=state.gtids,
        old_tables_in=old_schemas,
    )
    checked = "sha256" if plan.has_manifest else "lengths"
    seconds = round(seconds, 3)
    verdict = "incomplete" if missing else "complete"
    return RestoreOutputs(
        name,
        rows,
        seconds,
        seconds,
        plan.instance.gtid_executed,
        state.gtids,
        old_schemas,
        checked,
        verdict,
        describe_missing(missing),
        disabled_events=",".join(disabled),
        old_rows=describe_old_rows(aside),
        accounts_created=", ".join(account for account in wanted if account not in absent),
        accounts_skipped=", ".join(account for account in absent if account not in wanted),
    )


@dataclass(frozen=True)
class RestoreOptions:
    """Options of a restore. See `restore_from` for their meaning."""

    workflow: str
    invisible_key: bool
    replace: bool
    must_be_empty: bool
    take_gtids: bool
    parallel: int
    accept_missing: bool


def check_tables(tables: list[TablePlan], invisible_key: bool) -> None:
    """Check that the rows of all tables can be loaded into a replication group.

    Raises:
        Refused: A table with rows has no primary key, and `invisible_key` is false.
        InvalidDump: The rows are in an unsupported format.
    """
    for table in tables:
        load_statement(table.meta)
    keyless = [table.name for table in tables if not table.shape.has_key and table.data_bytes > 0]
    if keyless and not invisible_key:
        raise Refused(
            f"Group Replication rejects rows of tables without a primary key (error 3098): {join_names(keyless)}. "
            "Nothing was changed. Set invisible-key=true to add an invisible primary key, or restore only other "
            "schemas (schemas=a,b)."
        )


def check_server(connection: Connection, plan: RestorePlan) -> None:
    """Raise Refused if the dump is from a newer MySQL release series than the server runs."""
    version = str(query(connection, "SELECT VERSION()")[0][0])
    if is_older(version, plan):
        raise Refused(
            f"The backup is from MySQL {plan.instance.server_version}, but the cluster runs {version}, which is older "
            "and may not be able to load it. Nothing was changed. Upgrade the cluster first."
        )


def is_older(version: str, plan: RestorePlan) -> bool:
    """Return whether `version` belongs to an older release series than the server that the dump is from."""
    return series_of(plan.instance.server_version) > series_of(version)


def check_empty(connection: Connection, plan: RestorePlan, invisible_key: bool) -> None:
    """Raise Refused if the cluster has user schemas, unless they belong to an interrupted run of this restore."""
    existing = read_existing_objects(connection)
    if find_resumable(read_restores(connection), existing, plan, "", invisible_key, replace=True) is None:
        _refuse_other_schemas(existing)


def _refuse_other_schemas(existing: ExistingObjects) -> None:
    if others := sorted(existing.schemas - set(NEVER_RESTORED)):
        raise Refused(
            f"create=true requires a new cluster, but this one already has {join_names(others)}. Nothing was "
            "restored. Omit `create` to restore into this cluster, or choose a different cluster name."
        )


def find_begun(
    connection: Connection,
    existing: ExistingObjects,
    plan: RestorePlan,
    workflow: str,
    invisible_key: bool,
    replace: bool,
) -> Restore | None:
    """Return the recorded restore that the run `workflow` resumes, or None. See `find_resumable`."""
    restores = read_restores(connection)
    own = [item for item in restores if workflow and item.workflow == workflow]
    missing_tables = {
        item.name for restore in own for item in read_missing(connection, restore.id) if item.kind == "table"
    }
    return find_resumable(restores, existing, plan, workflow, invisible_key, replace, missing_tables)


def _begin(
    connection: Connection,
    target: Target,
    plan: RestorePlan,
    options: RestoreOptions,
    keep_children: bool,
    parameters: Parameters | None,
) -> Restore:
    """Return the state of a resumable restore of the same dump and objects, or else record a new restore."""
    existing = read_existing_objects(connection)
    resumable = find_begun(connection, existing, plan, options.workflow, options.invisible_key, options.replace)
    if resumable is not None:
        log("restore-resumed", phase=resumable.phase, begun_seconds_ago=round(resumable.seconds, 1))
        return resumable
    if options.must_be_empty:
        _refuse_other_schemas(existing)
    for other in read_restores(connection):
        if other.phase in REPLACE_PHASES and other.scope.overlaps(plan.scope):
            discard(connection, target, other)
            existing = read_existing_objects(connection)
    new = plan.whole and not existing.schemas - set(NEVER_RESTORED)
    restore_id = uuid.uuid4().hex
    accounts = objects.accounts_to_create(connection, existing, plan)
    staged = options.replace and not options.must_be_empty and bool(plan.schemas)
    moves = displaced_tables.plan_moves(
        connection, plan.scope, existing, restore_id, keep_children=keep_children, coverage=plan.coverage
    )
    read_only = read_only_on_server(connection, [schema.name for schema in plan.schemas]) if staged else []
    state = restore_state.begin_restore(
        connection,
        plan,
        options.workflow,
        options.invisible_key,
        accounts,
        gtids=("wanted" if options.take_gtids else "not-asked") if new else "not-new",
        aside=[*moves, *(Move(READ_ONLY, schema, "", "", "") for schema in read_only)],
        restore_id=restore_id,
        staged=staged,
    )
    save_parameters(connection, state.id, parameters)
    return state


def _run_or_roll_back(
    connection: Connection, source: Source, target: Target, plan: RestorePlan, state: Restore, options: RestoreOptions
) -> None:
    """Load the dump directly into the live schemas.

    Earlier releases of Tiphys moved the replaced tables to another schema before the load. If a restore that they
    started is resumed here and fails permanently, the old tables are moved back. This rollback is skipped if it would
    lose rows that clients have written.

    Raises:
        StepError: The restore failed. The message also says what happened to the old tables.
        Temporary: Nothing is rolled back, and the next attempt resumes the restore.
    """
    if state.phase == ROLLING_BACK:
        displaced_tables.rollback(target, state, plan)
        raise StepError(f"{state.failure} The replaced objects were put back.")
    try:
        _run_phases(connection, source, target, plan, state, options)
    except Temporary:
        raise
    except StepError as error:
        aside = displaced_tables.read_displaced(connection, state)
        if not (old_schemas := aside.schemas):
            raise
        nothing_created = state.phase == "aside" and displaced_tables.nothing_displaced(connection, aside)
        if not nothing_created and (reason := displaced_tables.reason_to_keep(target, state, plan)):
            locations = ", ".join(f"{schema} in {old_schema}" for schema, old_schema in old_schemas.items())
            error.add_sequels(
                f"The replaced tables were not moved back ({locations}), because {reason}. To roll back "
                f"manually, rename the restored tables of {state.scope} into another schema, RENAME the old tables "
                f"back, and run the SQL that is saved in {SCHEMA}.restore_aside (column `back`) for "
                f"restore {state.id}. Rows written since the restore began will then exist only in the tables that "
                "you moved to the other schema."
            )
            raise
        restore_state.save_value(connection, state, "failure", str(error))
        restore_state.enter_phase(connection, state, ROLLING_BACK)
        displaced_tables.rollback(target, state, plan)
        error.add_sequels("The replaced objects were put back.")
        raise


def _run_phases(
    connection: Connection, source: Source, target: Target, plan: RestorePlan, state: Restore, options: RestoreOptions
) -> None:
    """Run the remaining phases of a restore.

    The dump's SQL runs in separate sessions, because it can change the character set, SQL mode and time zone.
    """
    missing = MissingObjects(connection, state)
    if state.phase == "aside":
        displaced_tables.displace(target, state, plan)
        restore_state.enter_phase(connection, state, "tables")
    plan = load_tables(connection, source, target, plan, state, missing, options.parallel, PHASES[1:5])
    for create in (objects.create_objects, objects.create_events):
        with target.session() as worker:
            create(worker, plan, missing)
    grant_privileges(target, plan, state.accounts or [], missing)
    aside = displaced_tables.read_displaced(connection, state)
    if aside.of("grant"):
        with target.session() as worker:
            displaced_tables.restore_grants(worker, aside)
    if not options.accept_missing and aside.schemas:
        refuse_incomplete(connection, state)
