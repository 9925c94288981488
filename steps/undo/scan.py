"""Reads the transactions to undo and all later transactions from the binlog, and records the row changes in a `Store`.

Transactions that cannot be undone exactly are refused.
"""

from collections.abc import Collection, Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from datetime import datetime
from itertools import pairwise
from typing import NamedTuple, NoReturn

from steps.backups.binlogs.statements.query_event import is_begin, read_query
from steps.backups.binlogs.statements.statement import Statement, parse
from steps.backups.binlogs.two_phase import Pairing, Part, Phase
from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.binlog.events import QUERY, Event, Transaction, event_body
from steps.clients.mysql.binlog.row_images import (
    CASCADES_LOGGED,
    Image,
    Row,
    flags_of,
    may_cascade_unlogged,
    read_rows,
)
from steps.clients.mysql.binlog.rows import (
    JSON,
    PARTIAL_UPDATE,
    ROW_EVENTS,
    TABLE_ID,
    TABLE_MAP,
    TableMap,
    read_table_map,
)
from steps.clients.mysql.binlog.scanner import Handling, Screen
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.work_tables import SCHEMA
from steps.cluster.state.work_tables import WORK_TABLE
from steps.core.errors import Refused
from steps.undo.alterations import (
    AddedColumns,
    Alteration,
    problem_with_added,
    read_alteration,
    without_columns,
)
from steps.undo.cascades import CascadeFinder, DerivedChanges
from steps.undo.column_level import ColumnRules
from steps.undo.definitions import Column, Definition, read_definition
from steps.undo.held_part import HeldPart
from steps.undo.images import bitmap, full_image, rows_of, split_images, whole_event
from steps.undo.online_changes import is_shadow_of, refuse_online_change
from steps.undo.selection import TableSelection
from steps.undo.server import Server
from steps.undo.source import Log
from steps.undo.store import KeyedImage, Store, Table

_INCIDENT = 26
_NO_CHANGE = ("SAVEPOINT", "COMMIT", "XA", "ANALYZE", "OPTIMIZE", "FLUSH")
_RowChange = tuple[KeyedImage | None, KeyedImage | None, bytes | None]


class Batch(NamedTuple):
    """One transaction that an undo-transaction run has committed.

    Attributes:
        run: Name of the table in which the run records its progress, with one row per batch.
        undoes: The GTID set that the run was asked to reverse.
    """

    gtid: Gtid
    run: Name
    rows: int
    undoes: GtidSet


@dataclass(kw_only=True)
class _Reading:
    """The state of the transaction that is being read.

    Attributes:
        checksum: Size of the checksum of each event.
        is_merged: Whether its changes count towards the net change: it is wanted, or is a relevant batch of an undo.
    """

    gtid: Gtid
    checksum: int
    is_wanted: bool
    is_merged: bool
    is_xa: bool
    batch: Batch | None = None
    has_selected_rows: bool = False


def cannot_undo(problem: str) -> NoReturn:
    raise Refused.because([f"{problem}. Use recover-table instead"])


def read_batch(gtid: Gtid, event: Event, layout: TableMap, checksum_bytes: int) -> Batch | None:
    """Parse an insert into an undo's progress table and return its batch. Return None for any other row event."""
    match = WORK_TABLE.fullmatch(layout.table) if layout.schema == SCHEMA else None
    if not match or match[2] or not (values := next(read_rows(event, layout, checksum_bytes)).after):
        return None
    rows, undoes = int.from_bytes(values[1] or b"", "little"), GtidSet.parse((values[2] or b"")[4:].decode())
    return Batch(gtid, Name(layout.schema, layout.table), rows, undoes)


