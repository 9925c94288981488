"""Finds the highest AUTO_INCREMENT values in the archive, to restore the counters of dropped or truncated tables."""

from collections.abc import Collection, Iterator, Mapping

from steps.backups.binlogs.impact.baseline import load_baseline
from steps.backups.binlogs.impact.catalog import Catalog, Hints, Step
from steps.backups.binlogs.impact.later_changes import transactions_to_end
from steps.backups.binlogs.impact.row_changes import described_by
from steps.backups.binlogs.impact.script import Script
from steps.backups.binlogs.impact.statements import Statements
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.query_event import is_begin, read_query
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.encryption import Keyring
from steps.clients.mysql.binlog.events import QUERY, Event
from steps.clients.mysql.binlog.payload import plain_events
from steps.clients.mysql.binlog.row_images import read_rows
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_ID, TABLE_MAP, TableMap, read_table_map
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name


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
    highest = dict.fromkeys(signed, 0)
    for step, events, checksum_bytes in transactions_to_end(plan, keyring, GtidSet(), signed, "AUTO_INCREMENT values"):
        for name, value in _inserted_ids(catalog, statements, step, events, checksum_bytes, signed):
            highest[name] = max(highest[name], int.from_bytes(value, "little", signed=signed[name]))
    return highest


def _inserted_ids(
    catalog: Catalog,
    statements: Statements,
    step: Step,
    events: Iterator[Event],
    checksum_bytes: int,
    names: Collection[Name],
) -> Iterator[tuple[Name, bytes]]:
    layouts: dict[bytes, TableMap] = {}
    for event in plain_events(events, checksum_bytes):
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
