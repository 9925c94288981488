"""Encodes and decodes COM_BINLOG_DUMP_GTID, the request for all transactions that are not in a GTID set."""

import io
import struct
import uuid

from steps.clients.mysql.gtid import GtidSet

COM_BINLOG_DUMP_GTID = 0x1E
MAX_PACKET = 0xFFFFFF
"""Maximum packet length. A packet of this length continues in the next packet."""
SERVER_ID = 4_294_967_001
"""The server ID that Tiphys uses as a replica and as a source. It is far above the IDs that the operator assigns."""

_THROUGH_GTID = 0x04
_TAGGED = 1 << 56 | 1
"""Flag bits that mark an encoded GTID set as containing tags.

They are set only if the GTID set has tags, because MySQL before 8.3 rejects them.
"""


def dump_request(known: GtidSet) -> bytes:
    """Return the payload of a COM_BINLOG_DUMP_GTID request for all transactions that are not in `known`."""
    tagged = any(":" in source for source in known.parts)
    encoded = struct.pack("<Q", len(known.parts) << 8 | _TAGGED if tagged else len(known.parts))
    for source, intervals in sorted(known.parts.items()):
        server, _, tag = source.partition(":")
        encoded += uuid.UUID(server).bytes + (bytes([len(tag) << 1]) + tag.encode() if tagged else b"")
        encoded += struct.pack("<Q", len(intervals))
        encoded += b"".join(struct.pack("<QQ", first, last + 1) for first, last in intervals)
    return struct.pack("<HIIQI", _THROUGH_GTID, SERVER_ID, 0, 4, len(encoded)) + encoded


def parse_dump_request(argument: bytes) -> GtidSet:
    """Return the GTID set that a replica reports as executed."""
    (file_name_length,) = struct.unpack_from("<I", argument, 6)
    stream = io.BytesIO(argument[22 + file_name_length :])

    def integer() -> int:
        return int.from_bytes(stream.read(8), "little")

    count, parts = integer(), {}
    tagged = count & _TAGGED == _TAGGED
    for _ in range((count ^ _TAGGED) >> 8 if tagged else count):
        source = str(uuid.UUID(bytes=stream.read(16)))
        if tagged and (tag := stream.read(stream.read(1)[0] >> 1)):
            source += f":{tag.decode()}"
        parts[source] = tuple((integer(), integer() - 1) for _ in range(integer()))
    return GtidSet(parts)
