"""The plan of a restore, for a dry run or an approval. It lists what would be created, replaced, removed and kept."""

from typing import Any

from steps.backups.catalog.estimate import estimate_recovery
from steps.backups.catalog.listing import finished_backups
from steps.backups.catalog.origin import cluster_of
from steps.backups.dump_format.manifest import NotADump
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading import state as restore_state
from steps.backups.loading.missing import MOST_NAMES
from steps.backups.loading.objects import accounts_to_create
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import prepare_cluster
from steps.backups.loading.strict_mode import require_strict_tables
from steps.backups.recovery.plain_data import plain_data_warnings
from steps.backups.recovery.run import check_recovery
from steps.backups.restore_role import RestoreRole
from steps.backups.restoring.load import check_empty, check_server, check_tables, find_begun
from steps.backups.swap.catalog import TRIGGER, read_catalog
from steps.backups.swap.displaced_tables import is_replaced, plan_moves, stored_programs
from steps.backups.swap.rename import Swap
from steps.backups.swap.staging import qualified
from steps.backups.swap.triggers import read_triggers
from steps.clients.mysql.connection import Connection
from steps.cluster.model.policy.masked import masking_rules
from steps.cluster.state.restores.recovery import read_recovery
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.restores.state import REPLACE_PHASES, Restore
from steps.core.advice import Risk
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.text import counted, join_names
from steps.orchestration.frame.plan import Plan
from steps.runbooks.restore.choice import BackupChoice
from steps.runbooks.restore.copies import describe_copy
from steps.runbooks.restore.space import check_space

Objects = set[tuple[str, str]]
"""The kind and the quoted, qualified name of each object."""


def plan_restore(choice: BackupChoice[Any], target: Target | None) -> Plan[None]:
    """Check a restore and return its plan, without changing anything. The checks of the cluster need `target`.

    Raises:
        Refused: The real run would be refused.
    """
    options, recovery = choice.options, choice.recovery
    warnings: list[str] = []
    if recovery and target and not recovery.backup.physical:
        with target.session() as connection:
            state = read_recovery(connection)
        if state and state.done and choice.workflow and state.workflow == choice.workflow:
            return Plan(actions=[f"Finish the recovery from {state.backup}."])
        check_recovery(target, recovery, options.invisible_key, options.accept_missing)
    try:
        dump = choice.dump
    except NotADump:
        if not choice.create or options.mask:
            raise
        name = choice.backup
        is_encrypted = True
        data = Plan[None](actions=[f"Clone all data of the physical backup {name}."], scope=[f"clone {name}"])
    else:
        name = choice.found.name
        is_encrypted = choice.found.source.is_encrypted
        data = plan_load(
            dump,
            None if recovery else target,
            replace=choice.replace,
            must_be_empty=choice.create,
            invisible_key=options.invisible_key,
            accept_missing=options.accept_missing,
            workflow=choice.workflow,
        )
        # A run that is not read-only makes this check when it starts to load.
        warnings = check_space(choice, target) if target and choice.is_read_only else []
    actions, scope = list(data.actions), list(data.scope or ())
    if choice.asks:
        actions.insert(0, f"Restore {name} into {choice.cluster}.")
    if choice.resource is None:
        actions.insert(0, f"Deploy the cluster {choice.cluster}.")
    if choice.create:
        scope.append(f"{'use the existing' if choice.resource else 'deploy the'} cluster {choice.cluster}")
    actions += describe_copy(options, choice.masked, replaces=choice.replace)
    if recovery:
        actions.append(f"Replay {counted(len(recovery.gtids), 'transaction')}.")
        scope.append(f"replay the binlog archive {recovery.archive.history.name}")
    return Plan(
        actions=actions,
        warnings=[*plain_data_warnings(name, recovery, is_encrypted=is_encrypted), *warnings],
        scope=scope,
        may_grow="the number of replayed transactions" if recovery else data.may_grow,
        details=[*_consequences(choice), *_estimate(choice, name)] if choice.is_read_only else [],
        risk=data.risk,
    )


def _consequences(choice: BackupChoice[Any]) -> list[str]:
    """Return the lines that say what follows from the cluster's role and mark, and what the archive has in addition."""
    lines = []
    if choice.lineage.role is RestoreRole.SUCCESSOR:
        lines.append(f"{choice.cluster} will be the successor of its source, with its safeguards and schedules.")
    if choice.mark and not (choice.resource and masking_rules(choice.resource)):
        lines.append(f"{choice.cluster} will be marked as masked, and will accept no unmasked rows.")
    if unreplayed := choice.describe_unreplayed():
        lines.append(unreplayed)
    return lines


