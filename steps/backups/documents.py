"""Writes and parses the JSON documents of a backup."""

import json
from collections.abc import Mapping
from typing import Any

from steps.core.errors import StepError


class InvalidDump(StepError):
    """A backup file is damaged or does not match the dump format."""


def dumps(document: Mapping[str, Any]) -> bytes:
    """Serialize a JSON document in MySQL Shell's format."""
    return json.dumps(document, indent=4, ensure_ascii=False).encode()


def loads(file: str, content: bytes) -> dict[str, Any]:
    """Parse one JSON file of a backup. Raise `InvalidDump` if it does not contain a JSON object."""
    try:
        document = json.loads(content)
    except (ValueError, RecursionError) as error:
        raise InvalidDump(
            f"{file} is not valid JSON: {error}. The backup is damaged. Restore from a different backup."
        ) from error
    if not isinstance(document, dict):
        raise InvalidDump(f"{file} contains {type(document).__name__} instead of a JSON object. The backup is damaged.")
    return document
