"""Rewrites stored program definitions that a server would otherwise reject."""

from __future__ import annotations

import re

from steps.backups.dumps.ddl_reader import blank_quoted

_VERSION_COMMENT = re.compile(r"/\*!\d{5} (CREATE DEFINER=.*)\*/", re.DOTALL)
_DATA_ACCESS = re.compile(r"\) RETURNS [^\n]*\n((?:    MODIFIES SQL DATA\n)?)")


def without_version_comment(sql: str) -> str:
    """Remove the version comment around a trigger or event definition.

    If the body ends with a line comment or a semicolon, the version comment would never be closed.
    """
    wrapped = _VERSION_COMMENT.fullmatch(sql)
    return wrapped.group(1) if wrapped else sql


def with_reads_sql_data(sql: str) -> str:
    """Declare READS SQL DATA in a CREATE FUNCTION statement that has CONTAINS SQL or MODIFIES SQL DATA.

    Without log_bin_trust_function_creators, a server rejects both characteristics unless the function is DETERMINISTIC.
    Enabling that variable for the restore would stop replication on any member that later replays the statement with
    the variable off.

    The new declaration is harmless. MySQL does not enforce it, and Group Replication replicates the changed rows
    instead of the function calls.
    """
    found = _DATA_ACCESS.search(blank_quoted(sql))
    return f"{sql[: found.start(1)]}    READS SQL DATA\n{sql[found.end(1) :]}" if found else sql
