"""Refuses TIMESTAMP values for which neither the file nor the user has named a time zone."""

import re
from collections import defaultdict

from steps.clients.mysql.tokens import Name
from steps.sql_import.reading.model import BadFile, Session
from steps.sql_import.reading.rows import INSERT_HEAD, column_names
from steps.sql_import.reading.text import Text

_BEFORE_COLUMN = ("(", ",", "ADD", "COLUMN", "MODIFY")
_DATE = re.compile(rb"""['"][12]\d{3}-\d\d?-\d""")
_CONSTANT_DEFAULT = re.compile(r"(?i)\stimestamp(?:\(\d\))?(?: NOT)?(?: NULL)? DEFAULT '[12]\d{3}-")
_NO_ZONE = (
    "the file has TIMESTAMP values, but does not set their time zone. Set time-zone (--time-zone) to the zone in which "
    "they were written, such as +00:00 or Europe/Berlin"
)


class TimestampColumns:
    """The TIMESTAMP columns of a file's tables. A value without a time zone raises BadFile."""

    def __init__(self) -> None:
        self._columns: dict[Name, set[str]] = defaultdict(set)

    def add(self, table: Name, definition: Text) -> None:
        """Record the columns of a CREATE TABLE or ALTER TABLE statement."""
        words = definition.words
        for before, column, data_type in zip(words, definition.tokens[1:], words[2:], strict=False):
            if data_type == "TIMESTAMP" and before in _BEFORE_COLUMN:
                self._columns[table].add(column.value.lower())

    def define(self, table: Name, definition: Text) -> None:
        """Record the columns of a statement of the file, and check their default values."""
        self.add(table, definition)
        if not definition.session.time_zone and _CONSTANT_DEFAULT.search(definition.sql):
            raise BadFile(_NO_ZONE)

    def check_rows(self, table: Name, insert: bytes, session: Session) -> None:
        """Check a statement that may insert rows. Any date in it counts if the statement fills a TIMESTAMP column."""
        columns = self._columns.get(table)
        if session.time_zone or not columns or not (head := INSERT_HEAD.match(insert)):
            return
        filled = column_names(Text.decode(head["columns"], session)) if head["columns"] else columns
        if columns.intersection(filled) and _DATE.search(insert, head.end()):
            raise BadFile(_NO_ZONE)