class Scan:
    """Finds the rows changed by the transactions to undo (`wanted`), and tracks them through all later transactions.

    Changes made by an earlier undo of `wanted`, or by a reversal of that undo, are merged into the tracked changes. A
    row that is already restored therefore has no net change. This lets an interrupted undo resume, even if its last
    COMMIT was not confirmed.

    Args:
        by_column: Whether later changes to other columns of an updated row are kept instead of being conflicts.
        derived: Changes to child tables, which take the place of those tables' logged events.

    Attributes:
        batches: The committed batches that undo the wanted transactions and have not been undone themselves.
        cascades: The cascades that the wanted transactions may have caused, and that the server did not log.
        committed: Commit times of the first and last wanted transaction.
        lone_commits: The wanted XA COMMITs whose prepared parts are not wanted. The scan lacks their rows.
        rolled_back: The wanted parts of XA transactions that were rolled back.
        problems: Reasons to refuse the undo. The scan continues after a problem, so that `batches` is complete.
    """

    def __init__(
        self,
        server: Server,
        log: Log,
        store: Store,
        wanted: GtidSet,
        by_column: bool,
        selection: TableSelection,
        added: AddedColumns,
        derived: DerivedChanges | None,
    ) -> None:
        self._server, self._log, self._store, self._wanted = server, log, store, wanted
        self._by_column = by_column
        self._selection = selection
        self._added = added
        self._derived = derived
        self.cascades = CascadeFinder(server, self._selection)
        self._new_triggers: dict[Name, set[str]] = {}
        self._tables: dict[Name, Table] = {}
        self._merged, self._earlier = wanted, log.known
        self._skipped: list[Gtid] = []
        self._pairing = Pairing[HeldPart]()
        self._cascades_unknown = self._only_batches = False
        self.batches: list[Batch] = []
        self.committed: list[datetime] = []
        self.lone_commits: list[Gtid] = []
        self.rolled_back: list[Gtid] = []
        self.problems: list[Refused] = []

    def read(self) -> None:
        """Read the binlog up to the latest committed transaction.

        When a table first appears in the binlog, its definition is read from the live server. That definition may
        reflect DDL that has not been scanned yet. The scan therefore catches up repeatedly, until a pass finds no new
        table.
        """
        tables = -1
        with self._holding_parts():
            while tables != len(self._added.asked):
                tables = len(self._added.asked)
                self._read_to_present()
        try:
            self._selection.refuse_unmatched()
            for name in self._tables:
                refuse_online_change(self._server, name, self._new_triggers.get(name, ()))
        except Refused as error:
            self.problems.append(error)
        self._only_batches = True

    def read_new_batches(self) -> None:
        with self._holding_parts():
            self._read_to_present()

    @contextmanager
    def _holding_parts(self) -> Iterator[None]:
        """Deal with the XA transactions that are still prepared after the block. Those may yet be committed."""
        with ExitStack() as stack:
            try:
                yield
            finally:
                undecided = [stack.enter_context(closing(held)) for held in self._pairing.take_undecided()]
            for held in undecided:
                if held.gtid in self._wanted:
                    problem = f"{held.gtid} prepared an XA transaction that has not been committed"
                    self.problems.append(Refused.because([problem]))
                else:
                    self._take_effect(held.gtid, held.events(), held.checksum_bytes, is_xa=True)

    def _read_to_present(self) -> None:
        screen = Screen(shown=self._wanted, handling=self._handling, version=self._version)
        with closing(self._log.scan_until(self._server.executed(), screen)) as items:
            for item, reader in items:
                self._server.keep_alive()
                if isinstance(item, Transaction):
                    self._follow(item, reader.checksum_bytes)
                elif not self.committed:
                    self._earlier |= item.gtids

    def _handling(self, layout: TableMap) -> Handling:
        """Return whether `_read_row_event` needs a table's rows in a transaction that is not wanted."""
        if not self.committed:
            # Changes before the first wanted transaction cannot conflict with its undo.
            return Handling.PASS
        may_be_undo = layout.schema == SCHEMA
        is_tracked = Name(layout.schema, layout.table) in self._tables
        return Handling.SHOW if may_be_undo or is_tracked else Handling.PASS

    def _version(self) -> object:
        return bool(self.committed), len(self._tables)

    def _follow(self, transaction: Transaction, checksum: int) -> None:
        if transaction.gtid in self._wanted:
            self.committed = [*self.committed[:1], transaction.committed]
        elif not self.committed:
            self._skipped.append(transaction.gtid)
            # A server's binlog file can have millions of transactions before the first wanted one.
            if len(self._skipped) >= 10_000:
                self._merge_skipped()
            return
        if self._skipped:
            self._merge_skipped()
        part = Part(transaction.events, checksum)
        if part.phase == Phase.ORDINARY:
            self._take_effect(transaction.gtid, part.events, checksum, is_xa=False)
        else:
            self._follow_xa(part, HeldPart(transaction.gtid, part.events, checksum))

    def _follow_xa(self, part: Part, held: HeldPart) -> None:
        prepared = self._pairing.follow(part, held)
        if part.phase == Phase.PREPARE:
            return
        with closing(held), closing(prepared or held) as rows:
            named = [gtid for gtid in (rows.gtid, held.gtid) if gtid in self._wanted]
            if part.phase == Phase.ROLLBACK:
                self.rolled_back += named
            elif part.phase == Phase.COMMIT and named and not (prepared and prepared.gtid in self._wanted):
                self.lone_commits.append(held.gtid)
            else:
                if named and held.gtid not in self._merged:
                    # An earlier undo may have named both parts.
                    self._merged |= GtidSet.of([held.gtid])
                self._take_effect(rows.gtid, rows.events(), rows.checksum_bytes, is_xa=True)

    def _take_effect(self, gtid: Gtid, events: Iterable[Event], checksum: int, *, is_xa: bool) -> None:
        is_wanted = gtid in self._wanted
        reading = _Reading(gtid=gtid, checksum=checksum, is_wanted=is_wanted, is_merged=is_wanted, is_xa=is_xa)
        try:
            self._read_transaction(reading, events)
        except Refused as error:
            self.problems.append(error)
            self._only_batches = True

    def _merge_skipped(self) -> None:
        self._earlier |= GtidSet.of(self._skipped)
        self._skipped = []

    def _read_transaction(self, reading: _Reading, events: Iterable[Event]) -> None:
        checksum = reading.checksum
        maps: dict[bytes, tuple[Event, TableMap]] = {}
        for event in events:
            kind = event.type
            if kind == TABLE_MAP:
                maps[event.data[TABLE_ID]] = event, read_table_map(event, checksum)
            elif kind in ROW_EVENTS:
                if not self._read_row_event(reading, event, *maps[event.data[TABLE_ID]]):
                    return
            elif kind == QUERY and not is_begin(event, checksum):
                self._read_query_event(reading, event)
            elif kind == _INCIDENT and not self._only_batches:
                cannot_undo(f"the binary log reports lost events at {reading.gtid}")
        if reading.is_wanted and not self._only_batches:
            self._merge_derived(reading.gtid)
        batch = reading.batch
        if batch and not reading.has_selected_rows and batch.run != self._server.progress and batch in self.batches:
            self.batches.remove(batch)  # Another run undid the same transactions, but in other tables.

    def _read_row_event(self, reading: _Reading, event: Event, map_event: Event, layout: TableMap) -> bool:
        """Return False if the rest of the transaction is not needed."""
        name = Name(layout.schema, layout.table)
        if reading.batch is None and name.schema == SCHEMA:
            reading.batch = read_batch(reading.gtid, event, layout, reading.checksum)
            if reading.batch:
                reading.is_merged = reading.is_wanted or self._add_batch(reading.batch)
                return True
        if reading.is_merged and not self._selection.selects(name):
            if reading.batch is None and may_cascade_unlogged(event):
                self._cascades_unknown = True
                self._selection.refuse_cascades(name)
        elif self._only_batches:
            return False
        elif reading.is_merged:
            self._read_selected_rows(reading, event, map_event, layout)
        elif known := self._tables.get(name):
            self._note_other(reading.gtid, known, whole_event(event), layout, reading.checksum, reading.batch)
        return True

    def _read_selected_rows(self, reading: _Reading, event: Event, map_event: Event, layout: TableMap) -> None:
        reading.has_selected_rows = True
        table = self._table(reading.gtid, map_event, layout, reading.checksum)
        event = whole_event(event)
        if reading.batch is None:
            table.interleaved |= table.written_by_others
            self._find_cascades(reading, table, event, layout)
        # Derived changes include the logged ones, which must not be merged twice.
        derived_tables = self._derived.tables.get(reading.gtid, ()) if self._derived else ()
        if Name(layout.schema, layout.table) not in derived_tables:
            self._merge(reading.gtid, table, event, layout, reading.checksum)

    def _read_query_event(self, reading: _Reading, event: Event) -> None:
        query = read_query(event, reading.checksum, whole=False)
        statement = parse(query.readable, query.schema, query.sql_mode, bool(self._server.folds_case))
        # Record added columns even after a problem, because not knowing them may have caused the problem.
        if alteration := read_alteration(statement):
            self._added.record(statement.table or statement.names[0], alteration)
        if not self._only_batches:
            self._read_statement(reading.gtid, statement, reading.is_wanted, alteration)

    def _add_batch(self, batch: Batch) -> bool:
        """Record a committed batch of an earlier undo if it is relevant, and return whether it was recorded.

        A batch is relevant if it undoes the requested transactions, or if it reverses another relevant batch.
        """
        # Compare for equality first, which is much faster for a set of thousands of scattered transactions.
        is_own = batch.undoes == self._wanted
        if not (is_own or self._merged.contains(batch.undoes)):
            return False
        self._merged |= GtidSet.of([batch.gtid])
        self.batches = [other for other in self.batches if other.gtid not in batch.undoes]
        if is_own or self._wanted.contains(batch.undoes):
            self.batches.append(batch)
        return True

    def _read_statement(self, gtid: Gtid, statement: Statement, wanted: bool, alteration: Alteration | None) -> None:
        names = [name for name in (*statement.names, statement.table) if name]
        if statement.verb in _NO_CHANGE or (names and all(name.schema == SCHEMA for name in names)):
            return
        subject = f"{statement.verb} {statement.kind}".strip()
        if wanted:
            cannot_undo(f"{gtid} is a statement ({subject}), and only row changes can be undone")
        if statement.kind == "TRIGGER" and statement.table and statement.table in self._tables:
            self._new_triggers.setdefault(statement.table, set()).add(names[0].table.lower())
        if not alteration:
            self._check_later_ddl(gtid, statement, names, subject)
        elif table := self._tables.get(names[-1]):
            _note_alteration(gtid, table, alteration)

    def _check_later_ddl(self, gtid: Gtid, statement: Statement, names: list[Name], subject: str) -> None:
        """Refuse if a statement has changed a tracked table in a way that its row events do not show."""
        tracked = self._tables.keys() | self.cascades.children
        if statement.kind == "SCHEMA" and statement.verb == "DROP":
            names = [name for name in tracked if name.schema == names[0].schema]
        elif statement.kind == "TABLE" and statement.verb in ("ALTER", "DROP", "RENAME", "TRUNCATE"):
            names += filter(None, [statement.exchanged])
        else:
            return
        for name in names:
            if name in tracked and "TEMPORARY" not in statement.modifiers:
                if any(is_shadow_of(other.table, name.table) for other in names):
                    subject = "an online schema change"
                cannot_undo(f"{name} was altered since, by {gtid} ({subject})")
        words = [token.word for token in statement.body.tokens]
        drops_key = any(pair in (("DROP", "FOREIGN"), ("DROP", "CONSTRAINT")) for pair in pairwise(words))
        if self._cascades_unknown and drops_key:
            cannot_undo(f"{gtid} dropped a constraint of {names[0]}, which may have had cascades that were not logged")

    def _table(self, gtid: Gtid, event: Event, layout: TableMap, checksum: int) -> Table:
        name = Name(layout.schema, layout.table)
        if table := self._tables.get(name):
            if gtid in self._wanted and table.altered and len(self._added.pending(name)) != len(table.added):
                problem = f"a column was added to {name} between the transactions"
                raise Refused.because([f"{problem}. Undo those from {gtid} onward first, and then the earlier ones"])
            return table
        if name.schema in SYSTEM_SCHEMAS:
            raise Refused.because([f"{gtid} changes {name}, which belongs to the server, the operator or Tiphys"])
        pending = self._added.pending(name)
        definition = _require_supported(name, read_definition(self._server, name), layout)
        live_columns = definition.columns
        definition = without_columns(definition, _added_columns(name, definition, pending))
        if len(layout.types) < len(definition.columns):
            cannot_undo(f"{name} was altered since: it has more columns than in {gtid}")
        if any(index.unique and " array)" in part.expression for index in definition.indexes for part in index.parts):
            cannot_undo(f"{name} has a unique multi-valued index, which cannot be checked for conflicts")
        rules = ColumnRules(definition, layout.columns or ()) if self._by_column else None
        map_body = event_body(event, checksum)[6:]
        table = Table(len(self._tables), definition, layout, map_body, live_columns=live_columns, rules=rules)
        self._tables[name] = table
        self._store.tables.append(table)
        return table

    def _read_rows(self, gtid: Gtid, table: Table, event: Event, layout: TableMap, checksum: int) -> Iterator[Row]:
        """Yield the rows of an event with the columns that the table had in the first transaction to undo."""
        if layout == table.layout and not table.altered:
            yield from read_rows(event, layout, checksum)
            return
        pending = self._added.pending(table.name)
        present = [column for column in table.live_columns if column.name.lower() not in pending]
        sources = [at for at, column in enumerate(present) if column in table.definition.columns]
        widths = tuple(width for at, width in enumerate(layout.columns or ()) if at in sources)
        if not table.altered or widths != (table.layout.columns or ())[: len(table.definition.columns)]:
            cannot_undo(f"{table.name} was altered before {gtid}")
        hidden: Image = dict.fromkeys(range(len(sources), len(table.layout.types)))

        def converted(image: Image | None) -> Image | None:
            return image and {to: image[at] for to, at in enumerate(sources) if at in image} | hidden

        for before, after, diffs in read_rows(event, layout, checksum):
            yield Row(
                converted(before), converted(after), frozenset(sources.index(at) for at in diffs if at in sources)
            )

    def _find_cascades(self, reading: _Reading, table: Table, event: Event, layout: TableMap) -> None:
        """Record the foreign key actions that an event of a wanted transaction may have triggered unlogged."""
        gtid = reading.gtid
        self._cascades_unknown |= may_cascade_unlogged(event)
        definition, is_update = table.definition, ROW_EVENTS[event.type] == "update"
        keys = [key for key in definition.children if (key.on_update if is_update else key.on_delete)]
        keys = keys if may_cascade_unlogged(event) else []
        is_child = any(key.on_delete or key.on_update for key in definition.parents)
        if is_update and (keys or (is_child and not flags_of(event) & CASCADES_LOGGED)):
            rows = self._row_changes(gtid, table, event, layout, reading.checksum)
            keys = [key for key in keys if _changes(table, key.parent_columns, rows)]
            if any(before and after and before[0] != after[0] for before, after, _ in rows):
                self.cascades.of(gtid).rekeyed.add(table.name)
        for key in keys:
            if reading.is_xa:
                cannot_undo(f"the XA transaction {gtid} may have cascaded through the foreign key {key} unlogged")
            self.cascades.follow(gtid, key, on_update=is_update)

    def _merge_derived(self, gtid: Gtid) -> None:
        for map_event, event, checksum in self._derived.events(gtid) if self._derived else ():
            layout = read_table_map(map_event, checksum)
            table = self._table(gtid, map_event, layout, checksum)
            table.interleaved |= table.written_by_others
            if table.name in self.cascades.of(gtid).rekeyed:
                table.rekeyed, table.rules = True, None
            self._merge(gtid, table, event, layout, checksum)

    def _merge(self, gtid: Gtid, table: Table, event: Event, layout: TableMap, checksum: int) -> None:
        body, at, complete = rows_of(event, checksum)
        if complete and ROW_EVENTS[event.type] == "delete" and _is_as_logged(table, layout):
            self._store.add_deletes(table, split_images(body, at, table.key))
            return
        is_undo = gtid not in self._wanted
        for row in self._row_changes(gtid, table, event, layout, checksum):
            self._store.add(table, *row, is_undo)

    def _row_changes(self, gtid: Gtid, table: Table, event: Event, layout: TableMap, checksum: int) -> list[_RowChange]:
        body, at, complete = rows_of(event, checksum)
        if not complete:
            cannot_undo(f"{gtid} has incomplete row images of {table.name}, because binlog_row_image was not FULL")
        if event.type == PARTIAL_UPDATE or not _is_as_logged(table, layout):
            return [_row_change(table, row) for row in self._read_rows(gtid, table, event, layout, checksum)]
        images = split_images(body, at, table.key)
        if ROW_EVENTS[event.type] == "insert":
            return [(None, after, None) for after in images]
        return [(before, after, None) for before, after in zip(images[::2], images[1::2], strict=True)]

    def _note_other(
        self, gtid: Gtid, table: Table, event: Event, layout: TableMap, checksum: int, batch: Batch | None
    ) -> None:
        """Record the keys of the rows that were changed by a transaction that is not being undone."""
        body, at, complete = rows_of(event, checksum)
        keys: set[bytes] = set()
        images: list[KeyedImage] = []
        if complete and event.type != PARTIAL_UPDATE and _is_as_logged(table, layout):
            images = split_images(body, at, table.key)
        else:
            for row in self._read_rows(gtid, table, event, layout, checksum):
                if complete and not row.diffs:
                    images += filter(None, _row_change(table, row)[:2])
                else:
                    keys.update(_keys_of_partial_row(table, row))
        if table.rules and ROW_EVENTS[event.type] == "update":
            for (key, before), (new_key, after) in zip(images[::2], images[1::2], strict=True):
                if key != new_key or (self._store.may_have(key) and not self._store.rebase(table, key, before, after)):
                    keys.update((key, new_key))
        else:
            keys.update(key for key, _ in images)
        table.written_by_others = True
        if batch and not batch.undoes & (self._earlier | self._merged):
            self._store.untouch(table, keys, batch.undoes)
        elif keys:
            self._store.touch(table, keys, str(gtid))


