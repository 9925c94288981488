"""Splits a SQL file into statements, with the rules of the mysql client."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache

from steps.sql_import.reading.model import MAX_DEFINITION_BYTES, MIB, BadFile, FileContents, Options, RawStatement
from steps.sql_import.reading.repetition import zero_or_more
from steps.sql_import.reading.rows import INSERT_HEAD, MAX_ROWS_BYTES, has_only_literals
from steps.sql_import.reading.text import BLOCK_COMMENT, LINE_COMMENT, VERSIONED_COMMENT, Text, quoted_pattern, resolved
from steps.sql_import.reading.variables import Variables

MAX_STATEMENT_BYTES = 24 * MIB
_LOOKAHEAD = 2 * MIB
_COMMENT = re.compile(rb"\s++|%b(?=\n)|%b" % (LINE_COMMENT, BLOCK_COMMENT), re.DOTALL)
_COMMAND = re.compile(
    rb"""(?:delimiter|\\d)[ \t]+(?P<quote>['"`]?)(?P<delimiter>[^\s\\]+)(?P=quote)[^\n]*+(?=\n)"""
    rb"|(?P<ignored>\\[gw-]|(?:warnings|nowarning|notee|nopager)\b|(?:exit|quit|\\q)(?=[;\s]*\Z))"
    rb"|(?:charset|(?-i:\\C))[ \t]+(?P<charset>\w+)"
    rb"|(?:\\|(?:source|system|delimiter|connect|tee|pager|prompt|edit|exit|quit)\b)[^\n]*+(?=\n)",
    re.IGNORECASE,
)
_USE = rb"(?i)(?:use|\\u)[ \t]+(?:`([^`\n]+)`|([^\s`'\";]+?))(?=[ \t\r]*(?:\n|%b))"
_MESSAGE = re.compile(rb"(?:\S*(?:mysqldump|mariadb-dump|mysqlpump)(?:\.exe)?|Warning|Enter password): ")
_LINE_END = re.compile(rb";\r?\n")
_SET = re.compile(rb"(?:/\*!\d*\s*)?SET\b", re.IGNORECASE)
_CHANGES_QUOTING = re.compile(
    rb"(?:sql_mode|character_set_client)`?\s*:?=|\b(?:NAMES|CHARSET)\s+'?\w+'?\s*(?:,|$|COLLATE)", re.IGNORECASE
)
_TRAILERS = [
    (re.compile(header, re.IGNORECASE), re.compile(trailer, re.IGNORECASE), name)
    for header, trailer, name in (
        (rb"-- (MySQL|MariaDB) dump 10\.(1[1-9]|[2-9]\d)", rb"-- Dump completed", "the comment '-- Dump completed'"),
        (rb"-- Dump created by MySQL pump", rb"-- Dump end time", "the comment '-- Dump end time'"),
        (rb"START TRANSACTION|BEGIN$", rb"COMMIT|ROLLBACK", "COMMIT"),
        (
            rb"/\*!40101 SET @OLD_COLLATION_CONNECTION=",
            rb"/\*!40101 SET COLLATION_CONNECTION=@OLD",
            "SET COLLATION_CONNECTION=@OLD_COLLATION_CONNECTION",
        ),
    )
]
"""The comments and statements that tools write at the start and at the end of a dump."""


@cache
def _body(delimiter: bytes, quoting: int) -> re.Pattern[bytes]:
    """Return a pattern that stops at the delimiter, at a backslash, or at a string or comment that is incomplete."""
    plain = rb"[^'\"`/#\\%b-]++" % re.escape(delimiter[:1])
    other = rb"%b|%b|%b|(?!/\*)[^'\"`\\]" % (LINE_COMMENT, BLOCK_COMMENT, VERSIONED_COMMENT)
    other_unless_delimiter = rb"(?!%b)(?:%b)" % (re.escape(delimiter), other)
    return re.compile(zero_or_more(plain, quoted_pattern(quoting), other_unless_delimiter), re.DOTALL)


def split(chunks: Iterable[bytes], whole_file: bool = True, sql_mode: str = Options.sql_mode) -> Iterator[RawStatement]:
    """Yield the statements and the client commands other than DELIMITER.

    Args:
        whole_file: False for a file that includes others or is included. Its trailer may be in another file.

    Raises:
        BadFile: A statement is too large, or the file is cut off.
    """
    splitter = _Splitter(chunks, sql_mode)
    yield from splitter.statements()
    if whole_file and splitter.missing:
        name, line = splitter.missing.popitem()
        raise BadFile(
            f"the file seems to be cut off, because line {line} requires {name} at its end. "
            "Copy or dump it again. If the file is complete, append that line",
            splitter.line - 1,
        )


class _Splitter:
    def __init__(self, chunks: Iterable[bytes], sql_mode: str) -> None:
        self.chunks = iter(chunks)
        self.buffer = b""
        self.at = 0
        self.line = 1
        self.ended = False
        self.delimiter = b";"
        self.variables = Variables(FileContents(Options(sql_mode=sql_mode)))
        self.missing: dict[str, int] = {}
        """The trailers that must still follow, each with the line of its header."""
        self.scan_until = 0
        """The offset up to which `_literal_insert` has already searched in vain."""

    def statements(self) -> Iterator[RawStatement]:
        while True:
            if not self.ended and len(self.buffer) - self.at < _LOOKAHEAD:
                self._read()
            if self.at == len(self.buffer):
                break
            if comment := _COMMENT.match(self.buffer, self.at):
                self._check_line_end(comment[0] if comment[0].startswith((b"#", b"--")) else b"")
                self._track(self._take(comment.end()))
            elif (statement := self._literal_insert() or self._command() or self._statement()).sql:
                yield statement

    def _read(self) -> None:
        """Double the unread part of the buffer, so that a large statement is scanned only a few times."""
        pieces = [self.buffer[self.at :]]
        size = len(pieces[0])
        wanted = min(2 * max(size, _LOOKAHEAD), MAX_STATEMENT_BYTES + MIB)
        while size < wanted and not self.ended:
            chunk = next(self.chunks, None)
            self.ended = chunk is None
            pieces.append(b"\n" if chunk is None else chunk)
            size += len(pieces[-1])
        self.buffer = b"".join(pieces)
        self.at = self.scan_until = 0

    def _take(self, end: int, skipped: int = 0) -> bytes:
        text = self.buffer[self.at : end]
        self.at = end + skipped
        self.line += text.count(b"\n")
        return text.replace(b"\r\n", b"\n") if b"\r" in text else text

    def _literal_insert(self) -> RawStatement | None:
        """Read an INSERT as dump tools write it. This is several times as fast as `_statement`."""
        if self.delimiter != b";" or self.variables.session.quoting or self.at < self.scan_until:
            return None
        if not (head := INSERT_HEAD.match(self.buffer, self.at)):
            return None
        end = _LINE_END.search(self.buffer, head.end(), self.at + MAX_ROWS_BYTES)
        if end and has_only_literals(self.buffer[head.end() : end.start()]):
            return RawStatement(self.line, self._take(end.start(), 1), literal_rows=True)
        self.scan_until = end.start() if end else self.at + MAX_ROWS_BYTES
        return None

    def _command(self) -> RawStatement | None:
        if _MESSAGE.match(self.buffer, self.at):
            raise BadFile("this is a message of the dump tool. Delete it, or dump again if it is an error", self.line)
        if use := re.compile(_USE % re.escape(self.delimiter)).match(self.buffer, self.at):
            self._take(use.end())
            return RawStatement(self.line, b"USE `%b`" % (use[1] or use[2]))
        if not (found := _COMMAND.match(self.buffer, self.at)):
            return None
        self._check_line_end(found[0])
        text = self._take(found.end()).rstrip()
        self.delimiter = found["delimiter"] or self.delimiter
        if found["charset"]:
            return RawStatement(self.line, b"SET NAMES " + found["charset"])
        return RawStatement(self.line, b"" if found["delimiter"] or found["ignored"] else text, client_command=True)

    def _statement(self) -> RawStatement:
        """Read a statement. If the buffer ends first, read more and return an empty statement."""
        found = _body(self.delimiter, self.variables.session.quoting).match(self.buffer, self.at)
        end = found.end() if found else self.at
        delimited = self.buffer.startswith(self.delimiter, end)
        is_last = self.ended and end == len(self.buffer) and not self.missing.keys() - {"COMMIT"}
        complete = delimited or is_last or self.buffer.startswith((b"\\g", b"\\G"), end)
        if (end if complete else len(self.buffer)) - self.at > MAX_STATEMENT_BYTES:
            raise BadFile(
                f"the statement is larger than {MAX_STATEMENT_BYTES // MIB} MiB, or a quote is not closed. "
                "Dump the data again with fewer rows in each INSERT. If a single row is that large, copy the data "
                "from its server with migrate-in",
                self.line,
            )
        if complete:
            statement = RawStatement(self.line, self._take(end, len(self.delimiter) if delimited else 0))
            self._track(statement.sql)
            if len(statement.sql) > _LOOKAHEAD:
                self._read()  # This frees the large buffer.
            if _SET.match(statement.sql):
                self._follow_set(statement)
            return statement
        if self.buffer.startswith(b"\\", end) and (line_end := self.buffer.find(b"\n", end)) >= 0:
            self._take(end)
            return RawStatement(self.line, self._take(line_end).rstrip(), client_command=True)
        if self.ended:
            raise BadFile(
                "the file ends inside this statement. Copy or dump it again. "
                f"If the file is complete, end the statement with {self.delimiter.decode(errors='replace')}",
                self.line,
            )
        self._read()
        return RawStatement(self.line, b"")

    def _follow_set(self, statement: RawStatement) -> None:
        """Apply the settings that decide where the following statements end."""
        if len(statement.sql) <= MAX_DEFINITION_BYTES:
            with suppress(BadFile):  # The survey reports it.
                session = self.variables.session
                sql = resolved(statement.sql, session.quoting, Options.server_version)
                self.variables.follow(Text.decode(sql, session))
        elif _CHANGES_QUOTING.search(statement.sql):
            raise BadFile(
                "a SET statement of more than 1 MiB cannot change the SQL mode or the character set. "
                "Move that to a statement of its own",
                statement.line,
            )

    def _check_line_end(self, line: bytes) -> None:
        """Refuse a comment or command that would hide the statements after a carriage return."""
        if b"\r" in line.rstrip():
            raise BadFile("a line ends with CR instead of LF or CRLF. Convert the file's line ends", self.line)

    def _track(self, text: bytes) -> None:
        for header, trailer, name in () if text.isspace() else _TRAILERS:
            if header.match(text):
                self.missing[name] = self.line
            elif trailer.match(text):
                self.missing.pop(name, None)
