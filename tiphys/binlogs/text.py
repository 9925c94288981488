"""Formats text from a database for display in a terminal."""

import re
import textwrap

from rich.cells import chop_cells

from steps.core.text import WIDTH


def wrap(text: str, first: str = "", rest: str | None = None) -> list[str]:
    """Return indented lines with control characters escaped. Words are not split, so that a GTID can be copied."""
    spaced = re.sub(r"[ \t\r\n]+", " ", text)
    return textwrap.wrap(
        printable(spaced),
        WIDTH,
        initial_indent=first,
        subsequent_indent=" " * len(first) if rest is None else rest,
        break_long_words=False,
        break_on_hyphens=False,
    )


def printable(text: str) -> str:
    """Replace control characters with escape sequences."""
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)


def quoted_lines(sql: str) -> list[str]:
    """Wrap a statement into lines that are prefixed with `|`. Words that are too long for a line are split."""
    bar = "    | "
    lines = (line.removeprefix(bar) for line in wrap(sql, bar, bar))
    return [bar + part for line in lines for part in chop_cells(line, WIDTH - len(bar))]
