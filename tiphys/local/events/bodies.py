"""Size-limited reading and strict parsing of webhook request bodies."""

import json
import math
from http import HTTPStatus
from typing import Any

from aiohttp import StreamReader

DEPTH = 16
"""Maximum nesting depth of objects and lists in a request body. The bodies that Tiphys expects are flat."""


class InvalidBody(Exception):
    """A request body was rejected. The exception carries the HTTP status and a message for the caller."""

    def __init__(self, status: int, message: str):
        super().__init__(message)
        self.status = status


async def read(stream: StreamReader, limit: int, content_length: int | None) -> bytes:
    """Read a request body, and raise InvalidBody (413) as soon as it exceeds `limit` bytes.

    `content_length` is None if the request has no Content-Length header.
    """
    if content_length is None or content_length <= limit:
        body = bytearray()
        async for chunk in stream.iter_chunked(64 * 1024):
            body += chunk
            if len(body) > limit:
                break
        else:
            return bytes(body)
    raise InvalidBody(
        HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
        f"the body is larger than {limit} bytes; send only the runbook's parameters or fewer alerts",
    )


def parse(body: bytes) -> dict[str, Any]:
    """Parse a request body as a JSON object.

    Raises:
        InvalidBody: 400 if the body is not a JSON object, is nested too deeply, or contains a duplicate key, NaN or
            invalid Unicode.
    """
    example = 'expected a JSON object such as {"cluster": "demo"}'
    if not body.strip():
        raise InvalidBody(HTTPStatus.BAD_REQUEST, f"the body is empty; {example}")
    try:
        value = json.loads(body.decode(), object_pairs_hook=_pairs, parse_constant=_constant, parse_float=_float)
        json.dumps(value, ensure_ascii=False).encode()
        depth = _depth(value)
    except RecursionError:
        depth = DEPTH + 1
    except UnicodeError as error:
        raise InvalidBody(HTTPStatus.BAD_REQUEST, "the body is not valid UTF-8; send JSON encoded as UTF-8") from error
    except json.JSONDecodeError as error:
        raise InvalidBody(
            HTTPStatus.BAD_REQUEST,
            f"the body is not valid JSON: {error.msg} at line {error.lineno} column {error.colno}; {example}",
        ) from error
    except (ValueError, OverflowError) as error:
        raise InvalidBody(HTTPStatus.BAD_REQUEST, f"the body is invalid: {error}") from error
    if depth > DEPTH:
        raise InvalidBody(HTTPStatus.BAD_REQUEST, f"the body is nested more than {DEPTH} levels deep; {example}")
    if not isinstance(value, dict):
        type_names = {list: "a list", str: "a string", bool: "a boolean", type(None): "null"}
        type_name = type_names.get(type(value), "a number")
        raise InvalidBody(HTTPStatus.BAD_REQUEST, f"the body is {type_name}; {example}")
    return value


def _pairs(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    obj = dict(pairs)
    if len(obj) < len(pairs):
        names = [name for name, _ in pairs]
        duplicate = next(name for name in names if names.count(name) > 1)
        raise ValueError(f"duplicate key {duplicate[:60]!r}; specify each parameter only once")
    return obj


def _constant(name: str) -> Any:
    raise ValueError(f"{name} is not valid JSON; send a finite number")


def _float(text: str) -> float:
    number = float(text)
    if not math.isfinite(number):
        raise ValueError(f"the number {text[:30]} is too large")
    return number


def _depth(value: Any) -> int:
    if isinstance(value, dict):
        return 1 + max(map(_depth, value.values()), default=0)
    if isinstance(value, list):
        return 1 + max(map(_depth, value), default=0)
    if isinstance(value, int):
        float(value)  # Raise OverflowError if the number is too large for Lua and Argo, which use only floats.
    return 0
