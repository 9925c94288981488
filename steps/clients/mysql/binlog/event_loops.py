"""The loops over binlog events, for `scanner`. ``event_loops.pxd`` has the C types.

`BlockChecker` accepts only transactions that it can check completely. It stops at anything else, including damage, and
`BinlogReader` then reads that item or raises its error.
"""

from array import array

import cython

if not cython.compiled:
    from steps.core.buffers import copy, is_equal, read_uint, write_uint32
    from steps.core.byte_map import ByteMap

FIELDS = 4
"""The integers that describe a transaction: its number, commit time, server ID, and row events that are kept."""

# Offsets in an event. Table maps and row events begin with a table ID and flags.
_TYPE, _SERVER, _LENGTH, _POSITION, _HEADER = 4, 5, 9, 13, 19
_TABLE_ID, _ROW_FLAGS, _TABLE_BODY = 19, 25, 27
_UUID, _NUMBER, _COMMIT_TIME, _TIME_BYTES = 20, 36, 61, 7
_SCHEMA_LENGTH, _STATUS_LENGTH, _STATUS = 27, 30, 32

_QUERY, _XID, _TABLE_MAP, _ROWS_QUERY, _GTID, _PAYLOAD = 2, 16, 19, 29, 33, 40
_INSERT, _UPDATE, _DELETE = 1, 2, 3
_KINDS_BY_TYPE = {23: _INSERT, 24: _UPDATE, 25: _DELETE, 30: _INSERT, 31: _UPDATE, 32: _DELETE, 39: _UPDATE}
_ROW_KINDS = bytes([_KINDS_BY_TYPE.get(code, 0) for code in range(256)])
_END_OF_STATEMENT, _NO_FOREIGN_KEY_CHECKS, _CASCADES_LOGGED = 0x1, 0x2, 0x10
_UNCOMPRESSED_SIZE = 3
_BEGIN = b"\0BEGIN"

# The flags of `Handling` in scanner.py.
_OMIT, _SHOW_UNLOGGED_UPDATES, _SHOW_UNLOGGED_DELETES, _SHOW_REPLACE = 2, 4, 8, 16

_MAX_TABLES = 64
_MAX_PACKET, _PACKET_HEADER = 0xFFFFFF, 4
_ALL_BITS = 0xFFFFFFFF
_INTACT = 0x2144DF1C
"""The CRC-32 of any data that ends with its own."""


def _crc_table() -> list[int]:
    """Return eight rows of 256 values. Row k has the effect of a byte that is followed by k more bytes."""
    table = []
    for byte in range(256):
        crc = int(byte)
        for _ in range(8):
            crc = crc >> 1 ^ (0xEDB88320 if crc & 1 else 0)
        table.append(crc)
    for index in range(7 * 256):
        table.append(table[index] >> 8 ^ table[table[index] & 255])
    return table


_CRCS = _crc_table()


def _crc32(data: bytes | bytearray, at: int, stop: int) -> int:
    """Return the CRC-32 of a range. That of zlib would need the GIL."""
    crc = _ALL_BITS
    while at + 8 <= stop:
        low, high = crc ^ read_uint(data, at, 4), read_uint(data, at + 4, 4)
        crc = _crc_of_word(low, 1024) ^ _crc_of_word(high, 0)
        at += 8
    while at < stop:
        crc = _CRCS[(crc ^ data[at]) & 255] ^ crc >> 8
        at += 1
    return crc ^ _ALL_BITS


def _crc_of_word(word: int, row: int) -> int:
    first = _CRCS[row + 768 + (word & 255)] ^ _CRCS[row + 512 + (word >> 8 & 255)]
    return first ^ _CRCS[row + 256 + (word >> 16 & 255)] ^ _CRCS[row + (word >> 24 & 255)]


def _contains(bounds: array[int], number: int) -> bool:
    """Return whether a number is in intervals that are given by their first and last numbers, in ascending order."""
    low, high = 0, len(bounds) // 2
    while low < high:
        middle = (low + high) // 2
        if number < bounds[2 * middle]:
            high = middle
        elif number > bounds[2 * middle + 1]:
            low = middle + 1
        else:
            return True
    return False


