r"""Finds the paths at which the JSON documents in dump lines may have typed values. ``json_paths.pxd`` has the C types.

Such a value is written as a number, as a string that looks like a date or a time, or as a string that starts with
"base64:". A string from a UTF-16 column is typed too, and has \u00 escapes. Each backslash in a line is doubled.
"""

from array import array
from collections.abc import Collection

import cython

if not cython.compiled:
    from steps.core.buffers import find, is_equal
    from steps.core.byte_map import ByteMap

_MOST_NODES = 5000
_MOST_LEVELS = 128
"""MySQL allows 100."""
_NOT_JSON, _IN_OBJECT = -1, -1
_BINARY = b"base64:"


class PathFinder:
    """Reads the lines of one table. A node is the number of a path that occurs in a document.

    Args:
        positions: The positions of the JSON columns, from 0.
        longest_double: The length above which a number with a decimal point sets `has_long_double`.

    Attributes:
        paths: The position of the column and the path, as it is written in the lines, of each value that may be typed.
    """

    def __init__(self, positions: Collection[int], longest_double: int) -> None:
        self.paths: list[tuple[int, bytes]] = []
        self.has_long_double = False
        self._longest_double = longest_double
        self._nodes = [(position, b"$") for position in positions]
        self._node_count = len(self._nodes)
        roots = {position: node for node, position in enumerate(positions)}
        self._roots = array("q", [roots.get(position, _NOT_JSON) for position in range(max(positions) + 1)])
        self._children = ByteMap()
        self._is_marked = bytearray(_MOST_NODES + 1)
        self._parents = array("q", [0]) * _MOST_LEVELS
        self._indexes = array("q", [0]) * _MOST_LEVELS
        self._text = b""
        self._node = self._column = self._level = 0

    def scan(self, lines: bytes) -> bool:
        """Read complete lines. Return False if they have too many different paths, so that `paths` is incomplete."""
        self._text = lines
        at = 0
        with cython.nogil:
            self._start_field(0)
            while at < len(self._text) and self._node_count < _MOST_NODES:
                at = self._read_token(at)
        return self._node_count < _MOST_NODES

    def _start_field(self, column: int) -> None:
        self._column, self._level = column, 0
        self._node = self._roots[column] if column < len(self._roots) else _NOT_JSON

    def _read_token(self, at: int) -> int:
        byte = self._text[at]
        if byte == ord("\t"):
            self._start_field(self._column + 1)
        elif byte == ord("\n"):
            self._start_field(0)
        elif self._node == _NOT_JSON:
            return find(self._text, ord("\t"), at, find(self._text, ord("\n"), at, len(self._text)))
        elif byte == ord('"'):
            return self._read_string(at)
        elif _starts_number(byte):
            return self._read_number(at)
        else:
            self._follow_structure(byte)
        return at + 1

    def _follow_structure(self, byte: int) -> None:
        if byte == ord("{") or byte == ord("["):
            self._level += 1
            self._parents[self._level] = self._node
            self._indexes[self._level] = _IN_OBJECT
        elif byte == ord("}") or byte == ord("]"):
            self._level -= 1
        if byte == ord("[") or (byte == ord(",") and self._indexes[self._level] != _IN_OBJECT):
            self._indexes[self._level] += 1
            self._enter(0, 0)

    def _read_string(self, start: int) -> int:
        at, has_code = start + 1, False
        while self._text[at] != ord('"') and self._text[at] != ord("\n"):
            if self._text[at] == ord("\\"):
                has_code = has_code or self._text[at + 2] == ord("u")
                at += 3 if self._text[at + 2] == ord("\\") else 2
            at += 1
        if self._text[at + 1] == ord(":"):
            self._enter(start, at + 1)
        elif has_code or self._may_be_typed(start + 1, at - start - 1):
            self._mark()
        return at + 1

    def _may_be_typed(self, at: int, length: int) -> bool:
        has_length_of_time = length == 10 or length == 26 or 15 <= length <= 17
        if has_length_of_time and _starts_number(self._text[at]):
            return True
        return length > 11 and self._text[at + 6] == ord(":") and is_equal(_BINARY, 0, len(_BINARY), self._text, at)

    def _read_number(self, start: int) -> int:
        at, has_point, has_exponent = start, False, False
        while _starts_number(self._text[at]) or self._text[at] == ord(".") or self._text[at] == ord("e"):
            has_point = has_point or self._text[at] == ord(".")
            has_exponent = has_exponent or self._text[at] == ord("e")
            at += 1
        if has_exponent or (has_point and at - start > self._longest_double):
            self.has_long_double = True
        self._mark()
        return at

    def _enter(self, start: int, stop: int) -> None:
        """Move to a member of the innermost object, given the range of its key, or to its current element."""
        tag = (self._indexes[self._level] + 1) * _MOST_NODES + self._parents[self._level]
        self._node = self._children.get(self._text, start, stop, tag)
        if self._node < 0:
            self._add_node(start, stop, tag)

    def _add_node(self, start: int, stop: int, tag: int) -> None:
        key = bytes(self._text[start:stop])
        position, path = self._nodes[self._parents[self._level]]
        self._nodes.append((position, path + (b"." + key if key else b"[%d]" % self._indexes[self._level])))
        self._node = self._node_count
        self._node_count += 1
        self._children.put(key, tag, self._node)

    def _mark(self) -> None:
        if not self._is_marked[self._node]:
            self._is_marked[self._node] = True
            self._add_path()

    def _add_path(self) -> None:
        self.paths.append(self._nodes[self._node])


def _starts_number(byte: int) -> bool:
    return byte == ord("-") or ord("0") <= byte <= ord("9")
