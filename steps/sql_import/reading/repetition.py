"""Builds regular expressions that repeat a group without backtracking, so that a long statement needs little memory."""


def zero_or_more(*alternatives: bytes) -> bytes:
    return _group(alternatives) + b"*+"


def one_or_more(*alternatives: bytes) -> bytes:
    return _group(alternatives) + b"++"


def _group(alternatives: tuple[bytes, ...]) -> bytes:
    # If an iteration of a possessive repetition fails, Python 3.11.2 keeps the text that it has already consumed.
    # A last alternative that never matches returns to the start of that iteration.
    return rb"(?:%b|(?!))" % b"|".join(alternatives)
