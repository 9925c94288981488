"""The SQL expression that masks a column, for each rule and type.

An expression reads the original from its own column. The server has then converted the value to the column's type and
collation, but has not stored the row yet.
"""

from dataclasses import dataclass

from steps.backups.binlogs.statements.columns import Column
from steps.backups.loading.statements import MASK_KEY
from steps.backups.masking.rules import CLEAR, EMAIL, HASH, SQL, Rule
from steps.clients.mysql.connection import quoted

TEXT, JSON = "text", "json"
DOMAIN = "@example.com"
_HEX_DIGITS = 20
"""Length of a hash if there is room. A billion values then collide with a probability below one in a million."""
_BASE36_DIGITS = 12
_HASHED_CHARACTERS = 4096
"""No index covers more characters of a value, and the weights of a longer one could exceed `max_allowed_packet`."""
_FIRST_DAY = "'1971-01-01'"

_INTEGER_BITS = {1: 8, 2: 16, 9: 24, 3: 32, 8: 64}
_DECIMALS = (4, 5, 246)
_STRINGS = (15, 254)
_BLOB = 252
_TIMES = {
    10: (f"{_FIRST_DAY} + INTERVAL {{}} DAY", 12_000),
    13: ("1971 + {}", 33),
    17: (f"{_FIRST_DAY} + INTERVAL {{}} SECOND", 10**9),
    18: (f"{_FIRST_DAY} + INTERVAL {{}} SECOND", 10**9),
    19: ("SEC_TO_TIME({})", 86_400),
}
"""For each type code, the expression that turns a number into a value, and the number of its values."""
_BIT, _JSON, _ENUM, _SET = 16, 245, 247, 248
_EMPTY = {"number": "0", TEXT: "''", "binary": "''", JSON: "'{}'"}


@dataclass(frozen=True)
class Mask:
    """An expression, and the number of different values that it can give. That number is None if it is unknown."""

    sql: str
    values: int | None = None


def group_of(column: Column) -> str:
    """Return number, time, enum, text, binary, json or other."""
    if column.code in (*_INTEGER_BITS, *_DECIMALS, _BIT):
        return "number"
    if column.code in _TIMES:
        return "time"
    if column.code in (_ENUM, _SET):
        return "enum"
    if column.code in (*_STRINGS, _BLOB):
        return "binary" if column.charset is None else TEXT
    return JSON if column.code == _JSON else "other"


def width_of(column: Column) -> int:
    """Return the number of characters or bytes that a mask can use in a string column."""
    return int(column.details[0]) if column.code in _STRINGS else _HEX_DIGITS + len(DOMAIN)


def mask_of(column: Column, rule: Rule, width: int) -> Mask | None:
    """Return the mask for any rule but `keep`, or None if the rule does not fit the column.

    Args:
        width: The room in this column and in all that foreign keys connect to it.
    """
    name = quoted(column.written_name)
    if rule.kind == SQL:
        return Mask(f"IF({name} IS NULL, NULL, ({rule.expression}\n))")
    if rule.kind == CLEAR:
        return _cleared(column)
    if group_of(column) == TEXT:
        return _hashed_text(name, width, DOMAIN if rule.kind == EMAIL else "")
    return _hashed_value(column, name, width) if rule.kind == HASH else None


def _cleared(column: Column) -> Mask | None:
    if column.nullable:
        return Mask("NULL")  # A unique key accepts NULL any number of times.
    if column.code in _TIMES:
        return Mask(_TIMES[column.code][0].format(0), 1)
    empty = {_ENUM: "1", _SET: "''"}.get(column.code) or _EMPTY.get(group_of(column))
    return Mask(empty, 1) if empty else None


def _digest(value: str) -> str:
    return f"SHA2(CONCAT({MASK_KEY}, {value}), 256)"


def _hashed_text(name: str, width: int, suffix: str) -> Mask | None:
    length = min(width - len(suffix), _HEX_DIGITS)
    if length < 1:
        return None
    # Strings are equal if their weights are. A PAD SPACE collation also ignores the weights of trailing spaces.
    space = f"CONCAT(LEFT({name}, 0), ' ')"
    padding = f"IF({space} = '', WEIGHT_STRING({space}), '')"
    trimmed = f"IF({space} = '', RTRIM({name}), {name})"
    digest = _digest(f"TRIM(TRAILING {padding} FROM WEIGHT_STRING(LEFT({trimmed}, {_HASHED_CHARACTERS})))")
    dense = min(length, _BASE36_DIGITS)
    if 36**dense > 16**length:
        hashed, values = f"LOWER(RIGHT(LPAD(CONV(LEFT({digest}, 16), 16, 36), 13, '0'), {dense}))", 36**dense
    else:
        hashed, values = f"LEFT({digest}, {length})", 16**length
    return Mask(f"IF({name} = '', '', CONCAT({hashed}, '{suffix}'))", values)


def _hashed_value(column: Column, name: str, width: int) -> Mask | None:
    digest = _digest(f"CAST({name}{' + 0' if group_of(column) == 'number' else ''} AS BINARY)")
    if group_of(column) == "binary":
        return Mask(f"LEFT(UNHEX({digest}), {width})", 256**width)
    if column.code == _JSON:
        return Mask(f"JSON_QUOTE(LEFT({digest}, {_HEX_DIGITS}))")
    if column.code in _INTEGER_BITS:
        template, values = "{}", 2 ** (_INTEGER_BITS[column.code] - 2)  # This leaves room for AUTO_INCREMENT.
    elif column.code in _DECIMALS:
        precision, scale = [*map(int, filter(str.isdecimal, column.details)), 6, 0][:2]
        template, values = "{}", 10 ** min(precision - scale, 18 if column.code == _DECIMALS[-1] else 6)
    elif column.code in _TIMES:
        template, values = _TIMES[column.code]
    else:
        return None
    return Mask(template.format(f"(CAST(CONV(LEFT({digest}, 16), 16, 10) AS UNSIGNED) % {values})"), values)
