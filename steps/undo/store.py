"""Reduces row events to the first and last image of each row, in an SQLite file so that memory use is bounded."""

import sqlite3
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from steps.clients.mysql.binlog.rows import TableMap
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from steps.undo.column_level import ColumnRules
from steps.undo.definitions import Column, Definition
from steps.undo.images import Projection, split_values

KeyedImage = tuple[bytes, bytes]
"""A row's key and its full image."""
CHUNK_ROWS, CHUNK_BYTES = 5000, 4 << 20
COLUMNS = "id, tbl, old, new, patch, cycle, IFNULL(old_key, key)"
LOGGED_COLUMNS = COLUMNS.replace("old, new", "IFNULL(logged_old, old), IFNULL(logged_new, new)")
"""Like `COLUMNS`, but without the later changes that `Store.rebase` has applied to the images."""
IS_UPDATE = "old IS NOT NULL AND new IS NOT NULL"
SIZE = "(IFNULL(LENGTH(old), 0) + IFNULL(LENGTH(new), 0))"
_FILTER_SIZE = 1 << 23

# `touched` names the first unrelated change to the row. If a transaction to undo changed the row again after that,
# `overwritten` has the image that it replaced, or the image that it inserted.
# `updated_later` is 1 if `level=column` keeps a later update of the row, and 0 once the report lists the row.
_SCHEMA = """
CREATE TABLE changes (
    id INTEGER PRIMARY KEY, tbl INT, old_key BLOB, key BLOB, old BLOB, new BLOB, patch BLOB,
    touched TEXT, overwritten BLOB, conflict TEXT, level INT DEFAULT 0, cycle INT DEFAULT 0,
    logged_old BLOB, logged_new BLOB, updated_later INT
);
CREATE INDEX by_key ON changes (tbl, key);
CREATE INDEX moved ON changes (tbl, old_key) WHERE old_key != key;
"""


class NetChange(NamedTuple):
    """The net change to one row.

    Attributes:
        table: The `number` of its table.
        old: The image to restore, or None if the row was inserted.
        new: The image that the live row must have, or None if the row was deleted.
        patch: The after image of a partial JSON update that must be applied to `new`, with its column bitmap.
        cycle: Identifies changes that depend on each other and must be undone together. 0 for all other changes.
        key: The key columns as a row image. They come from `old`, or from `new` if the row was inserted.
    """

    id: int
    table: int
    old: bytes | None
    new: bytes | None
    patch: bytes | None
    cycle: int
    key: bytes

    @property
    def size(self) -> int:
        return len(self.old or b"") + len(self.new or b"")


@dataclass
class Table:
    """A table that the transactions changed.

    Attributes:
        map_body: The body of the table map event, without the table ID.
        only_deletes: Whether all changes so far are deletes. If so, a new delete can be recorded without looking for an
            earlier change to the same row.
        written_by_others: Whether an unrelated transaction changed the table after the first transaction to undo.
        interleaved: Whether an unrelated transaction changed the table between two transactions to undo. The rows to
            restore may then have duplicate unique keys. This is also set if a unique key was added since.
        live_columns: The columns of the live table. Unlike `definition`, they include those that were added since.
        altered: Whether harmless DDL has changed the table since, so that `map_body` may not match it any more.
        rules: The rules for `level=column`, or None if whole rows are restored.
        rekeyed: Whether some changes were derived on a scratch server, and may include changes of the primary key.
            Such a change is recorded as a delete and an unrelated insert.
    """

    number: int
    definition: Definition
    layout: TableMap
    map_body: bytes
    only_deletes: bool = True
    written_by_others: bool = False
    interleaved: bool = False
    live_columns: tuple[Column, ...] = ()
    altered: bool = False
    rules: ColumnRules | None = None
    rekeyed: bool = False
    key: Projection = field(init=False)
    _stored: Projection = field(init=False)

    def __post_init__(self) -> None:
        definition = self.definition
        assert definition.key
        self.live_columns = self.live_columns or definition.columns
        self.key = self.projection(definition.positions(definition.key.columns))
        self._stored = self.projection(at for at, column in enumerate(definition.columns) if not column.virtual)

    @property
    def name(self) -> Name:
        return self.definition.name

    @property
    def added(self) -> list[Column]:
        return [column for column in self.live_columns if column not in self.definition.columns]

    def restored(self, change: NetChange, *, guarded_only: bool = False) -> set[int] | None:
        """Return the positions of the columns that the undo of a change writes, or None if it needs the whole row.

        Args:
            guarded_only: Omit the columns that keep a later value instead of causing a conflict.
        """
        if not (self.rules and change.old and change.new) or change.patch or change.cycle:
            return None
        return (self.rules.guarded if guarded_only else self.rules.restored)(change.old, change.new)

    def projection(self, positions: Iterable[int]) -> Projection:
        return Projection(self.layout.columns or (), positions)

    def same(self, one: bytes | None, other: bytes | None) -> bool:
        """Return whether two row images are equal, ignoring virtual generated columns."""
        if one is None or other is None or one == other:
            return one == other
        return self._stored.read(one)[0] == self._stored.read(other)[0]

    def lost_own_parent(self, before: bytes | None, after: bytes | None) -> bool:
        """Return whether two images differ only because a foreign key to the same table was set to NULL.

        If a row that references itself is deleted, MySQL logs ON DELETE SET NULL as an update. It then logs the delete
        with the values from before that update.
        """
        keys = [key for key in self.definition.parents if key.parent == self.name and key.on_delete]
        if not (keys and before and after):
            return False
        references = [column for key in keys for column in self.definition.named(key.child_columns)]
        old, new = (split_values(self.layout.columns or (), image) for image in (before, after))
        return all(
            old[at] == new[at] or column.expression or (column in references and new[at] is None)
            for at, column in enumerate(self.definition.columns)
        )


