"""Functions that set variables on every member of a cluster and restore their previous values."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

import mysql.connector

from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.option_file import has_value
from steps.clients.mysql.reserved import is_too_many_connections
from steps.cluster.model.config.native_password import NATIVE_PASSWORD, native_password_setting
from steps.core.errors import StepError
from steps.core.log import log
from steps.runbooks.set_config.settings import Setting
from steps.runbooks.set_config.validate import ALL_SQL, VALUE_SQL, typed

PERSISTED_SQL = "SELECT variable_value FROM performance_schema.persisted_variables WHERE variable_name = %s"

WRONG_VALUE = 1231


class SettingRejected(StepError):
    """The member in `pod` rejected a setting. `why` is its error message."""

    def __init__(self, pod: str, why: str) -> None:
        super().__init__(f"{pod} rejected the settings: {why.rstrip('.')}.")
        self.pod, self.why = pod, why


@dataclass(frozen=True)
class SavedVariable:
    """The state of one variable on one member before a change.

    Attributes:
        value: The global value, as the server reports it.
        persisted: The value in mysqld-auto.cnf, or None if it is not persisted.
        dynamic: Whether the variable can be set at run time.
    """

    name: str
    value: str
    persisted: str | None
    dynamic: bool = True


def read_variables(connection: Connection, dynamic: Mapping[str, bool]) -> list[SavedVariable]:
    """Read the state of variables on one member. `dynamic` maps each name to whether it can be set at run time."""
    variables = []
    for name, is_dynamic in dynamic.items():
        persisted = query(connection, PERSISTED_SQL, [name])
        variables.append(
            SavedVariable(
                name=name,
                value=now(connection, name),
                persisted=str(persisted[0][0]) if persisted else None,
                dynamic=is_dynamic,
            )
        )
    return variables


def set_everywhere(
    members: Mapping[str, Connection],
    settings: Mapping[str, Sequence[Setting]],
    static: set[str],
    *,
    persist: bool = True,
    verify_connection: Callable[[str], None] = lambda pod: None,
) -> None:
    """Set dynamic variables on all members, and reset persisted values that would override a static setting.

    Members are changed one at a time, and each must still accept connections before the next is changed. Nothing is
    persisted until all members have accepted all settings. Until then, a member that a bad value has broken can be
    repaired by restarting it.

    Args:
        members: An open connection for each pod. The session's ``sql_mode`` is changed.
        settings: The new settings for each pod, already validated (see :mod:`steps.runbooks.set_config.validate`).
        static: Names of the variables that need a restart. Their values come from the ConfigMap.
        persist: Whether to also write the values to mysqld-auto.cnf. Otherwise a container restart would lose them,
            because the pod keeps its old option file. If pods are about to be restarted, pass False and persist the
            values afterwards.
        verify_connection: Runs a query on a new connection to a pod's server, and raises SettingRejected if that fails.

    Raises:
        SettingRejected: A member rejected a setting or stopped accepting connections. Nothing is rolled back.
    """
    dynamic = {pod: [each for each in requested if each.name not in static] for pod, requested in settings.items()}
    for pod, requested in settings.items():
        with _rejected_by(pod):
            # In strict mode, an out-of-range number is an error instead of being adjusted.
            query(members[pod], "SET SESSION sql_mode = 'STRICT_ALL_TABLES'")
            for name in static.intersection(setting.name for setting in requested):
                query(members[pod], f"RESET PERSIST IF EXISTS {quoted(name)}")
            previous = {setting.name: now(members[pod], setting.name) for setting in dynamic[pod]}
            _set_together(members[pod], "GLOBAL", dynamic[pod])
            for name, value in previous.items():
                log("variable-set", pod=pod, name=name, before=value, now=now(members[pod], name))
        verify_connection(pod)
    for pod in settings if persist else ():
        with _rejected_by(pod):
            _set_together(members[pod], "PERSIST", dynamic[pod])


def _set_together(connection: Connection, scope: str, settings: Sequence[Setting]) -> None:
    """Set variables, and then once more each that another one has reset or limited."""
    for setting in settings:
        _set_variable(connection, scope, setting)
    for setting in settings:
        if not setting.is_default and not has_value(setting.name, setting.written, dict(query(connection, ALL_SQL))):
            _set_variable(connection, scope, setting)


@contextmanager
def _rejected_by(pod: str) -> Iterator[None]:
    try:
        yield
    except (mysql.connector.Error, StepError) as error:
        raise SettingRejected(pod, str(getattr(error, "msg", "") or error)) from error


def _set_variable(connection: Connection, scope: str, setting: Setting) -> None:
    if setting.is_default:
        name = quoted(setting.name)
        query(connection, f"SET GLOBAL {name} = DEFAULT" if scope == "GLOBAL" else f"RESET PERSIST IF EXISTS {name}")
        return
    query(connection, f"SET {scope} {quoted(setting.name)} = %s", [typed(connection, setting.name, setting.value)])


def connection_refused(pod: str, error: StepError) -> SettingRejected:
    """Return the error for a member that started rejecting new connections after the settings were applied."""
    is_full = is_too_many_connections(error)
    full = ". This is error 1040, which means that the setting leaves no connection free" if is_full else ""
    return SettingRejected(pod, f"new connections fail with these settings: {error}{full}")


def restore_through_open_connections(
    members: Mapping[str, Connection], before: Mapping[str, Sequence[SavedVariable]]
) -> None:
    """Restore dynamic variables over the existing connections, because members may refuse new connections.

    A failure is only logged, because the full rollback of set-config runs next and restores the variables again.
    """
    for pod, connection in members.items():
        try:
            restore_variables(connection, [variable for variable in before.get(pod, ()) if variable.dynamic])
            log("settings-restored", pod=pod)
        except (mysql.connector.Error, StepError) as error:
            log("settings-restore-failed", pod=pod, error=str(error))


def restore_variables(connection: Connection, saved: Sequence[SavedVariable]) -> None:
    """Restore one member's values, including those in mysqld-auto.cnf. The call is idempotent.

    A static value takes effect at the next restart.

    Raises:
        mysql.connector.Error: The server rejected a value or did not respond.
    """
    # The second pass restores a variable that another one has reset or limited.
    for variable in [*reversed(saved), *reversed(saved)]:
        if read_variables(connection, {variable.name: variable.dynamic}) == [variable]:
            continue
        if variable.dynamic:
            _set(connection, "GLOBAL" if variable.persisted is None else "PERSIST", variable)
        if variable.persisted is None:
            query(connection, f"RESET PERSIST IF EXISTS {quoted(variable.name)}")
        elif not variable.dynamic or variable.persisted != variable.value:
            value = typed(connection, variable.name, variable.persisted)
            query(connection, f"SET PERSIST_ONLY {quoted(variable.name)} = %s", [value])


def _set(connection: Connection, scope: str, variable: SavedVariable) -> None:
    sql = f"SET {scope} {quoted(variable.name)} = "
    try:
        query(connection, f"{sql}%s", [typed(connection, variable.name, variable.value)])
    except mysql.connector.Error as error:
        if variable.value or error.errno != WRONG_VALUE:
            raise
        # A NULL value is saved as an empty string. If the server rejects that string, restore DEFAULT instead.
        query(connection, f"{sql}DEFAULT")


def differences(before: Sequence[SavedVariable], after: Sequence[SavedVariable]) -> list[str]:
    """Describe each difference between a member's variables before and after a change."""
    lines = []
    for old, new in zip(before, after, strict=True):
        if old.value != new.value:
            lines.append(f"{old.name} is {new.value!r} and was {old.value!r}")
        elif old.persisted != new.persisted:
            lines.append(f"{old.name} is persisted as {new.persisted!r} and was persisted as {old.persisted!r}")
    return lines


def now(connection: Connection, name: str) -> str:
    """Return the global value of a variable. Raise StepError if the server has no such variable."""
    if name == NATIVE_PASSWORD and (option := native_password_setting(connection)):
        return option[name]
    rows = query(connection, VALUE_SQL, [name])
    if not rows:
        raise StepError(f"this server has no variable {name}")
    return str(rows[0][0])
