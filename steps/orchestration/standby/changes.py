"""Distinguishes the application's transactions from those that concern only the cluster that committed them."""

from collections.abc import Container, Iterator
from itertools import chain, islice

from steps.backups.binlogs.impact.catalog import OWN_SCHEMAS
from steps.backups.binlogs.impact.editor import edit_transaction, handling_under
from steps.backups.binlogs.impact.script import OMIT, OMIT_ROWS, UNCHANGED, Position, Rewrite, RowRule, Script
from steps.backups.binlogs.impact.table_names import rewritten_rename
from steps.backups.binlogs.statements.accounts import parse_account_change
from steps.backups.binlogs.statements.query_event import is_begin, read_query
from steps.backups.binlogs.statements.statement import MAINTENANCE, Statement, parse
from steps.backups.binlogs.two_phase import Part, Phase
from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS, Selection
from steps.clients.mysql.binlog.events import QUERY, Event, Transaction
from steps.clients.mysql.binlog.payload import plain_events
from steps.clients.mysql.binlog.rows import TABLE_MAP, TableMap, read_table_map
from steps.clients.mysql.binlog.scanner import Handling
from steps.clients.mysql.gtid import Gtid
from steps.clients.mysql.tokens import Name
from steps.core.errors import StepError

_START = Position(0, 0)
_GRANT_TABLES = {
    Name("mysql", table)
    for table in ("user", "global_grants", "db", "tables_priv", "columns_priv", "procs_priv", "role_edges")
}


class Unappliable(StepError):
    """A standby cannot apply the transaction `gtid`."""

    def __init__(self, gtid: str, reason: str) -> None:
        super().__init__(f"Transaction {gtid} cannot be applied: {reason.rstrip('.')}.")
        self.gtid = gtid


class _WithoutOwnSchemas(Script):
    def rule(self, table: Name, position: Position) -> RowRule:
        return OMIT_ROWS if table.schema in OWN_SCHEMAS else UNCHANGED


_FILTER_ROWS = _WithoutOwnSchemas(edits={_START: {}})


def for_standby(
    gtid: Gtid, part: Part, checksum_bytes: int, accounts: Selection, prepared: Container[str]
) -> Iterator[Event]:
    """Return a transaction's events without the changes to the source's own schemas and accounts. Its GTID stays.

    Args:
        prepared: The XIDs of the standby's prepared transactions. It lacks those that were prepared before its dump.
    """
    events = part.events
    # The rest of a large statement is kept in a list, because it is read again when it is sent.
    head = [Event(event.data, list(event.rest)) for event in islice(events, 2)]
    statement = _statement(head[-1], checksum_bytes)
    rewrite = _rewrite(statement, accounts, str(gtid)) if statement else None
    if part.phase == Phase.ROLLBACK and part.xid not in prepared:
        rewrite = OMIT
    script = _FILTER_ROWS if rewrite is None else Script(edits={_START: {1: rewrite}})
    return edit_transaction(script, _START, chain(head, events), checksum_bytes)


def standby_handling(table: TableMap) -> Handling:
    """Return how a scanner treats a table's events so that the result is that of `for_standby`."""
    return handling_under(_FILTER_ROWS.rule(Name(table.schema, table.table), _START))


def _rewrite(statement: Statement, accounts: Selection, gtid: str) -> Rewrite | None:
    """Return the application's part of a statement, or None if that is the whole statement."""
    is_own = {str(name): name.schema in OWN_SCHEMAS for name in _objects(statement)}
    if change := parse_account_change(statement):
        is_own = {str(each): not accounts.user(each.user) for each in change.accounts}
    if not any(is_own.values()):
        return OMIT if "TEMPORARY" in statement.modifiers else None
    if all(is_own.values()):
        return OMIT
    if renames := _application_renames(statement):
        return rewritten_rename(statement, renames)
    names = ", ".join(name for name in is_own if not is_own[name])
    raise Unappliable(gtid, f"it changes {names} together with what each cluster has for itself")


def _application_renames(statement: Statement) -> list[tuple[Name, Name]]:
    """Return the renames of a table swap without that of its marker, or nothing if they cannot be separated."""
    crosses = any((old.schema in OWN_SCHEMAS) != (new.schema in OWN_SCHEMAS) for old, new in statement.renames)
    if crosses:
        return []
    return [(old, new) for old, new in statement.renames if old.schema not in OWN_SCHEMAS]


def changed_data(transaction: Transaction, checksum_bytes: int, administrator: str = "root") -> str:
    """Return one of the application's objects or accounts that a transaction changes, or an empty string."""
    accounts = Selection(exclude_users=(administrator,))
    events = plain_events(transaction.events, checksum_bytes)
    return next((name for event in events for name in _changed_by(event, checksum_bytes, accounts)), "")


def _changed_by(event: Event, checksum_bytes: int, accounts: Selection) -> list[str]:
    if event.type == TABLE_MAP:
        table = read_table_map(event, checksum_bytes)
        name = Name(table.schema, table.table)
        return [str(name)] if name.schema not in SYSTEM_SCHEMAS or name in _GRANT_TABLES else []
    statement = _statement(event, checksum_bytes)
    if statement is None or _keeps_data(statement):
        return []
    if change := parse_account_change(statement):
        return [f"the account {each}" for each in change.accounts if accounts.user(each.user)]
    return [str(each) for each in _objects(statement) if each.schema not in SYSTEM_SCHEMAS]


def _statement(event: Event, checksum_bytes: int) -> Statement | None:
    if event.type != QUERY or is_begin(event, checksum_bytes):
        return None
    query = read_query(event, checksum_bytes)
    return parse(query.sql, query.schema, query.sql_mode)


def _objects(statement: Statement) -> list[Name]:
    return list(filter(None, [*statement.names, statement.table, statement.new_name, statement.exchanged]))


def _keeps_data(statement: Statement) -> bool:
    is_event_change = (statement.verb, statement.kind) == ("ALTER", "EVENT")
    only_disables = is_event_change and [each.word for each in statement.body.tokens[statement.body.at :]] == [
        "DISABLE"
    ]
    return only_disables or statement.verb in MAINTENANCE
