"""Evaluates the SET statements of a plain dump. Those of a script are followed only to read its text."""

import re
from dataclasses import replace
from typing import Any

from steps.clients.mysql.tokens import Cursor
from steps.sql_import.reading.model import DEFAULT_SQL_MODE, BadFile, FileContents, NotPlain, Session
from steps.sql_import.reading.tables import supported_collation
from steps.sql_import.reading.text import CODECS, Text

_TRACKED = ("character_set_client", "collation_connection", "sql_mode", "time_zone")
_IRRELEVANT = ("character_set_results", "unique_checks", "sql_notes")
_GLOBAL = ("GLOBAL", "PERSIST", "PERSIST_ONLY")
_SCOPES = (*_GLOBAL, "SESSION", "LOCAL")
_MODES = (
    f"{DEFAULT_SQL_MODE},ALLOW_INVALID_DATES,ANSI,ANSI_QUOTES,HIGH_NOT_PRECEDENCE,IGNORE_SPACE,NO_AUTO_VALUE_ON_ZERO,"
    "NO_BACKSLASH_ESCAPES,NO_DIR_IN_CREATE,NO_UNSIGNED_SUBTRACTION,PAD_CHAR_TO_FULL_LENGTH,PIPES_AS_CONCAT,"
    "REAL_AS_FLOAT,STRICT_ALL_TABLES,TIME_TRUNCATE_FRACTIONAL,TRADITIONAL"
).split(",")
_REMOVED_MODES = ("NO_AUTO_CREATE_USER", "NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS", "MYSQL40", "")


class Variables:
    """The session variables, and the user variables in which a dump saves them."""

    def __init__(self, survey: FileContents) -> None:
        self.survey = survey
        self.session = self._initial = Session(sql_mode=survey.options.sql_mode, time_zone=survey.options.time_zone)
        self._saved: dict[str, str | None] = {"foreign_key_checks": "1", "autocommit": "1"}

    def is_set(self, name: str, value: str) -> bool:
        return self._saved[name] == value

    def follow(self, text: Text) -> None:
        """Follow the character set and the quoting rules through a SET statement that may have expressions."""
        for part in Cursor(text.tokens[1:]).split():
            sql = text.of(part)
            try:
                self.assign(Text(sql, text.session))
            except NotPlain:
                if _variable(part) == "sql_mode":
                    old, named = set(self.session.sql_mode.split(",")), set(re.findall(r"\w+", sql.upper()))
                    modes = old - named if "REPLACE" in named else old | named.intersection(_MODES)
                    self.session = replace(self.session, sql_mode=",".join(sorted(modes)))

    def assign(self, text: Text) -> None:
        cursor = text.cursor
        cursor.accept("SET")
        if word := cursor.accept("PASSWORD", "ROLE", "DEFAULT", "TRANSACTION"):
            return self.survey.skip("transaction control" if word == "TRANSACTION" else "accounts and privileges")
        if cursor.accept("STATEMENT"):
            raise BadFile("MySQL does not have SET STATEMENT. Remove that prefix")
        scope = ""
        for part in cursor.split():
            scope = part.accept(*_SCOPES) or scope
            if part.accept("NAMES", "CHARSET") or (part.accept("CHARACTER") and part.accept("SET")):
                self._set("character_set_client", "utf8mb4" if part.accept("DEFAULT") else part.take().value)
                self._set("collation_connection", part.take().value if part.accept("COLLATE") else "")
                continue
            name = _variable(part, scope)
            part.skip_to("=")
            value = self._value(part, name)
            if name == "@saved_cs_client" and not self._saved.keys() & {name, "@old_sql_mode"}:
                self._assume_dump_header()
            if name.startswith("@") or name in self._saved:
                self._saved[name] = value
            elif name in _TRACKED:
                self._set(name, value)
            elif reason := _skipped(name):
                self.survey.skip(reason)
            elif name not in _IRRELEVANT:
                raise NotPlain(f"a dump does not set {name}")
        return None

    def _assume_dump_header(self) -> None:
        """Apply the settings that `mysqldump --compact` omits. Without them, an AUTO_INCREMENT value of 0 is lost."""
        if (self.session.sql_mode, self.session.time_zone) == (self._initial.sql_mode, self._initial.time_zone):
            self._saved["foreign_key_checks"] = "0"
            self.session = replace(self.session, sql_mode="NO_AUTO_VALUE_ON_ZERO")
            self.survey.adapt("dump without a header read with mysqldump's SQL mode")

    def _value(self, part: Cursor, name: str) -> str | None:
        """Return the value of an expression, or None if it is not known."""
        if any(token.word == "(" for token in part.rest().tokens):
            raise NotPlain("SET uses a function or a query")
        value: str | None
        if part.peek().word == "@":
            source = _variable(part)
            value = getattr(self.session, source) if source in _TRACKED else self._saved.get(source)
        else:
            value = getattr(self._initial, name, None) if part.accept("DEFAULT") else part.take().value
        return None if part else value

    def _set(self, name: str, value: str | None) -> None:
        if value is None or not re.fullmatch(r"[\w,:/+ -]*", value, re.ASCII) or value.isdigit():
            raise NotPlain(f"the value for {name} is not a literal")
        if name == "sql_mode":
            modes = [mode.strip() for mode in value.upper().split(",")]
            for mode in modes:
                if mode not in _MODES and mode not in _REMOVED_MODES:
                    raise BadFile(f"MySQL does not have the SQL mode {mode}. Remove it")
                if mode and mode in _REMOVED_MODES:
                    self.survey.adapt(f"SQL mode {mode} removed")
            value = ",".join(mode for mode in modes if mode in _MODES)
        elif name == "collation_connection":
            value = supported_collation(value, self.survey)
        elif name == "character_set_client" and (value := value.lower()) not in CODECS:
            raise BadFile(f"the character set {value} is not supported. Dump with --default-character-set=utf8mb4")
        changed: dict[str, Any] = {name: value}
        self.session = replace(self.session, **changed)


def without_server_settings(text: Text, survey: FileContents) -> str:
    """Return a SET statement without the variables that are never imported. It is empty if no others remain."""
    kept, scope = [], ""
    for part in Cursor(text.tokens[1:]).split():
        scope = part.accept(*_SCOPES) or scope
        if reason := _skipped(_variable(part, scope)):
            survey.skip(reason)
        else:
            kept.append(text.of(part))
    return f"SET {', '.join(kept)}" if kept else ""


def _skipped(name: str) -> str:
    if name.startswith(("gtid", "GLOBAL gtid")) or name == "sql_log_bin":
        return "GTIDs" if "gtid" in name else "binary logging"
    return f"SET {name}" if name.startswith(_GLOBAL) or name == "sql_require_primary_key" else ""


def _variable(cursor: Cursor, scope: str = "") -> str:
    """Read a variable, and return `@name`, `GLOBAL name`, or the bare name of a session variable."""
    if cursor.accept("@"):
        if not cursor.accept("@"):
            return "@" + cursor.take().value.lower()
        if scope := cursor.accept(*_SCOPES):
            cursor.accept(".")
    name = cursor.take().value.lower()
    return f"{scope} {name}" if scope in _GLOBAL else name
