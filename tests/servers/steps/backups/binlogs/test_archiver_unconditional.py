"""Tests of two archivers on a real group and an S3 server that ignores If-None-Match."""

import pytest

from tests.help.backups.binlogs import Archived, assert_holds_once, sql
from tests.help.s3.unconditional import unconditional
from tests.help.waiting import eventually


@pytest.mark.soak
def test_concurrent_archivers_never_replace_a_manifest(group, empty_bucket, capsys):
    sql(group[0], "CREATE SCHEMA IF NOT EXISTS claims", "CREATE TABLE IF NOT EXISTS claims.t (id SERIAL PRIMARY KEY)")
    versions, log = {}, []

    def record(params, **_):
        if "/pieces/" in params["Key"] and params["Key"].endswith(".json"):
            versions.setdefault(params["Key"], set()).add(params["Body"].getvalue())

    def write_until_conflict():
        shop.commit("INSERT INTO claims.t VALUES ()")
        log.append(capsys.readouterr().err)
        return len(versions) > 8 and "another archiver" in "".join(log)

    empty_bucket.client.meta.events.register("provide-client-params.s3.PutObject", record)
    shop = Archived(group, unconditional(empty_bucket))
    # An archiver died after its first claim for a piece that the others also want to write.
    empty_bucket.put(f"{shop.archive.manifest_key(1)}.claim-1-0", b"abandoned")
    with shop.archiving(max_lag=0.5), shop.archiving(max_lag=0.5):
        eventually(lambda: write_until_conflict() or any(len(each) > 1 for each in versions.values()))
        assert {len(each) for each in versions.values()} == {1}
    assert_holds_once(shop.archive, shop.executed())
    assert len(shop.bucket.keys(f"{shop.archive.prefix}files/")) == shop.archive.extent().last.number
