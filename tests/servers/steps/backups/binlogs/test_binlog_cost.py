"""Tests of binlog prefetching, bundles, batched pruning and unreadable objects, with S3 behind a recording proxy."""

import hashlib
import os
import re
import threading
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace
from urllib.parse import unquote

import pytest
import zstandard

from steps.backups.binlogs.archive.bundles import BUNDLED_BYTES, bundle_key, read_bundle
from steps.backups.binlogs.archive.documents import DamagedArchive, encode
from steps.backups.binlogs.archive.layout import Archive, archives_of, is_piece_key, piece_number
from steps.backups.binlogs.archive.prefetch import SMALL_BYTES, open_pieces
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.catalog.retention import RetentionRules
from steps.backups.encryption import Key, Keyring
from steps.backups.pruning.binlogs import prune_binlogs
from steps.backups.pruning.removal import apply
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3 import inventory
from steps.clients.s3.inventory import delete_objects
from steps.clients.s3.parallel import WINDOW
from steps.core.errors import StepError
from steps.runbooks.archive_binlogs import bundler
from steps.runbooks.archive_binlogs.bundler import Bundler, bundling
from steps.runbooks.prune_backups.step import make_plan
from tests.help.s3.faults import ALWAYS, Fault, bucket_of
from tests.help.s3.pieces import GeneratedArchive
from tests.help.waiting import eventually
from tiphys.binlogs.reading import ArchiveReader
from tiphys.binlogs.window import Window

pytestmark = pytest.mark.variation

KEYRING = Keyring(Key(os.urandom(32)))
ARCHIVED, DENIED = (403, "InvalidObjectState"), (403, "AccessDenied")
LAST = 300


@pytest.fixture(scope="module")
def bucket(faulty):
    with closing(bucket_of(faulty[0].environment(S3_ENDPOINT=faulty[1].url), 64)) as generated:
        yield generated


@pytest.fixture(autouse=True)
def proxy(faulty):
    yield faulty[1]
    faulty[1].meet()


@pytest.fixture(scope="module")
def long(bucket):
    return GeneratedArchive(bucket).add(LAST)


@pytest.fixture(scope="module")
def bundled(bucket):
    """An archive of encrypted binlog files, numbered 950 to 1210.

    Small files are also combined into larger objects (bundles). File 1001 is too large for that.
    """
    generated = GeneratedArchive(bucket, KEYRING, first=950).add(50).add(size=BUNDLED_BYTES).add(209)
    assert Bundler(generated.archive).write_missing() == 3
    return generated


def opened(generated, wanted):
    return open_pieces(
        generated.archive, range(generated.first + 1, generated.last.number + 1), wanted, generated.keyring
    )


def read(generated, wanted):
    return [item.gtid for _, reader in opened(generated, wanted) for item in reader.transactions()]


def plan(generated, name):
    backups = [item for item in read_catalog(generated.bucket).backups if item.name == name]
    return plan_recovery(generated.bucket, backups, RecoveryTarget(), generated.keyring)


def prune(generated, dry_run=False):
    (result,) = prune_binlogs(generated.bucket, "tiphys", generated.cluster, created=generated.created, dry_run=dry_run)
    return result


def stored(generated, kind):
    return [piece_number(key) for key in sorted(generated.bucket.keys(f"{generated.archive.prefix}{kind}/"))]


def requested_pieces(proxy):
    paths = [unquote(item.target.partition("?")[0]) for item in proxy.requests]
    return [piece_number(path) for path in paths if is_piece_key(path)]


def refusing(path, answer=ARCHIVED):
    return Fault("GET", f"^[^?]*{path}", times=ALWAYS, answer=answer)


@contextmanager
def replaced(bucket, key, content):
    original = bucket.get(key)
    bucket.put(key, content)
    try:
        yield
    finally:
        bucket.put(key, original)


@pytest.mark.parametrize("keyring", [None, KEYRING], ids=["plain", "encrypted"])
def test_small_and_large_pieces_are_read_in_order(bucket, keyring):
    generated = GeneratedArchive(bucket, keyring).add(3).add(size=2 * SMALL_BYTES).add(3)
    wanted = generated.gtids(2, 7) - generated.gtids(5)
    assert read(generated, wanted) == list(wanted)
    assert read(generated, GtidSet()) == read(generated, generated.gtids(99)) == []


