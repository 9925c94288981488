"""Wraps the messages of runs, and keeps the commands in them on one line, so that they can be pasted."""

import re
import textwrap

from steps.core.text import WIDTH

_QUOTED_COMMAND = re.compile(r"`(tiphys|kubectl|helm|argo) [^`]*`")
_COMMAND_LINE = re.compile(r"\s*(tiphys|kubectl|helm|argo|mysql|-p) .*|.*\\")
_SPACE = "\0"


def fitted(text: str, prefix: str = "", indent: int = 2) -> list[str]:
    """Return the lines of `text`, with the long ones wrapped. The first line starts with `prefix`."""
    lines = []
    for line in (prefix + text).splitlines():
        if len(line) <= WIDTH or _COMMAND_LINE.fullmatch(line):
            lines.append(line)
            continue
        joined = _QUOTED_COMMAND.sub(lambda command: command[0].replace(" ", _SPACE), line)
        margin = " " * (len(line) - len(line.lstrip()) + indent)
        parts = textwrap.wrap(joined, WIDTH, subsequent_indent=margin, break_long_words=False, break_on_hyphens=False)
        lines += [part.replace(_SPACE, " ") for part in parts]
    return lines