class BlockChecker:
    """Finds the ordinary transactions in a block of a binlog.

    Args:
        handlings: The `Handling` for the body of each known table map, or None if tables do not matter.
        found: Gets the `FIELDS` of each transaction that `scan` accepts.

    Attributes:
        end: The offset after the accepted transactions.
        largest: The size of the largest of them, before compression.
        unknown_map: The offset of a table map whose handling is needed to go on, or 0.
    """

    def __init__(self, data: bytes, handlings: ByteMap | None, found: array[int]) -> None:
        self._data, self._found = data, found
        self._has_handlings = handlings is not None
        self._handlings = handlings or ByteMap()
        self._table_ids = array("q", [0]) * _MAX_TABLES
        self._table_handlings = array("q", [0]) * _MAX_TABLES
        self.end = self.largest = self.unknown_map = self._checksum = 0
        self.are_wanted = self._checks_tables = self._has_rows = self._has_deleted = False
        self._number = self._time = self._kept = self._expanded = self._mapped = self._after_integer = 0

    def scan(self, at: int, checksum: int, limit: int, wanted: array[int], shown: array[int]) -> int:
        """Accept up to `limit` ordinary transactions of one UUID that are all wanted or all unwanted, and count them.

        `checksum` is the length of each event's checksum. `wanted` and `shown` are intervals of the UUID at `at`, as
        for `_contains`.
        """
        count, most = 0, min(limit, len(self._found) // FIELDS)
        self._checksum = checksum
        self.end, self.largest, self.unknown_map = at, 0, 0
        with cython.nogil:
            while count < most and self._accept(at, count, wanted, shown):
                count += 1
        return count

    def _accept(self, first: int, count: int, wanted: array[int], shown: array[int]) -> bool:
        at = self.end
        after_gtid = self._event_end(at, len(self._data))
        size = self._read_gtid(at, after_gtid - self._checksum) if after_gtid else 0
        if not size or at + size > len(self._data):
            return False
        is_wanted = _contains(wanted, self._number)
        if not count:
            self.are_wanted = is_wanted
        has_same_uuid = is_equal(self._data, at + _UUID, at + _NUMBER, self._data, first + _UUID)
        if not has_same_uuid or is_wanted != self.are_wanted or _contains(shown, self._number):
            return False
        self._checks_tables = is_wanted and self._has_handlings
        if not self._is_ordinary(after_gtid, at + size):
            return False
        self._found[4 * count] = self._number
        self._found[4 * count + 1] = self._time
        self._found[4 * count + 2] = read_uint(self._data, at + _SERVER, 4)
        self._found[4 * count + 3] = self._kept
        self.largest = max(self.largest, size, self._expanded)
        self.end = at + size
        return True

    def _event_end(self, at: int, stop: int) -> int:
        """Return the end of an event, or 0 if it does not end by `stop` or has a wrong checksum."""
        if at + _HEADER > stop:
            return 0
        end = at + read_uint(self._data, at + _LENGTH, 4)
        if not at + _HEADER + self._checksum <= end <= stop:
            return 0
        return 0 if self._checksum and _crc32(self._data, at, end) != _INTACT else end

    def _read_integer(self, at: int, stop: int) -> int:
        """Return a length-encoded integer of up to three bytes, and set `_after_integer`, which is 0 for any other."""
        self._after_integer = 0
        if at >= stop:
            return 0
        first = self._data[at]
        if first < 251:
            self._after_integer = at + 1
            return first
        size = first - 250
        if not 2 <= size <= 3 or at + 1 + size > stop:
            return 0
        self._after_integer = at + 1 + size
        return read_uint(self._data, at + 1, size)

    def _read_gtid(self, at: int, stop: int) -> int:
        """Read the number and the original commit time from a GTID event, and return the transaction's size or 0."""
        time_at = at + _COMMIT_TIME
        if self._data[at + _TYPE] != _GTID or time_at + _TIME_BYTES > stop:
            return 0
        if self._data[time_at + _TIME_BYTES - 1] >= 0x80:
            time_at += _TIME_BYTES  # The highest bit of the immediate commit time says that the original one follows.
        if time_at + _TIME_BYTES > stop or self._data[at + _NUMBER + 7]:
            return 0
        self._number = read_uint(self._data, at + _NUMBER, 7)
        self._time = read_uint(self._data, time_at, _TIME_BYTES)
        # A transaction from MySQL 5.7 has no original time.
        return self._read_integer(time_at + _TIME_BYTES, stop) if self._time else 0

    def _is_ordinary(self, at: int, stop: int) -> bool:
        """Check the events after a GTID event."""
        self._kept = self._expanded = 0
        end = self._event_end(at, stop)
        if not end:
            return False
        if self._data[at + _TYPE] == _PAYLOAD:
            # Only `BinlogReader` decompresses the table maps, so this is ordinary only if the tables do not matter.
            self._kept = 1
            return not self._checks_tables and end == stop and self._read_payload_header(at, end - self._checksum)
        return self._is_begin(at, end - self._checksum) and self._has_only_rows(end, stop)

    def _is_begin(self, at: int, stop: int) -> bool:
        if self._data[at + _TYPE] != _QUERY or at + _STATUS > stop:
            return False
        after_schema = at + _STATUS + read_uint(self._data, at + _STATUS_LENGTH, 2) + self._data[at + _SCHEMA_LENGTH]
        return after_schema + len(_BEGIN) == stop and is_equal(self._data, after_schema, stop, _BEGIN, 0)

    def _read_payload_header(self, at: int, stop: int) -> bool:
        """Read the uncompressed size of a compressed transaction, and return whether its header is valid."""
        at += _HEADER
        while at < stop and self._data[at]:
            length = self._read_integer(at + 1, stop)
            value_at = self._after_integer
            value = self._read_integer(value_at, stop) if value_at else 0
            if not self._after_integer:
                return False
            if self._data[at] == _UNCOMPRESSED_SIZE:
                self._expanded = value
            at = value_at + length
        return at < stop

    def _has_only_rows(self, at: int, stop: int) -> bool:
        """Check the events after BEGIN."""
        self._end_statement()
        while True:
            end = self._event_end(at, stop)
            if not end:
                return False
            code = self._data[at + _TYPE]
            if code == _XID:
                return end == stop and not self._mapped
            if code == _ROWS_QUERY:
                is_ordinary = not self._mapped
            elif at + _TABLE_BODY > end - self._checksum:
                is_ordinary = False
            elif code == _TABLE_MAP:
                is_ordinary = self._add_table(at, end - self._checksum)
            else:
                is_ordinary = _ROW_KINDS[code] != 0 and self._add_rows(at, _ROW_KINDS[code])
            if not is_ordinary:
                return False
            at = end

    def _end_statement(self) -> None:
        self._mapped = 0
        self._has_rows = self._has_deleted = False

    def _add_table(self, at: int, stop: int) -> bool:
        if self._has_rows or self._mapped == _MAX_TABLES:  # MySQL logs all table maps of a statement before its rows.
            return False
        handling = self._handlings.get(self._data, at + _TABLE_BODY, stop, 0) if self._checks_tables else 0
        if handling < 0:
            self.unknown_map = at
            return False
        self._table_ids[self._mapped] = read_uint(self._data, at + _TABLE_ID, 6)
        self._table_handlings[self._mapped] = handling
        self._mapped += 1
        # A statement of which only a part is omitted must be split.
        return not (handling ^ self._table_handlings[0]) & _OMIT

    def _add_rows(self, at: int, kind: int) -> bool:
        table_id, flags = read_uint(self._data, at + _TABLE_ID, 6), self._data[at + _ROW_FLAGS]
        table = self._mapped - 1
        while table >= 0 and self._table_ids[table] != table_id:
            table -= 1
        if table < 0 or self._table_handlings[table] & _reasons_to_show(kind, flags, self._has_deleted):
            return False
        self._kept += not self._table_handlings[table] & _OMIT
        self._has_rows = True
        self._has_deleted = self._has_deleted or kind == _DELETE
        if flags & _END_OF_STATEMENT:
            self._end_statement()
        return True


def _reasons_to_show(kind: int, flags: int, follows_delete: bool) -> int:
    """Return the flags of `Handling` that ask for a row event."""
    is_unlogged = kind != _INSERT and not flags & _CASCADES_LOGGED
    reasons = 0
    if is_unlogged:
        reasons = _SHOW_UNLOGGED_UPDATES if kind == _UPDATE else _SHOW_UNLOGGED_DELETES
    if follows_delete and (kind == _INSERT or is_unlogged):
        reasons |= _SHOW_REPLACE
    return reasons


def _accepted_end(events: bytes, at: int, shortest: int) -> int:
    """Return the end of an event that `BlockChecker` has accepted."""
    length = read_uint(events, at + _LENGTH, 4)
    if length < shortest:
        raise ValueError("An event is too short.")
    return at + length


def _is_omitted(events: bytes, at: int, stop: int, handlings: ByteMap) -> bool:
    handling = handlings.get(events, at + _TABLE_BODY, stop, 0)
    if handling < 0:
        raise ValueError("A table map was not checked.")
    return handling & _OMIT != 0


def rewrite(
    events: bytes, target: bytearray, checksum: int, handlings: ByteMap, keeps_text: bool, server: int, position: int
) -> int:
    """Write accepted events as `edit_transaction` and `OutputLog.rewrite` would make them, and return their size."""
    at = written = 0
    omits_statement = False
    with cython.nogil:
        while at < len(events):
            end, code = _accepted_end(events, at, _HEADER + checksum), events[at + _TYPE]
            if code == _TABLE_MAP:
                omits_statement = _is_omitted(events, at, end - checksum, handlings)
            is_of_table = code == _TABLE_MAP or _ROW_KINDS[code] != 0
            if not ((is_of_table and omits_statement) or (code == _ROWS_QUERY and not keeps_text)):
                start, written = written, copy(events, at, end, target, written)
                write_uint32(target, start + _SERVER, server)
                write_uint32(target, start + _POSITION, position + written)
                if _ROW_KINDS[code] == _DELETE and events[at + _ROW_FLAGS] & _CASCADES_LOGGED:
                    # The cascades have their own events, so the applier must not repeat them.
                    target[start + _ROW_FLAGS] |= _NO_FOREIGN_KEY_CHECKS
                if checksum:
                    write_uint32(target, written - checksum, _crc32(target, start, written - checksum))
            at = end
    return written


def pack(events: bytes, target: bytearray, sequence: int) -> tuple[int, int]:
    """Write a packet for each event, and return their size and the sequence number that follows theirs."""
    at = written = 0
    with cython.nogil:
        while at < len(events):
            end = _accepted_end(events, at, _HEADER)
            if end - at + 1 >= _MAX_PACKET:
                raise ValueError("An event needs several packets.")
            write_uint32(target, written, end - at + 1 | (sequence & 255) << 24)
            target[written + _PACKET_HEADER] = 0
            written = copy(events, at, end, target, written + _PACKET_HEADER + 1)
            sequence += 1
            at = end
    return written, sequence


def unpack(packets: bytes, target: bytearray) -> tuple[int, int]:
    """Write the events of the leading packets that are whole and are not errors, and return the size of both."""
    at = written = 0
    with cython.nogil:
        while at + _PACKET_HEADER < len(packets):
            length = read_uint(packets, at, 3)
            end = at + _PACKET_HEADER + length
            if not 2 <= length < _MAX_PACKET or end > len(packets) or packets[at + _PACKET_HEADER]:
                break
            written = copy(packets, at + _PACKET_HEADER + 1, end, target, written)
            at = end
    return written, at
