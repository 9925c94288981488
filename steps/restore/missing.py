"""What a restore could not bring back: each thing by its name, with the server's own words.

A restore goes on without it, and tells of it at the end. It is noted on the cluster, so that a restore that broke off
and goes on, or is asked for again, still knows.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from steps.dumps.metadata import RestorePlan
from steps.dumps.restore_state import SCHEMA, Restore
from steps.log import log
from steps.mysql.connection import query

_TABLE = f"""CREATE TABLE IF NOT EXISTS {SCHEMA}.restore_missing (
    restore_id CHAR(32) CHARACTER SET ascii,
    kind VARCHAR(20) CHARACTER SET ascii,
    name VARCHAR(500) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin,
    reason TEXT CHARACTER SET utf8mb4 NOT NULL,
    PRIMARY KEY (restore_id, kind, name)) ROW_FORMAT=DYNAMIC"""

NOT_VITAL = ("histogram", "column")
"""Kinds for whose sake nothing that was replaced is put back: every row is there without them."""

MOST_NAMES = 50
"""An output parameter is no place for thousands of names; the log has them all."""


@dataclass(frozen=True, order=True)
class MissingObject:
    """One thing that is not there, or not whole.

    Attributes:
        kind: table, rows, column, index, histogram, view, function, procedure, library, trigger, event, account or
            grant.
        name: of it, as SQL names it.
        reason: what the server said.
    """

    kind: str
    name: str
    reason: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


class MissingObjects:
    """Collects them during a restore.

    Args:
        connection: to the primary, of which nobody else makes use meanwhile; threads may share the collection.
        restore: whose they are.
        live_names: the live schema of each staging schema, which is recorded in its place.
    """

    def __init__(self, connection: Any, restore: Restore, live_names: Mapping[str, str] | None = None) -> None:
        self._connection, self._restore, self._lock = connection, restore, threading.Lock()
        self._live_names = live_names or {}
        query(connection, _TABLE)

    def add(self, kind: str, name: str, reason: str) -> None:
        """Note one, and go on."""
        for staging in sorted(self._live_names, key=len, reverse=True):
            name = name.replace(staging, self._live_names[staging])
            reason = reason.replace(staging, self._live_names[staging])
        log("object-not-restored", kind=kind, name=name, reason=reason)
        row = [self._restore.id, kind, name[:500], reason[:10_000]]
        with self._lock:
            query(self._connection, f"REPLACE INTO {SCHEMA}.restore_missing VALUES (%s, %s, %s, %s)", row)


def read_missing(connection: Any, restore_id: str) -> list[MissingObject]:
    """Return what a restore could not bring back."""
    there = f"SELECT 1 FROM information_schema.tables WHERE table_schema='{SCHEMA}' AND table_name='restore_missing'"
    if not query(connection, there):
        return []
    rows = query(
        connection, f"SELECT kind, name, reason FROM {SCHEMA}.restore_missing WHERE restore_id=%s", [restore_id]
    )
    return sorted(MissingObject(*(str(value) for value in row)) for row in rows)


def without_missing_tables(plan: RestorePlan, missing: Iterable[MissingObject]) -> RestorePlan:
    """Return a plan without the tables that could not be made."""
    gone = {each.name for each in missing if each.kind == "table"}
    return replace(
        plan,
        schemas=tuple(
            replace(schema, tables=tuple(table for table in schema.tables if table.name not in gone))
            for schema in plan.schemas
        ),
    )


def describe_missing(missing: Sequence[MissingObject | str]) -> str:
    """Return their names, separated by commas, for the output `missing-objects`."""
    names = [re.sub(r"\s+", " ", str(each)) for each in missing[:MOST_NAMES]]
    return ", ".join(names + ([f"and {len(missing) - MOST_NAMES} more"] if len(missing) > MOST_NAMES else []))
