"""Finds the accounts whose privileges may be wrong after a replay, because the source may have changed a setting."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from steps.backups.binlogs.impact.script import SettingUse
from steps.backups.binlogs.statements.accounts import Account
from steps.backups.dump_format.source_settings import DEFAULTS, read_settings
from steps.clients.mysql.connection import Connection, query
from steps.core.log import log

_DEFINERS = "SELECT definer FROM information_schema.routines WHERE routine_schema = %s AND routine_name = %s"
_GLOBAL = "SELECT privilege_type FROM information_schema.user_privileges WHERE grantee = %s"
_ON_SCHEMA = (
    "SELECT privilege_type FROM information_schema.schema_privileges WHERE grantee = %s AND %s LIKE table_schema"
)


class LiveValue(NamedTuple):
    """A setting of the running source. `since` is the Unix time of its last SET, or 0 if it is a startup value."""

    value: str
    since: float


def uncertain_accounts(
    connection: Connection, uses: Sequence[SettingUse], recorded: Mapping[str, str], live: Mapping[str, LiveValue]
) -> list[str]:
    """Log and return the accounts for which the replay used a value that the source is not known to have had.

    Args:
        connection: A session on the copy, which still has the settings of the replay.
        recorded: The settings that the backup records.
        live: The source's settings, or an empty mapping if it cannot be read.
    """
    used, found = read_settings(connection).variables, {}
    for use in uses:
        name = "partial_revokes" if use.verb == "REVOKE" else "automatic_sp_privileges"
        if _value_at(use.committed.timestamp(), recorded.get(name, DEFAULTS[name]), live.get(name)) != used[name]:
            for account in _affected(connection, use):
                found[f"account {account}"] = (
                    f"{use.verb} for {use.name} was replayed with {name}={used[name]}, but the source may have had "
                    "another value; check the account with SHOW GRANTS"
                )
    for subject, reason in found.items():
        log("conflict-found", object=subject, reason=reason)
    return list(found)


def _value_at(time: float, recorded: str, live: LiveValue | None) -> str | None:
    """Return the value that the source had at a time after the backup, or None if it is unknown."""
    if live is None:
        return None
    if not live.since:
        return recorded if live.value == recorded else None
    if live.since <= time:
        return live.value
    return None if live.value == recorded else recorded


def _affected(connection: Connection, use: SettingUse) -> list[Account]:
    """Return the accounts whose present privileges would differ if the statement had run with the other value."""
    if use.account is None:
        definers = [Account(*str(row[0]).rsplit("@", 1)) for row in query(connection, _DEFINERS, use.name)]
        automatic = {"EXECUTE", "ALTER ROUTINE"}
        return [definer for definer in definers if automatic - _privileges(connection, definer, use.name.schema)]
    held = _privileges(connection, use.account)
    if use.verb == "DROP":
        return [use.account] if held else []
    revoked = held - {"USAGE"} if use.privileges & {"ALL", "ALL PRIVILEGES"} else held & use.privileges
    return [use.account] if revoked else []


def _privileges(connection: Connection, account: Account, schema: str = "") -> set[str]:
    """Return an account's global privileges and those on `schema`. An existing account has at least USAGE."""
    grantee = f"'{account.user}'@'{account.host}'"
    rows = query(connection, _GLOBAL, [grantee]) + (query(connection, _ON_SCHEMA, [grantee, schema]) if schema else [])
    return {str(row[0]) for row in rows}
