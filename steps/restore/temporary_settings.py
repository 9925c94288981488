"""Server variables that a recovery changes on all members until it ends.

They are persisted, because a server that restarts would otherwise run events before the recovery has reconnected.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from steps.binlogs.recovery_state import RecoveryState
from steps.binlogs.replay import remove_channel
from steps.errors import Temporary
from steps.log import log
from steps.mysql.connection import query
from steps.restore.rows import Target


def remember(connection: Any, state: RecoveryState, names: Iterable[str]) -> None:
    """Add the current values of these variables to the state, unless it has them or the server cannot change them."""
    current = dict(query(connection, "SHOW GLOBAL VARIABLES"))
    persisted = dict(query(connection, "SELECT variable_name, 1 FROM performance_schema.persisted_variables"))
    for name in names:
        if name not in state.settings and (value := current.get(name, "DISABLED")) != "DISABLED":
            state.settings[name] = int(value) if value.isdecimal() else value
            state.persisted += [name] if name in persisted else []


def persist(target: Target, settings: Mapping[str, str | int]) -> None:
    """Set variables on all members, any of which may become the primary, and remove a channel that was left there."""
    _on_members(target, [(f"SET PERSIST {name} = %s", [value]) for name, value in settings.items()])


def put_back(target: Target, state: RecoveryState) -> None:
    """Give the variables their earlier values on all members."""
    _on_members(target, list(_undo(state)))


def _undo(state: RecoveryState) -> Iterator[tuple[str, list[str | int]]]:
    for name, value in state.settings.items():
        if name in state.persisted:
            yield f"SET PERSIST {name} = %s", [value]
        else:
            yield f"SET GLOBAL {name} = %s", [value]
            yield f"RESET PERSIST IF EXISTS {name}", []


def _on_members(target: Target, statements: list[tuple[str, list[str | int]]]) -> None:
    for host in (target.host, *target.others):
        try:
            with replace(target, host=host).session() as connection:
                remove_channel(connection)
                for sql, values in statements:
                    query(connection, sql, values)
        except Temporary as error:
            if host == target.host:
                raise
            log("warning-given", message=f"{error}. Run check-cluster when it is back.")


def describe_undo(state: RecoveryState) -> str:
    """Return what `put_back` runs, for a server that it did not reach."""
    return "; ".join(sql % tuple(map(repr, values)) for sql, values in _undo(state))
