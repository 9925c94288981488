"""Reading many pieces from a real S3 server."""

import hashlib
import os
import threading
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest
import zstandard
from backup_server import test_address
from s3_faults import bucket_of, faulty_s3
from s3_pieces import GeneratedArchive

from steps.binlogs.documents import DamagedArchive, encode
from steps.binlogs.prefetch import SMALL_BYTES, open_pieces
from steps.dumps.encryption import Key, Keyring
from steps.mysql.gtid import GtidSet
from steps.s3.parallel import WINDOW

LAST = 300


@pytest.fixture(scope="module")
def s3(versitygw, tmp_path_factory):
    with faulty_s3(tmp_path_factory.mktemp("s3"), test_address(96, 171)) as made:
        yield made


@pytest.fixture(scope="module")
def bucket(s3):
    with closing(bucket_of(s3[0].environment(S3_ENDPOINT=s3[1].url), 64)) as made:
        yield made


@pytest.fixture
def proxy(s3):
    return s3[1]


@pytest.fixture(scope="module")
def long(bucket):
    return GeneratedArchive(bucket).add(LAST)


def opened(made, wanted):
    return open_pieces(made.archive, range(1, made.last.number + 1), wanted, made.keyring)


def read(made, wanted):
    return [one.gtid for _, reader in opened(made, wanted) for one in reader.transactions()]


@contextmanager
def replaced(bucket, key, content):
    original = bucket.get(key)
    bucket.put(key, content)
    try:
        yield
    finally:
        bucket.put(key, original)


@pytest.mark.parametrize("keyring", [None, Keyring(Key(os.urandom(32)))], ids=["plain", "encrypted"])
def test_small_and_large_pieces_come_in_order(bucket, keyring):
    made = GeneratedArchive(bucket, keyring).add(3).add(size=2 * SMALL_BYTES).add(3)
    wanted = made.gtids(2, 7) - made.gtids(5)
    assert read(made, wanted) == list(wanted)
    assert read(made, GtidSet()) == read(made, made.gtids(99)) == []


def test_a_resumed_replay_reads_few_manifests(long, proxy):
    proxy.meet()
    assert read(long, long.gtids(LAST - 1, LAST)) == list(long.gtids(LAST - 1, LAST))
    assert len(proxy.requests) < 20


def test_an_early_withheld_transaction_does_not_cause_a_scan_of_all_manifests(long, proxy):
    proxy.meet()
    wanted = long.gtids(2) | long.gtids(LAST)
    assert read(long, wanted) == list(wanted)
    assert len(proxy.requests) < 2 * WINDOW + 30


def test_closing_stops_the_threads_and_only_a_window_was_read_ahead(long, proxy):
    proxy.meet()
    with closing(opened(long, long.gtids(1, LAST))) as pieces:
        assert [next(pieces)[0].number for _ in range(100)] == list(range(1, 101))
    assert not [one for one in threading.enumerate() if one.name.startswith("s3-ahead")]
    assert len(proxy.requests) <= 2 * (100 + WINDOW) + 1


@pytest.mark.parametrize("number", [1, 151, LAST])
def test_a_damaged_manifest_is_reported_if_its_piece_is_wanted(long, bucket, number):
    with replaced(bucket, key := long.archive.manifest_key(number), b"{"):
        with pytest.raises(DamagedArchive, match=key):
            read(long, long.gtids(number, LAST))
        assert read(long, long.gtids(200)) == list(long.gtids(200))


@pytest.mark.parametrize("size", [50, 2 * SMALL_BYTES, 8 * SMALL_BYTES])
@pytest.mark.parametrize("damage", ["missing", "changed", "event"])
def test_a_damaged_file_is_reported_after_the_pieces_before_it(bucket, size, damage):
    made = GeneratedArchive(bucket).add(2).add(size=size)
    piece, content = made.last, bucket.get(made.last.file)
    if damage == "missing":
        bucket.delete(piece.file)
    elif damage == "changed":
        bucket.put(piece.file, content[:-1] + bytes([content[-1] ^ 1]))
    else:
        content = zstandard.compress(zstandard.ZstdDecompressor().decompressobj().decompress(content)[:-4] + b"oops")
        bucket.put(piece.file, content)
        changed = replace(piece, size=len(content), sha256=hashlib.sha256(content).hexdigest())
        bucket.put(made.archive.manifest_key(3), encode(changed.document()))
    whole = []
    with pytest.raises(DamagedArchive, match=piece.file), closing(opened(made, made.gtids(1, 3))) as pieces:
        for one, reader in pieces:
            for transaction in reader.transactions():
                for event in transaction.events:
                    list(event.rest)
            whole.append(one.number)
    assert whole == [1, 2]