def open_database(path: Path | str) -> sqlite3.Connection:
    """Open a disposable database with a small cache."""
    database = sqlite3.connect(path)
    database.executescript("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -32768;")
    return database


class Store:
    """The net row changes of the transactions to undo. Rows are tracked even if their primary key is updated."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.db = folder, open_database(folder / "changes.db")
        self.db.executescript(_SCHEMA)
        self.tables: list[Table] = []
        # A Bloom filter of the recorded keys. Most later changes are to other rows, and then need no query.
        self._filter = bytearray(_FILTER_SIZE)

    def clear(self) -> None:
        self.db.execute("DELETE FROM changes")
        self.tables.clear()

    def may_have(self, key: bytes) -> bool:
        """Return False if no recorded row has ever had this key."""
        return bool(self._filter[hash(key) % _FILTER_SIZE])

    def close(self) -> None:
        self.db.close()

    def value(self, sql: str, *parameters: Any) -> Any:
        """Return the first column of a query's first row, or None if there are no rows."""
        return (self.db.execute(sql, parameters).fetchone() or [None])[0]

    def add_deletes(self, table: Table, rows: list[KeyedImage]) -> None:
        if table.only_deletes:
            sql = f"INSERT INTO changes (tbl, old_key, key, old) VALUES ({table.number}, ?1, ?1, ?2)"
            self.db.executemany(sql, rows)
            for key, _ in rows:
                self._filter[hash(key) % _FILTER_SIZE] = 1
        else:
            for row in rows:
                self.add(table, row, None)

    def add(
        self,
        table: Table,
        before: KeyedImage | None,
        after: KeyedImage | None,
        patch: bytes | None = None,
        is_undo: bool = False,
    ) -> None:
        """Record a row change, merging it with any earlier changes to the same row.

        Args:
            is_undo: Whether an earlier undo made the change, and not one of the transactions to undo.
        """
        table.only_deletes = False
        key, new = after or (before[0] if before else b"", None)
        self._filter[hash(key) % _FILTER_SIZE] = self._filter[hash(before[0] if before else key) % _FILTER_SIZE] = 1
        known = "SELECT id, new, patch FROM changes WHERE tbl = ?1 AND"
        if before:
            sql = f"{known} key = ?2 AND new IS NOT NULL"
        else:  # Treat an insert that reuses the key of a deleted row as a change to that same row.
            sql = f"{known} old_key = ?2 AND old_key != key AND new IS NULL UNION ALL {known} key = ?2"
        found = self.db.execute(sql, (table.number, before[0] if before else key)).fetchone()
        if found is None:
            old_key, old = before or (None, None)
            sql = "INSERT INTO changes (tbl, old_key, key, old, new, patch) VALUES (?, ?, ?, ?, ?, ?)"
            self.db.execute(sql, (table.number, old_key, key, old, new, patch))
            return
        number, expected, was_patched = found
        found_image = before[1] if before else None
        is_expected = table.same(expected, found_image) or (not after and table.lost_own_parent(found_image, expected))
        if not was_patched and not is_expected:
            sql = "UPDATE changes SET touched = IFNULL(touched, 'a change that was not logged') WHERE id = ?"
            self.db.execute(sql, (number,))
        self.db.execute(
            "UPDATE changes SET key = ?, new = ?, patch = ?, logged_new = NULL,"
            " overwritten = CASE WHEN touched IS NOT NULL THEN IFNULL(?, overwritten) END WHERE id = ?",
            (key, new, patch, None if is_undo else before[1] if before else new, number),
        )

    def rebase(self, table: Table, key: bytes, before: bytes, after: bytes) -> bool:
        """Apply an unrelated update to both images of an updated row, if it changed none of the columns to restore.

        The images then differ only in the mistake. Return whether the update was applied.
        """
        found = self.db.execute(
            "SELECT id, old, new FROM changes WHERE tbl = ? AND key = ?"
            f" AND {IS_UPDATE} AND patch IS NULL AND touched IS NULL",
            (table.number, key),
        ).fetchone()
        if not (found and table.rules and (old := table.rules.rebase(found[1], found[2], before, after))):
            return False
        self.db.execute(
            "UPDATE changes SET logged_old = IFNULL(logged_old, old), logged_new = IFNULL(logged_new, new),"
            " updated_later = 1, old = ?, new = ? WHERE id = ?",
            (old, after, found[0]),
        )
        return True

    def touch(self, table: Table, keys: Iterable[bytes], gtid: str) -> None:
        """Record that an unrelated transaction changed these rows. Only the first such transaction is kept per row."""
        self._set_touched(table, keys, "?3", "touched IS NULL", gtid)

    def untouch(self, table: Table, keys: Iterable[bytes], undone: GtidSet) -> None:
        """For each row in `keys`, clear its conflict if the conflicting transaction is in the GTID set `undone`."""
        self.db.create_function(
            "undone", 1, lambda gtid: bool(gtid) and " " not in gtid and undone.contains(GtidSet.parse(gtid))
        )
        self._set_touched(table, keys, "?3", "undone(touched)", None)

    def _set_touched(self, table: Table, keys: Iterable[bytes], value: str, condition: str, gtid: str | None) -> None:
        rows = [(table.number, key, gtid) for key in keys if self.may_have(key)]
        for match in ("key = ?2", "old_key = ?2 AND old_key != key") if rows else ():
            self.db.executemany(
                f"UPDATE changes SET touched = {value} WHERE tbl = ?1 AND {match} AND {condition}", rows
            )

    def finish(self) -> None:
        """Drop the rows that have no net change, and mark rows that other transactions have changed as conflicts.

        A row whose first and last images are equal is still a conflict if another transaction changed it in between,
        because the transactions to undo have then cancelled that change. If such a row was inserted and deleted, it
        keeps its last image, so that the report can show it.
        """
        self.db.create_function("same", 3, lambda number, old, new: self.tables[number].same(old, new))
        for table in self.tables:
            if not table.only_deletes:
                self._join_exchanged(table)
        self.db.executescript(
            """
            UPDATE changes SET overwritten = NULL WHERE touched IS NULL AND overwritten IS NOT NULL;
            DELETE FROM changes WHERE overwritten IS NULL AND CASE WHEN old IS NULL OR new IS NULL THEN old IS new
                ELSE patch IS NULL AND same(tbl, old, new) END;
            UPDATE changes SET new = overwritten WHERE old IS NULL AND new IS NULL;
            UPDATE changes SET conflict = 'changed again by ' || touched WHERE touched IS NOT NULL;
            """
        )

    def _join_exchanged(self, table: Table) -> None:
        """Merge two changes if the new row image of one equals the old image of the other.

        Such a row has already been restored. These pairs appear after an earlier undo of changes with cyclic
        dependencies. That undo deletes and reinserts the rows, so the binlog does not show which insert belongs to
        which delete.
        """
        pairs = (
            "FROM changes x CROSS JOIN changes y ON (y.tbl, y.key) = (x.tbl, x.old_key) AND y.id != x.id"
            " WHERE y.new IS NOT NULL AND y.patch IS NULL AND same(x.tbl, x.old, y.new)"
        )
        self.db.execute(f"CREATE TABLE exchanged AS SELECT x.id {pairs} AND x.tbl = {table.number}")
        self.db.execute("CREATE INDEX exchanged_ids ON exchanged (id)")
        number = 0
        while number := self.value("SELECT MIN(id) FROM exchanged WHERE id > ?", number):
            if other := self.value(f"SELECT y.id {pairs} AND x.id = ?", number):
                self.db.execute(
                    "UPDATE changes SET (key, new, patch, touched, overwritten) = (SELECT key, new, patch,"
                    " IFNULL(changes.touched, x.touched), IFNULL(changes.overwritten, x.overwritten)"
                    " FROM changes x WHERE x.id = ?) WHERE id = ?",
                    (number, other),
                )
                self.db.execute("DELETE FROM changes WHERE id = ?", (number,))
        self.db.execute("DROP TABLE exchanged")

    def changes(self, condition: str, columns: str = COLUMNS) -> Iterator[NetChange]:
        return map(NetChange._make, self.db.execute(f"SELECT {columns} FROM changes NOT INDEXED WHERE {condition}"))


def chunks(changes: Iterable[NetChange]) -> Iterator[list[NetChange]]:
    """Split changes into lists that are small enough to stage at once."""
    chunk: list[NetChange] = []
    size = 0
    for change in changes:
        chunk.append(change)
        size += change.size
        if len(chunk) >= CHUNK_ROWS or size >= CHUNK_BYTES:
            yield chunk
            chunk, size = [], 0
    if chunk:
        yield chunk
