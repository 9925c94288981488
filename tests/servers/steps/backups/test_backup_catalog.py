"""Tests of the backup catalog in S3: finished, unfinished, unreadable and verified backups, and `latest`."""

import json
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from steps.backups.catalog.json_head import head_of
from steps.backups.catalog.listing import HEAD_BYTES, find_backup, finished_backups, read_catalog, whole_catalog
from steps.backups.catalog.origin import cluster_of
from steps.backups.dump_format.manifest import File, Manifest
from steps.clients.s3.bucket import Bucket
from steps.core.errors import BadParameters, StepError
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.


def put(
    bucket: Bucket, name: str, cluster: str = "demo", begin: str = "2026-01-01T00:00:00+00:00", **more: Any
) -> None:
    """Store a finished backup of one table."""
    values = {"namespace": "tiphys", "end": begin, "files": {"@.json": File(2, "0" * 64)}, **more}
    manifest = Manifest(
        name=name,
        cluster=cluster,
        server="s",
        pod="p",
        server_version="9.7.4",
        gtid_executed="u:1-5",
        begin=begin,
        tables={"shop": {"orders": 7}},
        **values,
    )
    bucket.put(f"backups/{name}/@.json", b"{}")
    bucket.put(f"backups/{name}/tiphys.json", manifest.dump())


def verified(bucket: Bucket, name: str, run: str, verdict: str, at: str, **more: Any) -> None:
    document = {"backup": name, "verdict": verdict, "at": at, "rtoSeconds": 41.2, "rpoSeconds": 60, "run": run}
    bucket.put(
        f"verifications/{name}/{run}.json", json.dumps({**document, "report": f"runs/{run}/r.html", **more}).encode()
    )


def test_latest_skips_a_backup_of_selected_tables_if_another_exists(bucket: Bucket) -> None:
    put(bucket, "part", begin="2026-01-09T00:00:00+00:00", include=("shop.orders", "shop.b"), exclude=("x",))
    assert find_backup(bucket, "latest", "demo", "tiphys").prefix == "backups/part/"
    put(bucket, "less", begin="2026-01-06T00:00:00+00:00", exclude=("logs.*",))
    put(bucket, "whole", begin="2026-01-05T00:00:00+00:00")
    assert find_backup(bucket, "latest", "demo", "tiphys").prefix == "backups/less/"
    selections = {entry.name: entry.selection for entry in finished_backups(bucket)}
    assert selections == {"part": "include=shop.b,shop.orders exclude=x", "less": "exclude=logs.*", "whole": ""}


def test_listing_reads_only_the_start_of_each_manifest(bucket: Bucket) -> None:
    many = {f"shop@orders@{number}.tsv.zst": File(1, "0" * 64, 1, 1) for number in range(20_000)}
    put(bucket, "big", files=many, begin="2026-01-05T00:00:00+00:00")
    put(bucket, "small", begin="2026-01-06T00:00:00+00:00")
    read, real = list[int](), bucket.client.get_object

    class Counting:
        def __getattr__(self, name: str) -> Any:
            return getattr(bucket.client, name)

        def get_object(self, **arguments: Any) -> Any:
            response = real(**arguments)
            read.append(response["ContentLength"])
            return response

    backups = finished_backups(Bucket(Counting(), bucket.name))
    assert [(entry.name, entry.rows, entry.size) for entry in backups] == [("small", 7, 2), ("big", 7, 20_000)]
    assert bucket.keys("backups/big/")["backups/big/tiphys.json"] > 100 * HEAD_BYTES
    assert sum(read) <= 2 * HEAD_BYTES


def test_catalog_of_one_cluster_reads_nothing_of_other_clusters(bucket: Bucket) -> None:
    own = ["demo-20260101-000000", "named-by-hand"]
    others = [f"{cluster}-20260101-000000" for cluster in ("demo-2", "dem", "shop")]
    for name in (*own, *others):
        put(bucket, name, cluster_of(name) or "demo")
        verified(bucket, name, "run", "PASS", "2026-01-02T00:00:00+00:00")
    bucket.put("backups/shop-20260102-000000/tiphys.json", b"damaged")
    bucket.put("backups/shop-20260103-000000/@.json", b"{}")
    requested = []

    def record(request, **_):
        requested.append(request.url)

    bucket.client.meta.events.register("before-send.s3", record)
    try:
        catalog = read_catalog(bucket, "demo")
    finally:
        bucket.client.meta.events.unregister("before-send.s3", record)
    assert {backup.name: backup.verdict for backup in catalog.backups} == dict.fromkeys(own, "PASS")
    assert not catalog.unreadable and not catalog.unfinished
    assert requested and not [url for url in requested if "shop" in url or any(name in url for name in others)]
    assert len(whole_catalog(bucket, catalog).backups) == 5