def _require_supported(name: Name, definition: Definition | None, layout: TableMap) -> Definition:
    """Return the live definition of a table, or refuse if its rows cannot be restored."""
    if definition is None:
        cannot_undo(f"{name} was dropped or renamed since")
    if definition.key is None or definition.engine != "InnoDB":
        cannot_undo(f"{name} is not an InnoDB table with a primary key")
    if layout.columns is None:
        cannot_undo(f"{name} has a column of an unknown type")
    if any(column.name == "FTS_DOC_ID" for column in definition.columns):
        cannot_undo(f"{name} has the column FTS_DOC_ID, whose values InnoDB does not allow to be used again")
    return definition


def _added_columns(name: Name, definition: Definition, pending: Collection[str]) -> list[Column]:
    """Return the columns that later DDL has added, or refuse if one of them prevents the undo."""
    added = [column for column in definition.columns if column.name.lower() in pending]
    if len(added) != len(pending):
        cannot_undo(f"{name} was altered since: a column was added and then dropped or renamed")
    for column in added:
        if problem := problem_with_added(definition, column):
            cannot_undo(problem)
    return added


def _is_as_logged(table: Table, layout: TableMap) -> bool:
    """Return whether an event has the same columns as the first change to its table."""
    # An added column can take the place of the hidden column of a dropped functional index.
    return layout == table.layout and not (table.altered and len(table.live_columns) > len(table.definition.columns))


