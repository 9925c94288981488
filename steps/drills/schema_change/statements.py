"""Records the statements of one account from performance_schema, whichever program sends them."""

import time
from dataclasses import dataclass, replace

from steps.clients.mysql.connection import Connection, query

MOST_STATEMENTS = 200
"""Limit on the statements that are kept. Failed and slow ones have priority."""

_ALGORITHMS = {
    "stage/sql/copy to tmp table": "COPY",
    "stage/innodb/alter table (end)": "INPLACE",
    # The server passes the same stages for both, and neither reads a row.
    "stage/sql/altering table": "INSTANT or INPLACE, metadata only",
}
"""The algorithm that each stage indicates. If a statement has several of them, the first one applies."""

_PICOSECONDS = 1e12
_FINISHED = """
SELECT timer_start, timer_end, sql_text, rows_affected, mysql_errno, IF(errors, message_text, '')
FROM performance_schema.events_statements_history_long
WHERE timer_end > %s AND nesting_event_level = 0 AND sql_text IS NOT NULL ORDER BY timer_end
"""
_STAGES = "SELECT timer_start, event_name FROM performance_schema.events_stages_history_long WHERE timer_end > %s"
_NOW = "SELECT timer_end FROM performance_schema.events_statements_current WHERE thread_id = PS_CURRENT_THREAD_ID()"
_SIZES = "SELECT space, file_size FROM information_schema.innodb_tablespaces WHERE name NOT LIKE 'tiphys/%'"


@dataclass(frozen=True, kw_only=True)
class Executed:
    """A statement that has ended. The times are those of `time.monotonic`.

    Attributes:
        error: The server's message, which may quote a row. It is empty if the statement succeeded.
        algorithm: Empty if the statement altered no table.
        extra_bytes: The size of the tablespaces that it created or rebuilt, and the growth of the others.
    """

    sql: str
    started: float
    ended: float
    rows: int
    error_number: int
    error: str
    algorithm: str
    extra_bytes: int = 0

    @property
    def seconds(self) -> float:
        return self.ended - self.started


class Recorder:
    """Changes the settings of performance_schema for good, so use it only on a scratch server."""

    def __init__(self, admin: Connection, user: str) -> None:
        self.statements: list[Executed] = []
        self.count = 0
        self._admin = admin
        query(admin, "UPDATE performance_schema.setup_actors SET history = 'NO'")
        query(admin, "INSERT INTO performance_schema.setup_actors VALUES ('%', %s, '%', 'YES', 'YES')", [user])
        query(admin, "UPDATE performance_schema.threads SET history = 'NO'")
        for pattern in ("statement/%", *_ALGORITHMS):
            enable = "UPDATE performance_schema.setup_instruments SET enabled = 'YES', timed = 'YES' WHERE name LIKE %s"
            query(admin, enable, [pattern])
        query(admin, "UPDATE performance_schema.setup_consumers SET enabled = 'YES' WHERE name LIKE 'events_sta%'")
        self._space = _DiskSpace(admin)
        self._unmeasured: list[Executed] = []
        self._unmeasured_seconds = 0.0
        self.skip_earlier()

    def skip_earlier(self) -> None:
        """Ignore the statements that have ended so far."""
        [(self._seen,)] = query(self._admin, _NOW)
        self._offset = time.monotonic() - self._seen / _PICOSECONDS

    def collect(self) -> None:
        """Add the statements that have ended since the last call."""
        if not (rows := query(self._admin, _FINISHED, [self._seen])):
            return
        stages = query(self._admin, _STAGES, [self._seen])
        for row in rows:
            start, end, sql, affected, error_number, error = row
            passed = {name for at, name in stages if start <= at <= end}
            executed = Executed(
                sql=sql,
                started=self._offset + start / _PICOSECONDS,
                ended=self._offset + end / _PICOSECONDS,
                rows=affected,
                error_number=error_number,
                error=error or "",
                algorithm=next((algorithm for stage, algorithm in _ALGORITHMS.items() if stage in passed), ""),
            )
            self._unmeasured.append(executed)
            self._unmeasured_seconds += executed.seconds
        self.count += len(rows)
        self._seen = rows[-1][1]
        # A measurement reads every tablespace. Quick statements share one, so that it never costs more than they do.
        if self._unmeasured_seconds >= self._space.seconds:
            self.measure()

    def measure(self) -> None:
        """Move the collected statements to `statements`. The longest gets the disk space of all of them."""
        if not self._unmeasured:
            return
        *others, longest = sorted(self._unmeasured, key=lambda each: each.seconds)
        self._unmeasured = []
        self._unmeasured_seconds = 0.0
        statements = [*self.statements, *others, replace(longest, extra_bytes=self._space.growth())]
        notable = sorted(statements, key=lambda each: (bool(each.error), each.seconds))[-MOST_STATEMENTS:]
        self.statements = sorted(notable, key=lambda each: each.started)


class _DiskSpace:
    """The sizes of a server's tablespaces. `seconds` is the time that their last reading took."""

    def __init__(self, admin: Connection) -> None:
        self._admin = admin
        self._sizes: dict[int, int] = {}
        self.seconds = 0.0
        self.growth()

    def growth(self) -> int:
        """Return the size of the tablespaces that are new since the last call, plus the growth of the others."""
        started = time.monotonic()
        earlier, self._sizes = self._sizes, dict(query(self._admin, _SIZES))
        self.seconds = time.monotonic() - started
        return sum(max(0, size - earlier.get(space, 0)) for space, size in self._sizes.items())