@pytest.mark.parametrize(
    "damage",
    [
        lambda good: good.replace(b'"rows": 7', b'"rows": 1e999'),
        lambda good: b'{"format": 1, "name": ' + b"[" * 200_000 + b"]" * 200_000 + b"}",
        lambda good: bytes(2 * HEAD_BYTES),
    ],
    ids=["infinite", "deep", "zeros"],
)
def test_odd_manifest_costs_only_its_own_backup(bucket: Bucket, damage) -> None:
    good, odd = "demo-20260101-000000", "demo-20260102-000000"
    put(bucket, good)
    put(bucket, odd)
    key = f"backups/{odd}/tiphys.json"
    bucket.put(key, damage(bucket.get(key)))
    catalog = read_catalog(bucket)
    assert ([backup.name for backup in catalog.backups], list(catalog.unreadable)) == ([good], [odd])


def test_head_of_parses_json_truncated_at_any_byte() -> None:
    whole = {"a": 12, "b": 'x"},{', "c": None, "d": [1, {"e": 2}], "ü": 1.5, "f": {}}
    text = json.dumps(whole, indent=4, ensure_ascii=False).encode()
    for end in range(len(text)):
        head = head_of(text[:end])
        assert list(head.items()) == list(whole.items())[: len(head)], end
    assert head_of(text) == whole
    for wrong in (b"", b"[1]", b'{"a" 1}', b'{"a": 1 "b": 2}', b"\xff\xfe"):
        assert head_of(wrong) == {}


def test_manifest_is_read_in_full_if_its_head_is_incomplete(bucket: Bucket) -> None:
    put(bucket, "long")
    key = "backups/long/tiphys.json"
    document = json.loads(bucket.get(key)) | {"gtidExecuted": "u:" + "1-5:" * HEAD_BYTES}
    bucket.put(key, json.dumps(document).encode())
    assert [entry.name for entry in finished_backups(bucket)] == ["long"]


def test_latest_is_the_newest_snapshot_of_the_cluster_and_namespace(bucket: Bucket) -> None:
    with pytest.raises(StepError, match="no finished backup of tiphys/demo"):
        find_backup(bucket, "latest", "demo", "tiphys")
    # The backup with the newest snapshot is neither the last by name nor the last to finish.
    put(bucket, "b", begin="2026-01-02T00:00:00+00:00", end="2026-01-09T00:00:00+00:00")
    put(bucket, "a", begin="2026-01-03T00:00:00+02:00")
    put(bucket, "c", cluster="other", begin="2026-01-04T00:00:00+00:00")
    put(bucket, "d", namespace="elsewhere", begin="2026-01-05T00:00:00+00:00")
    bucket.put("backups/z/@.json", b"{}")
    bucket.put("backups/y/tiphys.json", b"{")
    assert find_backup(bucket, "latest", "demo", "tiphys").prefix == "backups/a/"
    assert find_backup(bucket, "b", "demo", "tiphys").prefix == "backups/b/"


def test_unknown_backup_error_lists_the_newest_backups(bucket: Bucket) -> None:
    put(bucket, "demo-20260101-000000")
    with pytest.raises(
        BadParameters, match=r"no backup demo-1\. The newest backups of tiphys/demo are: demo-20260101-0"
    ):
        find_backup(bucket, "demo-1", "demo", "tiphys")
    with pytest.raises(BadParameters, match="new has no finished backup.*other clusters are: demo-20260101"):
        find_backup(bucket, "demo-1", "new", "tiphys")


def test_tiphys_backup_without_a_manifest_is_rejected(bucket: Bucket) -> None:
    """A Tiphys backup needs its manifest, although MySQL Shell accepts any dump that has `@.done.json`.

    That file is also present if the backup was killed just after writing it, or has been partly deleted.
    """
    bucket.put("backups/ours/@.json", b'{"dumper": "tiphys 0.1.0"}')
    bucket.put("backups/ours/@.done.json", b"{}")
    bucket.put("backups/demo-20260101-000000/shop@orders@0.tsv.zst", b"x")
    for name in ("ours", "demo-20260101-000000"):
        with pytest.raises(StepError, match="never finished"):
            find_backup(bucket, name, "demo", "tiphys")
    # A dump that MySQL Shell or the operator wrote can be restored without a manifest.
    bucket.put("backups/shell/@.json", b'{"dumper": "mysqlsh Ver 9.7.4"}')
    bucket.put("backups/shell/@.done.json", b"{}")
    assert find_backup(bucket, "shell", "demo", "tiphys").prefix == "backups/shell/"


