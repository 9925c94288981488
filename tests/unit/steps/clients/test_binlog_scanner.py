"""Seeded differential tests and fuzzing of the compiled scanner, with generated logs."""

import io
import struct
import uuid
from itertools import count
from random import Random
from zlib import crc32

import pytest
import zstandard

from steps.backups.binlogs.impact.script import OMIT_ROWS, UNCHANGED, Position, Script
from steps.backups.binlogs.two_phase import Part, Phase
from steps.clients.mysql.binlog import scanner
from steps.clients.mysql.binlog.events import (
    CHUNK_BYTES,
    FORMAT_DESCRIPTION,
    GTID,
    HEADER,
    PAYLOAD,
    QUERY,
    XID,
    CorruptBinlog,
    Transaction,
)
from steps.clients.mysql.binlog.row_images import CASCADES_LOGGED, END_OF_STATEMENT
from steps.clients.mysql.binlog.rows import TABLE_MAP
from steps.clients.mysql.binlog.scanner import Batch, Handling, Screen, pack_events, unpack_events
from steps.clients.mysql.binlog.stream import SourceLost, _Events
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name
from tests.help.mysql.scanning import (
    assert_feeds_alike,
    assert_scans_alike,
    damaged,
    new_scanner,
    outcome,
    with_batches,
    without_batches,
)
from tests.help.uncompiled import uncompiled

SOURCES = [str(uuid.UUID(int=number)) for number in (1, 2)]
TABLES = "abcd"
INSERT, UPDATE, DELETE, ROWS_QUERY = 30, 31, 32, 29
FUTURE = 43
"""An event type that no release has yet. `Log` marks it as ignorable."""
LAST = END_OF_STATEMENT | CASCADES_LOGGED
BUFFERS = [64, 700, 5000, 1 << 20]


class Log:
    """Builds a binary log from events that are given as a type and a body."""

    def __init__(self, has_checksums=True):
        self.checksum_bytes = 4 * has_checksums
        self.data = self.encode(FORMAT_DESCRIPTION, bytes([has_checksums]), 4)
        self.gtids = []

    def encode(self, kind, body, checksum_bytes, server_id=1):
        flags = 0x80 if kind == FUTURE else 0
        data = HEADER.pack(7, kind, server_id, HEADER.size + len(body) + checksum_bytes, 99, flags) + body
        return data + crc32(data).to_bytes(4, "little")[:checksum_bytes]

    def add(self, events, source=SOURCES[0], number=None, original=None, server_id=1, compress=False):
        if compress:
            plain = b"".join(self.encode(kind, body, 0) for kind, body in events)
            events = [(PAYLOAD, struct.pack("<BBBHB", 3, 3, 252, len(plain), 0) + zstandard.compress(plain))]
        rest = b"".join(self.encode(kind, body, self.checksum_bytes) for kind, body in events)
        self.gtids.append(Gtid(source, number or len(self.gtids) + 1))
        times = (1_800_000_000_000_000 + len(self.data) + (original is not None) * (1 << 55)).to_bytes(7, "little")
        times += b"" if original is None else original.to_bytes(7, "little")
        body = struct.pack("<x16sq17x", uuid.UUID(source).bytes, self.gtids[-1].number) + times
        size = HEADER.size + len(body) + 4 + self.checksum_bytes + len(rest)
        self.data += self.encode(GTID, body + b"\xfd" + size.to_bytes(3, "little"), self.checksum_bytes, server_id)
        self.data += rest
        return self


def query(sql):
    return QUERY, struct.pack("<IIBHH", 1, 0, 3, 0, 0) + b"app\0" + sql


def table_map(table):
    return TABLE_MAP, struct.pack("<Q", ord(table)) + b"\3app\0\1" + table.encode() + b"\0\1\3\0\0"


def rows(table, kind=INSERT, flags=LAST, size=5):
    return kind, struct.pack("<IHH", ord(table), 0, flags) + b"\2\0\1\1" + bytes(size)


def transaction(*events):
    return [query(b"BEGIN"), *events, (XID, bytes(8))]


def change(table, kind=INSERT, flags=LAST):
    return transaction(table_map(table), rows(table, kind, flags))


def random_statement(random):
    tables = random.sample(TABLES, random.choice([1, 1, 2]))
    flags = random.choice([0, CASCADES_LOGGED])
    changes = [
        rows(random.choice(tables), random.choice([INSERT, UPDATE, DELETE]), flags | is_last, random.randrange(90))
        for is_last in [0] * random.randrange(3) + [END_OF_STATEMENT]
    ]
    return [(ROWS_QUERY, b"\3SQL")] * random.randrange(2) + [*map(table_map, tables), *changes]


