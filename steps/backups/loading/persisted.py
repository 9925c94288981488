"""Gives the members of a new cluster the variables that its source had from SET PERSIST."""

import re
from collections.abc import Mapping

lazy import mysql.connector

from steps.backups.dump_format.source_settings import MANAGED, SourceSettings, read_variables
from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import on_members
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.clients.mysql.option_file import has_value, settings_of
from steps.cluster.model.spec.innodbcluster import RESERVED_VARIABLES, my_cnf
from steps.core.log import log

Settings = Mapping[str, str | None]
"""Values by variable. A value is None if the backup does not record it, because it may be secret."""

_NAME = re.compile(r"\w+(\.\w+)?", re.ASCII)
_NUMBER = re.compile(r"-?\d+(\.\d+)?")


def inherited_settings(source: SourceSettings, *, source_mycnf: str, own_mycnf: str, given: str) -> Settings:
    """Return the source's persisted variables, without those that the new cluster sets for itself.

    Args:
        own_mycnf: The new cluster's option file. A profile or a size has set what differs from `source_mycnf`.
        given: The parameter `mycnf`.
    """
    copied = settings_of(source_mycnf)
    own = settings_of(own_mycnf)
    overridden = {name for name in own if own[name] != copied.get(name)} | settings_of(my_cnf(given)).keys()
    # The restore enables partial_revokes itself. An unrecorded value can only come from the copied option file.
    handled = {"partial_revokes", *(name for name in own if source.persisted.get(name) is None)}
    return {name: value for name, value in source.persisted.items() if name not in overridden | handled}


def differing_settings(connection: Connection, source: SourceSettings, source_mycnf: str) -> list[str]:
    """Return the variables that the source had set, and that have another value on this server."""
    actual = dict(query(connection, "SHOW GLOBAL VARIABLES"))
    chosen = {**settings_of(source_mycnf), **source.persisted}
    comparable = {name: value for name, value in chosen.items() if value is not None and name in actual}
    different = [name for name, value in comparable.items() if not has_value(name, value, actual)]
    return sorted(name for name in different if not MANAGED.fullmatch(name))


def apply_settings(target: Target, settings: Settings) -> list[str]:
    """Persist the settings on all members, read them back, and return the names of those that a member lacks."""
    lacking = on_members(target, lambda member: [name for name in settings if not _apply(member, name, settings[name])])
    return sorted({name for names in lacking for name in names})


def _apply(connection: Connection, name: str, value: str | None) -> bool:

    if value is None:
        return _not_applied(name, "the backup does not record its value, which may be secret")
    if has_value(name, value, read_variables(connection, [name])):
        return True
    if RESERVED_VARIABLES.fullmatch(name) or not _NAME.fullmatch(name):
        return _not_applied(name, f"it was {value}, and controls access to the server or to files")
    try:
        if _NUMBER.fullmatch(value):  # SET rejects a string for a numeric variable.
            query(connection, f"SET PERSIST {name} = {value}")
        else:
            query(connection, f"SET PERSIST {name} = %s", [value])
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        return _not_applied(name, f"the server rejects {value}: {error}")
    return has_value(name, value, read_variables(connection, [name])) or _not_applied(name, f"it is not {value}")


def _not_applied(name: str, reason: str) -> bool:
    log("object-not-restored", kind="setting", name=name, reason=reason)
    return False
