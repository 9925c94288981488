"""Decides whether a restore resumes an earlier one, starts over or is refused. This module does no I/O."""

from __future__ import annotations

from collections.abc import Collection

from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.state import is_swapped
from steps.cluster.state.restores.scope import ExistingObjects
from steps.cluster.state.restores.state import DAMAGED, DISCARDING, ENDED_PHASES, REPLACE_PHASES, ROLLING_BACK, Restore
from steps.core.errors import Refused


def find_resumable(  # noqa: C901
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
    scope = plan.scope
    conflicts = scope.conflicts(there)
    matching = [r for r in found if r.fingerprint == plan.fingerprint and r.scope == scope]
    # Workflow names can be reused, so a finished restore counts as this run's only if the restored objects still exist.
    expected_tables = [table.meta for table in plan.tables if table.name not in missing_tables]
    present = all((table.schema, table.table) in there.tables for table in expected_tables)
    present = present and scope.schemas <= there.schemas
    if matching and workflow and matching[0].workflow == workflow and matching[0].phase == "done" and present:
        return matching[0]
    for other in found:
        if other.phase in ENDED_PHASES or not other.scope.overlaps(scope):
            continue
        if other.phase in REPLACE_PHASES:
            swapped = is_swapped(other, there)
            same = other in matching and other.invisible_key == invisible_key
            if same and (swapped or (replace and other.phase != DISCARDING)):
                return other
            if swapped:
                raise Refused(
                    f"A restore of {other.backup} has replaced {other.scope} but is not finished. Nothing was changed. "
                    "Run that restore again first, with the same parameters."
                )
            continue  # This unfinished restore has not replaced any live tables, so a new restore can discard it.
        leftovers = other.scope.conflicts(there)
        if other.phase == ROLLING_BACK and other in matching:
            return other
        # Ignore an unfinished restore if the objects that it created have since been dropped.
        # Never ignore a restore that was interrupted while moving existing objects aside or moving them back.
        if not leftovers and other.phase not in ("aside", ROLLING_BACK):
            continue
        remedy = f"drop {', '.join(leftovers)} and run the restore again" if leftovers else "run it again"
        remedy += (
            ". Dropping loses any data that clients wrote there, so rename the tables to keep it" if leftovers else ""
        )
        if other.phase == DAMAGED:
            raise Refused(
                f"An earlier restore of {other.backup} loaded damaged rows into this cluster. To recover, {remedy}."
            )
        if other not in matching or other.invisible_key != invisible_key:
            raise Refused(
                f"An earlier restore of {other.backup} ({other.scope}) with different parameters is not finished "
                f"(phase {other.phase}). Run that restore to completion, or {remedy}."
            )
        return other
    if conflicts and not replace:
        raise Refused(
            f"The cluster already has {', '.join(conflicts[:20])}. Nothing was changed. Restore into an empty "
            "cluster, select other schemas or tables (schemas=a,b tables=c.d), or set replace=true, which keeps the "
            "old tables in another schema."
        )
    return None
