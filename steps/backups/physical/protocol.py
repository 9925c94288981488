"""The packets of MySQL's clone plugin, and the InnoDB descriptors in them.

After an ordinary login, COM_CLONE switches the connection to this protocol, in which every packet has sequence number
0. The plugin's own integers are little-endian, and InnoDB's are big-endian. The protocol is internal to MySQL, so
`descriptor_kind` rejects every layout that this module does not know.
"""

import socket
import ssl
import struct
from collections.abc import Iterator
from contextlib import suppress
from enum import IntEnum
from typing import NamedTuple

from steps.core.errors import Refused

COM_CLONE = 32
VERSION = 0x0103
"""The highest supported version of the plugin's protocol."""
DESCRIPTOR_FORMAT = 100
INNODB = 12

Buffer = bytes | bytearray | memoryview

Request = IntEnum("Request", "INIT ATTACH REINIT EXECUTE ACK EXIT")
Kind = IntEnum("Kind", "LOCATOR TASK STATE FILE DATA")
Stage = IntEnum("Stage", "INIT FILE_COPY PAGE_COPY REDO_COPY DONE")


class Response(IntEnum):
    LOCATORS = 1
    DESCRIPTOR = 2
    DATA = 3
    SETTING = 5
    COLLATION = 6
    PLUGIN = 7
    SETTING_V2 = 8
    SETTING_V3 = 9
    COMPLETE = 99
    ERROR = 100


START, ACKNOWLEDGE = 1, 2
"""Flags of a state descriptor.

A descriptor without flags marks the end of a stage. The donor sends `ACKNOWLEDGE` as a keep-alive.
"""
ENCRYPTED, RENAMED, DELETED, HAS_KEY = 4, 8, 16, 32
"""Flags of a clone file descriptor. The two lowest bits, not listed here, encode the page compression type."""

_HEADER = struct.Struct(">BBBIII")
_STATE, _FILE, _DATA = struct.Struct(">IIIIQQH"), struct.Struct(">IQQIIHIIIII"), struct.Struct(">IIIIIIQQ")
_LOCATOR = struct.Struct(">IIIQQIBB")
_SIZES = {Kind.TASK: 12, Kind.STATE: _STATE.size, Kind.DATA: _DATA.size}


class UnknownFormat(Refused):
    """The server uses an unsupported version of the clone protocol, so a backup of it could not be restored."""

    def __init__(self, found: str) -> None:
        super().__init__(
            f"The server's clone plugin sent {found}, which this version of Tiphys does not support. No backup was "
            "written. Use method=tiphys, or upgrade Tiphys."
        )


class CloneError(Exception):
    """An error that the donor reported, with its MySQL error number."""

    def __init__(self, number: int, message: str) -> None:
        super().__init__(f"{message} (error {number})")
        self.number = number


class State(NamedTuple):
    """A state descriptor, which marks the start or end of a stage. `estimate` is the stage's size in bytes."""

    stage: int
    task: int = 0
    chunks: int = 0
    files: int = 0
    estimate: int = 0
    disk: int = 0
    flags: int = 0

    @classmethod
    def parse(cls, payload: Buffer) -> State:
        return cls._make(_STATE.unpack_from(payload, _HEADER.size))

    def encode(self) -> bytes:
        return descriptor(Kind.STATE, _STATE.pack(*self))


class DataFile(NamedTuple):
    """The descriptor of a tablespace or redo log file. A `Block` refers to the file by `number`."""

    stage: int
    size: int
    space_flags: int
    flags: int
    space: int
    number: int
    name: str

    @classmethod
    def parse(cls, payload: Buffer) -> DataFile:
        stage, size, _, space_flags, _, flags, space, number, _, _, length = _FILE.unpack_from(payload, _HEADER.size)
        name = bytes(payload[_HEADER.size + _FILE.size :][:length]).rstrip(b"\0")
        return cls(stage, size, space_flags, flags, space, number, name.decode(errors="surrogateescape"))


class Block(NamedTuple):
    """A data descriptor, which gives the file and offset of the data in the next packet.

    Each block belongs to a chunk, which is a unit of up to 64 MiB that is sent over a single connection.
    """

    stage: int
    task: int
    chunk: int
    number: int
    file: int
    length: int
    offset: int
    file_size: int

    @classmethod
    def parse(cls, payload: Buffer) -> Block:
        return cls._make(_DATA.unpack_from(payload, _HEADER.size))


def descriptor_kind(payload: Buffer) -> int:
    """Return the `Kind` of a descriptor packet. Raise UnknownFormat if its layout is not a known one."""
    if len(payload) < _HEADER.size or payload[0] != Response.DESCRIPTOR:
        raise UnknownFormat(f"a packet of type {payload[0]} and {len(payload)} bytes")
    _, engine, _, version, _, kind = _HEADER.unpack_from(payload)
    if (engine, version) != (INNODB, DESCRIPTOR_FORMAT):
        raise UnknownFormat(f"descriptor format {version} of storage engine {engine}")
    size = len(payload) - _HEADER.size
    if kind == Kind.FILE and size >= _FILE.size:
        if (flags := DataFile.parse(payload).flags) >= 2 * HAS_KEY:
            raise UnknownFormat(f"a file descriptor with the flags {flags:#x}")
    elif size != _SIZES.get(kind):
        raise UnknownFormat(f"a descriptor of type {kind} and {size} bytes")
    return int(kind)


