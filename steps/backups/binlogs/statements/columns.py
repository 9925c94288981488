"""Parses the parts of a column definition that determine how a value is stored in a row event."""

import re
from dataclasses import dataclass, field

from steps.clients.mysql.tokens import Cursor

_TEXTS = ("TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT", "LONG")
_GEOMETRIES = ("GEOMETRY", "POINT", "LINESTRING", "POLYGON", "GEOMETRYCOLLECTION", "GEOMCOLLECTION")
_TYPES = {
    1: ("TINYINT", "INT1", "BOOL", "BOOLEAN"),
    2: ("SMALLINT", "INT2"),
    3: ("INT", "INTEGER", "INT4"),
    4: ("FLOAT", "FLOAT4"),
    5: ("DOUBLE", "REAL", "FLOAT8"),
    8: ("BIGINT", "INT8", "SERIAL"),
    9: ("MEDIUMINT", "MIDDLEINT", "INT3"),
    10: ("DATE",),
    13: ("YEAR",),
    15: ("VARCHAR", "VARCHARACTER", "NVARCHAR", "VARBINARY"),
    16: ("BIT",),
    17: ("TIMESTAMP",),
    18: ("DATETIME",),
    19: ("TIME",),
    242: ("VECTOR",),
    245: ("JSON",),
    246: ("DECIMAL", "DEC", "NUMERIC", "FIXED"),
    247: ("ENUM",),
    248: ("SET",),
    252: (*_TEXTS, "TINYBLOB", "BLOB", "MEDIUMBLOB", "LONGBLOB"),
    254: ("CHAR", "CHARACTER", "NCHAR", "BINARY"),
    255: (*_GEOMETRIES, "MULTIPOINT", "MULTILINESTRING", "MULTIPOLYGON"),
}
"""The SQL type names that correspond to each type code of a table map event."""
_CODES = {word: code for code, words in _TYPES.items() for word in words}
_WIDTH_IS_COSMETIC = frozenset({1, 2, 3, 8, 9, 13})
_WITH_CHARSET = frozenset({*_TEXTS, "VARCHAR", "VARCHARACTER", "CHAR", "CHARACTER"})
_CURRENT_TIME = ("CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP")
_MAX_FLOAT_PRECISION = 24
_ESCAPES = {"0": "\0", "b": "\b", "n": "\n", "r": "\r", "t": "\t", "Z": "\x1a", "%": "\\%", "_": "\\_"}


@dataclass(frozen=True, slots=True)
class Column:
    """A column of a table.

    Attributes:
        id: Identifies the column within its table, across renames and type changes.
        name: The name in lowercase.
        code: The type code in a table map event, or 0 for an unknown type.
        details: Length, ENUM or SET values, signedness and generation expression.
        charset: The character set. None for non-text types, and empty if the table's default applies but is unknown.
        constant_default: Whether the column has a default that is not an expression or the current time.
        computed_default: Whether the default is an expression or the current time.
        on_update: Whether the column has ON UPDATE CURRENT_TIMESTAMP.
        written_name: The name in its original case.
        labels: The values of an ENUM or SET, or empty if they are not plain string literals.
        stored: Whether it is a STORED generated column.
    """

    id: str
    name: str
    code: int
    details: tuple[str, ...] = ()
    charset: str | None = None
    nullable: bool = True
    constant_default: bool = False
    computed_default: bool = False
    generated: bool = False
    auto_increment: bool = False
    on_update: bool = False
    written_name: str = field(default="", compare=False)
    labels: tuple[str, ...] = field(default=(), compare=False)
    stored: bool = field(default=False, compare=False)

    @property
    def storage(self) -> tuple[object, ...]:
        """The attributes that determine how the column's values are stored, for comparison with another column."""
        return self.code, self.details, self.charset, self.nullable

    @property
    def can_be_omitted(self) -> bool:
        """Whether omitting the column from a row event has the same effect as omitting it from an INSERT."""
        has_value = self.nullable or self.constant_default
        return has_value and not (self.computed_default or self.generated or self.auto_increment)


def read_column(cursor: Cursor, column_id: str, table_charset: str) -> Column:
    """Read a column's name and definition."""
    name = cursor.take().value
    national = bool(cursor.accept("NATIONAL"))
    word = cursor.take().word
    if word in ("CHAR", "CHARACTER", "NCHAR") and cursor.accept("VARYING", "VARCHAR"):
        word = "VARCHAR"
    arguments = cursor.group()
    code, details = _CODES.get(word, 0), [token.value for token in arguments.tokens]
    if word == "FLOAT" and len(details) == 1 and int(details[0]) > _MAX_FLOAT_PRECISION:
        code = _CODES["DOUBLE"]
    if code in _WIDTH_IS_COSMETIC:
        details = []
    elif word in _TYPES[_CODES["BLOB"]] or word in ("BINARY", "VARBINARY", "NCHAR", "NVARCHAR"):
        details.append(word)
    words = attribute_words(cursor)
    expression = cursor.rest()
    if generated := bool(expression.skip_to("AS")):
        details += [token.value.lower() for token in expression.group().tokens]
    if word == "SERIAL" or "UNSIGNED" in words or "ZEROFILL" in words:
        details.append("UNSIGNED")
    pairs = set(zip(words, words[1:], strict=False))
    serial = word == "SERIAL" or ("SERIAL", "DEFAULT") in pairs
    computed = any(("DEFAULT", value) in pairs for value in ("(", *_CURRENT_TIME))
    charset = "utf8mb3" if national else read_charset(cursor.rest()) or table_charset
    return Column(
        id=column_id,
        name=name.lower(),
        code=code,
        details=tuple(details),
        charset=charset if word in _WITH_CHARSET else None,
        nullable=not serial and ("NOT", "NULL") not in pairs,
        constant_default="DEFAULT" in words and not computed and ("DEFAULT", "NULL") not in pairs,
        computed_default=computed,
        generated=generated,
        auto_increment=serial or "AUTO_INCREMENT" in words,
        on_update=any(("UPDATE", value) in pairs for value in _CURRENT_TIME),
        written_name=name,
        labels=_labels(arguments) if word in ("ENUM", "SET") else (),
        stored=generated and "STORED" in words,
    )


def _labels(arguments: Cursor) -> tuple[str, ...]:
    labels = []
    for part in arguments.split():
        if len(part.tokens) != 1 or (token := part.take()).word:
            return ()
        text = token.value
        if token.escapes:
            text = re.sub(r"\\(.)", lambda match: _ESCAPES.get(match[1], match[1]), text, flags=re.DOTALL)
        labels.append(text.rstrip(" "))
    return tuple(labels)


def attribute_words(cursor: Cursor) -> list[str]:
    """Return the remaining words of a column definition, excluding parenthesized groups and the AFTER clause."""
    rest, words = cursor.rest(), []
    while rest and rest.peek().word not in ("AFTER", "PARTITION"):
        words.append(rest.peek().word)
        rest.skip()
    return words


def read_charset(cursor: Cursor) -> str:
    """Return the character set of a CHARACTER SET or COLLATE clause, or an empty string if there is none."""
    if cursor.skip_to("CHARSET", "CHARACTER", "COLLATE"):
        cursor.accept("SET")
        cursor.accept("=")
    name = cursor.take().value.lower().partition("_")[0]
    return {"utf8": "utf8mb3", "default": ""}.get(name, name)
