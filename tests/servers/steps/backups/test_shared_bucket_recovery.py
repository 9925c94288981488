"""Tests of backups, archiving and recovery with a prefix, on a real MySQL server."""

import json

import pytest

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.members import read_logs
from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.catalog.origin import NAMESPACE_FIELD
from steps.backups.dump_format.manifest import Manifest
from steps.backups.loading.rows import Target
from steps.backups.recovery.run import recover
from steps.clients.s3.retry import ObjectUnreadable
from steps.clients.s3.upload import Upload
from steps.core.errors import BadParameters
from steps.runbooks.archive_binlogs.history import history_of, open_history
from steps.runbooks.verify_backup.objects import check_objects
from tests.help.backups.binlogs import Archived, assert_holds_once, sql
from tests.help.backups.recovery import empty
from tests.help.mysql.group import GROUP, ROOT, as_new
from tests.help.s3.minio import running_minio
from tests.help.s3.shared_bucket import PREFIX, denial_warnings, prefixed, prune
from tiphys.clients.s3 import open_bucket

pytestmark = pytest.mark.variation

TABLE = "CREATE TABLE app.t (id INT PRIMARY KEY)"


def restart_with(cluster, bucket):
    """Switch to `bucket` and reopen the binlog archive there, as an archiver does when it restarts."""
    history = history_of(cluster.resource, GROUP, ROOT.user)
    cluster.bucket = bucket
    cluster.archive = open_history(
        bucket, history, read_logs(cluster.addresses, cluster.account), restored="", credentials=None
    )


def recovered(copy, cluster, backup):
    """Recover to the latest transaction, check that this used `backup`, and return the rows."""
    empty(copy)
    assert recover(Target(copy.address, ROOT), cluster.plan()).backup == backup
    return [row[0] for row in sql(copy, "SELECT id FROM app.t ORDER BY id")]


def test_recovery_spans_the_switch_to_a_prefix(source, copy):
    root = source.bucket
    source.commit(TABLE, "INSERT INTO app.t VALUES (1)")
    backup = source.back_up()
    source.commit("INSERT INTO app.t VALUES (2)")
    source.catch_up()
    before = root.keys(source.archive.prefix)
    restart_with(source, prefixed(root))
    source.commit("INSERT INTO app.t VALUES (3)")
    source.catch_up()
    assert root.keys(source.archive.prefix) == before and root.keys(f"{PREFIX}{source.archive.prefix}history.json")
    assert_holds_once(source.archive, source.executed())
    assert recovered(copy, source, backup) == [1, 2, 3]
    folder = f"backups/{backup}/"
    assert not check_objects(source.bucket, folder, Manifest.parse(root.get(f"{folder}tiphys.json")), 2).damaged
    assert json.loads(root.get(f"{folder}@.json"))[NAMESPACE_FIELD] == "tiphys"


@pytest.fixture(scope="module")
def minio(tmp_path_factory):
    with running_minio(tmp_path_factory.mktemp("minio")) as server:
        for team in ("team-a", "team-b"):
            server.add_team(team)
        yield server


@pytest.mark.soak
@pytest.mark.parametrize(("team", "other"), [("team-a", "team-b"), ("team-b", "team-a")])
def test_team_works_within_its_policy_and_is_denied_the_other_prefix(minio, server, copy, capsys, team, other):
    with open_bucket(minio.settings(team, f"/{team}/")) as bucket, open_bucket(minio.settings(other, other)) as theirs:
        as_new(server)
        cluster = Archived([server], bucket)
        cluster.commit("CREATE SCHEMA app", TABLE, "INSERT INTO app.t VALUES (1)")
        expired = cluster.back_up()
        for number in (2, 3):
            cluster.commit(f"INSERT INTO app.t VALUES ({number})")
            cluster.catch_up()
        backup = cluster.back_up()
        cluster.commit("INSERT INTO app.t VALUES (4)")
        cluster.catch_up()
        assert [item.name for item in read_catalog(bucket).of(cluster.name, "tiphys")] == [backup, expired]
        plan, kept = prune(bucket, cluster.name, created=cluster.archive.history.created)
        assert (plan.removed, kept, bucket.keys(f"backups/{expired}/")) == ([expired], [], {})
        assert cluster.archive.extent().first.number > 0
        assert recovered(copy, cluster, backup) == [1, 2, 3, 4]
        upload = Upload(bucket, "runs/large")
        upload.write(bytes(bucket.part_bytes + 1))
        upload.finish()
        assert denial_warnings(capsys)

        assert not read_catalog(theirs).of(cluster.name, "tiphys") and not archives_of(theirs, "tiphys", cluster.name)
        with pytest.raises(BadParameters, match="has no backup"):
            find_backup(theirs, backup, cluster.name, "tiphys")
        misconfigured, manifest = prefixed(theirs, f"{team}/"), f"backups/{backup}/tiphys.json"
        for request in (
            lambda: read_catalog(misconfigured),
            lambda: theirs.root("shared").keys(""),
            lambda: theirs.root("shared").get(f"{team}/{manifest}"),
            lambda: misconfigured.put(manifest, b""),
            lambda: misconfigured.delete(manifest),
        ):
            with pytest.raises(ObjectUnreadable, match="AccessDenied"):
                request()


@pytest.mark.soak
def test_archiving_continues_after_the_policy_closes_the_unprefixed_data(minio, server, copy):
    with open_bucket(minio.settings("admin", "")) as root, open_bucket(minio.settings("team-a", "team-a")) as team:
        as_new(server)
        cluster = Archived([server], root)
        cluster.commit("CREATE SCHEMA app", TABLE, "INSERT INTO app.t VALUES (1)")
        old = cluster.back_up()
        cluster.catch_up()
        restart_with(cluster, prefixed(root))
        cluster.commit("INSERT INTO app.t VALUES (2)")
        cluster.catch_up()
        assert recovered(copy, cluster, old) == [1, 2]
        new, last = cluster.back_up(), cluster.archive.extent().last.number
        restart_with(cluster, team)
        cluster.commit("INSERT INTO app.t VALUES (3)")
        cluster.catch_up()
        assert cluster.archive.extent().last.number > last
        assert not prune(team, cluster.name, created=cluster.archive.history.created)[0].removed
        assert recovered(copy, cluster, new) == [1, 2, 3]
        assert root.keys(f"backups/{old}/tiphys.json")