def _keys_of_partial_row(table: Table, row: Row) -> Iterator[bytes]:
    """Yield a row's key before and after its change, as far as its incomplete images have the key's columns."""
    before = row.before or {}
    for image in (before, before | (row.after or {})):
        if image.keys() >= set(table.key.positions):
            yield table.key.of_values(image)


def _note_alteration(gtid: Gtid, table: Table, alteration: Alteration) -> None:
    table.altered = True
    if alteration.adds_unique_key:
        table.interleaved = True
        if table.definition.key and table.definition.key.name != "PRIMARY":
            cannot_undo(f"{table.name} has no primary key, and {gtid} added a unique key that may have replaced it")


def _changes(table: Table, columns: tuple[str, ...], rows: list[_RowChange]) -> bool:
    """Return whether an update changes any of the columns."""
    read = table.projection(table.definition.positions(table.definition.named(columns))).read
    return any(before and after and read(before[1])[0] != read(after[1])[0] for before, after, _ in rows)


def _row_change(table: Table, row: Row) -> _RowChange:
    """Convert a row with all columns to a before image, an after image and a patch.

    After a partial JSON update, the after image still contains the old documents, and the patch has their changes.
    """
    key = table.key.of_values
    if row.before is None or row.after is None:
        values = row.before or row.after or {}
        image = key(values), full_image(values)
        return (image, None, None) if row.before else (None, image, None)
    after = row.after | {position: row.before[position] for position in row.diffs}
    patch, changed = None, sorted(row.diffs)
    if changed:
        documents = [position for position, code in enumerate(table.layout.types) if code == JSON]
        columns = bitmap(changed, len(table.definition.columns) + 1)
        partial = bitmap(
            map(documents.index, changed), [column.kind for column in table.definition.columns].count("json")
        )
        patch = b"".join([columns, b"\1", partial, bitmap([], len(changed)), *(row.after[at] or b"" for at in changed)])
    return (key(row.before), full_image(row.before)), (key(after), full_image(after)), patch
