"""Runs the statements of a SQL file in the staging schemas."""

import re
import secrets
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

lazy import mysql.connector

from steps.backups.loading.row_values import without_row_values
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.clients.mysql.tokens import Name, Token, replace_tokens, tokenize
from steps.cluster.model.application_account import grant_patterns
from steps.core.advice import manual
from steps.core.errors import StepError
from steps.sql_import.reading.model import Action, Rows, Session

CORRECT_THE_FILE = "Correct the file and import it again."

HEAD_BYTES = 600
"""Length of the start of an INSERT that is searched for the table's name."""

_ROW_ERRORS = {1062: "Duplicate entry", 1292: "Incorrect value", 1064: "Syntax error"}
_ROW_ERRORS |= {1366: "Incorrect value, or text that is not in the character set of SET NAMES"}
"""Short descriptions of the errors whose messages quote row values, which must not be logged."""
_ACCESS_DENIED = (1044, 1142, 1227, 1370)
_PRIVILEGES = "CREATE, ALTER, DROP, INDEX, SELECT, INSERT, UPDATE, DELETE"
_TRUNCATED = 1265
_HARMLESS = (124, 1300, 3674)
"""Warnings about a first full-text index, binary data without `_binary`, and a spatial index without an SRID."""
_NAME_ENDS = frozenset({"(", "FOR", "SCHEDULE", "VALUES", "VALUE", "SET", "SELECT"})


class Rejected(StepError):
    """The server rejected a statement of the file."""

    def __init__(self, action: Action, error: Exception) -> None:
        self.errno = int(getattr(error, "errno", 0))
        self.name = action.name
        hidden = isinstance(action, Rows) and self.errno in _ROW_ERRORS
        reason = f"{self.errno}: {_ROW_ERRORS[self.errno]}" if hidden else without_row_values(str(error))
        subject = f" ({action.kind} {action.name})" if action.kind else ""
        self.cause = f"MySQL rejected line {action.line} of the file{subject}: {reason.rstrip('.')}."
        super().__init__(f"{self.cause} {CORRECT_THE_FILE}", advice=[manual(CORRECT_THE_FILE, self.cause)])


def value_warnings(connection: Connection, count: int) -> list[int]:
    """Return the codes of the last statement's warnings that can mean a changed value."""
    # The parser's warnings come first, so the last ones show whether there are others.
    return [
        int(code)
        for level, code, text in query(connection, f"SHOW WARNINGS LIMIT {max(0, count - 10)}, 10")
        if code not in _HARMLESS
        and (level != "Note" or code == _TRUNCATED)
        and not re.search("future rel|deprecated", text)
    ]


@contextmanager
def confined(target: Target, user: str, schemas: Iterable[str]) -> Iterator[Target]:
    """Yield the target with a temporary account that can read and write only the given schemas.

    The server thus protects all other data, whatever a statement contains.
    """
    password = f"{secrets.token_urlsafe(24)}-aA1"
    with target.session() as connection:
        query(connection, "CREATE USER %s@'%' IDENTIFIED BY %s", [user, password])
        query(connection, "GRANT SESSION_VARIABLES_ADMIN, REFERENCES ON *.* TO %s@'%'", [user])
        for pattern in grant_patterns(connection, schemas):
            query(connection, f"GRANT {_PRIVILEGES} ON {quoted(pattern)}.* TO {user}")
    yield replace(target, credentials=replace(target.credentials, user=user, password=password))
    with target.session() as connection:
        query(connection, f"DROP USER {user}")


class StagingSession:
    """A connection that applies each statement's session variables and redirects it to the staging schemas."""

    def __init__(self, connection: Connection, staging: Mapping[str, str]) -> None:
        self.connection, self._staging = connection, staging
        connection.forbid_multiple_statements()  # The reader does not parse the body of a stored program.
        self._fold_case = bool(query(connection, "SELECT @@lower_case_table_names")[0][0])
        self._current: tuple[Session, str] | None = None

    def run(self, action: Action) -> int:
        """Run a statement, and return its number of warnings. Raise Rejected if it fails."""
        count = self._send(action)
        return count if count and value_warnings(self.connection, count) else 0

    def runs_cleanly(self, action: Action) -> bool:
        """Run a statement, and return whether the server has accepted it without any warning."""
        try:
            return not self._send(action)
        except Rejected:
            return False

    def columns(self, table: Name) -> dict[str, str]:
        """Return the attributes of each column of a staged table, as in the field Extra of SHOW COLUMNS."""
        staged = f"{quoted(self._staging[table.schema])}.{quoted(table.table)}"
        return {str(row[0]): str(row[5]) for row in query(self.connection, f"SHOW COLUMNS FROM {staged}")}

    def _send(self, action: Action) -> int:
        schema = self._staging.get(action.session.schema) or self._staging[action.name.schema]
        try:
            if self._current != (action.session, schema):
                self.connection.cmd_query(action.session.sql)
                self.connection.cmd_query(f"USE {quoted(schema)}")
                self._current = action.session, schema
            sql = redirected(action, self._staging, self._fold_case)
            return int(self.connection.cmd_query(sql)["warning_count"])
        except mysql.connector.Error as error:
            if not refuses_statement(error) and error.errno not in _ACCESS_DENIED:
                raise
            raise Rejected(action, error) from None


def redirected(action: Action, staging: Mapping[str, str], fold_case: bool = False) -> bytes:
    """Return a statement with the staging schemas in its qualified names. Rows and program bodies are not changed."""
    size = HEAD_BYTES if isinstance(action, Rows) else len(action.sql)
    head = action.sql[:size].decode(errors="surrogateescape")
    tokens = tokenize(head, action.session.quoting)
    own = quoted(staging[action.name.schema])
    changes: dict[Token, str] = {}
    words = [token.word for token in tokens]
    if action.kind == "schema":
        at = 1 + next(at for at, word in enumerate(words) if word in ("DATABASE", "SCHEMA"))
        named = at < len(tokens) and tokens[at].value.lower() == action.name.schema.lower()
        if named or action.sql.upper().startswith(b"CREATE") or not words[at]:
            changes[tokens[at]] = own
    elif action.kind == "table" and not isinstance(action, Rows):
        for before, token, after in zip(words, tokens[1:], words[2:], strict=False):
            folded = token.value.lower() if fold_case else token.value
            if folded in staging and after == "." and before != ".":
                changes[token] = quoted(staging[folded])
    else:
        start = 0 if isinstance(action, Rows) else words.index(action.kind.upper())
        for at in range(start + 1, len(tokens) - 1):
            if words[at + 1] == ".":
                changes[tokens[at]] = own
            elif words[at] in _NAME_ENDS and words[at - 1] not in (".", "TRIGGER"):
                break
    return replace_tokens(head, changes).encode(errors="surrogateescape") + action.sql[size:] if changes else action.sql
