"""Records the objects that could not be restored, with the server's error message for each.

The restore continues without these objects and reports them at the end. The list is stored in the cluster, so it is
still available to a resumed or repeated restore.
"""

import re
import threading
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.row_values import without_row_values
from steps.clients.mysql.connection import Connection, query
from steps.cluster.state.restores.state import SCHEMA, Restore
from steps.core.log import log

_TABLE = f"""CREATE TABLE IF NOT EXISTS {SCHEMA}.restore_missing (
    restore_id CHAR(32) CHARACTER SET ascii,
    kind VARCHAR(20) CHARACTER SET ascii,
    name VARCHAR(500) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin,
    reason TEXT CHARACTER SET utf8mb4 NOT NULL,
    PRIMARY KEY (restore_id, kind, name)) ROW_FORMAT=DYNAMIC"""

NOT_VITAL = ("histogram", "column")
"""Kinds of objects that may be missing when the live tables are replaced, because no rows are lost without them."""

MOST_NAMES = 50
"""Maximum number of object names in an output parameter. The log has the complete list."""


@dataclass(frozen=True, order=True)
class MissingObject:
    """An object that was not restored, or was only partly restored.

    Attributes:
        kind: table, rows, column, index, histogram, view, function, procedure, library, trigger, event, account or
            grant.
        name: The object's name in SQL.
        reason: The server's error message.
    """

    kind: str
    name: str
    reason: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"

    @property
    def error_number(self) -> int:
        """MySQL's error number, with which `reason` starts, or 0 if it is not a server's message."""
        number = self.reason.partition(" ")[0]
        return int(number) if number.isdecimal() else 0


class MissingObjects:
    """A thread-safe recorder of the objects that one restore could not create.

    Args:
        connection: Connection to the primary. No other code may use it concurrently.
        live_names: A map from staging schema to live schema. Objects are recorded under the live name.
    """

    def __init__(self, connection: Connection, restore: Restore, live_names: Mapping[str, str] | None = None) -> None:
        self._connection, self._restore, self._lock = connection, restore, threading.Lock()
        self._live_names = live_names or {}
        query(connection, _TABLE)

    def add(self, kind: str, name: str, reason: str) -> None:
        """Log a missing object and record it in the cluster. Row values are removed from the logged reason."""
        for staging in sorted(self._live_names, key=len, reverse=True):
            name = name.replace(staging, self._live_names[staging])
            reason = reason.replace(staging, self._live_names[staging])
        log("object-not-restored", kind=kind, name=name, reason=without_row_values(reason))
        row = [self._restore.id, kind, name[:500], reason[:10_000]]
        with self._lock:
            query(self._connection, f"REPLACE INTO {SCHEMA}.restore_missing VALUES (%s, %s, %s, %s)", row)


def read_missing(connection: Connection, restore_id: str) -> list[MissingObject]:
    exists_sql = (
        f"SELECT 1 FROM information_schema.tables WHERE table_schema='{SCHEMA}' AND table_name='restore_missing'"
    )
    if not query(connection, exists_sql):
        return []
    rows = query(
        connection, f"SELECT kind, name, reason FROM {SCHEMA}.restore_missing WHERE restore_id=%s", [restore_id]
    )
    return sorted(MissingObject(*(str(value) for value in row)) for row in rows)


def without_missing_tables(plan: RestorePlan, missing: Iterable[MissingObject]) -> RestorePlan:
    names = {item.name for item in missing if item.kind == "table"}
    return replace(
        plan,
        schemas=tuple(
            replace(schema, tables=tuple(table for table in schema.tables if table.name not in names))
            for schema in plan.schemas
        ),
    )


def describe_missing(missing: Sequence[MissingObject | str]) -> str:
    """Format the output `missing-objects` as a comma-separated list of at most `MOST_NAMES` names."""
    names = [re.sub(r"\s+", " ", str(item)) for item in missing[:MOST_NAMES]]
    return ", ".join(names + ([f"and {len(missing) - MOST_NAMES} more"] if len(missing) > MOST_NAMES else []))
