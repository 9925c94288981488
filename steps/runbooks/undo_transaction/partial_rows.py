"""Builds row events that have only some columns of the live table.

The server leaves the other columns of an updated row as they are, and gives those of an inserted row their defaults.
It computes the hidden columns of functional indexes itself.
"""

from __future__ import annotations

from collections.abc import Collection

from steps.backups.binlogs.statements.columns import read_column
from steps.clients.mysql.binlog.rows import empty_metadata
from steps.clients.mysql.tokens import Cursor, tokenize
from steps.runbooks.undo_transaction.images import bitmap, full_image, split_values
from steps.runbooks.undo_transaction.staging import table_map
from steps.runbooks.undo_transaction.store import Table


class PartialRows:
    """Converts the logged row images of a table to images for its live columns.

    Attributes:
        map_body: The body of a table map event for the live columns, without the table ID.
        size: The number of live columns.
    """

    def __init__(self, table: Table) -> None:
        self._table, self.size = table, len(table.live_columns)
        self._live = [table.live_columns.index(column) for column in table.definition.columns]
        logged = dict(zip(self._live, zip(table.layout.types, table.layout.metadata, strict=True), strict=False))
        types = []
        for at, column in enumerate(table.live_columns):
            code = read_column(Cursor(tokenize(f"c {column.kind}")), "", "").code
            # If the metadata is all zeros, the server compares only the type code. No image has a value for the column.
            types.append(logged.get(at) or (code, empty_metadata(code)))
        self.map_body = table_map(table.map_body[:2], table.name, types, table.live_columns)

    def encode(self, new: bytes | None, old: bytes | None, written: Collection[int] | None) -> tuple[bytes, bytes]:
        """Return the column bitmaps and the images of a row operation that replaces `new` with `old`.

        Args:
            written: Positions of the logged columns that an update writes, or None for all of them.
        """
        key = self._table.key.positions
        bitmaps = images = b""
        for image, positions in ((new, key), (old, range(len(self._live)) if written is None else {*key, *written})):
            if image:
                values = split_values(self._table.layout.columns or (), image)
                bitmaps += bitmap((self._live[at] for at in positions), self.size)
                images += full_image(dict(enumerate(values[at] for at in sorted(positions))))
        return bitmaps, images
