"""Formatting of counts, lists and paragraphs in messages."""

import textwrap
from collections.abc import Iterable, Sequence

MAX_NAMES = 20
DRY_RUN = "Dry run, nothing was changed."
"""The first sentence of every dry run's plan."""
WIDTH = 80
"""Maximum width of a plan or summary, in columns."""
DRY_RUN_REFUSED = f"{DRY_RUN} It would be refused:"


def counted(number: int, noun: str) -> str:
    """Format a count with its noun, such as "0 rows", "1 row" or "1,200 rows"."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def counted_or_no(number: int, noun: str) -> str:
    """Like `counted`, but format 0 as in "no row"."""
    return counted(number, noun) if number else f"no {noun}"


def join_names(names: Sequence[str], most: int = MAX_NAMES) -> str:
    """Join names with commas for a message, showing at most `most` of them, as in "a, b and 3 more"."""
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")


def format_duration(seconds: float) -> str:
    """Format a duration, for example as ``30 ms``, ``4.2 s``, ``3 min 20 s``, ``5 h 12 min`` or ``2 d 3 h``."""
    if seconds < 0.1:
        return f"{seconds * 1000:.0f} ms"
    if seconds < 10:
        return f"{seconds:.1f} s"
    whole = round(seconds)
    if whole < 120:
        return f"{whole} s"
    for size, unit, smaller, part in ((86400, "d", 3600, "h"), (3600, "h", 60, "min"), (60, "min", 1, "s")):
        if whole >= 2 * size or (unit == "min" and whole >= size):
            rest = whole % size // smaller
            return f"{whole // size} {unit}" + (f" {rest} {part}" if rest else "")
    return f"{whole} s"


def format_bytes(size: int) -> str:
    """Format a size in decimal units, for example as ``1.5 MB``."""
    value, unit = float(size), "bytes"
    for larger in ("kB", "MB", "GB", "TB"):
        if value < 1000:
            break
        value, unit = value / 1000, larger
    return f"{size} bytes" if unit == "bytes" else f"{value:.1f} {unit}"


def capitalized(clause: str) -> str:
    """Capitalize the first word, unless it may be a name, such as `demo-0`."""
    is_word = clause.partition(" ")[0].isalpha() and not clause.startswith(("kubectl", "tiphys", "mysqld"))
    return f"{clause[:1].upper()}{clause[1:]}" if is_word else clause


def sentence(clause: str) -> str:
    return f"{capitalized(clause).rstrip('.')}."


def wrapped(text: str, prefix: str = "", *, indent: int = 2, width: int = WIDTH) -> list[str]:
    """Wrap text for a terminal, with `prefix` on the first line and `indent` spaces on the others."""
    return textwrap.wrap(text, width, initial_indent=prefix, subsequent_indent=" " * indent, break_on_hyphens=False)


def numbered(items: Iterable[str], width: int = WIDTH) -> list[str]:
    """Format items as a numbered list, wrapped for a terminal."""
    lines: list[str] = []
    for number, item in enumerate(filter(None, items), start=1):
        lines += wrapped(item, f"{number:>3}. ", indent=5, width=width)
    return lines
