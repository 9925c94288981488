"""Finds and resets the variables that keep applications from using a member. Root is exempt from most of them."""

from collections.abc import Collection, Mapping

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.error_numbers import LOCK_TIMEOUT, READ_ONLY, TOO_MANY_CONNECTIONS, cause_number
from steps.clients.mysql.option_file import same_value, settings_of
from steps.cluster.model.operator.names import METADATA
from steps.cluster.operations.repair.fence import ENABLE_SQL, FENCE
from steps.core.errors import StepError

_READ_ONLY_VARIABLES = ("super_read_only", "read_only")
SWITCHES = ("offline_mode", "transaction_read_only")
INIT_CONNECT = "init_connect"

_INIT_CONNECT_FAILED = 1184
_READ_ONLY_TRANSACTION = 1792
_OFFLINE_MODE = 3032
REFUSALS = (LOCK_TIMEOUT, TOO_MANY_CONNECTIONS, READ_ONLY, _INIT_CONNECT_FAILED, _READ_ONLY_TRANSACTION, _OFFLINE_MODE)
"""The errors of `try_write` that an application would get too."""

_PERSISTED = "SELECT variable_name FROM performance_schema.persisted_variables WHERE variable_value IN ('ON', '1')"
_GROUP_ACTION = (
    "SELECT 1 FROM performance_schema.events_stages_current WHERE event_name LIKE 'stage/group_rpl/%rimary%'"
)


def try_write(address: str, router: Credentials) -> int:
    """Update no rows with the Routers' account, which has no exemptions. Return the error number, or 0."""
    try:
        with session(address, SERVER_PORT, router, read_timeout=10) as connection:
            query(connection, "SET SESSION lock_wait_timeout = 3, sql_safe_updates = OFF")
            query(connection, f"UPDATE {METADATA}.routers SET router_name = router_name WHERE FALSE")
    except StepError as error:
        return cause_number(error) or -1
    return 0


def read_lockouts(connection: Connection, variables: Mapping[str, str], write_error: int, *, writes: bool) -> list[str]:
    """Return the variables of a server that lock applications out. `writes` is whether it should accept any."""
    persisted = {name for (name,) in query(connection, _PERSISTED)}
    names = [name for name in SWITCHES if variables.get(name) == "ON" or name in persisted]
    # MySQL Shell persists super_read_only, and a primary is read-only during a switchover.
    if writes and variables.get("read_only") == "ON" and not query(connection, _GROUP_ACTION):
        names += [name for name in _READ_ONLY_VARIABLES if variables.get(name) == "ON"]
    return [*names, INIT_CONNECT] if write_error == _INIT_CONNECT_FAILED and variables.get(INIT_CONNECT) else names


def stored_lockouts(option_file: str) -> list[str]:
    """Return the variables with which an option file locks applications out of every server that starts."""
    settings = settings_of(option_file)
    return [name for name in SWITCHES if not same_value(settings.get(name, "OFF"), "OFF")]


def reset_lockouts(connection: Connection, names: Collection[str]) -> None:
    for name in names:
        if name == FENCE:
            query(connection, ENABLE_SQL)
            continue
        query(connection, f"SET GLOBAL {name} = %s", ["" if name == INIT_CONNECT else "OFF"])
        if name not in _READ_ONLY_VARIABLES:  # Every server must start read-only. The group lifts that on its primary.
            query(connection, f"RESET PERSIST IF EXISTS {name}")
