"""Prepares recovered tables for the swap, by raising AUTO_INCREMENT counters and checking foreign keys.

This is needed because dropping a table loses its counter and the foreign keys that referenced the table.
"""

from __future__ import annotations

import os

from steps.backups.binlogs.impact.counters import highest_ids
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.encryption import Keyring
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.rows import Target
from steps.backups.swap import children as swap_children
from steps.backups.swap.catalog import FOREIGN_KEY, Attached, read_catalog
from steps.backups.swap.constraints import raise_counter
from steps.backups.swap.displaced_tables import read_displaced, save_moves
from steps.backups.swap.staging import TemporaryNames
from steps.clients.mysql.connection import query
from steps.cluster.state.restores.state import Restore
from steps.core.errors import Refused
from steps.runbooks.recover_table.plan import folds_case
from steps.runbooks.recover_table.request import Request

_COUNTER_TYPE = (
    "SELECT column_type FROM information_schema.columns"
    " WHERE table_schema = %s AND table_name = %s AND extra LIKE '%auto_increment%'"
)


def raise_counters(live: Target, state: Restore, request: Request, plan: RecoveryPlan, backup: RestorePlan) -> None:
    """Set each staged table's AUTO_INCREMENT counter above the table's highest ID in the binlog archive.

    This includes IDs that were generated after the recovery target, so that they are not reused.
    """
    names = TemporaryNames(state)
    with live.session() as connection:
        signed = {
            table: "unsigned" not in str(column_type)
            for table in request.tables
            for (column_type,) in query(connection, _COUNTER_TYPE, names.staged(table))
        }
        if signed:
            for table, value in highest_ids(plan, Keyring.read(os.environ), backup, signed, folds_case(backup)).items():
                raise_counter(connection, table, names.staged(table), value + 1)


def prepare_child_keys(live: Target, state: Restore, request: Request, missing: MissingObjects) -> None:
    """Check that the foreign keys of live child tables are compatible with the staged tables.

    Some foreign keys existed at the recovery target but were later dropped along with their parent table. Record those
    keys too, so that they are recreated when the recovered tables are swapped in.

    Raises:
        Refused: An existing foreign key is incompatible with the recovered table.
    """
    names = TemporaryNames(state)
    with live.session() as connection:
        existing = swap_children.read_child_keys(connection, request.tables)
        for item in existing:
            if problem := swap_children.rehearse(connection, item, names):
                raise Refused(
                    f"The foreign key {item} does not fit the recovered table: {problem}. Add the child table "
                    "to `tables`, or recover without `replace`."
                )
        catalog = read_catalog(connection, {*names.schemas, *(item.child[0] for item in request.child_keys)})
        used = {item.identity for item in catalog.attached}
        linked = {(child, key.parent, tuple(map(str.lower, key.columns))) for child, key in existing}
        lost = []
        for item in request.child_keys:
            child, key = item
            if (
                key.parent in catalog.tables
                or child not in catalog.tables
                or (child, key.parent, key.columns) in linked
            ):
                continue
            taken = Attached(child, FOREIGN_KEY, key.name).identity in used
            if problem := "another key has its name" if taken else swap_children.rehearse(connection, item, names):
                missing.add(FOREIGN_KEY, str(item), problem)
            else:
                lost.append(item.move(connection, swap_children.LOST))
        others = [move for move in read_displaced(connection, state).moves if move.kind != swap_children.LOST]
        save_moves(connection, state, [*others, *lost])