def test_a_resumed_replay_reads_few_manifests(long, proxy):
    proxy.meet()
    assert read(long, long.gtids(LAST - 1, LAST)) == list(long.gtids(LAST - 1, LAST))
    assert len(proxy.requests) < 25


def test_early_wanted_transaction_does_not_cause_scan_of_all_manifests(long, proxy):
    proxy.meet()
    wanted = long.gtids(2) | long.gtids(LAST)
    assert read(long, wanted) == list(wanted)
    assert len(proxy.requests) < 2 * WINDOW + 40


def test_closing_stops_the_threads_and_only_a_window_was_read_ahead(long, proxy):
    proxy.meet()
    with closing(opened(long, long.gtids(1, LAST))) as pieces:
        assert [next(pieces)[0].number for _ in range(100)] == list(range(1, 101))
    assert not [item for item in threading.enumerate() if item.name.startswith("s3-ahead")]
    assert len(proxy.requests) <= 2 * (100 + WINDOW) + 5


@pytest.mark.parametrize("number", [1, 151, LAST])
def test_a_damaged_manifest_is_reported_if_its_piece_is_wanted(long, bucket, number):
    with replaced(bucket, key := long.archive.manifest_key(number), b"{"):
        with pytest.raises(DamagedArchive, match=key):
            read(long, long.gtids(number, LAST))
        assert read(long, long.gtids(200)) == list(long.gtids(200))


@pytest.mark.parametrize("size", [50, 2 * SMALL_BYTES, 8 * SMALL_BYTES])
@pytest.mark.parametrize("damage", ["missing", "changed", "event"])
def test_a_damaged_file_is_reported_after_the_pieces_before_it(bucket, size, damage):
    generated = GeneratedArchive(bucket).add(2).add(size=size)
    piece, content = generated.last, bucket.get(generated.last.file)
    if damage == "missing":
        bucket.delete(piece.file)
    elif damage == "changed":
        bucket.put(piece.file, content[:-1] + bytes([content[-1] ^ 1]))
    else:
        content = zstandard.compress(zstandard.ZstdDecompressor().decompressobj().decompress(content)[:-4] + b"oops")
        bucket.put(piece.file, content)
        changed = replace(piece, size=len(content), sha256=hashlib.sha256(content).hexdigest())
        bucket.put(generated.archive.manifest_key(3), encode(changed.document()))
    read_numbers = []
    with pytest.raises(DamagedArchive, match=piece.file), closing(opened(generated, generated.gtids(1, 3))) as pieces:
        for item, reader in pieces:
            for transaction in reader.transactions():
                for event in transaction.events:
                    list(event.rest)
            read_numbers.append(item.number)
    assert read_numbers == [1, 2]


def test_bundled_pieces_are_not_requested(bundled, proxy):
    wanted = bundled.gtids(951, 1210)
    proxy.meet()
    assert read(bundled, wanted) == list(wanted)
    assert set(requested_pieces(proxy)) == {951, 1001, *range(1200, 1211)}


def test_planning_reads_bundles_and_reports_progress(bundled, proxy, capsys):
    name = bundled.back_up(950)
    proxy.meet()
    assert plan(bundled, name).gtids == bundled.gtids(951, 1210)
    assert len(requested_pieces(proxy)) < 40
    assert re.search('"what": "binlog manifests", "percent": 100.0, "done": 260', capsys.readouterr().err)
    bundled.bucket.delete(f"backups/{name}/tiphys.json")


@pytest.mark.parametrize("damage", ["cut", "changed", "archived"])
def test_the_pieces_are_read_if_their_bundle_is_unreadable(bundled, bucket, proxy, damage):
    content = bucket.get(key := bundle_key(bundled.archive, 1100))
    changed = {"cut": content[:-2], "changed": content[:900] + b"oops" + content[904:], "archived": content}
    with replaced(bucket, key, changed[damage]):
        proxy.meet(*[refusing(key)] * (damage == "archived"))
        assert read(bundled, bundled.gtids(1095, 1105)) == list(bundled.gtids(1095, 1105))
        assert requested_pieces(proxy).count(1105) >= 2
        proxy.meet()


