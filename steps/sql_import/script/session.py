"""Sends the statements of a script to the scratch server, in one session."""

import re
from collections.abc import Iterable
from contextlib import suppress

lazy import mysql.connector

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import CONNECTION_LOST, SHUTTING_DOWN
from steps.clients.mysql.tokens import Name
from steps.sql_import.reading import model, programs, rows, tables
from steps.sql_import.reading.interpreter import KINDS
from steps.sql_import.reading.model import (
    MAX_DEFINITION_BYTES,
    BadFile,
    FileContents,
    Key,
    Note,
    NotPlain,
    RawStatement,
    key_of,
)
from steps.sql_import.reading.text import Text
from steps.sql_import.reading.variables import without_server_settings
from steps.sql_import.script.heads import Head, heads
from steps.sql_import.script.needs import Needs
from steps.sql_import.statements import Rejected, value_warnings

_DENIED = (1044, 1045, 1095, 1142, 1143, 1227, 1370, 3948)
_SERVER_FAILED = (-1, 1021, SHUTTING_DOWN, *CONNECTION_LOST)
_UNUSABLE_VARIABLE = (1193, 1227)
_VALUE_FOR_GENERATED_COLUMN = 3105
_BEFORE_DEFINER = ("CREATE", "REPLACE", "ALTER", "UNDEFINED", "MERGE", "TEMPTABLE")


