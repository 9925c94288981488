"""The types of the values in JSON documents, which their text does not show.

MySQL stores DECIMAL, temporal and binary values in a document with their types, but sends only text. The file
``CHUNK.types`` has a line for each row of a chunk, with a field for each JSON column. A field has one code for each
scalar except null, in the order of the text. It ends at the last typed value, so an ordinary document has an empty one.
"""

import re
from collections.abc import Collection, Iterable, Iterator

from steps.backups.dump_format.json_outline import codes_in_text_order, outline_sql
from steps.backups.dump_format.result_set import read_blocks
from steps.backups.dump_format.row_parser import PLAIN
from steps.backups.dump_format.row_reader import TableSource
from steps.clients.mysql.connection import Connection, quoted

TYPES_SUFFIX = ".types"
ORDINARY, DECIMAL, DATE, TIME, DATETIME, TIMESTAMP, BINARY = ".NDTASB"
CODES = {
    "DECIMAL": DECIMAL,
    "DATE": DATE,
    "TIME": TIME,
    "DATETIME": DATETIME,
    "TIMESTAMP": TIMESTAMP,
    "BLOB": BINARY,
    "BIT": BINARY,
    "OPAQUE": BINARY,
}
"""The code for each result of JSON_TYPE that parsing the text does not give."""
LONGEST_DOUBLE = 15
"""Every server parses a double exactly if it has no exponent and at most this many characters."""

_OUTLINE = re.compile(rb"=([^\t\n]*)")
_LONG_LINE_BYTES = 1024 * 1024
_SMALL_DOCUMENT_BYTES = 16 * 1024
"""Up to this size, the server puts the codes in order faster than the step does."""


def json_columns(source: TableSource) -> dict[int, str]:
    """Return the names of a table's JSON columns, by their positions in a row."""
    return {position: column.name for position, column in enumerate(source.columns) if column.type.lower() == "json"}


def types_sql(source: TableSource, column: str) -> str:
    """Return the SQL for the codes of a column's document. The session must have run `SESSION_SQL`.

    Use it only for small documents. The server removes duplicates from the path's matches, which takes quadratic time.
    """
    cases = " ".join(f"WHEN '{kind}' THEN '{code}'" for kind, code in CODES.items())
    codes = f"GROUP_CONCAT(CASE JSON_TYPE(tiphys_value) {cases} ELSE '{ORDINARY}' END SEPARATOR '')"
    # `[0]` also matches a value that is not an array, so this path gives every scalar once, in the order of the text.
    document = f"{quoted(source.table)}.{quoted(column)}"
    values = f"JSON_TABLE({document}, '$**[0]' COLUMNS (tiphys_value JSON PATH '$')) tiphys_values"
    scalars = f"{values} WHERE JSON_TYPE(tiphys_value) NOT IN ('OBJECT', 'ARRAY', 'NULL')"
    return f"IFNULL((SELECT TRIM(TRAILING '{ORDINARY}' FROM {codes}) FROM {scalars}), '')"


def read_types(connection: Connection, source: TableSource, clauses: str) -> Iterator[bytes]:
    """Yield the lines of a types file in blocks. `clauses` is the SQL after FROM that selects and orders the rows."""
    selected = [_codes_or_outline_sql(source, column) for column in json_columns(source).values()]
    sql = f"SELECT {', '.join(selected)} FROM {source.origin}{clauses}"
    rest = b""
    for block in read_blocks(connection, sql, [PLAIN] * len(selected)):
        lines, end, rest = (rest + block.data).rpartition(b"\n")
        yield _OUTLINE.sub(lambda match: codes_in_text_order(match[1]), lines + end)


def _codes_or_outline_sql(source: TableSource, column: str) -> str:
    document = f"{quoted(source.table)}.{quoted(column)}"
    outline = f"CONCAT('=', {outline_sql(document, CODES)})"
    return f"IF(JSON_STORAGE_SIZE({document}) > {_SMALL_DOCUMENT_BYTES}, {outline}, {types_sql(source, column)})"


def split_lines(blocks: Iterable[bytes], needed: Collection[int] | None = None) -> Iterator[bytes]:
    """Yield each line without its line feed.

    Args:
        needed: Positions of the fields that the caller reads. The others may be emptied, so that they use no memory.
    """
    start, limit = bytearray(), _LONG_LINE_BYTES
    for block in blocks:
        *lines, rest = block.split(b"\n")
        if lines:
            lines[0], start, limit = bytes(start) + lines[0], bytearray(), _LONG_LINE_BYTES
            yield from lines
        start += rest
        if needed is not None and len(start) > limit:
            fields = enumerate(start.split(b"\t"))
            start = bytearray(b"\t").join(field if position in needed else b"" for position, field in fields)
            limit = 2 * len(start) + _LONG_LINE_BYTES
