"""Prefetching, bundles, batched pruning and unreadable objects, with a real S3 server behind a recording proxy."""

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
from backup_server import test_address
from platform_help import eventually
from s3_faults import ALWAYS, Fault, bucket_of, faulty_s3
from s3_pieces import GeneratedArchive

from steps.archive_binlogs import bundler
from steps.archive_binlogs.bundler import Bundler, bundling
from steps.binlogs.archive import Archive, archives_of, is_piece_key, piece_number
from steps.binlogs.bundles import BUNDLED_BYTES, bundle_key, read_bundle
from steps.binlogs.documents import DamagedArchive, encode
from steps.binlogs.plan import RecoveryTarget, plan_recovery
from steps.binlogs.prefetch import SMALL_BYTES, open_pieces
from steps.dumps.catalog import find_backup, read_catalog
from steps.dumps.encryption import Key, Keyring
from steps.errors import StepError
from steps.mysql.gtid import GtidSet
from steps.prune_backups.binlogs import prune_binlogs
from steps.prune_backups.retention import RetentionRules
from steps.prune_backups.step import apply, make_plan
from steps.s3 import inventory
from steps.s3.inventory import delete_objects
from steps.s3.parallel import WINDOW
from tiphys.binlogs.reading import ArchiveReader
from tiphys.binlogs.window import Window

KEYRING = Keyring(Key(os.urandom(32)))
ARCHIVED, DENIED = (403, "InvalidObjectState"), (403, "AccessDenied")
LAST = 300


@pytest.fixture(scope="module")
def s3(versitygw, tmp_path_factory):
    with faulty_s3(tmp_path_factory.mktemp("s3"), test_address(96, 171)) as made:
        yield made


@pytest.fixture(scope="module")
def bucket(s3):
    with closing(bucket_of(s3[0].environment(S3_ENDPOINT=s3[1].url), 64)) as made:
        yield made


@pytest.fixture(autouse=True)
def proxy(s3):
    yield s3[1]
    s3[1].meet()


@pytest.fixture(scope="module")
def long(bucket):
    return GeneratedArchive(bucket).add(LAST)


@pytest.fixture(scope="module")
def bundled(bucket):
    """Give the encrypted pieces 950 to 1210. The file of piece 1001 is too large for a bundle."""
    made = GeneratedArchive(bucket, KEYRING, first=950).add(50).add(size=BUNDLED_BYTES).add(209)
    assert Bundler(made.archive).write_missing() == 3
    return made


def opened(made, wanted):
    return open_pieces(made.archive, range(made.first + 1, made.last.number + 1), wanted, made.keyring)


def read(made, wanted):
    return [one.gtid for _, reader in opened(made, wanted) for one in reader.transactions()]


def plan(made, name):
    backups = [one for one in read_catalog(made.bucket).backups if one.name == name]
    return plan_recovery(made.bucket, backups, RecoveryTarget(), made.keyring)


def prune(made, dry_run=False):
    (result,) = prune_binlogs(made.bucket, "tiphys", made.cluster, created=made.created, dry_run=dry_run)
    return result


def stored(made, kind):
    return [piece_number(key) for key in sorted(made.bucket.keys(f"{made.archive.prefix}{kind}/"))]


def requested_pieces(proxy):
    paths = [unquote(one.target.partition("?")[0]) for one in proxy.requests]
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
def test_small_and_large_pieces_come_in_order(bucket, keyring):
    made = GeneratedArchive(bucket, keyring).add(3).add(size=2 * SMALL_BYTES).add(3)
    wanted = made.gtids(2, 7) - made.gtids(5)
    assert read(made, wanted) == list(wanted)
    assert read(made, GtidSet()) == read(made, made.gtids(99)) == []


def test_a_resumed_replay_reads_few_manifests(long, proxy):
    proxy.meet()
    assert read(long, long.gtids(LAST - 1, LAST)) == list(long.gtids(LAST - 1, LAST))
    assert len(proxy.requests) < 25


def test_an_early_withheld_transaction_does_not_cause_a_scan_of_all_manifests(long, proxy):
    proxy.meet()
    wanted = long.gtids(2) | long.gtids(LAST)
    assert read(long, wanted) == list(wanted)
    assert len(proxy.requests) < 2 * WINDOW + 40


