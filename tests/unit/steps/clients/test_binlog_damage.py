"""Tests of malformed binlog events that a checksum does not detect."""

import io
import struct

import pytest

from steps.clients.mysql.binlog.events import FORMAT_DESCRIPTION, GTID, HEADER, TAGGED_GTID, BinlogReader, CorruptBinlog


def event(kind, body):
    return HEADER.pack(0, kind, 1, HEADER.size + len(body), 0, 0) + body


@pytest.mark.parametrize(
    ("log", "reason"),
    [
        (event(GTID, b"short"), "cannot be read"),
        (event(TAGGED_GTID, bytes(2)), "cannot be read"),
        (event(GTID, struct.pack("<17xq24xB", 1, 98)) + event(FORMAT_DESCRIPTION, bytes(10)), "format description"),
    ],
    ids=["gtid", "tagged-gtid", "type-code"],
)
def test_malformed_event_is_reported_as_corruption(log, reason):
    with pytest.raises(CorruptBinlog, match=reason):
        list(BinlogReader(io.BytesIO(log).read))
