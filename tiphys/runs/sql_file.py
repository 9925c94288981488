"""Reads a local SQL file for `tiphys import`, and replaces its `source` commands with the files that they name."""

import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path

from steps.sql_import.reading.decoding import decoded
from steps.sql_import.reading.model import MIB, BadFile
from steps.sql_import.reading.splitting import split
from tiphys.errors import ToolError

_SOURCE = re.compile(rb"\s*(?:source\s|\\\.)\s*(.+?)[\s;]*", re.IGNORECASE)
_SOURCE_LINE = re.compile(rb"\n[ \t]*(?i:source\s|\\\.)")


def sql_text(path: Path, advance: Callable[[int], None], parents: tuple[Path, ...] = ()) -> Iterator[bytes]:
    """Yield the uncompressed text of a file and of the files that it includes.

    Args:
        advance: Called with the number of bytes that were read from `path`. The file is read twice.
        parents: The files that include this one.
    """
    try:
        candidates = _may_include(decoded(_blocks(path, advance)))
        included = {
            each.line: _included(path, each.line, found[1], parents)
            for each in split(decoded(_blocks(path, lambda _size: None)) if candidates else (), whole_file=False)
            if each.client_command and (found := _SOURCE.fullmatch(each.sql))
        }
    except BadFile as error:
        raise ToolError(f"{path}: {error.reason}") from error
    chunks = decoded(_blocks(path, advance))
    if not included:
        yield from chunks
        return
    number, command = 1, b""
    for piece in (piece for chunk in chunks for piece in re.findall(rb"[^\n]*\n|[^\n]+", chunk)):
        if number not in included:
            yield piece
        elif (command := command + piece).endswith(b"\n"):
            yield from _inlined(command, included[number], (*parents, path))
            command = b""
        number += piece.endswith(b"\n")
    if command:
        yield from _inlined(command, included[number], (*parents, path))


def _may_include(chunks: Iterator[bytes]) -> bool:
    """Return whether a line looks like a `source` command. This is much faster than splitting the file."""
    tail, found = b"\n", False
    for chunk in chunks:
        text = tail + chunk
        found = found or bool(_SOURCE_LINE.search(text))
        tail = text[-200:]
    return found


def _inlined(line: bytes, path: Path, parents: tuple[Path, ...]) -> Iterator[bytes]:
    if not _SOURCE.fullmatch(line):
        raise ToolError(f"{parents[-1]}: put the command `source {path.name}` on a line of its own")
    tail = b""
    for chunk in sql_text(path, lambda _size: None, parents):
        tail = chunk.rstrip()[-1:] or tail
        yield chunk
    yield b"\n" if tail == b";" else b"\n\\g\n"  # The end of a file also ends its last statement.


def _included(path: Path, line: int, name: bytes, parents: tuple[Path, ...]) -> Path:
    """Return the file that a `source` command names. Links are resolved, so that no other folder can be read."""
    folder = (*parents, path)[0].parent.resolve()
    other = (folder / os.fsdecode(name)).resolve()
    if folder not in other.parents or not other.is_file():
        raise ToolError(
            f"{path}, line {line}: {os.fsdecode(name)} is not a file in or below {folder}. "
            "Put it there, and write its path relative to that folder"
        )
    if other in map(Path.resolve, (*parents, path)):
        raise ToolError(f"{path}, line {line}: {other.name} includes itself. Remove that line")
    return other


def _blocks(path: Path, advance: Callable[[int], None]) -> Iterator[bytes]:
    with path.open("rb") as file:
        while block := file.read(MIB):
            advance(len(block))
            yield block
