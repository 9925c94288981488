"""The work tables of `undo-transaction`, which are dropped if their run has ended."""

import re
from collections.abc import Sequence

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.gate import drop_if_empty
from steps.cluster.destruction.work_tables import SCHEMA, drop_work_tables
from steps.core.log import log

WORK_TABLE = re.compile(r"(undo_[0-9a-f]{12})(_\d+)?")
"""Matches the names of an undo's work tables. Staging tables have a numeric suffix, and the progress table has none."""


def remove_leftovers(connection: Connection) -> int:
    """Drop the work tables of undo runs whose session has ended, and return the number of those runs.

    A later attempt does not need the tables, because it reads the progress from the binary log.
    """
    removed = 0
    for run, tables in read_work_tables(connection).items():
        lock = str(Name(SCHEMA, run))
        if query(connection, "SELECT GET_LOCK(%s, 0)", [lock])[0][0]:
            drop_tables(connection, tables)
            query(connection, "DO RELEASE_LOCK(%s)", [lock])
            log("leftover-removed", what=f"{len(tables)} work tables of undo-transaction")
            removed += 1
    return removed


def read_work_tables(connection: Connection) -> dict[str, list[Name]]:
    found: dict[str, list[Name]] = {}
    for (name,) in query(connection, f"SELECT table_name FROM information_schema.tables WHERE table_schema='{SCHEMA}'"):
        if match := WORK_TABLE.fullmatch(name):
            found.setdefault(match[1], []).append(Name(SCHEMA, name))
    return found


def drop_tables(connection: Connection, tables: Sequence[Name]) -> None:
    if tables:
        drop_work_tables(connection, *(name.table for name in tables))
        drop_if_empty(connection, SCHEMA)
