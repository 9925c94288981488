"""Reads user-defined queries from a ConfigMap and runs them against the restored data."""

import time
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

lazy import mysql.connector

from steps.backups.loading.rows import Target
from steps.backups.scratch.records import QueryResult, UserQuery
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Connection, query, session
from steps.clients.mysql.error_numbers import CONNECTION_LOST
from steps.core.errors import BadParameters
from steps.core.log import log
from steps.orchestration.verification import expectations
from steps.orchestration.verification.expectations import format_answer, mismatch
from steps.orchestration.verification.server_failure import server_failure
lazy from steps.orchestration.verification.queries_yaml import load_both_ways

SUFFIX = "-verify-queries"
"""Appended to a cluster's name to form the default name of its queries ConfigMap."""

FIELDS = frozenset({"name", "sql", "expect"})
MAX_ROWS = 10_000
"""The maximum number of rows in a query result. A query that returns more fails its check."""


def parse_queries(data: Mapping[str, str], place: str) -> list[UserQuery]:
    """Parse the queries in a ConfigMap's data. Each value is a YAML list of {name, sql, expect}.

    Raises:
        BadParameters: An entry is invalid. The message starts with `place` and names the key, entry and field.
    """
    parsed: list[UserQuery] = []
    for key in sorted(data):
        location = f"{place}, key {key}"
        entries, written = load_both_ways(data[key], location)
        if not isinstance(entries, list):
            raise BadParameters(
                f"{location} has the type {type(entries).__name__}; expected a list of entries, each with "
                "name, sql and expect"
            )
        for index, entry in enumerate(entries):
            parsed.append(_parse_entry(entry, written[index], f"{location}, entry {index + 1}"))
    names = [user_query.name for user_query in parsed]
    if duplicates := sorted({name for name in names if names.count(name) > 1}):
        raise BadParameters(
            f"{place} has more than one query named {', '.join(duplicates)}. Give each query a unique name."
        )
    return parsed


def _parse_entry(entry: Any, written: Any, location: str) -> UserQuery:
    if not isinstance(entry, dict):
        raise BadParameters(f"{location} is {entry!r:.60}; expected a map with name, sql and expect")
    if unknown := sorted(str(key) for key in entry if key not in FIELDS):
        raise BadParameters(
            f"{location} has the unknown field {', '.join(unknown)}. Valid fields: {', '.join(sorted(FIELDS))}"
        )
    if missing := sorted(FIELDS - set(entry)):
        raise BadParameters(f"{location} lacks {', '.join(missing)} (to expect no rows, write expect: [])")
    name, sql = entry["name"], entry["sql"]
    for field, value in (("name", name), ("sql", sql)):
        if not isinstance(value, str) or not value.strip():
            raise BadParameters(f"{location}: {field} is {value!r:.60}; expected a non-empty string")
    try:
        expectations.check_expectation(entry["expect"])
    except BadParameters as error:
        raise BadParameters(f"{location} ({name}): {error}") from error
    spelling = written["expect"] if _is_respelled(entry["expect"], written["expect"]) else None
    return UserQuery(name.strip(), sql.strip().rstrip(";").rstrip(), entry["expect"], spelling)


def _is_respelled(value: Any, written: Any) -> bool:
    if isinstance(value, list):
        return any(map(_is_respelled, value, written, strict=False))
    return str(value) != str(written)


def run_queries(
    target: Target, queries: Sequence[UserQuery], snapshot_time: datetime, timeout: float
) -> list[QueryResult]:
    """Run each query in its own read-only session, and compare its result with its `expect` value.

    Args:
        snapshot_time: The time of the backup's snapshot.
        timeout: Timeout per query, in seconds.

    Raises:
        Temporary: The server is unavailable.
    """
    return [_run_query(target, question, snapshot_time, timeout) for question in queries]


def _run_query(target: Target, user_query: UserQuery, snapshot_time: datetime, timeout: float) -> QueryResult:

    started, answer_text, bad = time.monotonic(), "", ""
    settings = (
        f"SET SESSION transaction_read_only=1, time_zone='+00:00', {NO_CLIENT_LIMITS}, "
        f"max_execution_time={max(1, round(timeout * 1000))}, lock_wait_timeout={max(1, round(timeout))}"
    )
    options: dict[str, Any] = {"what": "the scratch cluster", "read_timeout": timeout + 5}
    with session(target.host, target.port, target.credentials, **options) as connection:
        query(connection, settings)
        try:
            rows, bad = _rows(connection, user_query.sql)
            if time.monotonic() - started >= timeout:
                # A query can time out without an error. For example, an interrupted SLEEP() returns 1.
                bad = f"the query timed out after {timeout:g} s"
            answer_text = format_answer(rows)
            bad = bad or mismatch(user_query.expect, rows, snapshot_time, user_query.written)
        except mysql.connector.Error as error:
            timed_out = time.monotonic() - started >= timeout
            has_server_failed = error.errno in CONNECTION_LOST or server_failure(error)
            if has_server_failed and not timed_out:
                raise  # Do not record this as a failed check, because it says nothing about the data.
            bad = f"the query timed out after {timeout:g} s" if timed_out else f"the query failed: {error}"
    seconds = time.monotonic() - started
    log("query-checked", name=user_query.name, good=not bad, seconds=round(seconds, 3))
    return QueryResult(
        user_query.name, user_query.sql, user_query.expect, answer_text, bad, round(seconds, 3), user_query.written
    )


def _rows(connection: Connection, sql: str) -> tuple[list[tuple[Any, ...]], str]:
    """Run a query, and return up to `MAX_ROWS` rows. If the result cannot be checked, also return the reason."""
    cursor = connection.cursor()
    cursor.execute(sql)
    if not cursor.with_rows:
        return [], "the statement is not a query, so it has no rows to compare"
    rows = list(cursor.fetchmany(MAX_ROWS + 1))
    if len(rows) > MAX_ROWS:
        # Close the connection instead of reading the remaining rows, whose number is unbounded.
        connection.shutdown()
        return rows[:MAX_ROWS], f"the result has more than {MAX_ROWS} rows; use COUNT(*) or LIMIT"
    if cursor.nextset():
        return rows, "sql contains more than one statement; put each query in its own entry"
    cursor.close()
    return rows, ""
