"""Keeps the change to InnoDB from activating a foreign key. Other engines only create the key's index."""

from __future__ import annotations

from steps.clients.mysql.tokens import Cursor, Name
from steps.runbooks.import_sql.reading.model import Survey
from steps.runbooks.import_sql.reading.text import Text

INLINE_REFERENCES_VERSION = 90000
"""The first version in which a column's REFERENCES clause defines a foreign key. Earlier versions ignore it."""
_INDEX_KINDS = ("PRIMARY", "UNIQUE", "KEY", "INDEX", "FOREIGN")


def engine(text: Text, default: str) -> str:
    """Return the engine that a CREATE or ALTER TABLE statement sets, in uppercase. The cursor is after the name."""
    found = default
    for clause in text.cursor.rest().split():
        is_option = clause.peek().word not in ("ADD", "MODIFY", "CHANGE", "DROP", "ALTER", "RENAME", "ORDER")
        while is_option and clause.skip_to("ENGINE"):
            clause.accept("=")
            found = clause.take().value
    return found.upper()


def parents(text: Text, table: Name, server_version: int) -> list[Name]:
    """Return the tables that the foreign keys of a CREATE or ALTER TABLE statement refer to."""
    if "FOREIGN" not in text.words and server_version < INLINE_REFERENCES_VERSION:
        return []
    starts = (at + 1 for at, word in enumerate(text.words) if word == "REFERENCES")
    return [Cursor(text.tokens[at : at + 3], table.schema, text.cursor.fold_case).name() for at in starts]


def replace_with_indexes(create: Text, survey: Survey) -> None:
    """Replace each foreign key of a CREATE TABLE statement with its index, unless another index can serve as that."""
    body = create.cursor.rest().group()
    items: list[str] = []
    for item in body.split():
        reference = item.rest()
        if not reference.skip_to("REFERENCES"):
            items.append(create.of(item))
            continue
        survey.adapt("foreign key removed, because the table's original engine ignores it")
        items.append(create.sql[item.peek().start : reference.peek(-1).start])
        is_column = item.peek().word not in ("CONSTRAINT", "FOREIGN")
        if is_column and survey.options.server_version >= INLINE_REFERENCES_VERSION:
            items.append(f"FOREIGN KEY ({create.sql[item.peek().start : item.peek().end]})")
    indexes = [_Index(Text(sql, create.session)) for sql in items]
    for index in [each for each in indexes if each.is_foreign]:
        if any(other is not index and other.columns[: len(index.columns)] == index.columns for other in indexes):
            indexes.remove(index)
    create.replace(body.tokens[0], body.tokens[-1], ", ".join(index.sql for index in indexes))


class _Index:
    """The index that an item of CREATE TABLE defines. `columns` is empty if there is none."""

    def __init__(self, item: Text) -> None:
        cursor = item.cursor
        symbol = cursor.take() if cursor.accept("CONSTRAINT") and cursor.peek().word not in _INDEX_KINDS else None
        kind = cursor.accept(*_INDEX_KINDS)
        self.is_foreign = kind == "FOREIGN"
        self.sql = item.sql
        self.columns: list[str] = []
        if not kind:
            if cursor.rest().skip_to("KEY", "UNIQUE", "SERIAL"):
                self.columns = [cursor.peek().value.lower()]
            return
        cursor.accept("KEY")
        name = symbol or cursor.peek()
        while cursor and cursor.peek().word != "(":
            cursor.take()
        parts = cursor.group()
        if self.is_foreign:
            self.sql = f"KEY {'' if name.word == '(' else item.sql[name.start : name.end]} ({item.of(parts)})"
        # An index on a prefix of a column cannot serve a foreign key.
        self.columns = [part.peek().value.lower() if part.peek(1).word != "(" else "" for part in parts.split()]
