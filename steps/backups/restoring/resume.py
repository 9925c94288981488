"""Decides whether a restore resumes an earlier one, starts over or is refused. This module does no I/O."""

from collections.abc import Collection

from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.state import is_swapped
from steps.cluster.state.restores.scope import ExistingObjects
from steps.cluster.state.restores.state import DAMAGED, DISCARDING, ENDED_PHASES, REPLACE_PHASES, ROLLING_BACK, Restore
from steps.core.errors import Refused


def find_resumable(
    found: list[Restore],
    there: ExistingObjects,
    plan: RestorePlan,
    workflow: str,
    invisible_key: bool,
    replace: bool = False,
    missing_tables: Collection[str] = (),
) -> Restore | None:
    """Return the recorded restore to resume, or None if a new restore is needed.

    If this run has already finished the restore, that finished restore is returned.

    Args:
        found: Restores recorded on the cluster, newest first.
        there: The cluster's existing schemas and tables.
        workflow: Name of this run, or empty if the step was started manually.
        invisible_key: Whether tables without a key get an invisible primary key.
        replace: Whether existing objects may be moved aside.
        missing_tables: Tables that the server rejected in the earlier attempt, as schema.table.

    Raises:
        Refused: Existing or partially restored schemas or tables conflict with the plan.
    """
    matching = [each for each in found if each.fingerprint == plan.fingerprint and each.scope == plan.scope]
    is_own = bool(matching and workflow) and matching[0].workflow == workflow
    # Workflow names can be reused, so a finished restore counts as this run's only if the restored objects still exist.
    if is_own and matching[0].phase == "done" and _is_present(plan, there, missing_tables):
        return matching[0]
    unfinished = [each for each in found if each.phase not in ENDED_PHASES and each.scope.overlaps(plan.scope)]
    for other in unfinished:
        if other.phase == ROLLING_BACK and other in matching:
            return other  # A rollback creates no tables, so `invisible_key` does not matter.
        is_same = other in matching and other.invisible_key == invisible_key
        if other.phase in REPLACE_PHASES:
            resumes = _resumes_staged(other, there, is_same=is_same, may_replace=replace)
        else:
            resumes = _resumes_direct(other, there, is_same=is_same)
        if resumes:
            return other
    conflicts = plan.scope.conflicts(there)
    if conflicts and not replace:
        raise Refused(
            f"The cluster already has {', '.join(conflicts[:20])}. Nothing was changed. Restore into an empty "
            "cluster, select other schemas or tables (schemas=a,b tables=c.d), or set replace=true, which keeps the "
            "old tables in another schema."
        )
    return None


def _is_present(plan: RestorePlan, there: ExistingObjects, missing_tables: Collection[str]) -> bool:
    tables = [(table.meta.schema, table.meta.table) for table in plan.tables if table.name not in missing_tables]
    return plan.scope.schemas <= there.schemas and all(table in there.tables for table in tables)


def _resumes_staged(other: Restore, there: ExistingObjects, *, is_same: bool, may_replace: bool) -> bool:
    """Decide about an unfinished restore that loads into staging schemas."""
    if not is_swapped(other, there):
        # It has not changed any live table, so a new restore can discard it.
        return is_same and may_replace and other.phase != DISCARDING
    if not is_same:
        raise Refused(
            f"A restore of {other.backup} has replaced {other.scope} but is not finished. Nothing was changed. "
            "Run that restore again first, with the same parameters."
        )
    return True


def _resumes_direct(other: Restore, there: ExistingObjects, *, is_same: bool) -> bool:
    """Decide about an unfinished restore that loads into the live schemas."""
    if leftovers := other.scope.conflicts(there):
        remedy = (
            f"drop {', '.join(leftovers)} and run the restore again. Dropping loses any data that clients wrote "
            "there, so rename the tables to keep it"
        )
    elif other.phase in ("aside", ROLLING_BACK):
        remedy = "run it again"  # The old objects are in other schemas, which only that restore has recorded.
    else:
        return False  # Everything that it created has been dropped.
    if other.phase == DAMAGED:
        raise Refused(
            f"An earlier restore of {other.backup} loaded damaged rows into this cluster. To recover, {remedy}."
        )
    if not is_same:
        raise Refused(
            f"An earlier restore of {other.backup} ({other.scope}) with different parameters is not finished "
            f"(phase {other.phase}). Run that restore to completion, or {remedy}."
        )
    return True
