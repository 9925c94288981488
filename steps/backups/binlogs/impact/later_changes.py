"""Finds the archived changes to table definitions that a recovery does not replay."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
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
from steps.clients.mysql.binlog.events import QUERY
from steps.clients.mysql.tokens import Name
from steps.core.log import progress


def later_queries(plan: RecoveryPlan, keyring: Keyring | None) -> Iterator[tuple[Step, Query]]:
    """Yield the statements that are skipped or come after the recovery target. DDL is never compressed."""
    last = plan.archive.extent().last
    wanted = last.known - gtids_of(plan.backup) - plan.gtids
    with (
        progress("later definitions", len(wanted), "transactions") as bar,
        closing(open_pieces(plan.archive, range(plan.numbers.start, last.number + 1), wanted, keyring)) as pieces,
    ):
        for piece, reader in pieces:
            for index, transaction in enumerate(reader.transactions()):
                if transaction.gtid not in wanted:
                    continue
                for event in transaction.events:
                    if event.type == QUERY and not is_begin(event, reader.checksum_bytes):
                        step = Step(transaction.gtid, Position(piece.number, index), False)
                        yield step, read_query(event, reader.checksum_bytes)
                bar.advance(1)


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
