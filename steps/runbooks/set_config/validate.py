"""Validation of settings against a server, without changing it.

The checks rely on these behaviours, tested on 9.7:

- A SET with two assignments checks both before it applies either. If the second is invalid, the error shows whether
  the first variable is unknown (1193), session-only or read-only (1238), or has no default.
- With STRICT_ALL_TABLES, an out-of-range value is an error (1231) instead of being adjusted.
- ``SET PERSIST_ONLY`` accepts any number, so the range of a static variable is read from performance_schema.
"""

import difflib
from collections.abc import Container, Sequence
from dataclasses import dataclass, replace

import mysql.connector

from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.option_file import rounded
from steps.cluster.model.config.native_password import NATIVE_PASSWORD, native_password_setting
from steps.core.text import join_names
from steps.runbooks.set_config.settings import Setting

READ_ONLY, NOT_GLOBAL, WRONG_VALUE = 1238, 1228, 1231
NO_MODE = "TIPHYS_ONLY_ASKS"
"""A deliberately invalid `sql_mode` that turns a SET statement into a dry run.

In `SET GLOBAL name = value, SESSION sql_mode = ...`, the server validates the first assignment and rejects the second.
It then applies neither.
"""
NO_VALUE = frozenset({1115, 1210, 1231, 1232, 1273, 1286, 1292, 1298, 1649})
"""Errors for an invalid value, including an unknown character set, collation, storage engine or time zone."""
KIND_SQL = "SELECT data_type, min_value, max_value FROM performance_schema.variables_metadata WHERE variable_name = %s"
"""Query for the type and range of a variable in MySQL 9.0 and later ("Performance Schema variables_metadata Table")."""
NO_TABLE = 1146
OLDER_RANGE_SQL = "SELECT min_value, max_value FROM performance_schema.variables_info WHERE variable_name = %s"
"""Query for the range of a variable in MySQL 8.4. These two columns are deprecated since 9.0."""
NAMES_SQL = "SELECT variable_name FROM performance_schema.global_variables"
ALL_SQL = "SELECT variable_name, variable_value FROM performance_schema.global_variables"
VALUE_SQL = "SELECT variable_value FROM performance_schema.global_variables WHERE variable_name = %s"

SOURCE_SQL = "SELECT variable_source FROM performance_schema.variables_info WHERE variable_name = %s"

RESERVE = 20
"""Minimum headroom above the peak usage when a limit on connections or prepared statements is lowered."""
_STATUS = "SELECT variable_name, variable_value FROM performance_schema.global_status WHERE variable_name IN "
USED = {
    "max_connections": f"{_STATUS}('Max_used_connections', 'Threads_connected')",
    "max_user_connections": "SELECT 'connections of one user', MAX(current_connections) FROM performance_schema.users "
    "WHERE user IS NOT NULL",
    "max_prepared_stmt_count": f"{_STATUS}('Prepared_stmt_count')",
}
"""Limits that can lock clients out if they are set too low. Each maps to the query for its current usage."""
DEFAULTS = {"max_connections": 151, "max_user_connections": 0, "max_prepared_stmt_count": 16382}
"""Defaults of the connection and prepared statement limits on MySQL 9.7.4.

They are listed here because a server cannot report a variable's default once the variable has been changed.
"""


@dataclass(frozen=True)
class Answer:
    """The result of validating one setting on one server.

    Attributes:
        dynamic: Whether the setting takes effect without a restart.
        now: The current value as the server reports it. Empty if the variable does not exist.
        refused: Reason why the server would reject the value. Empty if it would accept it.
    """

    name: str
    dynamic: bool = False
    now: str = ""
    refused: str = ""


@dataclass(frozen=True)
class Kind:
    """The type and range of a variable.

    Attributes:
        type: Type name as in MySQL 9: Boolean, Integer, Numeric, Enumeration, Set or String. Empty if unknown.
        low: Minimum value, or an empty string if there is none.
        high: Maximum value, or an empty string if there is none.
    """

    type: str = ""
    low: str = ""
    high: str = ""


def check(connection: Connection, settings: Sequence[Setting], stored: Container[str] = ()) -> list[Answer]:
    """Validate each setting on a server without changing its global values.

    A dynamic variable that has no numeric range, such as one that takes a name or a list of keywords, is tested by
    setting its session value. If such a variable has no session scope, its value cannot be validated in advance.

    Args:
        stored: The names in the stored configuration. They can be removed even if the server has no such variable.

    Raises:
        mysql.connector.Error: The connection was lost, or the user may not set variables.
    """
    return [_check(connection, setting, stored) for setting in settings]


