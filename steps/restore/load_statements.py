"""The ``LOAD DATA`` statements for a table's chunks."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from steps.dumps import layout
from steps.dumps.ddl_reader import computed_parts, create_table, enums_without_empty
from steps.dumps.layout import InvalidDump
from steps.dumps.metadata import TablePlan
from steps.dumps.stored_columns import UTC, timestamp_columns
from steps.mysql.connection import quoted

DECODERS = ("FROM_BASE64", "UNHEX", "STRING_TO_VECTOR")
EMPTY_ENUMS = "@tiphys_empty"
"""The session variable in which a `counting` statement counts."""


@dataclass(frozen=True)
class LoadStatements:
    """How a table's chunks are loaded.

    Attributes:
        strict: the LOAD DATA statement; any warning is an error.
        counting: the same, but it counts the empty strings that go into ENUM columns without such a value: each is
            worth one warning. Slower; empty for a table that has no such column.
        computed: columns and keys that the server computes: their warnings are about no value of the backup.
    """

    strict: str
    counting: str = ""
    computed: frozenset[str] = frozenset()


def load_statements_for(table: TablePlan) -> LoadStatements:
    """Return how a table's chunks are loaded.

    Raises:
        InvalidDump: its rows are in a form that is not read here.
    """
    definition = create_table(table.ddl) or ""
    enums = [name for name in enums_without_empty(definition) if name in table.meta.columns]
    times = [name for name in timestamp_columns(definition) if name in table.meta.columns]
    times = times if table.meta.time_zone not in ("", UTC) else []
    counting = load_statement(table.meta, enums, times) if enums else ""
    return LoadStatements(load_statement(table.meta, times=times), counting, computed_parts(definition))


def load_statement(table: layout.Table, counted: Collection[str] = (), times: Collection[str] = ()) -> str:
    """Return the LOAD DATA statement for a table's chunks.

    Args:
        table: its metadata.
        counted: columns whose empty strings are counted in a variable of the session.
        times: TIMESTAMP columns, where the session's time zone is not UTC, which is that of the rows.

    Raises:
        InvalidDump: its rows are in a form that is not read here.
    """
    if table.dialect != (known := layout.Table("", "", []).dialect):
        raise InvalidDump(f"Rows of {table.schema}.{table.table} are written as {table.dialect}; only {known} is read.")
    variables = {name: f"@v{number}" for number, name in enumerate(table.columns) if name in table.decode}
    for name, decoder in table.decode.items():
        if decoder not in DECODERS or name not in variables:
            raise InvalidDump(f"Column {name} of {table.schema}.{table.table} is encoded for {decoder}: unknown here.")
    if not table.charset.isidentifier():
        raise InvalidDump(f"Rows of {table.schema}.{table.table} are in the character set {table.charset!r:.60}")
    sources = {name: f"{table.decode[name]}({used})" for name, used in variables.items()}
    for number, name in enumerate(table.columns):
        if name in counted:
            used = variables[name] = f"@v{number}"
            sources[name] = f"IF({used} = '' AND ({EMPTY_ENUMS} := {EMPTY_ENUMS} + 1), {used}, {used})"
        if name in times:
            used = variables[name] = f"@v{number}"
            # An offset behind a time names the moment in any session; the zero value takes none.
            sources[name] = f"IF({used} LIKE '0000%', {used}, CONCAT({used}, '{UTC}'))"
    columns = ", ".join(variables.get(name) or quoted(name) for name in table.columns)
    decoded = ", ".join(f"{quoted(name)} = {source}" for name, source in sources.items())
    return (
        f"LOAD DATA LOCAL INFILE 'rows' INTO TABLE {quoted(table.schema)}.{quoted(table.table)}"
        f" CHARACTER SET {table.charset} FIELDS TERMINATED BY '\\t' ENCLOSED BY '' ESCAPED BY '\\\\'"
        f" LINES STARTING BY '' TERMINATED BY '\\n' ({columns})" + (f" SET {decoded}" if decoded else "")
    )
