"""Tests of backup pruning on a real S3 server: retention, leftovers from interrupted runs, and read leases."""

import json
import os
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from steps.backups.catalog.leases import active_leases, read_lease
from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.catalog.retention import RetentionRules
from steps.backups.dump_format.manifest import File, Manifest
from steps.backups.dumping.writer import BackupWriter
from steps.backups.encryption import Cipher, Key, Keyring
from steps.backups.pruning.removal import PrunePlan, apply, finish_removals, remove
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_uploads, server_time
from steps.cluster.model.resource import Cluster
from steps.core.errors import BadParameters, StepError, Temporary
from steps.runbooks.prune_backups import step as prune
from steps.runbooks.prune_backups.step import check_known, make_plan, read_rules
from tests.help.backups.server import clear_bucket
from tests.help.killing import Killed
from tests.help.s3.faults import Proxy, Server, bucket_of
from tests.help.waiting import eventually

NOW = datetime.now(UTC)


@pytest.fixture
def bucket(faulty: tuple[Server, Proxy]) -> Iterator[Bucket]:
    with closing(bucket_of(faulty[0].environment())) as bucket:
        yield clear_bucket(bucket)


@pytest.fixture
def age(faulty: tuple[Server, Proxy]) -> Callable[..., None]:
    """A function that backdates the objects or uploads under a prefix."""
    folder = faulty[0].objects / faulty[0].bucket

    def make_older(prefix: str, **by: float) -> None:
        at = (datetime.now(UTC) - timedelta(**by)).timestamp()
        for path in [folder / prefix, *(folder / prefix).rglob("*")]:
            os.utime(path, (at, at))

    return make_older


def name_of(days: float, cluster: str = "demo") -> str:
    return f"{cluster}-{NOW - timedelta(days=days):%Y%m%d-%H%M%S}"


def put(bucket: Bucket, days: float, *, cluster: str = "demo", namespace: str = "tiphys", **more: Any) -> str:
    """Store a finished backup that is `days` old."""
    name, begin = name_of(days, cluster), (NOW - timedelta(days=days)).isoformat(timespec="seconds")
    files = {file: b"x" * 10 for file in ("@.json", "@.done.json", "shop@orders@@0.tsv.zst", "shop.sql")}
    described = {file: File(len(content), "0" * 64) for file, content in files.items()}
    texts = {"server": "s", "pod": "p", "server_version": "9.7.4", "gtid_executed": "u:1-5", "begin": begin}
    manifest = Manifest(
        name=name, cluster=cluster, namespace=namespace, end=begin, tables={}, files=described, **texts, **more
    )
    for file, content in files.items():
        bucket.put(f"backups/{name}/{file}", content)
    bucket.put(f"backups/{name}/tiphys.json", manifest.dump())
    return name


def verified(bucket: Bucket, name: str, verdict: str, run: str = "v") -> None:
    document = {"backup": name, "verdict": verdict, "at": NOW.isoformat(), "rtoSeconds": 1, "rpoSeconds": 1}
    bucket.put(f"verifications/{name}/{run}.json", json.dumps(document).encode())


def planned(bucket: Bucket) -> PrunePlan:
    return make_plan(bucket, read_catalog(bucket), "demo", "tiphys", RetentionRules(1, 0, 0, 0))


def folders(bucket: Bucket) -> set[str]:
    return set(bucket.folders("backups/"))


def test_only_backups_that_no_rule_keeps_are_removed(bucket: Bucket) -> None:
    names = [put(bucket, days) for days in range(5)]
    verified(bucket, names[3], "PASS")
    other = put(bucket, 9, cluster="demo-two")
    elsewhere = put(bucket, 8, namespace="elsewhere")
    plan = planned(bucket)
    assert plan.removed == [names[4], names[2], names[1]]
    assert apply(bucket, plan) == []
    assert folders(bucket) == {names[0], names[3], other, elsewhere}
    assert len(bucket.keys(f"backups/{names[3]}/")) == 5
    assert bucket.keys("removing/") == {}


def test_partial_backups_do_not_displace_full_backups(bucket: Bucket) -> None:
    whole = [put(bucket, days) for days in (4, 5)]
    parts = [put(bucket, days, include=("shop.orders",)) for days in (1, 2, 3)]
    plan = planned(bucket)
    assert plan.removed == [whole[1], parts[2], parts[1]]


def test_encrypted_and_operator_backups_are_pruned_like_others(bucket: Bucket) -> None:
    names = [
        put(bucket, 1),
        put(bucket, 2, encryption={"scheme": "x", "fingerprint": "y"}),
        put(bucket, 3, method="operator"),
    ]
    plan = planned(bucket)
    apply(bucket, plan)
    assert folders(bucket) == {names[0]}


