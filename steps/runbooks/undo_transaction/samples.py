"""Reads sample rows and conflicting keys for the report. MySQL converts the binary row images to text."""

from __future__ import annotations

import csv
from collections.abc import Sequence
from itertools import islice
from pathlib import Path

from steps.runbooks.undo_transaction.definitions import Column
from steps.runbooks.undo_transaction.result import Sample, TableResult, Values
from steps.runbooks.undo_transaction.server import Server
from steps.runbooks.undo_transaction.staging import ID, Staging
from steps.runbooks.undo_transaction.store import Change, Store, chunks

SAMPLES, CONFLICT_SAMPLES = 3, 10


def describe_table(server: Server, store: Store, staging: Staging) -> TableResult:
    """Count a table's changes, and read some of them as samples."""
    mine = f"tbl = {staging.table.number}"
    counts = store.db.execute(
        "SELECT TOTAL(new IS NULL), TOTAL(old IS NOT NULL AND new IS NOT NULL), TOTAL(old IS NULL)"
        f" FROM changes NOT INDEXED WHERE {mine} AND conflict IS NULL"
    ).fetchone()
    insert, update, delete = map(int, counts)
    result = TableResult(str(staging.table.name), insert, update, delete)
    first = islice(store.changes(f"{mine} AND conflict IS NULL"), SAMPLES)
    result.samples = [_sample(server, store, staging, change) for change in first]
    return result


def list_conflicts(
    server: Server, store: Store, stagings: Sequence[Staging], results: Sequence[TableResult], path: Path
) -> None:
    """Write each conflict's row key and reason to a CSV file, and add the first few conflicts to `results`."""
    with path.open("w", newline="", encoding="utf-8") as file:
        writer = csv.writer(file)
        writer.writerow(["table", "key", "conflict"])
        for staging, result in zip(stagings, results, strict=True):
            result.conflicts, result.conflict_samples = 0, []
            key = _key_columns(staging)
            for chunk in chunks(store.changes(f"tbl = {staging.table.number} AND conflict IS NOT NULL")):
                rows = _read(server, staging, chunk, [column.shown("s") for column in key])
                for change in chunk:
                    reason = store.value("SELECT conflict FROM changes WHERE id = ?", change.id)
                    writer.writerow([result.name, _key(key, rows.get(change.id) or rows[-change.id]), reason])
                result.conflicts += len(chunk)
                for change in chunk[: CONFLICT_SAMPLES - len(result.conflict_samples)]:
                    result.conflict_samples.append(_sample(server, store, staging, change))


def _sample(server: Server, store: Store, staging: Staging, change: Change) -> Sample:
    columns, key = staging.table.definition.columns, _key_columns(staging)
    fields = [column.shown(alias) for alias in "sl" for column in columns]
    rows = _read(server, staging, [change], fields, f"LEFT JOIN {staging.live_join('s', 'l')}")

    def values(number: int, start: int) -> Values | None:
        found = dict(zip((column.name for column in columns), rows.get(number, ())[start:], strict=False))
        return found if found.get(key[0].name) is not None else None

    before, after = values(change.id, 0), values(-change.id, 0)
    live = values(-change.id, len(columns)) or values(change.id, len(columns))
    text = _key(key, [(before or after or {}).get(column.name) for column in key])
    return Sample(text, before, after, live, store.value("SELECT conflict FROM changes WHERE id = ?", change.id) or "")


def _read(
    server: Server, staging: Staging, changes: Sequence[Change], fields: Sequence[str], join: str = ""
) -> dict[int, Sequence[str | None]]:
    server.run("BEGIN")
    staging.load(changes, whole=bool(join))
    # Fetch the values as bytes, because a column can contain text that is invalid in its character set.
    selected = ", ".join(f"CAST({field} AS BINARY)" for field in fields)
    rows = server.run_private(f"SELECT s.{ID}, {selected} FROM {staging.sql} s {join}")
    server.run("ROLLBACK")
    return {row[0]: [None if value is None else value.decode(errors="replace") for value in row[1:]] for row in rows}


def _key_columns(staging: Staging) -> list[Column]:
    key = staging.table.definition.key
    return key.columns if key else []


def _key(columns: Sequence[Column], values: Sequence[str | None]) -> str:
    return ", ".join(f"{column.name}={value}" for column, value in zip(columns, values, strict=True))
