"""Converts the packets of a text result set to lines in LOAD DATA format. ``row_parser.pxd`` has the C types.

Input can end anywhere, and a row of 16 MiB or more has several packets. The parser therefore keeps its place in the
row, and converts a field in as many parts as it arrives in.
"""

import string
from collections.abc import Sequence

import cython

if not cython.compiled:
    from steps.core.buffers import copy, find, write_uint32

ESCAPED, PLAIN, BASE64 = 0, 1, 2
"""Column encodings: escaped text, text that needs no escaping (numbers and times), and Base64."""

_ESCAPED, _BASE64 = ESCAPED, BASE64  # Other modules cannot see a C variable.
_HEADER_BYTES, _FULL_PACKET = 4, 0xFFFFFF
_NULL, _EOF, _ERROR = 251, 254, 255
_LONGEST_EOF_PACKET = 8
"""A row can start like an EOF packet, but then has a field length of eight bytes."""
_KEPT_OF_LAST_PACKET = 1024
_LINE_DIGITS = 76
_DIGITS = f"{string.ascii_uppercase}{string.ascii_lowercase}{string.digits}+/".encode()
_DIGIT_PAIRS = [first | second << 8 for first in _DIGITS for second in _DIGITS]


class InvalidRows(Exception):
    """The input is not a sequence of row packets."""


