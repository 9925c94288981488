"""Tests of differential backups with a real server and a real S3 server."""

import base64
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.catalog.retention import RetentionRules
from steps.backups.catalog.verifications import record_damage
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import FolderSource
from steps.backups.encryption import Keyring
from steps.backups.physical.base import BlockReader
from steps.backups.physical.frames import DamagedObject
from steps.backups.physical.protocol import Stage
from steps.backups.physical.stored import PhysicalBackup
from steps.backups.physical.unpack import unpack
from steps.backups.pruning.removal import apply
from steps.backups.scratch.records import VerificationRequest, now
from steps.backups.status.backups import backup_status, judge_backups
from steps.clients.s3.retry import StorageFull
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError
from steps.runbooks.backup import base_choice
from steps.runbooks.prune_backups.step import make_plan
from steps.runbooks.verify_backup.objects import verify_objects
from tests.help.backups.differentials import CLUSTER, Interrupted, interrupt_after, listed, prune, restored, take_next
from tests.help.backups.physical import (
    COPY,
    KEY,
    SOURCE,
    at_stage,
    clone_server,
    contents,
    fill,
    opened,
    s3_environment,
    sql,
)
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.
from tests.help.waiting import eventually
from tiphys.fleet.stored import Manifests, StoredCluster
from tiphys.runs.backups import base_lines

OTHER_KEY = {"TIPHYS_BACKUP_KEY": base64.b64encode(bytes(32)).decode()}
OTHER_KEY["TIPHYS_BACKUP_KEYS_PREVIOUS"] = KEY["TIPHYS_BACKUP_KEY"]


