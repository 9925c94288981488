"""Rereads a chunk's rows from any server, in exactly the format that the backup used.

`verify-backup` uses this to compare a restored table with the backup. The output must have the chunk's `RowHash`.
"""

from collections.abc import Iterator

from steps.backups.documents import InvalidDump
from steps.backups.dump_format.columns import COLUMNS_SQL, KEY_SQL, parse_columns, primary_key_of
from steps.backups.dump_format.json_types import read_types
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.manifest import File
from steps.backups.dump_format.row_reader import SESSION_SQL, TableSource, read_rows
from steps.clients.mysql.connection import Connection, query
from steps.core.errors import StepError


def reread_chunk(connection: Connection, schema: str, table: str, file: File) -> Iterator[bytes]:
    """Yield the table's current rows in a chunk's key range, in the backup's order and format.

    Args:
        connection: A connection from `steps.clients.mysql.connection`. Its session settings are changed, and it must
            not run other statements until the iterator is exhausted.
        file: Manifest entry of the chunk, which must have `keys`.

    Raises:
        InvalidDump: The chunk's `keys` are damaged or missing. They are missing if the table has no primary key or
            another tool wrote the dump.
        StepError: The table does not exist or has a different primary key.
    """
    source, keys, limit = _select(connection, schema, table, file)
    for block in read_rows(connection, source, keys, limit):
        yield bytes(block.data)


def reread_types(connection: Connection, schema: str, table: str, file: File) -> Iterator[bytes]:
    """Like `reread_chunk`, but yield the content of the chunk's types file."""
    source, keys, limit = _select(connection, schema, table, file)
    return read_types(connection, source, f"{source.where(keys)}{source.order}{limit}")


def _select(connection: Connection, schema: str, table: str, file: File) -> tuple[TableSource, KeyRange, str]:
    """Set up the session, and return the table, the key range and the LIMIT clause that select a chunk's rows."""
    if file.keys is None or file.rows is None:
        raise InvalidDump(
            f"{schema}.{table}: this chunk has no key range, so its rows cannot be identified. Compare row counts "
            "instead."
        )
    keys = KeyRange.parse(file.keys)
    columns = parse_columns(query(connection, COLUMNS_SQL, [schema, table]))
    key = primary_key_of(query(connection, KEY_SQL, [schema, table]), columns)
    if len(key) < max(1, len(keys.low), len(keys.high)):
        raise StepError(f"{schema}.{table} does not have the primary key that it had in the backup. Restore it again.")
    source = TableSource(
        schema, table, tuple(column for column in columns if not column.generated), key, keys.partition
    )
    # If the chunk has no key bounds, select its rows with LIMIT and OFFSET.
    # LIMIT hides any extra rows at the end of the table, but a separate check of the row count detects them.
    limit = "" if keys.low or keys.high else f" LIMIT {file.rows} OFFSET {keys.offset}"
    query(connection, SESSION_SQL)
    return source, keys, limit
