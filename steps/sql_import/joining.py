"""Joins the INSERT statements of a dump that has one for each row, which saves a round trip for every row."""

import re
from collections.abc import Sequence
from dataclasses import replace

from steps.clients.mysql.tokens import tokenize
from steps.sql_import.reading.model import Rows
from steps.sql_import.reading.rows import INSERT_HEAD
from steps.sql_import.statements import StagingSession

MIN_STATEMENTS = 8
"""Fewer statements are not worth the query for the table's columns."""

_PLAIN = re.compile(rb"INSERT\s+INTO\b", re.IGNORECASE)
_ROW_WITHOUT_NUMBER = re.compile(rb"\)\s*,\s*\((?!\s*'?[1-9]\d*'?\s*[,)])")
"""The start of a row whose first value is not a positive number. Text in a string may match too."""


def join_rows(session: StagingSession, batch: Sequence[Rows]) -> Rows | None:
    """Return one statement for a table's batch, or None. If it gives no warning, the result is the same."""
    first = batch[0]
    head = INSERT_HEAD.match(first.sql)
    if len(batch) < MIN_STATEMENTS or not head or not _PLAIN.match(first.sql):
        return None
    if not all(rows.sql.startswith(head[0]) and rows.session == first.session for rows in batch):
        return None
    values = b",".join(rows.sql[head.end() :] for rows in batch)
    if _may_generate_keys(session, first, head["columns"], values):
        return None
    return replace(first, sql=head[0] + values)


def _may_generate_keys(session: StagingSession, rows: Rows, named: bytes | None, values: bytes) -> bool:
    """Return whether a row may need an AUTO_INCREMENT value. Joining, or a rollback, could change those values."""
    columns = session.columns(rows.name)
    counter = next((name for name, extra in columns.items() if "auto_increment" in extra), None)
    if counter is None:
        return False
    if named:
        first = tokenize(named.decode(errors="replace"), rows.session.quoting)[0].value
    else:
        first = next(name for name, extra in columns.items() if "INVISIBLE" not in extra)
    return first.lower() != counter.lower() or bool(_ROW_WITHOUT_NUMBER.search(b")," + values))