def test_catalog_separates_finished_unfinished_and_unreadable_backups(bucket: Bucket) -> None:
    put(bucket, "good")
    bucket.put("backups/ours/@.json", b'{"dumper": "tiphys 0.1.0"}')
    bucket.put("backups/shell/@.json", b'{"dumper": "mysqlsh Ver 9.7.4"}')
    bucket.put("backups/shell/@.done.json", b"{}")
    bucket.put("backups/demo-20260101-000000/shop@orders@0.tsv.zst", b"12345")
    bucket.put("backups/my-own-files/letter.txt", b"dear")
    lost = bucket.client.create_multipart_upload(Bucket=bucket.name, Key="backups/demo-20260102-000000/a.tsv.zst")
    bucket.put("backups/cut/tiphys.json", b'{"format": 1, "name": "cu')
    bucket.put("backups/empty/tiphys.json", b"")
    put(bucket, "renamed")
    bucket.put("backups/other/tiphys.json", bucket.get("backups/renamed/tiphys.json"))
    bucket.put("backups/newer/tiphys.json", b'{"format": 3, "name": "newer"}')
    catalog = read_catalog(bucket)
    assert {entry.name for entry in catalog.backups} == {"good", "renamed"}
    assert {entry.name: entry.ours for entry in catalog.unfinished} == {
        "ours": True,
        "shell": False,
        "demo-20260101-000000": True,
        "demo-20260102-000000": True,
        "my-own-files": False,
    }
    by_name = {entry.name: entry for entry in catalog.unfinished}
    assert by_name["demo-20260101-000000"].size == 5
    assert [entry.id for entry in by_name["demo-20260102-000000"].uploads] == [lost["UploadId"]]
    assert all(abs(entry.newest - catalog.at) < timedelta(hours=1) for entry in catalog.unfinished)
    assert set(catalog.unreadable) == {"cut", "empty", "other", "newer"}
    assert "format 3" in catalog.unreadable["newer"] and "renamed" in catalog.unreadable["other"]


def test_newest_verification_determines_the_verdict(bucket: Bucket) -> None:
    put(bucket, "a", begin="2026-01-02T00:00:00+00:00")
    put(bucket, "b", begin="2026-01-03T00:00:00+00:00")
    put(bucket, "c", begin="2026-01-04T00:00:00+00:00")
    verified(bucket, "a", "zz-first", "PASS", "2026-01-05T00:00:00+00:00")
    verified(bucket, "a", "aa-second", "FAIL", "2026-01-06T00:00:00+00:00")
    bucket.put("verifications/b/broken.json", b"{")
    c, b, a = finished_backups(bucket)
    assert (a.verdict, b.verdict, c.verdict) == ("FAIL", "", "")
    assert a.verification and (a.verification.run, a.verification.rto_seconds) == ("aa-second", 41.2)
    assert a.verification.at == datetime(2026, 1, 6, tzinfo=UTC)


def test_empty_bucket_has_an_empty_catalog(bucket: Bucket) -> None:
    catalog = read_catalog(bucket)
    assert (catalog.backups, catalog.unfinished, catalog.unreadable) == ([], [], {})


def test_file_check_does_not_pass_and_exceeded_budget_does_not_fail_a_backup(bucket: Bucket) -> None:
    for name, day in (("a", 2), ("b", 3), ("c", 4)):
        put(bucket, name, begin=f"2026-01-0{day}T00:00:00+00:00")
    verified(bucket, "a", "1", "PASS", "2026-01-05T00:00:00+00:00", mode="full")
    verified(bucket, "a", "2", "PASS", "2026-01-06T00:00:00+00:00", mode="objects")
    verified(bucket, "b", "1", "PASS", "2026-01-06T00:00:00+00:00", mode="objects")
    verified(bucket, "c", "1", "FAIL", "2026-01-06T00:00:00+00:00", mode="full", sound=True)
    c, b, a = finished_backups(bucket)
    assert (a.verdict, b.verdict, c.verdict) == ("PASS", "", "")
    assert a.verification and a.verification.run == "1"
    verified(bucket, "a", "3", "FAIL", "2026-01-07T00:00:00+00:00", mode="objects", sound=True)
    assert finished_backups(bucket)[2].verdict == "PASS", "the backup was only too old, and its files are intact"
    verified(bucket, "a", "4", "FAIL", "2026-01-08T00:00:00+00:00", mode="objects", sound=False)
    assert finished_backups(bucket)[2].verdict == "FAIL"