def _estimate(choice: BackupChoice[Any], name: str) -> list[str]:
    """Return the line with the estimated duration of the restore of backup `name`, if an estimate applies."""
    if choice.options.schemas or choice.options.tables:  # The size of a part of the backup is not in the catalog.
        return []
    try:
        backups = finished_backups(choice.bucket, cluster_of(name))
    except StepError as error:  # A named backup can be restored without the catalog.
        return [f"Estimated time: unknown. {error}"]
    backup = next((each for each in backups if each.name == name), None)
    if backup is None:  # Another tool wrote the dump.
        return []
    transactions = len(choice.recovery.gtids) if choice.recovery else 0
    estimate = estimate_recovery(backup, transactions, backups, starts_cluster=choice.resource is None)
    return [f"Estimated time: {estimate}."]


def plan_load(
    plan: RestorePlan,
    target: Target | None,
    *,
    replace: bool,
    must_be_empty: bool,
    invisible_key: bool,
    accept_missing: bool,
    workflow: str = "",
) -> Plan[None]:
    """Check the load of a dump, and list its objects. `target` is None if the cluster is not deployed yet.

    The scope omits the objects that are only created, because the dump determines them.
    """
    check_tables(plan.tables, invisible_key)
    wanted = {item for schema in plan.schemas for item in schema.objects()}
    # The fingerprint changes if another tool writes a new dump to the same folder.
    scope = [f"load {plan.place} (fingerprint {plan.fingerprint[:12]})"]
    if target is None:
        return Plan(actions=_listed({"Create": wanted}), scope=scope)
    prepare_cluster(target, plan, accept_missing=accept_missing, dry_run=True)
    with target.session() as connection:
        check_server(connection, plan)
        present = read_existing_objects(connection)
        if must_be_empty:
            check_empty(connection, plan, invisible_key)
        if begun := find_begun(connection, present, plan, workflow, invisible_key, replace):
            # As in `Change`, a run's plan is not compared again once the run has begun its change.
            is_own = bool(workflow) and begun.workflow == workflow
            if is_own or begun.phase not in REPLACE_PHASES or restore_state.is_swapped(begun, present):
                actions = [f"Resume the unfinished restore in phase {begun.phase}.", *_listed({"Finish": wanted})]
                return Plan(actions=actions, scope=[] if is_own else scope)
        if not accept_missing:
            require_strict_tables(target, plan)
        state = begun or Restore("0" * 32, plan.place, "", plan.scope, invisible_key, None, "", "")
        if replace and plan.schemas:
            plan_moves(connection, plan.scope, present, state.id, coverage=plan.coverage)
            Swap(connection, state, plan, read_triggers(plan)).check_names(connection)
        replaced, kept = _live_objects(connection, plan)
        accounts = {("account", name) for name in accounts_to_create(connection, present, plan)}
    # An interrupted swap can leave staged tables in the live schemas.
    replaced = {(kind, name) for kind, name in replaced if f".`{state.prefix}" not in name}
    scope += [f"{'replace' if item in wanted else 'remove'} {' '.join(item)}" for item in replaced]
    scope += [f"create account {name}" for _, name in accounts]
    groups = {
        "Create": (wanted - replaced) | accounts,
        "Replace": wanted & replaced,
        "Remove, because the backup lacks them (tables are moved aside)": replaced - wanted,
        "Keep": kept,
    }
    may_grow = "the number of rows in the tables that are moved aside" if replaced else ""
    risk = Risk.DATA_LOSS if replaced else Risk.NONE
    return Plan(actions=_listed(groups), scope=scope, may_grow=may_grow, risk=risk)


def _live_objects(connection: Connection, plan: RestorePlan) -> tuple[Objects, Objects]:
    """Return the objects in the plan's schemas that the restore replaces or removes, and those that it keeps."""
    if not plan.schemas:
        return set(), set()
    scope, coverage = plan.scope, plan.coverage
    catalog = read_catalog(connection, [schema.name for schema in plan.schemas])
    goes = {
        ("view" if name in catalog.views else "table", qualified(name)): is_replaced(name, scope, coverage)
        for name in catalog.tables | catalog.views
    }
    for (schema, table), kind, name in catalog.attached:
        if kind == TRIGGER:
            covered = not coverage.leaves_out(kind, schema, name, table)
            goes[kind, qualified((schema, name))] = covered and is_replaced((schema, table), scope, coverage)
    for schema in catalog.schemas:
        for move in stored_programs(connection, schema):
            covered = not coverage.leaves_out(move.kind, schema, move.name)
            goes[move.kind, qualified((schema, move.name))] = covered and schema in scope.schemas
    replaced = {item for item in goes if goes[item]}
    return replaced, goes.keys() - replaced


def _listed(groups: dict[str, Objects]) -> list[str]:
    """Return a line for each group that has objects. The line is shortened, but the log has every name."""
    lines = []
    for action, objects in groups.items():
        if names := [f"{kind} {name}" for kind, name in sorted(objects, key=lambda item: item[1])]:
            log("restore-planned", action=action, objects=names)
            lines.append(f"{action}: {join_names(names, MOST_NAMES)}")
    return lines