def test_leftovers_of_killed_backups_are_removed_after_a_day(bucket: Bucket, age: Callable[..., None]) -> None:
    good = put(bucket, 0.5)
    old, young, shell = name_of(3), name_of(2), name_of(4)
    for name in (old, young):
        bucket.put(f"backups/{name}/shop@orders@0.tsv.zst", b"12345")
    bucket.put(f"backups/{shell}/@.json", b'{"dumper": "mysqlsh Ver 9.7.4"}')
    bucket.put("backups/my-files/letter.txt", b"dear")
    bucket.put(f"backups/{name_of(6, 'demo-two')}/a.tsv.zst", b"of another cluster")
    bucket.put(f"backups/{name_of(7)}/tiphys.json", b"{")
    requested = name_of(5)
    bucket.put(f"backups/{requested}/@.json", b'{"dumper": "mysqlsh Ver 9.7.4"}')
    bucket.put(f"backups/{requested}/@.done.json", b"{}")
    for name in (requested, good):
        bucket.put(f"asked/{name}", b"")
    for folder in ("backups", f"backups/{old}"):
        age(folder, hours=25)
    age(f"backups/{young}", hours=23)
    plan = planned(bucket)
    assert sorted(entry.name for entry in plan.leftovers) == sorted([old, requested])
    assert plan.objects == [f"asked/{good}"]
    assert [note.split(":")[0] for note in plan.notes] == [young, shell, name_of(7)]
    before = folders(bucket)
    apply(bucket, plan)
    assert folders(bucket) == before - {old, requested} and good in before
    assert bucket.keys("asked/") == {}


def put_encrypted_leftover(bucket: Bucket, days: float) -> str:
    """Store the files of an interrupted encrypted backup. Omit the marker file that records the backup's namespace."""
    name = name_of(days)
    cipher = Cipher.new(Keyring(Key(os.urandom(32))), name)
    writer = BackupWriter(bucket, f"backups/{name}/", lambda _: None, cipher)
    writer.put("@.json", b'{"dumper": "tiphys 1", "tiphysNamespace": "tiphys"}')
    writer.put("shop.sql", b"CREATE DATABASE shop")
    return name


def test_encrypted_leftover_is_removed_unless_it_may_be_running_or_is_being_read(
    bucket: Bucket, age: Callable[..., None]
) -> None:
    abandoned, running, being_read = (put_encrypted_leftover(bucket, days) for days in (2, 3, 4))
    foreign = name_of(5)
    bucket.put(f"backups/{foreign}/@.json", os.urandom(64))
    age("backups", hours=25)
    age(f"backups/{running}/shop.sql", hours=23)
    with read_lease(bucket, being_read):
        plan = planned(bucket)
        assert [leftover.name for leftover in plan.leftovers] == [abandoned]
        apply(bucket, plan)
    assert folders(bucket) == {running, being_read, foreign}


def test_encrypted_leftover_in_a_shared_location_is_removed_only_with_a_marker_of_this_namespace(
    bucket: Bucket, age: Callable[..., None]
) -> None:
    ours, theirs, unknown = (put_encrypted_leftover(bucket, days) for days in (2, 3, 4))
    for name, namespace in ((ours, "tiphys"), (theirs, "elsewhere")):
        bucket.put(f"asked/{name}", json.dumps({"tiphysNamespace": namespace}).encode())
    age("backups", hours=25)
    plan = planned(bucket)
    apply(bucket, plan)
    assert folders(bucket) == {theirs, unknown} and list(bucket.keys("asked/")) == [f"asked/{theirs}"]
    assert plan.notes == [f"{unknown}: not finished, but it may belong to another namespace"]


def test_unfinished_encrypted_backup_cannot_be_restored(bucket: Bucket) -> None:
    with pytest.raises(StepError, match="never finished"):
        find_backup(bucket, put_encrypted_leftover(bucket, 1), "demo", "tiphys")


