"""Finds the archived changes to table definitions that a recovery does not replay."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import closing

from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.impact.catalog import Catalog, Hints, Step, Table
from steps.backups.binlogs.impact.script import Position, Script
from steps.backups.binlogs.impact.statements import Statements
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.definition import Definition
from steps.backups.binlogs.statements.query_event import Query, is_begin, read_query
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import QUERY, Event, Transaction
from steps.clients.mysql.binlog.rows import TableMap
from steps.clients.mysql.binlog.scanner import Batch, Handling, Screen
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from steps.core.log import progress


def transactions_to_end(
    plan: RecoveryPlan, keyring: Keyring | None, omitted: GtidSet, tables: Collection[Name], title: str
) -> Iterator[tuple[Step, Iterator[Event], int]]:
    """Yield at least the transactions between the backup and the archive's end that have statements or change `tables`.

    Each has its events and the length of their checksums. Transactions in `omitted` are not read.
    """

    def handling(table: TableMap) -> Handling:
        return Handling.SHOW if Name(table.schema, table.table) in tables else Handling.PASS

    last = plan.archive.extent().last
    wanted = last.known - gtids_of(plan.backup) - omitted
    # Without a handling, the scanner also passes over compressed transactions, which never have DDL.
    screen = Screen(wanted=wanted, handling=handling if tables else None)
    with (
        progress(title, len(wanted), "transactions") as bar,
        closing(open_pieces(plan.archive, range(plan.numbers.start, last.number + 1), wanted, keyring)) as pieces,
    ):
        for piece, reader in pieces:
            for item in reader.scan(screen):
                if isinstance(item, Batch):
                    bar.advance(len(item.numbers))
                elif isinstance(item, Transaction):
                    step = Step(item.gtid, Position(piece.number, reader.index), False)
                    yield step, item.events, reader.checksum_bytes
                    bar.advance(1)


def later_queries(plan: RecoveryPlan, keyring: Keyring | None) -> Iterator[tuple[Step, Query]]:
    """Yield the statements that are skipped or come after the recovery target. DDL is never compressed."""
    for step, events, checksum_bytes in transactions_to_end(plan, keyring, plan.gtids, (), "later definitions"):
        for event in events:
            if event.type == QUERY and not is_begin(event, checksum_bytes):
                yield step, read_query(event, checksum_bytes)


def later_column_names(
    plan: RecoveryPlan, keyring: Keyring | None, tables: Mapping[Name, Definition], fold_case: bool
) -> dict[Name, dict[str, str]]:
    """Map the lowercase column names of recovered tables to their names at the end of the archive."""
    catalog = Catalog((), Hints(), Script(), frozenset(tables))
    catalog.source.update({name: Table(name, definition, definition) for name, definition in tables.items()})
    statements = Statements(catalog, lambda _: True, fold_case)
    for step, query in later_queries(plan, keyring):
        statements.follow(step, query)
    result = {}
    for name, definition in tables.items():
        table = catalog.source.get(name)
        names = {column.id: column.name for column in table.source.columns} if table and table.source else {}
        result[name] = {column.name: names[column.id] for column in definition.columns if column.id in names}
    return result