def random_log(random, has_checksums):
    log = Log(has_checksums)
    numbers = sorted(range(1, 31), key=lambda number: number + 3 * random.random())
    for number in numbers:
        events = transaction(*(event for _ in range(random.randrange(4)) for event in random_statement(random)))
        log.add(
            [query(b"DROP TABLE app.x")] if random.random() < 0.05 else events,
            source=SOURCES[random.random() < 0.1],
            number=number + (1 << 60) * (random.random() < 0.03),
            original=random.choice([None, None, 1_700_000_000_000_001, 1_700_000_000_000_002, 0]),
            server_id=random.choice([1, 4_000_000_000]),
            compress=random.random() < 0.1,
        )
    return log


def random_script(random):
    script = Script()
    for index in sorted(random.sample(range(30), random.choice([0, 2, 6]))):
        rule = random.choice([OMIT_ROWS, OMIT_ROWS, UNCHANGED])
        script.set_rule(Name("app", random.choice(TABLES)), Position(1, index, random.randrange(4)), rule)
    return script


def compare(seed, variants):
    """Compare an intact log and damaged variants of it. Return how many transactions were in batches."""
    random = Random(seed)
    has_checksums = random.random() < 0.6
    log = random_log(random, has_checksums)
    batched = 0
    for data in [log.data, *(damaged(log.data, random, has_checksums) for _ in range(variants))]:
        buffer_size = random.choice(BUFFERS)
        wanted = GtidSet.of(random.sample(log.gtids, random.choice([20, 30])))
        batched += len(assert_scans_alike(data, buffer_size, random.choice([None, wanted])))
        assert_feeds_alike(data, buffer_size, wanted, random_script(random))
    return batched


def test_scanner_equals_the_reader_on_intact_and_damaged_logs():
    assert sum(compare(seed, 5) for seed in range(8)) > 100


@pytest.mark.soak
@pytest.mark.parametrize("first", range(1000, 3000, 500))
def test_scanner_equals_the_reader_for_many_seeds(first):
    assert all(compare(seed, 30) for seed in range(first, first + 500))


def test_no_changed_byte_gets_into_a_batch():
    log = Log()
    start = len(log.data)
    log.add(change("a"))
    assert assert_scans_alike(log.data, 1000) == log.gtids
    for at in range(start, len(log.data)):
        changed = bytearray(log.data)
        changed[at] ^= 0x10
        assert assert_scans_alike(bytes(changed), 1000) == []


def shown(log, **screen):
    items = new_scanner(log.data, 1 << 20).scan(Screen(**screen))
    return [item.gtid.number for item in items if isinstance(item, Transaction)]


@pytest.mark.parametrize(
    ("handling", "numbers"),
    [
        (Handling.PASS, []),
        (Handling.OMIT, []),
        (Handling.SHOW, [1, 2, 3, 4, 5, 6]),
        (Handling.SHOW_UNLOGGED_UPDATES, [2]),
        (Handling.SHOW_UNLOGGED_DELETES, [4]),
        (Handling.SHOW_REPLACE, [5]),
    ],
)
def test_handling_selects_the_transactions_to_show(handling, numbers):
    log = Log().add(change("a", UPDATE)).add(change("a", UPDATE, END_OF_STATEMENT))
    log.add(change("a", DELETE)).add(change("a", DELETE, END_OF_STATEMENT))
    log.add(transaction(table_map("a"), rows("a", DELETE, CASCADES_LOGGED), rows("a")))
    log.add(transaction(table_map("a"), rows("a", DELETE), table_map("a"), rows("a")))
    log.add(change("b", DELETE, END_OF_STATEMENT))
    assert shown(log, handling=lambda table: handling if table.table == "a" else Handling.PASS) == numbers


def test_statements_and_named_transactions_are_shown():
    log = Log().add(change("a")).add([query(b"DROP TABLE a")]).add(change("a")).add(change("a")).add(change("a"))
    assert shown(log, shown=GtidSet.of([log.gtids[2]]), shown_indexes=[4]) == [2, 3, 5]


def test_table_is_asked_about_once_until_the_version_changes():
    log = Log().add(change("a")).add([query(b"DO 1")]).add(change("a")).add(change("a"))
    for version, expected in ((lambda: 0, 1), (count().__next__, 2)):
        asked = []
        shown(log, handling=lambda table, asked=asked: asked.append(table) or Handling.PASS, version=version)
        assert len(asked) == expected