@pytest.fixture(scope="module", autouse=True)
def source(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch, clone_server(tmp_path_factory.mktemp("differential") / "s", SOURCE):
        patch.setenv(*next(iter(KEY.items())))
        fill(SOURCE, "shop.orders", 8)
        change_every_page()
        yield


def change_every_page():
    sql(SOURCE, "UPDATE shop.orders SET k = k DIV 2 + 1 WHERE id % 4 = 0", "FLUSH TABLES shop.orders FOR EXPORT")


def wait_for_checkpoint():
    """A clone includes the redo since the last checkpoint, which is a large share of such a small backup."""

    def lsn(name):
        return int(sql(SOURCE, f"SHOW GLOBAL STATUS LIKE 'Innodb_redo_log_{name}_lsn'")[0][1])

    written = lsn("current")
    eventually(lambda: lsn("checkpoint") >= written, "a checkpoint")


@pytest.fixture
def pair(bucket):
    base = take_next(bucket, SOURCE)
    change_every_page()
    wait_for_checkpoint()
    return base, take_next(bucket, SOURCE)


def largest_key(manifest):
    return backup_prefix(manifest.name) + max(manifest.files, key=lambda name: manifest.files[name].size)


def download(bucket, manifest, folder):
    (folder / manifest.name).mkdir()
    for key in bucket.keys(backup_prefix(manifest.name)):
        (folder / key.removeprefix("backups/")).write_bytes(bucket.get(key))
    return folder / manifest.name


def test_differential_is_small_and_unpacks_beside_its_base(bucket, pair, tmp_path):
    base, differential = pair
    assert base.base_reason == "there was no base" and differential.base.name == base.name
    assert differential.size < base.size / 10 and not bucket.keys("readers/")
    assert {each.standalone_size for each in listed(bucket).values()} == {listed(bucket)[base.name].size}
    folder = download(bucket, differential, tmp_path)
    with pytest.raises(StepError, match=f"needs its base {base.name} in {tmp_path / base.name}"):
        PhysicalBackup(FolderSource(folder))
    download(bucket, base, tmp_path)
    unpack(PhysicalBackup(FolderSource(folder)), tmp_path / "data", 2, lambda size: None)
    with clone_server(tmp_path / "copy", COPY, tmp_path / "data"):
        assert contents(COPY) == contents(SOURCE)


@pytest.mark.variation
def test_wrong_content_of_the_base_stops_the_restore(bucket, pair, tmp_path, monkeypatch):
    read = BlockReader.read
    monkeypatch.setattr(BlockReader, "read", lambda *arguments: read(*arguments)[:-1] + b"?")
    with pytest.raises(DamagedObject, match="does not match its base"):
        unpack(opened(bucket, pair[1].name), tmp_path / "data", 2, lambda size: None)
    assert not list((tmp_path / "data").iterdir())


@pytest.mark.variation
def test_each_obstacle_causes_a_new_base(bucket, pair, monkeypatch, tmp_path):
    def new_base(reason, **options):
        manifest = take_next(bucket, SOURCE, **options)
        assert reason in manifest.base_reason and not manifest.base
        return manifest

    with monkeypatch.context() as patch:
        patch.setattr(base_choice, "OUTGROWN_SHARE", 0.0001)
        new_base("had exceeded")
    bucket.delete(largest_key(new_base("0 days old", base_age_days=0)))
    record_damage(bucket, new_base("lacked its file file-copy").name, "tiphys", "run")
    bucket.put(f"removing/{new_base('failed verification').name}", b"{}")
    new_base("was being pruned")
    with monkeypatch.context() as patch:
        patch.setattr("steps.backups.catalog.listing.installation_id", lambda: "0123456789ab")
        new_base("another owner")
    new_base("another key", keyring=Keyring.read(OTHER_KEY))
    with monkeypatch.context() as patch:
        for name, value in OTHER_KEY.items():
            patch.setenv(name, value)
        folder = download(bucket, pair[1], tmp_path)
        download(bucket, pair[0], tmp_path)
        assert unpack(PhysicalBackup(FolderSource(folder)), tmp_path / "data", 2, lambda size: None)


@pytest.mark.variation
def test_backup_that_finds_its_base_damaged_takes_a_new_one(bucket, pair, tmp_path):
    base, differential = pair
    for name in (name for name in base.files if name.startswith("file-copy.0") and name.endswith(".zst")):
        key = backup_prefix(base.name) + name
        bucket.put(key, bucket.get(key)[:100].ljust(base.files[name].size, b"?"))
    manifest = take_next(bucket, SOURCE)
    assert "was damaged" in manifest.base_reason
    assert listed(bucket)[differential.name].base_problem == "has failed verification"
    assert restored(bucket, manifest.name, SOURCE, tmp_path) == contents(SOURCE)


@pytest.mark.variation
def test_verification_of_a_differential_finds_damage_in_its_base(bucket, pair, tmp_path, monkeypatch):
    base, differential = pair
    for name, value in (s3_environment(bucket) | {"STEP_OUTPUTS": str(tmp_path)}).items():
        monkeypatch.setenv(name, value)
    request = VerificationRequest("run", "tiphys", CLUSTER, differential.name, "", "objects", now())
    assert not verify_objects(request).damaged
    bucket.put(largest_key(base), bucket.get(largest_key(base))[::-1])
    (damage,) = verify_objects(request).damaged
    assert damage.what.endswith(f"of the base {base.name}")
    assert [each.verdict for each in listed(bucket).values()] == ["FAIL", "FAIL"]


@pytest.mark.variation
def test_lost_base_is_reported_and_latest_skips_its_differentials(bucket):
    plain = take_next(bucket, SOURCE, differential=False)
    base, differential = take_next(bucket, SOURCE), take_next(bucket, SOURCE)
    cluster = Cluster({"metadata": {"name": CLUSTER, "namespace": "tiphys", "labels": {"tiphys.dev/backups": "on"}}})

    def finding():
        (found,) = (f for f in judge_backups(backup_status(cluster, read_catalog(bucket))) if f.check == "backup-bases")
        return found

    for key, problem in [(largest_key(base), "lacks files"), (f"backups/{base.name}/tiphys.json", "is missing")]:
        bucket.delete(key)
        assert plain.name in find_backup(bucket, "latest", CLUSTER, "tiphys", physical=True, intact=True).prefix
        assert f"{differential.name} needs the base {base.name}, which {problem}" in finding().seen
        assert problem in " ".join(" ".join(base_lines(list(listed(bucket).values()))).split())
    with ThreadPoolExecutor() as pool:
        assert StoredCluster(Manifests(bucket, pool), "tiphys", CLUSTER).last_backup().name == plain.name
    assert finding().severity == "warning" and finding().advice[0].parameters["base-age-days"] == "0"
    take_next(bucket, SOURCE, base_age_days=0)
    assert finding().severity == "ok"


@pytest.mark.variation
def test_base_survives_a_differential_that_starts_after_the_plan_of_a_pruning(bucket, monkeypatch):
    base = take_next(bucket, SOURCE)
    take_next(bucket, SOURCE, differential=False)
    plan = make_plan(bucket, read_catalog(bucket), CLUSTER, "tiphys", RetentionRules(1, 0, 0, 0))
    assert plan.removed == [base.name]
    kept = []
    at_stage(monkeypatch, Stage.FILE_COPY, lambda: kept.extend(apply(bucket, plan)))
    differential = take_next(bucket, SOURCE)
    assert differential.base.name == base.name and kept == apply(bucket, plan) == [base.name]
    for requests in range(3):
        with monkeypatch.context() as patch, suppress(Interrupted):
            interrupt_after(patch, bucket, requests)
            apply(bucket, plan)
        assert base.name in listed(bucket)


@pytest.mark.variation
def test_base_survives_an_outdated_plan_in_a_full_bucket(bucket, monkeypatch):
    def refuse(*_):
        raise StorageFull("full")

    base = take_next(bucket, SOURCE)
    take_next(bucket, SOURCE, differential=False)
    plan = make_plan(bucket, read_catalog(bucket), CLUSTER, "tiphys", RetentionRules(1, 0, 0, 0))
    take_next(bucket, SOURCE)
    monkeypatch.setattr(bucket, "put", refuse)
    assert apply(bucket, plan) == [base.name] and base.name in listed(bucket)


@pytest.mark.variation
def test_base_stays_while_a_restore_or_an_unreadable_backup_needs_it(bucket, pair):
    base, differential = pair
    newer = take_next(bucket, SOURCE, base_age_days=0)
    with read_lease(bucket, differential.name):
        prune(bucket, max_count=1)
    assert listed(bucket).keys() == {base.name, differential.name, newer.name}
    content = bucket.get(key := f"backups/{differential.name}/tiphys.json")
    bucket.put(key, b"damaged")
    prune(bucket, max_count=1)
    assert base.name in listed(bucket)
    bucket.put(key, content)
    assert not prune(bucket, max_count=1) and list(listed(bucket)) == [newer.name]
    assert all(newer.name in key for key in bucket.keys("backups/")) and not bucket.keys("removing/")
