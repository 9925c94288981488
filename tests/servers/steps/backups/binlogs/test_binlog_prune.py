"""Tests of pruning the binlog archive in a real S3 server."""

import itertools
import json
import os
import uuid
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.archive.documents import History, Piece
from steps.backups.binlogs.archive.layout import Archive, archives_of
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.listing import read_catalog
from steps.backups.dump_format.manifest import Manifest
from steps.backups.loading.rows import Target
from steps.backups.pruning.binlogs import prune_binlogs
from steps.backups.recovery.run import recover
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import delete_objects, list_uploads
from steps.cluster.model import client
from steps.runbooks.prune_backups.step import prune_backups
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.server import lone_server, test_address, versity_bucket
from tests.help.killing import Killed
from tests.help.mysql.group import ROOT, as_new

NOW = datetime.now(UTC).replace(microsecond=0)
FIRST, LAST = 997, 1003
"""First and last file numbers of the test's binlog archive, in which file N contains transaction N.

The files are two days apart and span two folders.
"""


def time_of(number):
    return NOW - timedelta(days=2 * (LAST - number), hours=1)


class Shop:
    def __init__(self, bucket):
        self.bucket, self.group = bucket, str(uuid.uuid4())
        history = History(namespace="tiphys", cluster="shop", id="one", group=self.group, created=time_of(FIRST))
        self.archive = Archive(bucket, history)
        for number in range(FIRST, LAST + 1):
            bucket.put(file := self.archive.new_file_key(number), b"x")
            known, own = (GtidSet({self.group: ((first, number),)}) for first in (1, number))
            times = dict.fromkeys(("newest", "first_commit", "last_commit"), time_of(number))
            self.archive.append(Piece(number=number, known=known, gtids=own, file=file, size=1, **times))
        self.archive.save_history()

    def back_up(self, number, holds=None):
        name, time = f"shop-{time_of(number):%Y%m%d-%H%M%S}", time_of(number).isoformat()
        source = {"cluster": "shop", "namespace": "tiphys", "server": "s", "pod": "p", "server_version": "9.7.4"}
        gtids = f"{self.group}:1-{holds or number}"
        manifest = Manifest(name=name, gtid_executed=gtids, begin=time, end=time, tables={}, files={}, **source)
        self.bucket.put(f"backups/{name}/tiphys.json", manifest.dump())
        return name

    def prune(self, created=None):
        return prune_binlogs(self.bucket, "tiphys", "shop", created=created, dry_run=False)

    def check_starts_at(self, number):
        assert self.archive.extent().first.number == number
        for kind in ("pieces", "files"):
            assert len(self.bucket.keys(f"{self.archive.prefix}{kind}/")) == LAST - number + 1
        self.check_recoverable()

    def check_recoverable(self):
        for backup in read_catalog(self.bucket).backups:
            plan = plan_recovery(self.bucket, [backup], RecoveryTarget(), None)
            assert len(plan.gtids | GtidSet.parse(backup.gtid_executed)) == LAST


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("s3")


@pytest.fixture(scope="module")
def bucket(versitygw, folder):
    with versity_bucket(folder, test_address(96, 61)) as made:
        yield made


@pytest.fixture
def shop(bucket):
    delete_objects(bucket, bucket.keys(""))
    return Shop(bucket)


