"""The dry run of a restore, which checks the target cluster and lists what would be created, replaced and kept."""

from __future__ import annotations

from steps.backups.dump_format.metadata import NEVER_RESTORED, RestorePlan
from steps.backups.loading import state as restore_state
from steps.backups.loading.load import check_empty, check_server, check_tables
from steps.backups.loading.missing import MOST_NAMES
from steps.backups.loading.objects import missing_accounts
from steps.backups.loading.resume import find_resumable
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import prepare_cluster
from steps.backups.swap.catalog import TRIGGER, read_catalog
from steps.backups.swap.displaced_tables import is_replaced, plan_moves, stored_programs
from steps.backups.swap.rename import Swap
from steps.backups.swap.staging import qualified
from steps.backups.swap.triggers import read_triggers
from steps.clients.mysql.connection import Connection
from steps.cluster.restores.scope import read_existing_objects
from steps.cluster.restores.state import REPLACE_PHASES, Restore, read_restores
from steps.core.log import log
from steps.core.report.text import join_names

Objects = set[tuple[str, str]]
"""The kind and the quoted, qualified name of each object."""


def describe_restore(
    plan: RestorePlan,
    target: Target | None,
    *,
    replace: bool,
    must_be_empty: bool,
    invisible_key: bool,
    accept_missing: bool,
) -> list[str]:
    """Return the lines that describe what a restore would do. `target` is None if the cluster is not deployed yet.

    Raises:
        Refused: The real run would be refused.
    """
    check_tables(plan.tables, invisible_key)
    wanted = {item for schema in plan.schemas for item in schema.objects()}
    if target is None:
        return _listed({"Create": wanted})
    prepare_cluster(target, plan, accept_missing=accept_missing, dry_run=True)
    with target.session() as connection:
        check_server(connection, plan)
        present = read_existing_objects(connection)
        if must_be_empty:
            check_empty(connection, plan, invisible_key)
        begun = find_resumable(read_restores(connection), present, plan, "", invisible_key, replace)
        if begun and (begun.phase not in REPLACE_PHASES or restore_state.is_swapped(begun, present)):
            return [f"Resume the unfinished restore in phase {begun.phase}.", *_listed({"Finish": wanted})]
        state = begun or Restore("0" * 32, plan.place, "", plan.scope, invisible_key, None, "", "")
        if replace and plan.schemas:
            plan_moves(connection, plan.scope, present, state.id, coverage=plan.coverage)
            Swap(connection, state, plan, read_triggers(plan)).check_names(connection)
        replaced, kept = _live_objects(connection, plan)
        has_others = present.schemas - {*NEVER_RESTORED, *(schema.name for schema in plan.schemas)}
        accounts = {("account", name) for name in missing_accounts(connection, plan) if not has_others}
    return _listed(
        {
            "Create": (wanted - replaced) | accounts,
            "Replace": wanted & replaced,
            "Remove, because the backup lacks them (tables are moved aside)": replaced - wanted,
            "Keep": kept,
        }
    )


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