def test_abandoned_uploads_are_aborted_after_a_day(bucket: Bucket, age: Callable[..., None]) -> None:
    good = put(bucket, 0.5)

    def begin(key: str) -> str:
        return str(bucket.client.create_multipart_upload(Bucket=bucket.name, Key=key)["UploadId"])

    begin(f"backups/{good}/again.tsv.zst")
    begin(f"backups/{name_of(3)}/only.tsv.zst")
    bucket.put(f"backups/{name_of(4)}/a.tsv.zst", b"old, but an upload of today")
    age("backups", days=3)
    age(".sgwtmp", days=3)
    young = {begin(f"backups/{name_of(4)}/b.tsv.zst"), begin(f"backups/{good}/c.tsv.zst")}
    kept = begin(f"backups/{name_of(3, 'demo-two')}/x.tsv.zst")
    plan = planned(bucket)
    assert [entry.name for entry in plan.leftovers] == [name_of(3)] and len(plan.uploads) == 1
    apply(bucket, plan)
    assert {entry.id for entry in list_uploads(bucket, "backups/")} == {*young, kept}
    assert len(bucket.keys(f"backups/{good}/")) == 5


def test_old_verification_records_of_removed_backups_are_removed(bucket: Bucket, age: Callable[..., None]) -> None:
    existing = put(bucket, 1)
    for name in (existing, name_of(200), name_of(300), name_of(200, "demo-two")):
        verified(bucket, name, "PASS")
    for name in (existing, name_of(300), name_of(200, "demo-two")):
        age(f"verifications/{name}", days=91)
    plan = planned(bucket)
    assert plan.objects == [f"verifications/{name_of(300)}/v.json"]


def test_leased_backup_is_kept_until_the_lease_ends_or_expires(bucket: Bucket, age: Callable[..., None]) -> None:
    names = [put(bucket, days) for days in range(3)]
    with read_lease(bucket, names[1], "restore-x/1"):
        assert planned(bucket).removed == [names[2]]
        assert active_leases(bucket, server_time(bucket))[0] == {names[1]: ["restore-x-1"]}
        assert not remove(bucket, names[1]) and len(bucket.keys(f"backups/{names[1]}/")) == 5
    assert planned(bucket).removed == [names[2], names[1]]
    with read_lease(bucket, names[1], "verify", lingers=True):
        pass
    assert planned(bucket).removed == [names[2]], "a later step of the run still reads the backup"
    with pytest.raises(BadParameters), read_lease(bucket, names[1], "verify", lingers=True):
        raise BadParameters("another key")
    assert planned(bucket).removed == [names[2]], "Argo may retry the step"
    bucket.delete(f"readers/{names[1]}/verify.lingers")
    bucket.put(f"readers/{names[1]}/killed.1-ab", b"{}")
    assert planned(bucket).removed == [names[2]]
    age("readers", minutes=61)
    plan = planned(bucket)
    assert plan.removed == [names[2], names[1]] and plan.objects == [f"readers/{names[1]}/killed.1-ab"]


def test_failed_reader_holds_its_backup_until_it_succeeds_or_three_days_pass(
    bucket: Bucket, age: Callable[..., None]
) -> None:
    _, resumed, abandoned = (put(bucket, days) for days in range(3))
    for name in (resumed, abandoned):
        with pytest.raises(Temporary), read_lease(bucket, name, "restore-x"):
            raise Temporary("the server restarted")
    age("readers", hours=71)
    assert planned(bucket).removed == []
    with read_lease(bucket, resumed, "restore-x"):
        pass
    assert planned(bucket).removed == [resumed]
    age("readers", hours=73)
    assert planned(bucket).removed == [abandoned, resumed]


def test_long_step_renews_the_lease_that_an_earlier_step_left(bucket: Bucket, age: Callable[..., None]) -> None:
    _, name = (put(bucket, days) for days in range(2))
    with read_lease(bucket, name, "verify-x", lingers=True):
        pass
    age("readers", minutes=61)
    with read_lease(bucket, name, "verify-x"):
        pass
    assert planned(bucket).removed == []


def test_unknown_cluster_is_rejected_unless_it_has_backups(bucket: Bucket) -> None:
    catalog = read_catalog(bucket)
    with pytest.raises(BadParameters, match="no InnoDBCluster 'dmeo'.*Clusters with backups: none"):
        check_known(make_plan(bucket, catalog, "dmeo", "tiphys", RetentionRules()), catalog, "dmeo", "tiphys")
    put(bucket, 1)
    catalog = read_catalog(bucket)
    check_known(make_plan(bucket, catalog, "demo", "tiphys", RetentionRules()), catalog, "demo", "tiphys")
    with pytest.raises(BadParameters, match="Clusters with backups: demo"):
        check_known(make_plan(bucket, catalog, "dmeo", "tiphys", RetentionRules()), catalog, "dmeo", "tiphys")