@pytest.fixture
def step(bucket, monkeypatch, tmp_path):
    """A function that runs the step prune-backups for a deleted cluster."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setattr(client, "connect", lambda _: SimpleNamespace(find=lambda *_: None, find_cluster=lambda _: None))
    monkeypatch.setattr(Bucket, "from_environment", lambda **_: bucket)
    monkeypatch.setattr(bucket, "close", lambda: None)
    return lambda keep, name="shop", dry_run=False: prune_backups.call(
        namespace="tiphys", cluster=name, dry_run=dry_run, max_count=keep
    )


def backdate_objects(folder):
    for path in folder.rglob("*"):
        os.utime(path, (NOW.timestamp() - 200_000,) * 2)


def test_archive_starts_at_oldest_kept_or_leased_backup(shop, bucket, step):
    _, middle, _ = map(shop.back_up, (998, 1001, LAST))
    before, planned = bucket.keys(""), step(2, dry_run=True)
    assert bucket.keys("") == before
    done = step(2)
    assert (done.bytes, done.plan) == (planned.bytes, planned.plan.replace("would remove", "removed"))
    assert json.loads(done.report.read_text())["binlogs"][0]["objects"] == 8
    shop.check_starts_at(1001)
    with read_lease(bucket, middle):
        step(1)
    shop.check_starts_at(1001)
    step(1)
    shop.check_starts_at(LAST)


def test_cutoff_is_chosen_by_gtids_instead_of_times(shop):
    shop.back_up(1001)
    shop.back_up(1002, holds=999)
    shop.prune()
    shop.check_starts_at(999)


@pytest.mark.parametrize("file", ["a.tsv.zst", "tiphys.json"])
def test_unfinished_or_unreadable_backup_keeps_pieces_it_may_need(shop, bucket, file):
    shop.back_up(LAST)
    bucket.put(f"backups/shop-{time_of(1000):%Y%m%d-%H%M%S}/{file}", b"{")
    shop.prune()
    shop.back_up(1000, holds=999)
    shop.check_starts_at(999)


def test_history_without_backups_is_deleted_only_if_abandoned(shop, bucket, folder, step):
    step(1)
    shop.check_starts_at(LAST - 1)
    backdate_objects(folder)
    shop.prune(created=shop.archive.history.created)
    step(1, dry_run=True)
    shop.check_starts_at(LAST - 1)
    shop.prune(created=NOW)
    assert bucket.keys("") == {}


def test_orphans_and_old_uploads_are_deleted_but_foreign_objects_stay(shop, bucket, folder):
    def upload():
        key = shop.archive.new_file_key(LAST + 1)
        return bucket.client.create_multipart_upload(Bucket=bucket.name, Key=key)["UploadId"]

    foreign = {f"{shop.archive.prefix}pieces/0000000/998.txt", "binlogs/tiphys/shop/begun/pieces/0000000/000.json"}
    orphans = {shop.archive.new_file_key(number) for number in (998, 999, 999)}
    for key in foreign | orphans:
        bucket.put(key, b"x")
    upload()
    backdate_objects(folder)
    young, oldest = upload(), shop.back_up(1000)
    shop.back_up(1001)
    shop.prune()
    assert [item.id for item in list_uploads(bucket, "binlogs/")] == [young]
    bucket.delete(f"backups/{oldest}/tiphys.json")
    shop.prune()
    assert set(bucket.keys("")) & (foreign | orphans) == foreign


def test_pruning_never_leaves_a_damaged_manifest_first(shop, bucket):
    shop.back_up(1000)
    bucket.put(shop.archive.manifest_key(1001), b"{")
    shop.prune()
    assert shop.archive.extent().first.number == 1000
    bucket.put(shop.archive.manifest_key(LAST), b"{")
    assert shop.prune()[0].reason.startswith("skipped: ")


def test_a_reader_survives_pruning_between_its_requests(shop, bucket, monkeypatch):
    shop.back_up(1001)

    def get(key, original=bucket.get):
        if key == shop.archive.manifest_key(FIRST):
            monkeypatch.undo()
            shop.prune()
        return original(key)

    monkeypatch.setattr(bucket, "get", get)
    assert shop.archive.extent().first.number == 1001


@pytest.mark.quick_cases("True")
@pytest.mark.parametrize("dead", [False, True])
def test_archive_stays_consistent_if_pruning_is_killed_after_any_deletion(shop, bucket, folder, monkeypatch, dead):
    if not dead:
        shop.back_up(1001)
    backdate_objects(folder)

    def delete(key, original=bucket.delete):
        if next(calls):
            raise Killed
        original(key)

    monkeypatch.setattr(bucket, "delete", delete)
    for _ in range(20):
        calls = itertools.count()
        with suppress(Killed):
            shop.prune()
            break
        assert [item.extent().first.number for item in archives_of(bucket, "tiphys", "shop")] == (
            [] if dead else [1001]
        )
        shop.check_recoverable()
    if dead:
        assert bucket.keys("") == {}
    else:
        shop.check_starts_at(1001)


@pytest.mark.soak
def test_every_kept_backup_recovers_after_pruning_under_a_live_archiver(server, bucket, step, tmp_path):
    shop = Archived([server], bucket)
    shop.commit("CREATE SCHEMA shop", "CREATE TABLE shop.t (id SERIAL PRIMARY KEY)")
    for _ in range(3):
        shop.back_up()
        shop.commit(*["INSERT INTO shop.t VALUES ()", "FLUSH BINARY LOGS"] * 3)
    shop.catch_up()
    with shop.archiving():
        assert step(2, shop.name).removed == 1
        shop.commit("INSERT INTO shop.t VALUES ()")
    assert shop.archive.extent().first.number == 3
    with lone_server(tmp_path, test_address(96, 62)) as copy:
        for backup in read_catalog(bucket).of(shop.name, "tiphys"):
            as_new(copy)
            sql(copy, "RESET BINARY LOGS AND GTIDS")
            recover(Target(copy.address, ROOT), plan_recovery(bucket, [backup], RecoveryTarget(), None))
            assert sql(copy, "TABLE shop.t") == sql(server, "TABLE shop.t")
        copy.kill()