def test_the_bundler_retries_and_leaves_out_damaged_pieces(bucket, proxy, monkeypatch, capsys):
    generated = GeneratedArchive(bucket, first=95).add(3)
    bucket.put(generated.archive.manifest_key(96), b"{")
    bucket.put(file := generated.archive.piece(97).file, b"damaged")
    assert Bundler(generated.archive).write_missing() == 0
    generated.add()
    monkeypatch.setattr(bundler, "ROUND_SECONDS", 0.05)
    proxy.meet(Fault("PUT", "/bundles/", times=2, answer=DENIED))
    with bundling(bucket, "tiphys", generated.cluster):
        eventually(lambda: stored(generated, "bundles"))
    assert capsys.readouterr().err.count("bundle-not-written") == 1
    has_file = {number: bool(item.content) for number, item in read_bundle(generated.archive, 0).items()}
    assert has_file == {95: False, 97: False, 98: True, 99: True}
    assert Bundler(generated.archive).write_missing() == 0
    with pytest.raises(DamagedArchive, match=file):
        read(generated, generated.gtids(97))


def test_an_export_uses_bundles_and_reads_past_damage(bucket, tmp_path, monkeypatch):
    monkeypatch.setattr("tiphys.binlogs.reading.uses_key", lambda _: False)
    generated = GeneratedArchive(bucket, first=95).add(9)
    Bundler(generated.archive).write_missing()
    bucket.delete(generated.archive.piece(97).file)
    bucket.put(manifest := generated.archive.manifest_key(101), b"{")
    bucket.put(file := generated.archive.piece(103).file, b"damaged")
    reader = ArchiveReader(SimpleNamespace(namespace="tiphys"), bucket, generated.cluster)
    exported = reader.export(Window(generated.created, reader.end, reader.end), tmp_path)
    assert [piece.number for piece in exported] == [96, 97, 98, 99, 100, 102, 104]
    assert len(reader.damage) == 2 and manifest in reader.damage[0] and file in reader.damage[1]


def test_pruning_deletes_in_batches_without_reading_kept_pieces(bucket, proxy):
    generated = GeneratedArchive(bucket, first=990).add(115)
    Bundler(generated.archive).write_missing()
    name, listed = generated.back_up(1030), []

    def note(parsed, **_):
        listed.extend(piece_number(item["Key"]) for item in parsed.get("Contents", []) if is_piece_key(item["Key"]))

    generated.archive.save_start(990)
    bucket.client.meta.events.register("after-call.s3.ListObjectsV2", note)
    try:
        proxy.meet()
        assert prune(generated, dry_run=True).objects == prune(generated).objects == 40 + 39 + 1
        assert prune(generated).objects == 0
    finally:
        bucket.client.meta.events.unregister("after-call.s3.ListObjectsV2", note)
    assert not requested_pieces(proxy) and max(listed) == 1029
    assert [item.method for item in proxy.requests if item.method in ("POST", "DELETE")] == ["POST"]
    assert stored(generated, "pieces") == stored(generated, "files") == list(range(1030, 1106))
    assert stored(generated, "bundles") == [1000]
    assert plan(generated, name).gtids == generated.gtids(1031, 1105)


def test_pruning_without_bundles_reads_only_near_the_cut(long, proxy):
    name = long.back_up(10)
    proxy.meet()
    assert prune(long, dry_run=True).objects == 19
    assert max(requested_pieces(proxy)) <= 20 and len(requested_pieces(proxy)) < 10
    long.bucket.delete(f"backups/{name}/tiphys.json")


def test_an_extent_lists_only_after_the_newest_known_piece(long, proxy):
    proxy.meet()
    assert long.archive.extent().last.number == LAST
    (listing,) = [unquote(item.target) for item in proxy.requests if "list-type" in item.target]
    assert f"start-after={long.archive.manifest_key(LAST)}" in listing
    with replaced(long.bucket, f"{long.archive.prefix}status.json", b"{"):
        assert long.archive.extent().last.number == LAST


def test_a_prune_that_fails_between_batches_is_finished_by_the_next(bucket, proxy, monkeypatch):
    generated = GeneratedArchive(bucket).add(30)
    name = generated.back_up(28)
    monkeypatch.setattr(inventory, "MAX_KEYS", 20)
    proxy.meet(Fault("POST", skip=1, times=ALWAYS, answer=DENIED), Fault("DELETE", times=ALWAYS, answer=DENIED))
    with pytest.raises(StepError, match="AccessDenied"):
        prune(generated)
    proxy.meet()
    assert len(stored(generated, "pieces") + stored(generated, "files")) == 61 - 20
    assert plan(generated, name).gtids == generated.gtids(29, 30)
    prune(generated)
    assert stored(generated, "pieces") == stored(generated, "files") == [28, 29, 30]


