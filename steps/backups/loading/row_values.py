"""Removes row values from MySQL's error messages, so that the messages can be logged."""

import re

_QUOTED_VALUE = re.compile(r"\b(?:entry|record|string:?|value:?) '")
_NUMBER = re.compile(r"\b(?:partition for value|Longitude|Latitude) (?=-?\d)")
_PLACE = re.compile(r"[^;]*'( for (?:column|key) '[^';]*'(?: at row \d+)?)")
_NAMES_ONLY = frozenset({1048, 1054, 1064, 1263, 1264, 1265, 1305, 1406, 1582, 3819})
"""Errors whose messages have only the names of columns, functions or constraints, or a part of the statement."""


def message_without_values(code: int, message: str) -> str:
    """Return a message only if its kind never quotes a value. This is stricter than `without_row_values`."""
    return message if code in _NAMES_ONLY else "the message is withheld, because it may quote an original value"


def without_row_values(message: str) -> str:
    """Cut a message at its first row value. The name of the column or key is kept if it follows the value.

    MySQL does not escape quotes in values, so the end of a value cannot be found reliably. Any further errors in
    `message` are therefore dropped too.
    """
    if value := _QUOTED_VALUE.search(message):
        place = _PLACE.match(message, value.end())
        message = f"{message[: value.end()]}...'{place[1] if place else ''}"
    if number := _NUMBER.search(message):
        message = f"{message[: number.end()]}..."
    return message
