"""Builds regular expressions that repeat a group without backtracking, so that a long statement needs little memory."""


def zero_or_more(*alternatives: bytes) -> bytes:
    return b"(?:%b)*+" % b"|".join(alternatives)


def one_or_more(*alternatives: bytes) -> bytes:
    return b"(?:%b)++" % b"|".join(alternatives)