def test_read_lease_is_renewed(bucket: Bucket, age: Callable[..., None]) -> None:
    name = put(bucket, 1)
    with read_lease(bucket, name, "r", beat_seconds=0.05):
        for _ in range(2):
            age("readers", minutes=61)
            eventually(lambda: active_leases(bucket, server_time(bucket), name)[0], "the lease to be renewed")
            assert active_leases(bucket, server_time(bucket), name)[0] == {name: ["r"]}
    assert bucket.keys("readers/") == {}


class HookedClient:
    """Wraps an S3 client and calls a hook after each put and delete."""

    def __init__(self, client: Any, after: Callable[[str, str], None]) -> None:
        self._client, self._after = client, after

    def __getattr__(self, name: str) -> Any:
        real = getattr(self._client, name)
        if name not in ("delete_object", "put_object"):
            return real

        def call(**arguments: Any) -> Any:
            response = real(**arguments)
            self._after(name, arguments["Key"])
            return response

        return call


def test_removal_is_undone_if_a_reader_starts_meanwhile(bucket: Bucket) -> None:
    put(bucket, 0)
    name = put(bucket, 1)
    before = bucket.keys(f"backups/{name}/")

    def read_now(request: str, key: str) -> None:
        if request == "delete_object" and key.endswith("tiphys.json"):
            bucket.put(f"readers/{name}/late.1-ab", b"{}")

    plan = planned(bucket)
    assert apply(Bucket(HookedClient(bucket.client, read_now), bucket.name), plan) == [name]
    assert bucket.keys(f"backups/{name}/") == before and bucket.keys("removing/") == {}


@pytest.mark.quick_cases("tiphys")
@pytest.mark.parametrize("method", ["tiphys", "operator"])
def test_interrupted_removal_leaves_a_complete_backup_or_none(bucket: Bucket, method: str) -> None:
    newest = put(bucket, 0)
    step = 0
    while True:
        name = put(bucket, 1, method=method)
        whole, left = bucket.keys(f"backups/{name}/"), step

        def lose(request: str, key: str) -> None:
            nonlocal left
            left -= 1
            if left < 0:
                raise Killed

        try:
            remove(Bucket(HookedClient(bucket.client, lose), bucket.name), name)
            break
        except Killed:
            pass
        listed = {entry.name for entry in read_catalog(bucket).backups}
        assert listed == ({newest, name} if bucket.keys(f"backups/{name}/") == whole else {newest}), step
        finish_removals(bucket, "demo", "tiphys", dry_run=True)
        finish_removals(bucket, "other", "tiphys", dry_run=False)
        is_half_removed = bucket.keys(f"backups/{name}/") not in ({}, whole)
        finished = finish_removals(bucket, "demo", "tiphys", dry_run=False)
        assert finished == [name] or not is_half_removed, step
        assert bucket.keys("removing/") == {}
        assert bucket.keys(f"backups/{name}/") in ({}, whole), step
        step += 1
    assert step >= 7 and bucket.keys(f"backups/{name}/") == {}


def test_partly_removed_backup_is_removed_even_if_it_has_a_reader(bucket: Bucket) -> None:
    put(bucket, 0)
    name = put(bucket, 1)
    content = bucket.get(f"backups/{name}/tiphys.json")
    bucket.put(f"removing/{name}", content)
    for gone in ("tiphys.json", "@.done.json", "@.json", "shop.sql"):
        bucket.delete(f"backups/{name}/{gone}")
    bucket.put(f"readers/{name}/late.1-ab", b"{}")
    finish_removals(bucket, "demo", "tiphys", dry_run=False)
    assert name not in {entry.name for entry in read_catalog(bucket).backups}
    assert bucket.keys(f"backups/{name}/") == {} == bucket.keys("removing/")


def test_rules_come_from_parameters_then_annotation_then_defaults() -> None:
    cluster = Cluster({"metadata": {"annotations": {prune.ANNOTATION: "keep-daily=14 keep-monthly=0"}}})
    nothing = dict.fromkeys(("keep_last", "keep_daily", "max_count"))
    assert read_rules(None, nothing) == RetentionRules() == read_rules(Cluster({"metadata": {}}), nothing)
    assert read_rules(cluster, nothing) == RetentionRules(3, 14, 4, 0)
    assert read_rules(cluster, {**nothing, "keep_daily": 0, "max_count": 5}) == RetentionRules(3, 0, 4, 0, 0, 5)
    with pytest.raises(BadParameters, match=r"tiphys.dev/prune-backups has 'keep-dayly=1'.*Nothing was removed"):
        read_rules(Cluster({"metadata": {"annotations": {prune.ANNOTATION: "keep-dayly=1"}}}), nothing)
    assert Temporary.exit_code == 75
