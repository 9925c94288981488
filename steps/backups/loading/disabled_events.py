"""Keeps restored scheduled events disabled.

The status is stored with the event, so it is replicated to all members and survives restarts.
"""

import re
from dataclasses import replace
from typing import Any, NamedTuple

from steps.backups.catalog.foreign_dumps import log_disabled_events
from steps.backups.dump_format.ddl_reader import statements
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.read_only import writable
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, unquoted
from steps.cluster.operations.event_handover import set_status
from steps.cluster.state.events import DISABLED, Event
from steps.cluster.state.join_guard import OTHER_EVENTS
from steps.cluster.state.restores.recovery import RecoveryState
from steps.core.log import log

_QUOTED = r"""`[^`]*`|"[^"]*"|'[^']*'"""
_STATUS = re.compile(rf"""((?:/\*!\d+ )?CREATE (?:{_QUOTED}|[^`"'])*? ON COMPLETION (?:NOT )?PRESERVE )(\w+)""")
"""Matches SHOW CREATE EVENT output up to the event's status, which precedes the comment and the body."""
_NAMES = re.compile(QUOTED_NAME)
_EVENTS = f"""
SELECT event_schema, event_name, status, definer, character_set_client, collation_connection
FROM information_schema.events WHERE {OTHER_EVENTS} ORDER BY 1, 2
"""
WHY = "this is a copy, or keep-events-disabled is set"


class _EventRow(NamedTuple):
    schema: str
    name: str
    status: str
    definer: str
    character_set: str
    collation: str


def with_disabled_events(plan: RestorePlan) -> tuple[RestorePlan, list[str]]:
    """Return a plan that creates all events as disabled, and the names of the events that were originally enabled."""
    schemas, names = [], []
    for schema in plan.schemas:
        files = dict(schema.files)
        for file, text in () if schema.partial else schema.files.items():
            for statement in statements(text):
                if statement.kind == "event" and (found := _STATUS.match(statement.sql)) and found[2] == "ENABLE":
                    files[file] = files[file].replace(found[0], f"{found[1]}DISABLE", 1)
                    names.append(".".join(map(unquoted, _NAMES.findall(statement.name))))
        schemas.append(replace(schema, files=files))
    if names:
        log("events-disabled", events=names, why=WHY, next="ALTER EVENT ... ENABLE")
    return replace(plan, schemas=tuple(schemas)), names


def disable_events(connection: Connection, target: Target, state: RecoveryState) -> None:
    """Disable all enabled events, and record their names in `state`.

    Call this during a recovery, while the event scheduler is still off.
    """
    # After a failover, another member may hold an event as enabled, and a repair would then enable it.
    enabled = [event for event in read_events(connection) if event.status != DISABLED]
    state.disabled = sorted({*state.disabled, *(f"{event.schema}.{event.name}" for event in enabled)})
    state.save(connection)
    for event in enabled:
        alter_event(target, event, "DISABLE")
    if enabled:
        log("events-disabled", events=state.disabled, why=WHY, next="ALTER EVENT ... ENABLE")


def read_events(connection: Connection) -> list[_EventRow]:
    """Return the schema, name, status, definer, character set and collation of each event."""
    return [_EventRow(*row) for row in query(connection, _EVENTS)]


def alter_event(target: Target, event: tuple[Any, ...], status: str) -> None:
    """Set an event's status to ENABLE or DISABLE. `event` is a row returned by `read_events`."""
    altered = Event(*event)
    with target.session() as session, writable(session, altered.schema):
        set_status(session, altered, status)


def list_disabled(connection: Connection, state: RecoveryState) -> str:
    """Return the events that a recovery left disabled, as a comma-separated list.

    An event is disabled either because the user asked for it or because the replay created or altered it.
    """
    replayed = log_disabled_events(connection, why="a replica disables the events that it creates or alters")
    return ",".join(sorted({*state.disabled, *replayed}))