@pytest.mark.parametrize("answer", [None, (400, "MissingContentMD5"), (501, "NotImplemented"), (200, "")])
def test_objects_are_deleted_singly_only_if_a_batch_is_not_confirmed(bucket, proxy, monkeypatch, answer):
    keys = [f"doomed/{number} <&>" for number in range(34)]
    for key in keys[1:]:
        bucket.put(key, b"x")
    monkeypatch.setattr(inventory, "MAX_KEYS", 17)
    proxy.meet(*[Fault("POST", times=ALWAYS, answer=answer)] * bool(answer))
    delete_objects(bucket, iter(keys))
    assert sum(item.method == "DELETE" for item in proxy.requests) == (34 if answer else 0)
    assert not bucket.keys("doomed/")


@pytest.mark.parametrize("answer", [ARCHIVED, DENIED, (400, "KMS.DisabledException")])
def test_unreadable_backup_blocks_nothing_and_keeps_its_files_and_binlogs(bucket, proxy, answer):
    generated = GeneratedArchive(bucket, interval=timedelta(days=2)).add(8)
    _, unreadable, verified, newest = map(generated.back_up, (1, 4, 6, 7))
    bucket.put(f"verifications/{verified}/run.json", b"{}")
    proxy.meet(refusing(f"{unreadable}/tiphys.json", answer), refusing(f"{verified}/run.json", answer))
    catalog = read_catalog(bucket)
    assert list(catalog.unreadable) == [unreadable] and answer[1] in catalog.unreadable[unreadable]
    assert newest in find_backup(bucket, "latest", generated.cluster, "tiphys").prefix
    assert plan(generated, newest).gtids == generated.gtids(8)
    apply(bucket, make_plan(bucket, catalog, generated.cluster, "tiphys", RetentionRules(1, 0, 0, 0)))
    assert unreadable in prune(generated).reason
    proxy.meet()
    assert [item.name for item in read_catalog(bucket).of(generated.cluster, "tiphys")] == [
        newest,
        verified,
        unreadable,
    ]
    assert stored(generated, "pieces")[0] == 3 and plan(generated, unreadable).gtids == generated.gtids(5, 8)


def test_denied_access_to_every_backup_is_an_error(bucket, proxy):
    GeneratedArchive(bucket).back_up(0)
    proxy.meet(refusing("tiphys.json", DENIED))
    with pytest.raises(StepError, match="AccessDenied"):
        read_catalog(bucket)


def test_archived_old_pieces_affect_only_the_backups_that_need_them(bucket, proxy):
    generated = GeneratedArchive(bucket).add(9)
    old, new = generated.back_up(1), generated.back_up(7)
    proxy.meet(refusing(r"/0000000/00[0-4]"))
    extent = generated.archive.extent()
    assert extent.first.number == 5 and "archived" in extent.damage
    assert plan(generated, new).gtids == generated.gtids(8, 9)
    with pytest.raises(DamagedArchive, match="archived"):
        read(generated, generated.gtids(2, 9))
    kept = prune(generated)
    assert kept.objects == 0 and old in kept.reason
    bucket.delete(f"backups/{old}/tiphys.json")
    prune(generated)
    assert stored(generated, "pieces") == [7, 8, 9]


def test_an_unreadable_history_is_skipped_only_if_a_newer_one_exists(bucket, proxy):
    new = GeneratedArchive(bucket).archive
    old = Archive(bucket, replace(new.history, id="20200101-000000-0", created=new.history.created.replace(2020, 1, 1)))
    old.save_history()
    proxy.meet(refusing(f"{old.prefix}history.json"))
    assert archives_of(bucket, "tiphys", new.history.cluster, damage := []) == [new] and old.prefix in damage[0]
    proxy.meet(refusing(f"{new.prefix}history.json"))
    with pytest.raises(DamagedArchive, match=new.prefix):
        archives_of(bucket, "tiphys", new.history.cluster)
