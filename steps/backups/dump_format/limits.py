"""Names the objects that a dump does not hold exactly."""

import re
from collections.abc import Collection

from steps.backups.dump_format.columns import as_text
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, unquoted

_SECOND_PASSWORD = "SELECT user, host FROM mysql.user WHERE user_attributes->'$.additional_password' IS NOT NULL"
_DOUBTFUL_LABELS = re.compile(rf"^  ({QUOTED_NAME}) (?:enum|set)\((?:'(?:[^'\\?]|''|\\.)*',)*'[^']*\?", re.MULTILINE)
_JSON = re.compile(rf"^  ({QUOTED_NAME}) json\b(?! GENERATED)", re.MULTILINE)


def with_second_password(connection: Connection) -> set[tuple[str, str]]:
    """Return the user and host of each account that has a secondary password, which no SQL statement can show."""
    return {(as_text(user), as_text(host)) for user, host in query(connection, _SECOND_PASSWORD)}


def inexact_accounts(accounts: Collection[tuple[str, str]]) -> list[str]:
    return [f"account {user}@{host}: its secondary password is left out" for user, host in sorted(accounts)]


def inexact_columns(table: str, definition: str, *, json_types: bool, mixed_zones: Collection[str] = ()) -> list[str]:
    """Return a phrase for each column of a table whose definition or values a restore may change."""
    columns = {
        "a ? in its labels may stand for a character beyond U+FFFF": map(
            unquoted, _DOUBTFUL_LABELS.findall(definition)
        ),
        "its JSON values lose their types": () if json_types else map(unquoted, _JSON.findall(definition)),
        "it was computed in several time zones": mixed_zones,
    }
    return [f"column {table}.{name}: {reason}" for reason, names in columns.items() for name in names]
