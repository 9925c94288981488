"""Gives the scheduled events that a replay has created or altered the status that they had on the source.

A replica stores REPLICA_SIDE_DISABLED for such an event, so only the archived statement shows whether it was enabled.
"""

import os
from collections.abc import Iterable, Iterator
from contextlib import closing

from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.query_event import is_begin, read_query
from steps.backups.binlogs.statements.statement import Statement, parse
from steps.backups.encryption import Keyring
from steps.backups.loading.read_only import writable
from steps.backups.loading.rows import Target
from steps.clients.mysql.binlog.events import QUERY, Transaction
from steps.clients.mysql.binlog.scanner import Screen
from steps.clients.mysql.tokens import Name
from steps.cluster.operations.event_handover import set_status
from steps.cluster.state.events import DISABLED, ENABLED, read_events
from steps.core.log import progress


def restore_event_statuses(target: Target, plan: RecoveryPlan) -> None:
    """Enable or disable the replayed events whose status the archive states. The event scheduler must be off."""
    with target.session() as connection:
        # A one-time event whose time has passed may have run, which the source does not log.
        events = [
            each for each in read_events(connection) if each.status not in (ENABLED, DISABLED) and not each.was_due
        ]
    if not events:
        return
    clauses = status_clauses(_statements(plan))
    with target.session() as connection:
        for event in events:
            if clause := clauses.get(_key(Name(event.schema, event.name))):
                with writable(connection, event.schema):
                    set_status(connection, event, clause)


def status_clauses(statements: Iterable[Statement]) -> dict[Name, str]:
    """Return ENABLE or DISABLE for each event whose status the statements determine."""
    clauses: dict[Name, str] = {}
    for statement in statements:
        if statement.kind != "EVENT" or not statement.names:
            continue
        name = _key(statement.names[0])
        earlier = clauses.pop(name, "")
        stated = statement.body.rest().skip_to("ENABLE", "DISABLE", "DO")
        clause = stated if stated in ("ENABLE", "DISABLE") else ""
        if statement.verb == "CREATE":
            is_repeated = bool(earlier) and "IF" in statement.modifiers
            clauses[name] = earlier if is_repeated else clause or "ENABLE"
        elif statement.verb == "ALTER":
            clauses[_key(statement.new_name or name)] = clause or earlier
    return clauses


def _key(name: Name) -> Name:
    return Name(name.schema, name.table.lower())  # MySQL ignores the case of an event's name.


def _statements(plan: RecoveryPlan) -> Iterator[Statement]:
    with (
        progress("event statuses", len(plan.numbers), "pieces") as bar,
        closing(plan.open(plan.gtids, Keyring.read(os.environ))) as pieces,
    ):
        for _, reader in pieces:
            transactions = (item for item in reader.scan(Screen(wanted=plan.gtids)) if isinstance(item, Transaction))
            for event in (event for transaction in transactions for event in transaction.events):
                if event.type == QUERY and not is_begin(event, reader.checksum_bytes):
                    query = read_query(event, reader.checksum_bytes)
                    yield parse(query.sql, query.schema, query.sql_mode)
            bar.advance(1)