def test_closing_stops_the_threads_and_only_a_window_was_read_ahead(long, proxy):
    proxy.meet()
    with closing(opened(long, long.gtids(1, LAST))) as pieces:
        assert [next(pieces)[0].number for _ in range(100)] == list(range(1, 101))
    assert not [one for one in threading.enumerate() if one.name.startswith("s3-ahead")]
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
    made = GeneratedArchive(bucket, first=95).add(3)
    bucket.put(made.archive.manifest_key(96), b"{")
    bucket.put(file := made.archive.piece(97).file, b"damaged")
    assert Bundler(made.archive).write_missing() == 0
    made.add()
    monkeypatch.setattr(bundler, "ROUND_SECONDS", 0.05)
    proxy.meet(Fault("PUT", "/bundles/", times=2, answer=DENIED))
    with bundling(bucket, "tiphys", made.cluster):
        eventually(lambda: stored(made, "bundles"))
    assert capsys.readouterr().err.count("bundle-not-written") == 1
    has_file = {number: bool(one.content) for number, one in read_bundle(made.archive, 0).items()}
    assert has_file == {95: False, 97: False, 98: True, 99: True}
    assert Bundler(made.archive).write_missing() == 0
    with pytest.raises(DamagedArchive, match=file):
        read(made, made.gtids(97))


def test_an_export_uses_bundles_and_reads_past_damage(bucket, tmp_path):
    made = GeneratedArchive(bucket, first=95).add(9)
    Bundler(made.archive).write_missing()
    bucket.delete(made.archive.piece(97).file)
    bucket.put(manifest := made.archive.manifest_key(101), b"{")
    bucket.put(file := made.archive.piece(103).file, b"damaged")
    reader = ArchiveReader(SimpleNamespace(namespace="tiphys"), bucket, made.cluster)
    exported = reader.export(Window(made.created, reader.end, reader.end), tmp_path)
    assert [piece.number for piece in exported] == [96, 97, 98, 99, 100, 102, 104]
    assert len(reader.damage) == 2 and manifest in reader.damage[0] and file in reader.damage[1]


def test_pruning_deletes_in_batches_and_neither_reads_nor_lists_kept_pieces(bucket, proxy):
    made = GeneratedArchive(bucket, first=990).add(115)
    Bundler(made.archive).write_missing()
    name, listed = made.back_up(1030), []

    def note(parsed, **_):
        listed.extend(piece_number(one["Key"]) for one in parsed.get("Contents", []) if is_piece_key(one["Key"]))

    made.archive.save_start(990)
    bucket.client.meta.events.register("after-call.s3.ListObjectsV2", note)
    try:
        proxy.meet()
        assert prune(made, dry_run=True).objects == prune(made).objects == 40 + 39 + 1
        assert prune(made).objects == 0
    finally:
        bucket.client.meta.events.unregister("after-call.s3.ListObjectsV2", note)
    assert not requested_pieces(proxy) and max(listed) == 1029
    assert [one.method for one in proxy.requests if one.method in ("POST", "DELETE")] == ["POST"]
    assert stored(made, "pieces") == stored(made, "files") == list(range(1030, 1106))
    assert stored(made, "bundles") == [1000]
    assert plan(made, name).gtids == made.gtids(1031, 1105)


def test_pruning_without_bundles_reads_only_near_the_cut(long, proxy):
    name = long.back_up(10)
    proxy.meet()
    assert prune(long, dry_run=True).objects == 19
    assert max(requested_pieces(proxy)) <= 20 and len(requested_pieces(proxy)) < 10
    long.bucket.delete(f"backups/{name}/tiphys.json")


def test_an_extent_lists_only_after_the_newest_known_piece(long, proxy):
    proxy.meet()
    assert long.archive.extent().last.number == LAST
    (listing,) = [unquote(one.target) for one in proxy.requests if "list-type" in one.target]
    assert f"start-after={long.archive.manifest_key(LAST)}" in listing
    with replaced(long.bucket, f"{long.archive.prefix}status.json", b"{"):
        assert long.archive.extent().last.number == LAST