class RowParser:
    """Converts one result set, from the start of `source` to the end of what is in `lines`.

    Attributes:
        length: The number of bytes in `lines`. The caller resets it and `rows` when it has taken them.
        rows: The number of rows that end in `lines`.
        has_ended: Whether the EOF or error packet is complete.
    """

    def __init__(self, kinds: Sequence[int], source: bytearray, lines: bytearray) -> None:
        self.length = self.rows = 0
        self.has_ended = False
        self._source, self._lines = source, lines
        self._kinds = bytes(kinds)
        self._column = len(kinds)  # It has this value between rows.
        self._sequence = -1  # The number of the next packet, once it is known.
        self._packet_left = self._field_left = 0
        self._is_full_packet = self._is_last_packet = False
        self._prefix_left = self._prefix_shift = 0  # The state within a field's length.
        self._line_digits = 0
        self._pending = self._pending_count = 0  # The bytes that do not yet make a Base64 group.
        self._last_packet, self._last_length = bytearray(_KEPT_OF_LAST_PACKET), 0

    @property
    def last_packet(self) -> bytes:
        """The start of the EOF or error packet."""
        return bytes(self._last_packet)[: self._last_length]

    def parse(self, stop: int) -> int:
        """Convert `source` up to `stop`, and return the number of bytes used. Only a header can be left over."""
        at = 0
        with cython.nogil:
            while at < stop:
                if self._packet_left:
                    at = self._take_payload(at, min(stop, at + self._packet_left))
                elif self.has_ended:
                    raise InvalidRows("unexpected data after the last packet")
                elif stop - at < _HEADER_BYTES + (not self._is_full_packet):
                    break  # Unless a packet continues another, only its first byte shows its kind.
                else:
                    self._start_packet(at)
                    at += _HEADER_BYTES
        return at

    def _start_packet(self, at: int) -> None:
        size = self._source[at] | self._source[at + 1] << 8 | self._source[at + 2] << 16
        number = self._source[at + 3]
        if self._sequence != -1 and number != self._sequence:
            raise InvalidRows(f"packet {number} received, expected {self._sequence}")
        if not self._is_full_packet:
            if self._column < len(self._kinds):
                raise InvalidRows("a packet ends in the middle of a row")
            if not size:
                raise InvalidRows("received an empty packet instead of a row")
            first = self._source[at + _HEADER_BYTES]
            self._is_last_packet = first == _ERROR or (first == _EOF and size <= _LONGEST_EOF_PACKET)
            self._column = 0
        self._sequence = (number + 1) & 255
        self._packet_left = size
        self._is_full_packet = size == _FULL_PACKET

    def _take_payload(self, at: int, stop: int) -> int:
        self._packet_left -= stop - at
        if self._is_last_packet:
            kept = min(stop - at, len(self._last_packet) - self._last_length)
            self._last_length = copy(self._source, at, at + kept, self._last_packet, self._last_length)
            self.has_ended = not self._packet_left
            return stop
        while at < stop:
            if self._prefix_left or not self._field_left:
                self._take_length_byte(self._source[at])
                at += 1
            if self._field_left and not self._prefix_left:
                at = self._take_field(at, min(stop, at + self._field_left))
        return stop

    def _take_length_byte(self, byte: int) -> None:
        if self._prefix_left:
            if byte and self._prefix_shift >= 32:
                raise InvalidRows("a field is longer than MySQL allows")
            self._field_left |= byte << self._prefix_shift
            self._prefix_shift += 8
            self._prefix_left -= 1
        elif self._column == len(self._kinds):
            raise InvalidRows("unexpected data after the end of a row")
        elif byte < _NULL:
            self._field_left = byte
        elif byte == _NULL:
            self._write_escape(ord("N"))
        elif byte == _ERROR:
            raise InvalidRows("error marker inside a row")
        else:
            self._prefix_left = 8 if byte == _EOF else byte - _NULL + 1
            self._prefix_shift = 0
        if not self._field_left and not self._prefix_left:
            self._end_field()

    def _take_field(self, at: int, stop: int) -> int:
        kind = self._kinds[self._column]
        if kind == _ESCAPED:
            self._write_escaped(at, stop)
        elif kind == _BASE64:
            self._write_base64(at, stop)
        else:
            self.length = copy(self._source, at, stop, self._lines, self.length)
        self._field_left -= stop - at
        if not self._field_left:
            self._end_field()
        return stop

    def _end_field(self) -> None:
        if self._pending_count:
            self._write_pending()
        self._line_digits = 0
        self._column += 1
        if self._column < len(self._kinds):
            self._write(ord("\t"))
        else:
            self._write(ord("\n"))
            self.rows += 1

    def _write(self, byte: int) -> None:
        self._lines[self.length] = byte
        self.length += 1

    def _write_escape(self, letter: int) -> None:
        self._write(ord("\\"))
        self._write(letter)

    def _write_escaped(self, at: int, stop: int) -> None:
        tab = find(self._source, ord("\t"), at, stop)
        newline = find(self._source, ord("\n"), at, stop)
        backslash = find(self._source, ord("\\"), at, stop)
        while at < stop:
            special = min(tab, newline, backslash)
            self.length = copy(self._source, at, special, self._lines, self.length)
            at = special + 1
            if special == stop:
                break
            if special == tab:
                self._write_escape(ord("t"))
                tab = find(self._source, ord("\t"), at, stop)
            elif special == newline:
                self._write_escape(ord("n"))
                newline = find(self._source, ord("\n"), at, stop)
            else:
                self._write_escape(ord("\\"))
                backslash = find(self._source, ord("\\"), at, stop)

    def _write_base64(self, at: int, stop: int) -> None:
        while at < stop:
            if self._pending_count or stop - at < 3:
                self._pending = self._pending << 8 | self._source[at]
                self._pending_count += 1
                at += 1
                if self._pending_count == 3:
                    self._write_pending()
            else:
                self._break_full_line()
                groups = min((stop - at) // 3, (_LINE_DIGITS - self._line_digits) // 4)
                self.length = _encode(self._source, at, at + 3 * groups, self._lines, self.length)
                self._line_digits += 4 * groups
                at += 3 * groups

    def _write_pending(self) -> None:
        """Write one group of four digits, with padding if fewer than three bytes are pending."""
        self._break_full_line()
        digits = _digits_of(self._pending << 8 * (3 - self._pending_count))
        for digit in range(4):
            self._write(digits >> 8 * digit & 255 if digit <= self._pending_count else ord("="))
        self._line_digits += 4
        self._pending = self._pending_count = 0

    def _break_full_line(self) -> None:
        """Break the digits into lines as the server does. The line break is escaped like any other."""
        if self._line_digits == _LINE_DIGITS:
            self._write_escape(ord("n"))
            self._line_digits = 0


def _encode(source: bytearray, at: int, stop: int, lines: bytearray, to: int) -> int:
    """Write the Base64 digits of whole groups of three bytes, and return the offset after them."""
    while at < stop:
        write_uint32(lines, to, _digits_of(source[at + 2] | source[at + 1] << 8 | source[at] << 16))
        at += 3
        to += 4
    return to


def _digits_of(group: int) -> int:
    """Return the four digits for 24 bits, as a little-endian integer."""
    return _DIGIT_PAIRS[group >> 12 & 4095] | _DIGIT_PAIRS[group & 4095] << 16
