"""Asks a server which other variables a setting changes, so that they are stored together.

SET can change a second variable, as a collation does with its character set. An option file does not, and mysqld
refuses to start if the two then disagree. The experiments here change only the variables of one session.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

import mysql.connector

from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.clients.mysql.option_file import has_value
from steps.runbooks.set_config.settings import DEFAULT, Setting, forbidden, of_names

_SESSION_SQL = """
SELECT variable_name, own.variable_value FROM performance_schema.session_variables AS own
JOIN performance_schema.global_variables USING (variable_name)
"""


@dataclass
class SideEffects:
    """The settings that must be added to a request, with a note for each, and the request's contradictions."""

    added: list[Setting] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)


def find_side_effects(connection: Connection, requested: Sequence[Setting]) -> SideEffects:
    """Return what the requested settings do to other variables. Do not use the session for other work afterwards."""
    by_name = {each.name: each for each in requested}
    original = _read(connection)
    effects = SideEffects()
    # A number is not tried, because a limit such as max_execution_time could end the session's own queries.
    for setting in (each for each in requested if isinstance(each.value, str)):
        for name in _coupled_variables(connection, setting, original):
            if other := by_name.get(name):
                if name > setting.name and not _agree(connection, setting, other):
                    effects.refusals.append(
                        f"{setting.name}={setting.written} and {name}={other.written} change each other; omit one"
                    )
                continue
            other = by_name[name] = _companion(connection, setting, name, original[name])
            effects.added.append(other)
            effects.notes.append(f"{name}={other.written} is added, because MySQL changes it with {setting.name}")
    return effects


def _coupled_variables(connection: Connection, setting: Setting, original: Mapping[str, str]) -> list[str]:
    """Return the variables that follow a setting's variable.

    A value that is already in effect changes nothing, so those of similarly named variables are tried too.
    """
    family = setting.name.rpartition("_")[0]
    values = {value for name, value in original.items() if name.rpartition("_")[0] == family}
    changed: set[str] = set()
    for value in sorted(values if setting.is_default else values | {setting.written}):
        before = _read(connection)
        if _try_value(connection, setting.name, value):
            changed |= {name for name, now in _read(connection).items() if now != before.get(name)}
    # The server's own state, such as gtid_executed, also changes meanwhile.
    return [
        each.name for each in of_names(dict.fromkeys(sorted(changed - {setting.name}), "")) if not forbidden([each])
    ]


def _companion(connection: Connection, setting: Setting, name: str, current: str) -> Setting:
    """Return the setting of a coupled variable. It keeps its `current` value if that agrees with `setting`."""
    if setting.is_default:
        return Setting(name, DEFAULT, DEFAULT, is_default=True)
    (kept,) = of_names({name: current})
    if _agree(connection, setting, kept):
        return kept
    _try_value(connection, setting.name, setting.written)
    (derived,) = of_names({name: _read(connection)[name]})
    return derived


def _agree(connection: Connection, one: Setting, other: Setting) -> bool:
    """Return whether two settings can be in effect together, in either order."""
    if one.is_default or other.is_default:
        return one.is_default and other.is_default
    return _all_hold(connection, [one, other]) or _all_hold(connection, [other, one])


def _all_hold(connection: Connection, settings: Collection[Setting]) -> bool:
    for setting in settings:
        _try_value(connection, setting.name, setting.written)
    values = _read(connection)
    return all(has_value(each.name, each.written, values) for each in settings)


def _try_value(connection: Connection, name: str, value: str) -> bool:
    """Set a variable in the session, and return whether the server accepted that."""
    try:
        query(connection, f"SET SESSION {quoted(name)} = %s", [value])
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        return False
    return True


def _read(connection: Connection) -> dict[str, str]:
    return {str(name): str(value) for name, value in query(connection, _SESSION_SQL)}
