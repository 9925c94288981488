"""The locked account as which imported objects run if the file gives them no definer of their own."""

from steps.clients.mysql.connection import Connection, query, quoted
from steps.cluster.model.application_account import MAX_PATTERN, grant_patterns, import_definer
from steps.core.errors import Refused
from steps.core.text import join_names
from steps.sql_import.reading.model import FileContents


def check_definer(connection: Connection, found: FileContents) -> list[str]:
    """Return the plan's sentences about the account. Raise Refused if it cannot get its rights."""
    confined = found.confined_objects
    if not confined:
        return []
    if any(len(pattern) > MAX_PATTERN for pattern in grant_patterns(connection, found.schemas)):
        reason = (
            f"a grant allows {MAX_PATTERN} characters in a schema's name, with _ and % counted twice. Choose a shorter "
            "name, or set definer (--definer) to an existing account"
        )
        raise Refused.because([reason])
    names = join_names([str(name) for _, name in confined])
    lines = [f"These objects run as a locked account with rights on only the imported schemas: {names}."]
    schemas = {str(name).lower() for (name,) in query(connection, "SHOW DATABASES")}
    others = schemas - {"information_schema", *map(str.lower, found.schemas)}
    if users := [key for key in confined if found.qualifiers_of.get(key, set()) & others]:
        used = others & set().union(*(found.qualifiers_of[key] for key in users))
        lines.append(
            f"Warning: these objects seem to use {join_names(sorted(used))}, which that account cannot: "
            f"{join_names([str(name) for _, name in users])}. Grant it the rights after the import, or import with "
            "definer (--definer)."
        )
    return lines


def create_definer(connection: Connection, found: FileContents) -> list[str]:
    """Create the account if an object needs it, and return a sentence with its name."""
    if not found.confined_objects:
        return []
    definer = import_definer(found.schemas)
    account = "@".join(map(quoted, definer))
    query(connection, f"CREATE USER IF NOT EXISTS {account} IDENTIFIED BY RANDOM PASSWORD ACCOUNT LOCK")
    for pattern in grant_patterns(connection, found.schemas):
        query(connection, f"GRANT ALL ON {quoted(pattern)}.* TO {account}")
    return [f"The locked account is {'@'.join(definer)}."]
