"""Checks that applications can no longer write to the source."""

import re
from collections.abc import Collection

from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.move_record import Move
from steps.cluster.state.move_channel import Position
from steps.core.errors import StepError
from steps.migration.accounts import Accounts
from steps.migration.other_writers import exempt_accounts, find_other_writers
from steps.migration.source import Schemas, SourceServer, read_position

_HARMLESS = re.compile(r"(?i)(use \S+; )?(BEGIN$|COMMIT$|FLUSH |(INSERT INTO|UPDATE|DELETE FROM) `?mysql`?\.)")
"""The statements of a provider's heartbeat and maintenance."""


def is_read_only(source: Connection, accounts: Accounts, accepted_users: Collection[str]) -> bool:
    [(read_only, super_read_only)] = query(source, "SELECT @@read_only, @@super_read_only")
    return bool(super_read_only or (read_only and not exempt_accounts(source, accounts, accepted_users)))


def require_no_other_writers(source: Connection, accepted_users: Collection[str], *, by_schema: bool) -> None:
    """Raise StepError if something could still take a write, although the source is read-only."""
    if obstacles := find_other_writers(source, accepted_users, by_schema=by_schema).obstacles:
        raise StepError(f"The source has not stopped: {'; '.join(map(str, obstacles))}.")


def require_no_writes(server: SourceServer, source: Connection, move: Move, since: Position) -> None:
    """Raise StepError if the source has logged anything after `since` that the cluster would need."""
    schemas = Schemas.of(move)
    for position, kind, text in server.events(since) if read_position(source) != since else ():
        name = text.partition("(")[2]
        is_row = kind == "Table_map" and any(schemas.schema(name[: dot.start()]) for dot in re.finditer(r"\.", name))
        # If only the moved schemas are read-only, the applications of the others go on logging statements.
        is_statement = kind == "Query" and not move.by_schema and not _HARMLESS.match(text)
        if is_row or is_statement:
            raise StepError(f"The source is read-only, but has logged a write at {position}. Stop that client.")