def test_batch_counts_the_row_events_that_are_kept():
    log = Log().add(change("a")).add(change("b")).add(transaction(*change("a")[1:3], *change("b")[1:3]))
    screen = Screen(handling=lambda table: Handling.OMIT if table.table == "a" else Handling.PASS)
    batches = [item for item in new_scanner(log.data, 1 << 20).scan(screen) if isinstance(item, Batch)]
    assert [kept for batch in batches for kept in batch.kept] == [0, 1, 1]


def test_statement_with_more_tables_than_the_scanner_tracks_is_shown():
    maps = [table_map("a")] * 65
    assert shown(Log().add(transaction(*maps[1:], rows("a"))).add(transaction(*maps, rows("a")))) == [2]


def received(packets, buffer_size):
    class Socket(io.BytesIO):
        def readinto(self, buffer):
            if not (size := super().readinto(buffer)):
                raise SourceLost("closed")
            return size

    events = io.BufferedReader(_Events(io.BufferedReader(Socket(packets), buffer_size)), 4096)
    *parts, error = outcome(iter(events.read1, b""))
    return b"".join(parts), error


@pytest.mark.parametrize("seed", range(3))
def test_packets_give_their_events_however_they_arrive(seed):
    random = Random(seed)
    events = random_log(random, True).data
    with with_batches():
        packets, sequence = pack_events(events, 250)
        assert sequence - 250 == (len(packets) - len(events)) // 5
        assert unpack_events(packets) == (events, len(packets))
        error = b"\x0d\0\0\0\xff\1\2#HY000gone"
        for buffer_size in BUFFERS:
            assert received(packets + error, buffer_size) == (events, (SourceLost, "gone"))


def test_uncompiled_loops_give_the_same_results(monkeypatch):
    loops = uncompiled(scanner.event_loops)
    monkeypatch.setattr(scanner, "event_loops", loops)
    monkeypatch.setattr(scanner, "BlockChecker", loops.BlockChecker)
    compare(0, 5)
    test_packets_give_their_events_however_they_arrive(0)


def test_damaged_packets_are_not_read_past_their_end():
    random = Random(0)
    packets = pack_events(Log().add(change("a")).add(change("b")).data, 0)[0]
    for _ in range(200):
        changed = bytearray(packets[: random.randint(1, len(packets))])
        changed[random.randrange(len(changed))] = random.choice([0, 1, 255])
        with with_batches():
            events, size = unpack_events(bytes(changed))
        with without_batches():
            assert received(bytes(changed[:size]), 64)[0] == events


def replayed_types(log, buffer_size=5000):
    events = assert_feeds_alike(log.data, buffer_size, GtidSet.of(log.gtids), Script())
    return [event[4] for event in events]


@pytest.mark.parametrize(("buffer_size", "size"), [(64, 20), (5000, 20), (5000, 2 * CHUNK_BYTES)])
def test_ignorable_event_between_transactions_is_skipped(buffer_size, size):
    log = Log().add(change("a"))
    log.data += log.encode(FUTURE, bytes(size), log.checksum_bytes)
    log.add(change("b"))
    assert [each.gtid for each in new_scanner(log.data, buffer_size).transactions()] == log.gtids
    assert_scans_alike(log.data, buffer_size)
    assert replayed_types(log, buffer_size) == replayed_types(Log().add(change("a")).add(change("b")))


@pytest.mark.parametrize("kind", [FUTURE + 1, ROWS_QUERY])
def test_other_event_between_transactions_is_corruption(kind):
    log = Log()
    with pytest.raises(CorruptBinlog, match="outside of any transaction"):
        list(new_scanner(log.data + log.encode(kind, bytes(20), log.checksum_bytes), 5000))


@pytest.mark.parametrize("compress", [False, True])
@pytest.mark.parametrize("position", [0, 1, 3])
def test_ignorable_event_in_a_transaction_is_not_replayed(position, compress):
    events = change("a")
    events.insert(position, (FUTURE, bytes(20)))
    log = Log().add(events, compress=compress)
    assert_scans_alike(log.data, 5000)
    assert replayed_types(log) == replayed_types(Log().add(change("a")))


def test_ignorable_event_does_not_hide_the_first_statement():
    prepared = Log().add([(FUTURE, b""), query(b"XA START X'61',X'',1")])
    events = next(new_scanner(prepared.data, 5000).transactions()).events
    assert Part(events, prepared.checksum_bytes).phase is Phase.PREPARE
    assert QUERY not in replayed_types(Log().add([(FUTURE, b""), query(b"DROP USER 'mysqladmin'@'%'")]))
