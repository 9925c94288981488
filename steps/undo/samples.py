"""Reads sample rows and conflicting rows for the report. MySQL converts the binary row images to text."""

import csv
import json
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path

from steps.undo.definitions import SHOWN_CHARACTERS, Column
from steps.undo.result import Sample, TableResult, Values
from steps.undo.server import Server
from steps.undo.staging import ID, Staging
from steps.undo.store import LOGGED_COLUMNS, NetChange, Store, chunks

SAMPLES, CONFLICT_SAMPLES = 3, 10
CONFLICT_FIELDS = ("table", "key", "conflict", "before", "after", "now")
CSV_CHARACTERS = 10_000
"""Maximum length of a value in the list of conflicts. A longer one is truncated and marked."""
_CSV_ROWS = 500


def describe_table(server: Server, store: Store, staging: Staging) -> TableResult:
    """Count a table's changes, and read some of them as samples."""
    mine = f"tbl = {staging.table.number}"
    counts = store.db.execute(
        "SELECT TOTAL(new IS NULL), TOTAL(old IS NOT NULL AND new IS NOT NULL), TOTAL(old IS NULL)"
        f" FROM changes NOT INDEXED WHERE {mine} AND conflict IS NULL"
    ).fetchone()
    insert, update, delete = map(int, counts)
    result = TableResult(str(staging.table.name), insert, update, delete)
    first = list(islice(store.changes(f"{mine} AND conflict IS NULL", LOGGED_COLUMNS), SAMPLES))
    result.samples = _samples(server, store, staging, first, SHOWN_CHARACTERS)
    return result


def list_conflicts(
    server: Server, store: Store, stagings: Sequence[Staging], results: Sequence[TableResult], path: Path
) -> None:
    """Write each conflict's key, reason and values to a CSV file, and add the first few conflicts to `results`."""
    with path.open("w", newline="", encoding="utf-8") as file:
        writer = csv.writer(file)
        writer.writerow(CONFLICT_FIELDS)
        for staging, result in zip(stagings, results, strict=True):
            result.conflicts, result.update_conflicts, result.conflict_samples = 0, 0, []
            conflicts = store.changes(f"tbl = {staging.table.number} AND conflict IS NOT NULL", LOGGED_COLUMNS)
            for chunk in chunks(conflicts):
                writer.writerows(_csv_rows(server, store, staging, chunk))
                result.conflicts += len(chunk)
                result.update_conflicts += sum(bool(change.old and change.new) for change in chunk)
                first = chunk[: CONFLICT_SAMPLES - len(result.conflict_samples)]
                result.conflict_samples += _samples(server, store, staging, first, SHOWN_CHARACTERS)


def list_updated_later(server: Server, store: Store, staging: Staging, result: TableResult, path: Path) -> None:
    """Append the rows that are restored although they were updated later, unless they are already listed."""
    unlisted = f"tbl = {staging.table.number} AND updated_later AND conflict IS NULL"
    with path.open("a", newline="", encoding="utf-8") as file:
        for chunk in chunks(store.changes(unlisted, LOGGED_COLUMNS)):
            csv.writer(file).writerows(_csv_rows(server, store, staging, chunk))
            result.updated_later += len(chunk)
            first = chunk[: CONFLICT_SAMPLES - len(result.updated_later_samples)]
            result.updated_later_samples += _samples(server, store, staging, first, SHOWN_CHARACTERS)
    store.db.execute(f"UPDATE changes SET updated_later = 0 WHERE {unlisted}")


def _csv_rows(server: Server, store: Store, staging: Staging, changes: Sequence[NetChange]) -> Iterator[Iterator[str]]:
    for start in range(0, len(changes), _CSV_ROWS):
        for row in _samples(server, store, staging, changes[start : start + _CSV_ROWS], CSV_CHARACTERS + 1):
            values = map(_json, (row.before, row.after, row.live))
            yield map(_as_text, [str(staging.table.name), row.key, row.conflict, *values])


def _json(values: Values | None) -> str:
    """Format a row as JSON, so that a spreadsheet does not convert its values to numbers, dates or formulas."""
    if values is None:
        return "no row"
    marked = {
        column: {"truncated": value[:CSV_CHARACTERS]} if value and len(value) > CSV_CHARACTERS else value
        for column, value in values.items()
    }
    return json.dumps(marked, ensure_ascii=False)


def _as_text(cell: str) -> str:
    """Keep a spreadsheet from reading a cell as a formula. A table or column name can start with any character."""
    return f"'{cell}" if cell.lstrip().startswith(("=", "+", "-", "@")) else cell


def _samples(server: Server, store: Store, staging: Staging, changes: Sequence[NetChange], length: int) -> list[Sample]:
    """Read the three versions of each row, with at most `length` characters per value."""
    if not changes:
        return []
    columns, key = staging.table.definition.columns, _key_columns(staging)
    server.run("BEGIN")
    staging.load(changes, whole=True)
    # Fetch the values as bytes, because a column can contain text that is invalid in its character set.
    fields = ", ".join(f"CAST({column.shown(alias, length)} AS BINARY)" for alias in "sl" for column in columns)
    source = f"{staging.sql} s LEFT JOIN {staging.live_join('s', 'l')}"
    rows = {row[0]: row[1:] for row in server.run_private(f"SELECT s.{ID}, {fields} FROM {source}")}
    server.run("ROLLBACK")

    def values(number: int, start: int) -> Values | None:
        found = {
            column.name: None if value is None else value.decode(errors="replace")
            for column, value in zip(columns, rows.get(number, ())[start:], strict=False)
        }
        return found if found.get(key[0].name) is not None else None

    result = []
    for change in changes:
        before, after = values(change.id, 0), values(-change.id, 0)
        live = values(-change.id, len(columns)) or values(change.id, len(columns))
        text = _key(key, [(before or after or {}).get(column.name) for column in key])
        conflict = store.value("SELECT conflict FROM changes WHERE id = ?", change.id)
        result.append(Sample(text, before, after, live, conflict or ""))
    return result


def _key_columns(staging: Staging) -> list[Column]:
    key = staging.table.definition.key
    return key.columns if key else []


def _key(columns: Sequence[Column], values: Sequence[str | None]) -> str:
    return ", ".join(f"{column.name}={value}" for column, value in zip(columns, values, strict=True))
