"""Parses the leading fields of a truncated JSON object, to avoid downloading all of a large tiphys.json."""

import json
from typing import Any


def head_of(content: bytes) -> dict[str, Any]:
    """Return the complete leading fields of a JSON object that may be truncated at any point."""
    text, decoder, fields = content.decode(errors="ignore"), json.JSONDecoder(), dict[str, Any]()
    position = _skip_whitespace(text, 0)
    if text[position : position + 1] != "{":
        return {}
    separator = "{"
    try:
        while text[position] == separator:
            key, position = decoder.raw_decode(text, _skip_whitespace(text, position + 1))
            position = _skip_whitespace(text, position)
            if text[position] != ":":
                break
            value, end = decoder.raw_decode(text, _skip_whitespace(text, position + 1))
            position = _skip_whitespace(text, end)
            # Accept a value only if `,` or `}` follows it. A truncated number would otherwise parse as a valid one.
            if text[position] not in ",}":
                break
            fields[str(key)] = value
            separator = ","
    except ValueError, IndexError, RecursionError:
        pass
    return fields


def _skip_whitespace(text: str, position: int) -> int:
    while position < len(text) and text[position] in " \t\r\n":
        position += 1
    return position
