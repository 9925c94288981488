"""Reads a local SQL file for `tiphys import`, and replaces its `source` commands with the files that they name."""

import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path

from steps.sql_import.reading.decoding import decoded
from steps.sql_import.reading.model import MIB, BadFile
from steps.sql_import.reading.splitting import split
from tiphys.errors import ToolError

MAX_SOURCE_LEVELS = 16
MAX_SOURCE_COMMANDS = 50_000
"""A file counts as often as it is included."""

_SOURCE = re.compile(rb"\s*(?:source\s|\\\.)\s*(.+?)[\s;]*", re.IGNORECASE)
_SOURCE_LINE = re.compile(rb"\n[ \t]*(?i:source\s|\\\.)")


def sql_text(path: Path, advance: Callable[[int], None]) -> Iterator[bytes]:
    """Yield the uncompressed text of a file and of the files that it includes.

    Args:
        advance: Called with the number of bytes that were read from `path`. The file is read twice.
    """
    includes = _Includes(path.parent.resolve())
    includes.read(path, advance)
    yield from _expanded(path, includes, advance)


class _Includes:
    """The `source` commands of a file and of all that it includes. Each file is searched once."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.by_line: dict[Path, dict[int, Path]] = {}
        self._totals: dict[Path, int] = {}
        self._levels: dict[Path, int] = {}

    def read(self, path: Path, advance: Callable[[int], None], parents: tuple[Path, ...] = ()) -> None:
        """Find the commands in `path`, which `parents` include."""
        chain = (*parents, path.resolve())
        included = {line: self._find(path, line, name, chain) for line, name in _commands(path, advance)}
        # A file that was searched earlier, through a shorter chain, adds its own levels to this one.
        below = max((self._levels.get(other, 0) for other in included.values()), default=0)
        if included and len(chain) + below > MAX_SOURCE_LEVELS:
            raise ToolError(f"{path}: source commands are nested more than {MAX_SOURCE_LEVELS} deep. Join the files")
        for other in included.values():
            if other not in self.by_line:
                self.read(other, _ignore, chain)
        self.by_line[path] = included
        self._levels[path] = max((1 + self._levels[other] for other in included.values()), default=0)
        self._totals[path] = sum(1 + self._totals[other] for other in included.values())
        if self._totals[path] > MAX_SOURCE_COMMANDS:
            raise ToolError(f"{path} leads to more than {MAX_SOURCE_COMMANDS:,} source commands. Join the files")

    def _find(self, path: Path, line: int, name: bytes, chain: tuple[Path, ...]) -> Path:
        """Return the file that a `source` command names. Links are resolved, so that no other folder can be read."""
        other = (self._folder / os.fsdecode(name)).resolve()
        if self._folder not in other.parents or not other.is_file():
            raise ToolError(
                f"{path}, line {line}: {os.fsdecode(name)} is not a file in or below {self._folder}. "
                "Put it there, and write its path relative to that folder"
            )
        if other in chain:
            raise ToolError(f"{path}, line {line}: {other.name} includes itself. Remove that line")
        return other


def _commands(path: Path, advance: Callable[[int], None]) -> list[tuple[int, bytes]]:
    """Return the line and the file name of each `source` command."""
    try:
        if not _may_include(decoded(_blocks(path, advance))):
            return []
        statements = split(decoded(_blocks(path, _ignore)), whole_file=False)
        commands = (each for each in statements if each.client_command)
        return [(each.line, found[1]) for each in commands if (found := _SOURCE.fullmatch(each.sql))]
    except BadFile as error:
        raise ToolError(f"{path}: {error.reason}") from error


def _expanded(path: Path, includes: _Includes, advance: Callable[[int], None]) -> Iterator[bytes]:
    included = includes.by_line[path]
    chunks = decoded(_blocks(path, advance))
    if not included:
        yield from chunks
        return
    number, command = 1, b""
    for piece in (piece for chunk in chunks for piece in re.findall(rb"[^\n]*\n|[^\n]+", chunk)):
        if number not in included:
            yield piece
        elif (command := command + piece).endswith(b"\n"):
            yield from _inlined(path, command, included[number], includes)
            command = b""
        number += piece.endswith(b"\n")
    if command:
        yield from _inlined(path, command, included[number], includes)


def _may_include(chunks: Iterator[bytes]) -> bool:
    """Return whether a line looks like a `source` command. This is much faster than splitting the file."""
    tail, found = b"\n", False
    for chunk in chunks:
        text = tail + chunk
        found = found or bool(_SOURCE_LINE.search(text))
        tail = text[-200:]
    return found


def _inlined(parent: Path, line: bytes, path: Path, includes: _Includes) -> Iterator[bytes]:
    if not _SOURCE.fullmatch(line):
        raise ToolError(f"{parent}: put the command `source {path.name}` on a line of its own")
    tail = b""
    for chunk in _expanded(path, includes, _ignore):
        tail = chunk.rstrip()[-1:] or tail
        yield chunk
    yield b"\n" if tail == b";" else b"\n\\g\n"  # The end of a file also ends its last statement.


def _ignore(_size: int) -> None:
    """The progress bar counts only the outermost file."""


def _blocks(path: Path, advance: Callable[[int], None]) -> Iterator[bytes]:
    with path.open("rb") as file:
        while block := file.read(MIB):
            advance(len(block))
            yield block
