"""Compares the compiled scanner with `BinlogReader`, which is its oracle."""

import io
from contextlib import contextmanager
from datetime import timedelta
from itertools import takewhile
from types import SimpleNamespace
from unittest import mock
from zlib import crc32

import pytest

from steps.backups.binlogs.archive.documents import Piece
from steps.backups.binlogs.replay.feed import ArchiveFeed
from steps.clients.mysql.binlog import scanner
from steps.clients.mysql.binlog.events import HEADER, PAYLOAD, BinlogReader, Transaction, payload_header
from steps.clients.mysql.binlog.scanner import Batch, Scanner, Screen
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.timestamps import EPOCH


@contextmanager
def without_batches():
    """Make every scanner leave all events to `BinlogReader`."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(scanner, "USES_BATCHES", False)
        yield


@contextmanager
def with_batches():
    """Use the loops over events even if they are not compiled."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(scanner, "USES_BATCHES", True)
        yield


def new_scanner(log, buffer_size):
    return Scanner(io.BufferedReader(io.BytesIO(log), buffer_size))


def whole(event):
    return b"".join([event.data, *event.rest])


def outcome(items):
    """Return the items, followed by the error that ended them."""
    found = []
    try:
        found.extend(items)
    except Exception as error:
        found.append((type(error), str(error)))
    return found


def _described(item, index):
    if not isinstance(item, Transaction):
        return whole(item)
    data = b"".join(map(whole, item.events))
    return index, item.gtid, item.committed, HEADER.unpack_from(data)[2], data


def by_reader(log, wanted=None):
    index = 0
    for item in BinlogReader(io.BytesIO(log).read):
        if not isinstance(item, Transaction) or wanted is None or item.gtid in wanted:
            yield _described(item, index)
        index += isinstance(item, Transaction)


def by_scanner(log, buffer_size, screen, batched):
    """Yield the same as `by_reader`, and add the GTIDs of the batches to the list `batched`."""
    reader = new_scanner(log, buffer_size)
    for item in reader.scan(screen):
        if not isinstance(item, Batch):
            yield _described(item, reader.index)
            continue
        gtids = [Gtid(item.source, number) for number in item.numbers]
        assert item.gtids == GtidSet.of(gtids)
        batched += gtids
        parts, largest = _transactions_in(item.data, reader.checksum_bytes)
        assert item.largest == largest
        for offset, fields in enumerate(zip(gtids, item.times, item.server_ids, parts, strict=True)):
            gtid, time, server_id, data = fields
            yield reader.index + offset, gtid, EPOCH + timedelta(microseconds=time), server_id, data


def _transactions_in(data, checksum_bytes):
    reader = BinlogReader(io.BytesIO(data).read)
    reader.checksum_bytes = checksum_bytes
    transactions = [list(transaction.events) for transaction in reader.transactions()]
    parts = [b"".join(map(whole, events)) for events in transactions]
    expanded = [payload_header(event)[0] for events in transactions for event in events if event.type == PAYLOAD]
    return parts, max([*map(len, parts), *expanded])


def assert_scans_alike(log, buffer_size, wanted=None):
    """Check that the scanner gives the reader's transactions and error. Return the GTIDs that were in batches."""
    batched = []
    with with_batches():
        scanned = outcome(by_scanner(log, buffer_size, Screen(wanted=wanted), batched))
    assert scanned == outcome(by_reader(log, wanted))
    return batched


def fed(plan, script):
    """Return the bytes of each event that a replica gets, followed by the error that ended them."""
    feed = ArchiveFeed(plan, None, "root", script)
    feed.applied = plan.gtids
    return outcome(map(whole, takewhile(lambda event: event is not None, feed(GtidSet()))))


def assert_feeds_alike(log, buffer_size, gtids, script):
    def pieces(_wanted, _keyring):
        yield Piece(number=1, known=gtids, newest=EPOCH, gtids=gtids, source="pod"), new_scanner(log, buffer_size)

    archive = SimpleNamespace(history=SimpleNamespace(administrator="root"))
    plan = SimpleNamespace(gtids=gtids, archive=archive, open=pieces)
    with with_batches():
        events = fed(plan, script)
    with without_batches():
        assert events == fed(plan, script)
    return events


def damaged(log, random, has_checksums):
    """Return a log with one changed event, whose checksum is usually made correct again."""
    starts = [0]
    while starts[-1] < len(log):
        starts.append(starts[-1] + HEADER.unpack_from(log, starts[-1])[3])
    index = random.randrange(1, len(starts) - 1)
    before, after = log[: starts[index]], log[starts[index + 1] :]
    event = bytearray(log[starts[index] : starts[index + 1]])
    kind = random.choice(["bytes", "bytes", "bytes", "shortened", "cut", "dropped", "repeated"])
    if kind == "bytes":
        for _ in range(random.randint(1, 3)):
            at = random.randrange(min(len(event), random.choice([HEADER.size, 80, len(event)])))
            event[at] = random.choice([0, 1, 16, 19, 30, 33, 40, 0x80, 252, 253, 254, 255, random.randrange(256)])
    elif kind == "shortened":
        del event[random.randint(HEADER.size, len(event)) :]
        event[9:13] = len(event).to_bytes(4, "little")
        after = random.choice([b"", after])
    elif kind == "cut":
        return before + bytes(event[: random.randrange(len(event))])
    else:
        return before + bytes(event) * (2 if kind == "repeated" else 0) + after
    if has_checksums and random.random() < 0.8:
        event[-4:] = crc32(event[:-4]).to_bytes(4, "little")
    return before + bytes(event) + after


def same_without_scanner(action, owner, name):
    """Assert that an action's result does not depend on the scanner.

    Returns the result, and how often the function `name` of `owner` was called with and without the scanner.
    """
    with mock.patch.object(owner, name, autospec=True, side_effect=getattr(owner, name)) as function:
        result = action()
        calls = function.call_count
        function.reset_mock()
        with without_batches():
            assert action() == result
        return result, calls, function.call_count
