"""Keeps the control characters in names, logs and outputs from reaching a terminal, which would act on them."""

import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import Any, TextIO

_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


def escape_controls(text: str) -> str:
    """Escape control characters and changes of direction, but not tabs and line feeds. JSON keeps its meaning."""
    return _CONTROL.sub(lambda found: f"\\u{ord(found[0]):04x}", text)


class EscapingStream:
    """A text stream that applies `escape_controls` to what is written."""

    def __init__(self, stream: TextIO) -> None:
        self.stream = stream

    def write(self, text: str) -> int:
        self.stream.write(escape_controls(text))
        return len(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.stream, name)


def unescaped(stream: TextIO | EscapingStream) -> TextIO:
    """Return the underlying stream, for our own colors and progress bars."""
    return stream.stream if isinstance(stream, EscapingStream) else stream


@contextmanager
def standard_streams(convert: Callable[[TextIO], Any]) -> Iterator[None]:
    """Apply `EscapingStream` or `unescaped` to stdout and stderr. A stream that was closed at the start is None."""
    with redirect_stdout(sys.stdout and convert(sys.stdout)), redirect_stderr(sys.stderr and convert(sys.stderr)):
        yield
