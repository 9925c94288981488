"""Decides how the row events of a table are fitted to the columns that the copy has."""

from __future__ import annotations

from dataclasses import replace

from steps.binlogs.impact.catalog import Table
from steps.binlogs.impact.script import UNCHANGED, RowRule
from steps.binlogs.rows import TableMap
from steps.binlogs.sql.definition import Definition


class DoesNotFit(Exception):
    """The row events of a table cannot be applied to the copy; the message says why."""


def described_by(table: Table, layout: TableMap) -> Definition | None:
    """Return a table's definition at the source, if that agrees with a table map event.

    The event can have further columns at its end: the hidden ones of functional indexes.
    """
    codes = [column.code for column in table.source.columns] if table.source else []
    return table.source if codes and layout.real_types[: len(codes)] == codes else None


def fit(table: Table, layout: TableMap) -> RowRule:
    """Return the rule for a table that the copy has.

    Raises:
        DoesNotFit: No rule gives the right result.
    """
    if table.source is table.copy and not table.rows and not table.skipped_names:
        return UNCHANGED
    source, copy = described_by(table, layout), table.copy
    if source is None or copy is None:
        raise DoesNotFit("a skipped transaction changed the table, and its definition could not be followed")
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
    """Return why an insert or update gives other values in the copy although it is applied; empty if it does not."""
    if kind == "delete" or table.source is None or table.copy is None or table.source is table.copy:
        return ""
    in_source, in_copy = ({column.id for column in one.columns} for one in (table.source, table.copy))
    if dropped := [column.name for column in table.source.columns if column.id not in in_copy]:
        return f"writes rows, whose values in column {', '.join(dropped)} are lost because the copy lacks it"
    invented = [
        column.name
        for column in table.copy.columns
        if column.id not in in_source
        and (not column.can_be_omitted if kind == "insert" else column.generated or column.on_update)
    ]
    return f"writes rows without a value for column {', '.join(invented)}, which needs one" if invented else ""