def test_a_prune_that_fails_between_batches_is_finished_by_the_next(bucket, proxy, monkeypatch):
    made = GeneratedArchive(bucket).add(30)
    name = made.back_up(28)
    monkeypatch.setattr(inventory, "MAX_KEYS", 20)
    proxy.meet(Fault("POST", skip=1, times=ALWAYS, answer=DENIED), Fault("DELETE", times=ALWAYS, answer=DENIED))
    with pytest.raises(StepError, match="AccessDenied"):
        prune(made)
    proxy.meet()
    assert len(stored(made, "pieces") + stored(made, "files")) == 61 - 20
    assert plan(made, name).gtids == made.gtids(29, 30)
    prune(made)
    assert stored(made, "pieces") == stored(made, "files") == [28, 29, 30]


@pytest.mark.parametrize("answer", [None, (400, "MissingContentMD5"), (501, "NotImplemented"), (200, "")])
def test_objects_are_deleted_singly_only_if_a_batch_is_not_confirmed(bucket, proxy, monkeypatch, answer):
    keys = [f"doomed/{number} <&>" for number in range(34)]
    for key in keys[1:]:
        bucket.put(key, b"x")
    monkeypatch.setattr(inventory, "MAX_KEYS", 17)
    proxy.meet(*[Fault("POST", times=ALWAYS, answer=answer)] * bool(answer))
    delete_objects(bucket, iter(keys))
    assert sum(one.method == "DELETE" for one in proxy.requests) == (34 if answer else 0)
    assert not bucket.keys("doomed/")


@pytest.mark.parametrize("answer", [ARCHIVED, DENIED, (400, "KMS.DisabledException")])
def test_an_unreadable_backup_blocks_nothing_and_keeps_its_files_and_binlogs(bucket, proxy, answer):
    made = GeneratedArchive(bucket, interval=timedelta(days=2)).add(8)
    _, unreadable, verified, newest = map(made.back_up, (1, 4, 6, 7))
    bucket.put(f"verifications/{verified}/run.json", b"{}")
    proxy.meet(refusing(f"{unreadable}/tiphys.json", answer), refusing(f"{verified}/run.json", answer))
    catalog = read_catalog(bucket)
    assert list(catalog.unreadable) == [unreadable] and answer[1] in catalog.unreadable[unreadable]
    assert newest in find_backup(bucket, "latest", made.cluster, "tiphys").prefix
    assert plan(made, newest).gtids == made.gtids(8)
    apply(bucket, make_plan(bucket, catalog, made.cluster, "tiphys", RetentionRules(1, 0, 0, 0)))
    assert unreadable in prune(made).reason
    proxy.meet()
    assert [one.name for one in read_catalog(bucket).of(made.cluster, "tiphys")] == [newest, verified, unreadable]
    assert stored(made, "pieces")[0] == 3 and plan(made, unreadable).gtids == made.gtids(5, 8)


def test_denied_access_to_every_backup_is_an_error(bucket, proxy):
    GeneratedArchive(bucket).back_up(0)
    proxy.meet(refusing("tiphys.json", DENIED))
    with pytest.raises(StepError, match="AccessDenied"):
        read_catalog(bucket)


def test_archived_old_pieces_affect_only_the_backups_that_need_them(bucket, proxy):
    made = GeneratedArchive(bucket).add(9)
    old, new = made.back_up(1), made.back_up(7)
    proxy.meet(refusing(r"/0000000/00[0-4]"))
    extent = made.archive.extent()
    assert extent.first.number == 5 and "archived" in extent.damage
    assert plan(made, new).gtids == made.gtids(8, 9)
    with pytest.raises(DamagedArchive, match="archived"):
        read(made, made.gtids(2, 9))
    kept = prune(made)
    assert kept.objects == 0 and old in kept.reason
    bucket.delete(f"backups/{old}/tiphys.json")
    prune(made)
    assert stored(made, "pieces") == [7, 8, 9]


def test_an_unreadable_history_is_skipped_only_if_a_newer_one_exists(bucket, proxy):
    new = GeneratedArchive(bucket).archive
    old = Archive(bucket, replace(new.history, id="20200101-000000-0", created=new.history.created.replace(2020, 1, 1)))
    old.save_history()
    proxy.meet(refusing(f"{old.prefix}history.json"))
    assert archives_of(bucket, "tiphys", new.history.cluster, damage := []) == [new] and old.prefix in damage[0]
    proxy.meet(refusing(f"{new.prefix}history.json"))
    with pytest.raises(DamagedArchive, match=new.prefix):
        archives_of(bucket, "tiphys", new.history.cluster)
