"""Parses the SQL files of a dump into statements, and extracts table properties from CREATE TABLE.

Files must be split on the client, because the server takes one statement at a time and ``DELIMITER`` is a command of
the mysql client.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache

from steps.clients.mysql.connection import QUOTED_NAME, unquoted

CREATE_SCHEMA = re.compile(r"CREATE\s+(?:DATABASE|SCHEMA)\b", re.IGNORECASE)
_SINGLE, _DOUBLE = r"""'[^'\\]*(?:\\.[^'\\]*)*'""", r'''"[^"\\]*(?:\\.[^"\\]*)*"'''
_DOLLARS = r"(?<![\w$])\$(?P<tag>\w*)\$.*?\$(?P=tag)\$"
"""A dollar-quoted string, ``$$ ... $$`` or ``$TAG$ ... $TAG$``, as used for JavaScript. It has no escapes."""
_COMMENT = r"/\*(?![!+]).*?\*/|(?:--(?=\s|\Z)|\#)[^\n]*"


def _skipped(single: str, double: str) -> re.Pattern[str]:
    return re.compile(f"(?P<literal>{single}|{double}|`[^`]*`|{_DOLLARS})|(?P<comment>{_COMMENT})", re.DOTALL)


_SKIPPED = _skipped(_SINGLE, _DOUBLE)
_BY_MODE = {"ANSI_QUOTES": _skipped(_SINGLE, '"[^"]*"'), "NO_BACKSLASH_ESCAPES": _skipped("'[^']*'", '"[^"]*"')}
"""Regular expressions that match literals and comments, by SQL mode.

NO_BACKSLASH_ESCAPES takes precedence if ANSI_QUOTES is also set.
"""
_MODE = re.compile(r"(?:/\*!\d*\s*)?SET\s+(?:SESSION\s+)?sql_mode\s*=\s*(.*)", re.IGNORECASE | re.DOTALL)
_DELIMITER = re.compile(r"[ \t]*DELIMITER[ \t]+(\S+)[^\n]*(?:\n|\Z)", re.IGNORECASE)
_BEGIN = re.compile(r"-- begin ([a-z ]+?) (['`\"].*)")
_END = re.compile(r"-- end ")
_AFTER_PROGRAM = re.compile(r"\s*(?:DELIMITER ;|/\*!\d+ SET |\Z)", re.IGNORECASE)
"""Matches what can follow a stored program in a dump: ``DELIMITER ;``, a SET statement or the end of the file."""


@dataclass(frozen=True)
class Statement:
    """One statement of an SQL file.

    Attributes:
        sql: Statement text without the delimiter.
        kind: Type of the enclosing ``-- begin`` section, such as "event", "user" or "grants", or empty.
        name: Object name from the section's comment, or empty.
    """

    sql: str
    kind: str = ""
    name: str = ""


def statements(text: str) -> Iterator[Statement]:
    """Yield a file's statements in order. Comments between statements are dropped, and those inside are kept.

    The parser tracks SET sql_mode statements, because the SQL mode determines whether a backslash escapes a quote.
    """
    reader = _Reader(text)
    while reader.skip_to_statement():
        sql = reader.read_statement()
        if not sql:
            continue  # A delimiter follows another one.
        yield Statement(sql, reader.kind, reader.name)
        if assignment := _MODE.match(sql):
            reader.literal_or_comment = _mode(assignment.group(1))


class _Reader:
    """A position in an SQL file, with the delimiter, the SQL mode and the section that apply there."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._position = 0
        self._delimiter = ";"
        self.literal_or_comment = _SKIPPED
        self.kind = ""
        self.name = ""

    def skip_to_statement(self) -> bool:
        """Pass whitespace, comments and ``DELIMITER`` commands. Return False at the end of the file."""
        text = self._text
        while self._position < len(text):
            if text[self._position].isspace():
                self._position += 1
            elif command := _at_line_start(text, self._position):
                self._delimiter = command.group(1)
                self._position = command.end()
            elif (token := self.literal_or_comment.match(text, self._position)) and token.lastgroup == "comment":
                self._follow_section(token.group())
                self._position = token.end()
            else:
                return True
        return False

    def read_statement(self) -> str:
        """Return the text up to the next delimiter or the end of the file, and move past that delimiter."""
        text = self._text
        start = end = self._position
        while end < len(text) and not text.startswith(self._delimiter, end):
            # A literal or a comment is passed as a whole, because a delimiter in it does not end the statement.
            token = self.literal_or_comment.match(text, end)
            end = self._token_end(token) if token else _plain_end(text, end, self._delimiter[0])
        self._position = end + len(self._delimiter)
        return text[start:end].strip()

    def _token_end(self, token: re.Match[str]) -> int:
        is_comment_in_program = self._delimiter != ";" and token.lastgroup == "comment"
        if is_comment_in_program and _AFTER_PROGRAM.match(self._text, token.end()):
            # If a routine ends in a line comment, the statement's delimiter is inside the comment. Stop before it.
            return token.start() + len(token.group().removesuffix(self._delimiter))
        return token.end()

    def _follow_section(self, comment: str) -> None:
        if section := _BEGIN.match(comment):
            self.kind, self.name = section.groups()
        elif _END.match(comment):
            self.kind = ""
            self.name = ""


def _mode(value: str) -> re.Pattern[str]:
    """Return the regular expression that matches literals and comments under the given `sql_mode`.

    If the mode is set from a variable, the default mode is assumed.
    """
    return next((pattern for name, pattern in reversed(_BY_MODE.items()) if name in value.upper()), _SKIPPED)


def _at_line_start(text: str, position: int) -> re.Match[str] | None:
    line = text.rfind("\n", 0, position) + 1
    return _DELIMITER.match(text, line) if not text[line:position].strip() else None


def _plain_end(text: str, position: int, delimiter_start: str) -> int:
    """Return the first index after `position` at which a string, a comment or a delimiter may start."""
    match = _plain_text(delimiter_start).match(text, position + 1)
    return match.end() if match else position + 1


@cache
def _plain_text(delimiter_start: str) -> re.Pattern[str]:
    start = re.escape(delimiter_start)
    return re.compile(rf"(?:[^{start}'\"`#/$-]++|(?!{start})`[^`]*+`)++")


@dataclass(frozen=True, slots=True)
class TableShape:
    """The table properties that must be known before its rows are loaded.

    Attributes:
        has_key: Whether the table has a primary key, or a unique key on full NOT NULL columns, as Group Replication
            requires.
        engine: Storage engine, as written in the statement.
    """

    has_key: bool
    engine: str


_COLUMN = re.compile(rf"\s*({QUOTED_NAME})\s+(.*)")
_UNIQUE = re.compile(rf"\s*UNIQUE KEY {QUOTED_NAME} (\(.*)")
_PARTS = re.compile(rf"\(({QUOTED_NAME}(?: DESC)?(?:,{QUOTED_NAME}(?: DESC)?)*)\)")
_NAME = re.compile(QUOTED_NAME)
_ENGINE = re.compile(r"\bENGINE\s*=\s*(\w+)", re.IGNORECASE)


def create_table(text: str) -> str | None:
    """Return the CREATE TABLE statement in a table's SQL file, or None if there is none."""
    matches = (s.sql for s in statements(text) if re.match(r"CREATE\s+TABLE\b", s.sql, re.IGNORECASE))
    return next(matches, None)


def table_shape(sql: str) -> TableShape:
    """Parse a CREATE TABLE statement in ``SHOW CREATE TABLE`` format, with one column or key per line."""
    bare = _strip_literals(sql)
    not_null: set[str] = set()
    unique: list[set[str]] = []
    primary = False
    for line in bare.splitlines()[1:]:
        if column := _COLUMN.match(line):
            definition = column.group(2)
            # Skip virtual columns, because Group Replication cannot use a unique key on them as a primary key.
            if "NOT NULL" in definition and " VIRTUAL" not in definition:
                not_null.add(column.group(1))
            primary = primary or " PRIMARY KEY" in definition
        elif line.lstrip().startswith("PRIMARY KEY"):
            primary = True
        elif (key := _UNIQUE.match(line)) and (full_columns := _PARTS.match(key.group(1))):
            unique.append(set(_NAME.findall(full_columns.group(1))))
    engine = _ENGINE.findall(bare)
    return TableShape(primary or any(columns <= not_null for columns in unique), engine[-1] if engine else "InnoDB")


_ENUM = re.compile(rf"\s*({QUOTED_NAME}) enum\(((?:'(?:[^']|'')*',?)+)\)")
_MEMBER = re.compile(r"'((?:[^']|'')*)'")


def enums_without_empty(sql: str) -> list[str]:
    """Return the ENUM columns in a CREATE TABLE statement that do not list the empty string as a value.

    Such a column can still contain an empty string, which the server stores as the error value for invalid input.
    """
    enums = [column for line in sql.splitlines()[1:] if (column := _ENUM.match(line))]
    without_empty = [column.group(1) for column in enums if "" not in _MEMBER.findall(column.group(2))]
    return [unquoted(name) for name in without_empty]


_GENERATED = re.compile(rf"^\s*({QUOTED_NAME}) .*?\bGENERATED ALWAYS AS \(", re.MULTILINE)
_EXPRESSION = re.compile(r"\bKEY .*[(,]\(|\bCHECK \(|PARTITION BY .*\(.*\(")


def blank_quoted(sql: str) -> str:
    """Replace a statement's literals, quoted names and comments with spaces, keeping its length unchanged."""
    return _SKIPPED.sub(lambda match: " " * len(match.group()), sql)


def _strip_literals(sql: str) -> str:
    """Replace comments and literals with empty literals, so that their content is not mistaken for keywords."""
    return _SKIPPED.sub(lambda match: match.group() if match.group().startswith("`") else "''", sql)


def computed_parts(sql: str) -> frozenset[str]:
    """Return the names of a table's generated columns.

    The set also contains an empty string if the table uses an expression elsewhere: in an index, a check constraint or
    its partitioning.
    """
    columns = frozenset(map(unquoted, _GENERATED.findall(_strip_literals(sql))))
    return columns | {""} if _EXPRESSION.search(blank_quoted(sql)) else columns


def has_auto_increment(text: str) -> bool:
    """Return whether a table's SQL file defines an AUTO_INCREMENT column."""
    lines = _strip_literals(create_table(text) or "").splitlines()[1:]
    return any(_COLUMN.match(line) and " AUTO_INCREMENT" in line for line in lines)
