"""Finds the highest AUTO_INCREMENT values in the archive, to restore the counters of dropped or truncated tables."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import closing

from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.impact.baseline import load_baseline
from steps.backups.binlogs.impact.catalog import Catalog, Hints, Step
from steps.backups.binlogs.impact.row_changes import described_by
from steps.backups.binlogs.impact.script import Position, Script
from steps.backups.binlogs.impact.statements import Statements
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.query_event import is_begin, read_query
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import QUERY, BinlogReader, Transaction
from steps.clients.mysql.binlog.payload import plain_events
from steps.clients.mysql.binlog.row_images import read_rows
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_ID, TABLE_MAP, TableMap, read_table_map
from steps.clients.mysql.tokens import Name
from steps.core.log import progress


def highest_ids(
    plan: RecoveryPlan, keyring: Keyring | None, dump: RestorePlan, signed: Mapping[Name, bool], fold_case: bool
) -> dict[Name, int]:
    """Return the highest AUTO_INCREMENT value inserted into each table between the backup and the end of the archive.

    Args:
        dump: The whole backup, which provides the initial table definitions.
        signed: The tables to search for. The value is true if the table's AUTO_INCREMENT column is signed.
    """
    catalog = Catalog(plan.backup.exclude, Hints(), Script())
    statements = Statements(catalog, lambda _: True, fold_case)
    load_baseline(catalog, statements, dump, invisible_key=False, missing=())
    last = plan.archive.extent().last
    wanted = last.known - gtids_of(plan.backup)
    highest = dict.fromkeys(signed, 0)
    with (
        progress("AUTO_INCREMENT values", len(wanted), "transactions") as bar,
        closing(open_pieces(plan.archive, range(plan.numbers.start, last.number + 1), wanted, keyring)) as pieces,
    ):
        for piece, reader in pieces:
            for index, transaction in enumerate(reader.transactions()):
                if transaction.gtid not in wanted:
                    continue
                step = Step(transaction.gtid, Position(piece.number, index), False)
                for name, value in _inserted_ids(catalog, statements, step, transaction, reader, signed):
                    highest[name] = max(highest[name], int.from_bytes(value, "little", signed=signed[name]))
                bar.advance(1)
    return highest


def _inserted_ids(
    catalog: Catalog,
    statements: Statements,
    step: Step,
    transaction: Transaction,
    reader: BinlogReader,
    names: Collection[Name],
) -> Iterator[tuple[Name, bytes]]:
    checksum_bytes = reader.checksum_bytes
    layouts: dict[bytes, TableMap] = {}
    for event in plain_events(transaction.events, checksum_bytes):
        if event.type == TABLE_MAP:
            layouts[event.data[TABLE_ID]] = read_table_map(event, checksum_bytes)
        elif event.type == QUERY and not is_begin(event, checksum_bytes):
            statements.follow(step, read_query(event, checksum_bytes))
        elif ROW_EVENTS.get(event.type) == "insert":
            layout = layouts[event.data[TABLE_ID]]
            name = Name(layout.schema, layout.table)
            table = catalog.source.get(name) if name in names else None
            if table and (definition := described_by(table, layout)) and definition.counter:
                position = [column.id for column in definition.columns].index(definition.counter)
                for row in read_rows(event, layout, checksum_bytes):
                    if row.after and (value := row.after.get(position)):
                        yield name, value
