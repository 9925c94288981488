"""Writes the types files of a backup, for the chunks that need one.

Reading all types costs the server about seven times as much as reading the documents. The rows are therefore screened
on their way to the bucket, and the server is first asked only about the paths at which a value could be typed.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice, repeat

from steps.backups.dump_format.json_types import (
    CODES,
    LONGEST_DOUBLE,
    TYPES_SUFFIX,
    json_columns,
    read_types,
    split_lines,
)
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.result_set import Block
from steps.backups.dump_format.row_reader import TableSource
from steps.backups.dumping.json_paths import PathFinder
from steps.backups.dumping.writer import BackupWriter
from steps.clients.mysql.connection import Connection, query, quoted

_MOST_PATHS = 200
_LONGEST_ROW = 4 * 1024 * 1024
"""Above these limits, screening stops and all types are read."""


class JsonScreen:
    """Examines the rows of one key range. Pass them through `watch`, and then call `write_types`."""

    def __init__(self, source: TableSource, keys: KeyRange) -> None:
        self._source, self._keys, self._columns = source, keys, json_columns(source)
        self._finder = PathFinder(self._columns, LONGEST_DOUBLE)
        self._is_complete = True

    def watch(self, blocks: Iterable[Block]) -> Iterator[Block]:
        rest = b""
        for block in blocks:
            if self._is_complete:
                lines, end, rest = (rest + block.data).rpartition(b"\n")
                is_within_limits = self._finder.scan(lines + end) and len(self._finder.paths) <= _MOST_PATHS
                self._is_complete = is_within_limits and len(rest) <= _LONGEST_ROW
            yield block

    def write_types(self, connection: Connection, writer: BackupWriter, chunks: Sequence[str]) -> None:
        """Write a types file for each of the chunks that hold the rows, unless the text of all documents is exact."""
        source = self._source
        if not self._is_complete or self._has_typed_value(connection):
            lines = split_lines(read_types(connection, source, source.where(self._keys) + source.order))
        elif self._finder.has_long_double:
            # The file has no codes, but makes the loader look for doubles that its server would parse inexactly.
            lines = repeat(b"\t" * (len(self._columns) - 1))
        else:
            return
        for chunk in chunks:
            own = islice(lines, writer.files[chunk].rows)
            writer.put_compressed(chunk + TYPES_SUFFIX, (line + b"\n" for line in own))
        next(lines, None)  # Read the end of the result set.

    def _has_typed_value(self, connection: Connection) -> bool:
        # A key is still escaped as in the dump. Hexadecimal literals need no quoting in any SQL mode.
        marked = [(position, path.replace(b"\\\\", b"\\")) for position, path in self._finder.paths]
        values = [f"JSON_EXTRACT({quoted(self._columns[at])}, _utf8mb4 x'{path.hex()}')" for at, path in marked]
        kinds = ", ".join(f"'{kind}'" for kind in CODES)
        is_typed = " OR ".join(f"JSON_TYPE({value}) IN ({kinds})" for value in values)
        in_range = self._keys.condition(self._source.key) or "TRUE"
        sql = f"SELECT 1 FROM {self._source.origin} WHERE ({in_range}) AND ({is_typed}) LIMIT 1"
        return bool(values and query(connection, sql))