def sources_of(connection: Connection, settings: Sequence[Setting]) -> dict[str, str]:
    """Return the ``variable_source`` of each variable that `settings` sets to DEFAULT."""
    names = [setting.name for setting in settings if setting.is_default]
    return {name: str(rows[0][0]) for name in names if (rows := query(connection, SOURCE_SQL, [name]))}


def _check(connection: Connection, setting: Setting, stored: Container[str]) -> Answer:
    if setting.name == NATIVE_PASSWORD and (option := native_password_setting(connection)):
        return Answer(setting.name, now=option[setting.name], refused=_native_password_refusal(connection, setting))
    rows = query(connection, VALUE_SQL, [setting.name])
    if not rows and setting.is_default and setting.name in stored:
        return Answer(setting.name)
    if not rows:
        return Answer(
            setting.name, refused=f"this server has no variable {setting.name}{_suggestion(connection, setting.name)}"
        )
    now, error = str(rows[0][0]), _refusal(connection, setting)
    if error and (error.errno not in (READ_ONLY, NOT_GLOBAL) or "SESSION variable" in str(error.msg)):
        return Answer(setting.name, now=now, refused=f"{setting.name} cannot be set: {error.msg}")
    dynamic = error is None
    if setting.is_default:
        return Answer(
            name=setting.name,
            dynamic=dynamic,
            now=now,
            refused=_too_few(connection, replace(setting, value=DEFAULTS.get(setting.name, "")), now),
        )
    refused = _out_of_range(connection, setting, now) or _too_few(connection, setting, now)
    return Answer(
        name=setting.name,
        dynamic=dynamic,
        now=now,
        refused=refused or (_not_in_a_session(connection, setting) if dynamic else ""),
    )


def _native_password_refusal(connection: Connection, setting: Setting) -> str:
    value = str(setting.value).upper()
    if value in ("ON", "1"):
        return ""
    if value not in ("OFF", "0") and not setting.is_default:
        return f"{setting.name}={setting.written}: expected ON or OFF"
    rows = query(connection, "SELECT CONCAT(user, '@', host) FROM mysql.user WHERE plugin = %s", [NATIVE_PASSWORD])
    accounts = join_names([str(name) for (name,) in rows])
    return f"{setting.name}={setting.written} would lock out {accounts}; change their plugin first" if rows else ""


def _refusal(connection: Connection, setting: Setting) -> mysql.connector.Error | None:
    """Return the error that the server gives for setting a variable globally, or None. Nothing is changed.

    The test assigns DEFAULT if the setting requests it, and otherwise the variable's current value.
    """
    value = "DEFAULT" if setting.is_default else f"@@GLOBAL.{quoted(setting.name)}"
    try:
        query(connection, f"SET GLOBAL {quoted(setting.name)} = {value}, SESSION sql_mode = '{NO_MODE}'")
    except mysql.connector.Error as error:
        return None if error.errno == WRONG_VALUE and NO_MODE in str(error.msg) else error
    return None


def _not_in_a_session(connection: Connection, setting: Setting) -> str:
    """Try a value in this session, and return the reason if the server rejects it.

    The session's value is reset to the global value afterwards, so do not use the session for other work.
    """
    name = quoted(setting.name)
    try:
        query(connection, f"SET SESSION {name} = %s", [typed(connection, setting.name, setting.value)])
        query(connection, f"SET SESSION {name} = DEFAULT")
    except mysql.connector.Error as error:
        # Report only invalid-value errors. Others, such as 1229 (global only), say nothing about the value.
        return f"{setting.name}={setting.written}: {error.msg}" if error.errno in NO_VALUE else ""
    return ""


def _too_few(connection: Connection, setting: Setting, now: str) -> str:
    """Return a refusal if a new limit is too low for the current usage, because it would lock clients out."""
    if setting.name not in USED or not isinstance(setting.value, int) or not now.isdigit():
        return ""
    is_unlimited = setting.name == "max_user_connections" and setting.value == 0
    if is_unlimited or (setting.value >= int(now) and now != "0"):
        return ""
    used = {str(subject): int(number or 0) for subject, number in query(connection, USED[setting.name])}
    if setting.value >= (minimum := max(used.values(), default=0) + RESERVE):
        return ""
    usage = ", ".join(f"{subject} {number}" for subject, number in used.items())
    return (
        f"{setting.name}={setting.written} would lock clients out ({usage}); use at least {minimum}, which leaves "
        f"{RESERVE} free"
    )


