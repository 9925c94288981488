"""Fits a list of labels and values into a terminal."""

import re
import textwrap
from collections.abc import Iterable, Iterator

_LABEL = re.compile(r"  \S.*?  +")
_COMMAND = "tiphys submit "


def fitted(lines: Iterable[str], width: int) -> Iterator[str]:
    """Continue long values in their column, and commands with backslashes. A `width` of 0 disables wrapping."""
    for line in lines:
        if not width or len(line) <= width:
            yield line
            continue
        indent = " " * (label.end() if (label := _LABEL.match(line)) else 2)
        text, command, arguments = line.partition(_COMMAND)
        yield from textwrap.wrap(text, width, subsequent_indent=indent, break_on_hyphens=False)
        if command:
            wrapper = textwrap.TextWrapper(
                width - 2, indent, f"{indent}  ", break_on_hyphens=False, break_long_words=False
            )
            *continued, last = wrapper.wrap(command + arguments)
            yield from (f"{each} \\" for each in continued)
            yield last
