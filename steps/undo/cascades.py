"""Finds the tables into which a transaction may have cascaded without logging it, and stores their derived changes.

Before MySQL 9.6, and with `innodb_native_foreign_keys`, InnoDB changes the child rows without writing row events.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from steps.clients.mysql.binlog.events import Event
from steps.clients.mysql.gtid import Gtid
from steps.clients.mysql.tokens import Name
from steps.undo.checks import Related
from steps.undo.definitions import ForeignKey
from steps.undo.selection import TableSelection
from steps.undo.server import Server
from steps.undo.store import open_database


@dataclass
class Cascade:
    """The possible cascades of one transaction.

    Attributes:
        paths: The foreign keys that it may have followed. Each has a flag that is true if the parent row was updated.
        children: The child tables that the undo restores. It is a subset if the parameter `tables` is set.
        rekeyed: The tables in which it may have changed the primary key of a row.
    """

    paths: set[tuple[ForeignKey, bool]] = field(default_factory=set)
    children: set[Name] = field(default_factory=set)
    rekeyed: set[Name] = field(default_factory=set)

    @property
    def tables(self) -> set[Name]:
        """The parent and child tables of all paths."""
        return {name for key, _ in self.paths for name in (key.parent, key.child)}


class CascadeFinder:
    """Follows the foreign keys of the live tables. It may find more tables than a cascade has really changed."""

    def __init__(self, server: Server, selection: TableSelection) -> None:
        self._definitions, self._selection = Related(server, {}), selection
        self._cascades: dict[Gtid, Cascade] = defaultdict(Cascade)
        self.children: set[Name] = set()

    @property
    def found(self) -> dict[Gtid, Cascade]:
        """The transactions that may have cascaded into a table that the undo restores, in the order of the binlog."""
        return {gtid: cascade for gtid, cascade in self._cascades.items() if cascade.children}

    def of(self, gtid: Gtid) -> Cascade:
        return self._cascades[gtid]

    def follow(self, gtid: Gtid, key: ForeignKey, *, on_update: bool) -> None:
        """Record that a transaction triggered a foreign key's action, and all actions that this can trigger."""
        cascade = self._cascades[gtid]
        if (key, on_update) in cascade.paths or (child := self._definitions.get(key.child)) is None:
            return
        cascade.paths.add((key, on_update))
        if self._selection.selects(key.child):
            cascade.children.add(key.child)
            self.children.add(key.child)
        columns = set(child.named(key.child_columns))
        if on_update and child.key and columns & set(child.key.columns):
            cascade.rekeyed.add(key.child)
        for below in child.children:
            if below.on_delete and not on_update:
                self.follow(gtid, below, on_update=False)
            # ON DELETE SET NULL updates the child row too.
            if below.on_update and columns & set(child.named(below.parent_columns)):
                self.follow(gtid, below, on_update=True)


class DerivedChanges:
    """Row events with the net changes that transactions made to their child tables, in an SQLite file.

    Attributes:
        tables: The tables whose changes are complete, by transaction. Their logged events must be ignored.
        backup: The name of the backup from which the changes were derived.
    """

    def __init__(self, folder: Path) -> None:
        self._db = open_database(folder / "derived.db")
        self._db.executescript(
            "CREATE TABLE events (gtid TEXT, map BLOB, rows BLOB, checksum_bytes INT);"
            "CREATE INDEX by_gtid ON events (gtid);"
        )
        self.tables: dict[Gtid, set[Name]] = {}
        self.backup = ""

    def close(self) -> None:
        self._db.close()

    def clear(self) -> None:
        self._db.execute("DELETE FROM events")
        self.tables.clear()

    def covers(self, cascades: dict[Gtid, Cascade]) -> bool:
        return all(cascade.children <= self.tables.get(gtid, set()) for gtid, cascade in cascades.items())

    def add(self, gtid: Gtid, table_map: Event, rows: Event, checksum_bytes: int) -> None:
        self._db.execute(
            "INSERT INTO events VALUES (?, ?, ?, ?)", (str(gtid), table_map.data, rows.data, checksum_bytes)
        )

    def events(self, gtid: Gtid) -> Iterator[tuple[Event, Event, int]]:
        """Yield a transaction's row events in order, each after its table map and before its checksum's length."""
        select = "SELECT map, rows, checksum_bytes FROM events WHERE gtid = ? ORDER BY rowid"
        for table_map, rows, checksum_bytes in self._db.execute(select, (str(gtid),)):
            yield Event(table_map), Event(rows), checksum_bytes