def _suggestion(connection: Connection, name: str) -> str:
    names = [str(row[0]) for row in query(connection, NAMES_SQL)]
    similar = difflib.get_close_matches(name, names, n=1, cutoff=0.8)
    return f" (did you mean {similar[0]}?)" if similar else ""


def _out_of_range(connection: Connection, setting: Setting, now: str) -> str:
    value_range = kind_of(connection, setting.name)
    kind, low, high = value_range.type, value_range.low, value_range.high
    if setting.is_bare and kind != "Boolean" and now.upper() not in ("ON", "OFF"):
        return f"{setting.name} has no value; write {setting.name}=VALUE (current value: {now or 'empty'})"
    if kind == "Boolean" and str(setting.value).upper() not in ("ON", "OFF", "1", "0", "TRUE", "FALSE"):
        return f"{setting.name}={setting.written}: expected ON or OFF"
    is_switch = setting.value in (0, 1) and now.upper() in ("ON", "OFF")
    if kind in ("Enumeration", "Set") and isinstance(setting.value, int) and not is_switch:
        return (
            f"{setting.name}={setting.written}: expected keywords instead of a number (current value: {now or 'none'})"
        )
    if kind not in ("Integer", "Numeric"):
        return ""
    if isinstance(setting.value, str) or (kind == "Integer" and isinstance(setting.value, float)):
        return f"{setting.name}={setting.written}: expected {'a whole number' if kind == 'Integer' else 'a number'}"
    # Skip the range check if the bounds are equal, because MySQL reports the range of component variables as 0 to 0.
    if kind == "Integer" and low and high and low != high and not int(low) <= setting.value <= int(high):
        return f"{setting.name}={setting.written} is out of range: expected {low} to {high}"
    if kind == "Integer" and isinstance(setting.value, int):
        settings = {str(name): str(value) for name, value in query(connection, ALL_SQL)}
        if (rounded_value := rounded(setting.name, setting.value, settings)) != setting.value:
            return f"{setting.name}={setting.written} would be rounded to {rounded_value} by the server; use that value"
    # The maximum of a floating-point variable is reported as raw bits, so only the minimum is checked.
    return (
        f"{setting.name}={setting.written} is out of range: expected 0 or more"
        if low == "0" and setting.value < 0
        else ""
    )


def kind_of(connection: Connection, name: str) -> Kind:
    try:
        rows = query(connection, KIND_SQL, [name])
    except mysql.connector.Error as error:
        if error.errno != NO_TABLE:
            raise
        return _older_kind(connection, name)
    return Kind(*(str(value or "") for value in rows[0])) if rows else Kind()


def _older_kind(connection: Connection, name: str) -> Kind:
    """Infer a variable's type on MySQL 8. A boolean is a number in SELECT but ON or OFF in performance_schema."""
    value = query(connection, f"SELECT @@GLOBAL.{quoted(name)}")[0][0]
    if isinstance(value, int | float):
        text = str(query(connection, VALUE_SQL, [name])[0][0])
        if text in ("ON", "OFF"):
            return Kind("Boolean")
        low, high = query(connection, OLDER_RANGE_SQL, [name])[0]
        return Kind("Integer" if isinstance(value, int) else "Numeric", str(low), str(high))
    # MySQL 8 does not report which variables are enumerations, so treat any non-empty, non-numeric value as one.
    return Kind("Enumeration" if value and not str(value).isdigit() else "String")


def typed(connection: Connection, name: str, value: int | float | str) -> int | float | str:
    """Convert a value to the type that SET expects. For example, `SET x = '300'` is an error for an integer."""
    kind = kind_of(connection, name).type
    if kind == "Integer":
        return int(value)
    if kind == "Boolean":
        return "ON" if str(value).upper() in ("ON", "TRUE", "1") else "OFF"
    if kind in ("Enumeration", "Set") and isinstance(value, int):
        return value
    return float(value) if kind == "Numeric" else str(value)
