"""Functions and constants of earlier releases that the current code does not use."""

LARGEST_PART = 5 * 1024**3
LOOK_SECONDS = 1.0
SCOPE_SQL = "SELECT variable_scope FROM performance_schema.variables_metadata WHERE variable_name = %s"


def index_of(length: int) -> bytes:
    """Return the content of a dump chunk's `.idx` file, given the chunk's uncompressed length."""
    return length.to_bytes(8, "big")


def part_size(first: int, number: int) -> int:
    """Return the size of upload part `number` (zero-based). Sizes start at `first` and double every 900 parts."""
    return min(first << (number // 900), LARGEST_PART)


def count(number: int, noun: str) -> str:
    """Like `counted_or_no`, but without thousands separators."""
    return f"{number or 'no'} {noun}{'' if number in (0, 1) else 's'}"
