"""Determines how a table's row events are mapped to the columns of the restored copy."""

from __future__ import annotations

from dataclasses import replace

from steps.backups.binlogs.impact.catalog import Table
from steps.backups.binlogs.impact.script import UNCHANGED, RowRule
from steps.backups.binlogs.statements.definition import Definition
from steps.clients.mysql.binlog.rows import TableMap


class DoesNotFit(Exception):
    """A table's row events cannot be applied to the restored copy. The message gives the reason."""


def described_by(table: Table, layout: TableMap) -> Definition | None:
    """Return a table's definition on the source if it matches a table map event, or None otherwise.

    The event can have extra trailing columns, which are the hidden columns of functional indexes.
    """
    codes = [column.code for column in table.source.columns] if table.source else []
    return table.source if codes and layout.real_types[: len(codes)] == codes else None


def fit(table: Table, layout: TableMap) -> RowRule:
    """Return the rule for applying a table's row events to the restored copy.

    Raises DoesNotFit if no rule gives a correct result.
    """
    if table.source is table.copy and not table.rows and not table.skipped_names:
        return UNCHANGED
    source, copy = described_by(table, layout), table.copy
    if source is None or copy is None:
        raise DoesNotFit("a skipped transaction changed the table, and its new definition could not be determined")
    positions = {column.id: at for at, column in enumerate(source.columns)}
    for column in copy.columns:
        if column.id in positions and column.storage != source.columns[positions[column.id]].storage:
            raise DoesNotFit(f"a skipped statement changed the type of column {column.name}")
        if column.id not in positions and (column.id in copy.key or not column.code):
            raise DoesNotFit(f"a skipped statement dropped column {column.name}, which the copy needs")
    rule = UNCHANGED
    if (sources := tuple(positions.get(column.id) for column in copy.columns)) != tuple(positions.values()):
        added = {at: column.code for at, column in enumerate(copy.columns) if column.id not in positions}
        rule = RowRule(sources=sources, added=added)
    if table.rows.changed or table.rows.changed_anywhere:
        generated = tuple(at for at, column in enumerate(source.columns) if column.generated)
        rule = replace(rule, changes_only=True, always_set=generated)
    return rule


def lost_values(table: Table, kind: str) -> str:
    """Return why an insert or update would store different values in the restored copy, or an empty string."""
    if kind == "delete" or table.source is None or table.copy is None or table.source is table.copy:
        return ""
    in_source, in_copy = ({column.id for column in definition.columns} for definition in (table.source, table.copy))
    if dropped := [column.name for column in table.source.columns if column.id not in in_copy]:
        return f"writes rows, whose values in column {', '.join(dropped)} are lost because the copy lacks it"
    required = [
        column.name
        for column in table.copy.columns
        if column.id not in in_source
        and (not column.can_be_omitted if kind == "insert" else column.generated or column.on_update)
    ]
    return f"writes rows without a value for column {', '.join(required)}, which needs one" if required else ""