def descriptor(kind: int, body: bytes) -> bytes:
    return _HEADER.pack(Response.DESCRIPTOR, INNODB, 0, DESCRIPTOR_FORMAT, 12 + len(body), kind) + body


def with_file_name(payload: Buffer, name: str) -> bytes:
    """Return a copy of a file descriptor with another name. An encryption key that follows the name is kept."""
    *fields, length = _FILE.unpack_from(payload, _HEADER.size)
    encoded, key = name.encode(errors="surrogateescape") + b"\0", payload[_HEADER.size + _FILE.size + length :]
    return descriptor(Kind.FILE, _FILE.pack(*fields, len(encoded)) + encoded + key)


class Locator(NamedTuple):
    """Identifies a clone operation. A recipient that reconnects also reports its stage and progress in the locator."""

    clone: int = 0
    stage: int = 0
    has_files: bool = False
    progress: bytes = b""

    @classmethod
    def parse(cls, encoded: bytes) -> Locator:
        """Parse a locator that is preceded by its storage engine and length. Raise UnknownFormat for other layouts."""
        engine, length = struct.unpack_from("<BI", encoded)
        version = int.from_bytes(encoded[5:9], "big")
        if (engine, version) != (INNODB, DESCRIPTOR_FORMAT) or length < _LOCATOR.size:
            raise UnknownFormat(f"descriptor format {version} of storage engine {engine}")
        *_, clone, _, _, stage, has_files = _LOCATOR.unpack_from(encoded, 5)
        return cls(clone, stage, bool(has_files), encoded[5 + _LOCATOR.size : 5 + length])

    def encode(self) -> bytes:
        body = _LOCATOR.pack(DESCRIPTOR_FORMAT, _LOCATOR.size, Kind.LOCATOR, self.clone, self.clone, 0, self.stage, 0)
        return struct.pack("<BI", INNODB, len(body)) + body

    def finished_chunks(self) -> int:
        """Return a bit mask in which bit n is set if the recipient has all of chunk n.

        The mask is always 0 in the stages after FILE_COPY, because the reported progress is unreliable there. A chunk
        can then cover several tables, and dropping one table can mark the whole chunk as finished.
        """
        if self.stage != Stage.FILE_COPY or not self.progress:
            return 0
        end = 4 + 8 * int.from_bytes(self.progress[:4], "big")
        words = struct.unpack_from(f">{int.from_bytes(self.progress[end : end + 4], 'big')}I", self.progress, end + 4)
        mask = int.from_bytes(struct.pack(f"<{len(words)}I", *words), "little") << 1
        for incomplete, _ in struct.iter_unpack(">II", self.progress[4:end]):
            mask &= ~(1 << incomplete)
        return mask


def name_and_value(payload: Buffer) -> tuple[str, str]:
    """Parse a packet that contains a name and an optional value.

    The packet describes a setting and its value, a plugin and its library, or a collation, whose value is empty.
    """
    end = 5 + int.from_bytes(payload[1:5], "little")
    return bytes(payload[5:end]).decode(), bytes(payload[end + 4 :]).decode()


def packet(payload: bytes) -> bytes:
    return len(payload).to_bytes(4, "little") + payload


def payloads(packets: Buffer) -> Iterator[memoryview]:
    """Yield the payloads of consecutive packets."""
    view, position = memoryview(packets), 0
    while position < len(view):
        start = position + 4
        position = start + int.from_bytes(view[position : position + 3], "little")
        yield view[start:position]


class Link:
    """One TLS connection in the clone protocol. Network failures raise OSError."""

    def __init__(self, sock: ssl.SSLSocket) -> None:
        self._socket = sock

    def fill(self, view: memoryview) -> None:
        """Read exactly enough bytes to fill `view`."""
        read, position, size = self._socket.recv_into, 0, len(view)
        while position < size:
            if not (count := read(view[position:], size - position)):
                raise ConnectionResetError("the connection was closed")
            position += count

    def receive(self) -> bytes:
        """Return the payload of the next packet. Raise CloneError for an error packet."""
        self.fill(memoryview(header := bytearray(4)))
        self.fill(memoryview(payload := bytearray(int.from_bytes(header[:3], "little"))))
        return checked(bytes(payload))

    def send(self, *messages: bytes) -> None:
        self.send_packets(b"".join(map(packet, messages)))

    def send_packets(self, packets: bytes) -> None:
        self._socket.sendall(packets)

    def call(self, request: int, body: bytes = b"") -> list[bytes]:
        """Send a request, and return its responses."""
        self.send(bytes([request]) + body)
        return list(iter(self.receive, bytes([Response.COMPLETE])))

    def interrupt(self) -> None:
        """Shut the socket down, so that another thread's reads and writes fail.

        This avoids `SSLSocket.shutdown`, which would let that thread continue without TLS.
        """
        with suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)


def checked(payload: bytes) -> bytes:
    """Return the payload unchanged. Raise CloneError for an error packet of the classic or the clone protocol."""
    if not payload:
        raise ConnectionResetError("the peer sent an empty packet")
    if payload[0] == 0xFF:
        raise CloneError(int.from_bytes(payload[1:3], "little"), payload[9:].decode(errors="replace"))
    if payload[0] == Response.ERROR:
        raise CloneError(int.from_bytes(payload[1:5], "little"), payload[5:].decode(errors="replace"))
    return payload