class ScriptSession:
    """One run of a script.

    Attributes:
        definers: The definer that the script names for each object that it defines, or an empty tuple. The DEFINER
            clauses are not sent, because a program would have the rights of its definer.
        lines: The line that first names each object.
    """

    def __init__(self, connection: Connection, found: FileContents, needs: Needs) -> None:
        self._connection, self._found, self._needs = connection, found, needs
        self._provided = needs.schemas | needs.assumed
        self._constraints: dict[tuple[str, ...], Name] = {}
        self._warning_count = 0
        self.definers: dict[Key, tuple[str, ...]] = {}
        self.lines: dict[Name, int] = {}
        self.notes: dict[str, Note] = {}

    def run(self, statements: Iterable[RawStatement]) -> None:
        if zone := self._found.options.time_zone:
            query(self._connection, "SET time_zone = %s", [zone])
        line = 0
        for head in heads(statements, self._found):
            if self._warning_count and not re.search(rb"(?i)row_count|found_rows", head.raw.sql):
                self._note_warnings(line)
            line = head.raw.line
            self._run(head)
        self._note_warnings(line)
        if self._connection.in_transaction:
            self.notes[""] = Note("The file ends inside a transaction, which is rolled back as with mysql", line)

    def _run(self, head: Head) -> None:

        name = head.names[0] if head.names else Name()
        self.lines.setdefault(name, head.raw.line)
        is_whole = len(head.raw.sql) <= MAX_DEFINITION_BYTES and head.verb not in ("INSERT", "REPLACE")
        try:
            try:
                self._send(self._prepared(head, name) if is_whole else head.raw.sql)
            except mysql.connector.Error as error:
                if error.errno == _VALUE_FOR_GENERATED_COLUMN:
                    other = self._without_generated_values(head, name)
                else:
                    other = self._alternative(head, name, error.errno) if is_whole else None
                if other is None:
                    raise
                self._send(other)
        except mysql.connector.Error as error:
            if error.errno in _SERVER_FAILED:
                raise
            if error.errno in _DENIED:
                reason = f"a script cannot use files, accounts, system schemas or server settings (error {error.errno})"
                raise BadFile(f"{reason}. Remove the statement", head.raw.line) from None
            action = model.Action if head.verb in ("CREATE", "ALTER", "DROP") else model.Rows
            raise Rejected(action(head.raw.line, head.text.session, head.kind, name, b""), error) from None
        except BadFile as error:
            raise BadFile(error.reason, head.raw.line) from None

    def _send(self, sql: bytes) -> None:
        self._warning_count = 0
        for result in self._connection.cmd_query_iter(sql) if sql else ():
            self._warning_count = int(result.get("warning_count", 0))
            while self._connection.unread_result:
                self._connection.get_rows(count=1, raw=True)

    def _note_warnings(self, line: int) -> None:
        for code in set(value_warnings(self._connection, self._warning_count)):
            text = f"MySQL gave warning {code}, so values may have been changed"
            self.notes.setdefault(text, Note(text, line)).count += 1

    def _prepared(self, head: Head, name: Name) -> bytes:  # noqa: C901
        text, found = head.text, self._found
        if head.verb == "SET" and ";" not in text.words:
            # The driver decodes all messages and column names as UTF-8.
            sql = without_server_settings(Text(str(text), text.session), found)
            if sql and "TRANSACTION" not in text.words[:3]:
                sql += ", character_set_results = utf8mb4"
            return Text(sql, text.session).encode()
        if head.kind == "schema" and head.verb in ("CREATE", "DROP") and name.schema in self._provided:
            self._provided.remove(name.schema)
            options = text.cursor.peek().word not in ("", ";") and name.schema not in self._needs.live_schemas
            if head.verb == "CREATE" and options:
                text.replace(text.tokens[0], text.cursor.peek(-1), f"ALTER DATABASE {name.sql}")
            elif head.verb == "CREATE" and not head.conditional:
                text.insert(text.tokens[1].end, " IF NOT EXISTS")
        if head.verb == "CREATE" and not head.conditional:
            self.definers[key_of(head.kind, name)] = ()
        if (head.verb, head.kind) == ("CREATE", "table") and "CONSTRAINT_1" in text.sql:  # MariaDB repeats this name.
            tables.adapt_constraint_names(text, name, self._constraints, found)
        position, cursor = text.cursor.at, text.cursor
        for at, word in enumerate(text.words):
            if word == "DEFINER" and text.words[at - 1] in _BEFORE_DEFINER:
                cursor.at = at
                account = programs.read_definer(cursor)
                definer = found.options.definer_for(account)
                text.replace(text.tokens[at], cursor.peek(-1))
                kind = KINDS.get(cursor.skip_to(*KINDS), "")
                if cursor.peek().word == "IF":
                    cursor.at += len(("IF", "NOT", "EXISTS"))
                if account in (found.options.accounts or ()):
                    self.definers[key_of(kind, cursor.name())] = account
                if definer != account:
                    found.adapt(programs.describe_new_definer(account, found.options))
        cursor.at = position
        return head.raw.sql if str(text) == text.sql else text.encode()

    def _without_generated_values(self, head: Head, name: Name) -> bytes | None:
        """Return an INSERT of literals with DEFAULT for the generated columns, whose values mariadb-dump writes."""
        sql, session = head.raw.sql, head.text.session
        if not (insert := rows.INSERT_HEAD.match(sql)):
            return None
        try:
            rows.batches(sql, insert.end(), session.quoting)
        except NotPlain:
            return None
        extras = {row[0].lower(): row[5] for row in query(self._connection, f"SHOW COLUMNS FROM {name.sql}")}
        columns = [column for column, extra in extras.items() if "INVISIBLE" not in extra]
        if insert["columns"]:
            columns = rows.column_names(Text.decode(insert["columns"], session))
        generated = {at for at, column in enumerate(columns) if " GENERATED" in extras.get(column, "")}
        self._found.adapt("values of generated columns left to the server")
        return insert[0] + rows.with_defaults(sql[insert.end() :], generated, session.quoting)

    def _alternative(self, head: Head, name: Name, errno: int) -> bytes | None:
        """Return a replacement for a rejected statement, such as one in the dialect of MariaDB or MySQL 5."""
        text, found, sent = head.text, self._found, str(head.text)
        if programs.has_second_statement(text.words) or head.verb not in ("SET", "CREATE", "ALTER"):
            return None
        if head.verb == "SET" and errno in _UNUSABLE_VARIABLE and "," not in text.words:
            found.skip(text.sql.partition("=")[0].strip()[:80])
            return b""
        for token in text.tokens if head.verb == "SET" else ():
            if not token.word and "NO_AUTO_CREATE_USER" in token.value:
                text.replace(token, token, text.sql[token.start : token.end].replace("NO_AUTO_CREATE_USER", ""))
                found.adapt("SQL mode NO_AUTO_CREATE_USER removed")
        has_or_replace = text.words[1:3] == ["OR", "REPLACE"] and head.kind not in ("view", "")
        if has_or_replace:
            text.replace(text.tokens[1], text.tokens[2])
        # As in a plain dump, a definition replaces an existing object. The first pass has required `replace` for that.
        is_plain_create = head.verb == "CREATE" and not head.conditional
        if has_or_replace or (is_plain_create and key_of(head.kind, name) in self._needs.copied):
            sent = ""
            checks = query(self._connection, "SELECT @@foreign_key_checks")[0][0]
            drop = (
                f"SET foreign_key_checks = 0; DROP {head.kind} IF EXISTS {name.sql}; SET foreign_key_checks = {checks}"
            )
            self._send(Text(drop, text.session).encode())
        if (head.verb, head.kind) == ("CREATE", "table"):
            with suppress(NotPlain):
                tables.adapt_create(text, found)
        tables.adapt_collations(text, found)
        if str(text) == sent:
            return None
        return self._prepared(head, name) if head.verb == "SET" else text.encode()
