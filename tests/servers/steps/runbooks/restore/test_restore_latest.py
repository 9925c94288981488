"""Tests of which backup and which binlog archive a restore selects for `latest`, with a real S3 server."""

import json
import uuid
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.archive.documents import Gap, History, Piece, iso
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.recovery_plan import RecoveryTarget
from steps.backups.dump_format.manifest import Manifest
from steps.backups.recovery import target as recovery_target
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.inventory import delete_objects
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.runbooks.restore import request

NOW = datetime.now(UTC).replace(microsecond=0)
SESSIONS, LOGS = "web.sessions", "web.logs"


def day(number):
    return NOW - timedelta(days=20 - number)


class Shop:
    """A cluster that commits transaction N on day N; today is day 20."""

    def __init__(self, bucket, first=1, last=20, gap=None):
        self.bucket, self.group = bucket, str(uuid.uuid4())
        history = History(namespace="tiphys", cluster="shop", id=f"h{first}", group=self.group, created=day(first))
        self.archive, gaps = Archive(bucket, history), ()
        for number in range(first, last + 1):
            known, own = (GtidSet({self.group: ((begin, number),)}) for begin in (first, number))
            content = {}
            if number == gap:
                gaps = (Gap(own, day(number - 1), day(number)),)
            else:
                bucket.put(file := self.archive.new_file_key(number), b"x")
                content = {"gtids": own, "file": file, "size": 1, "last_commit": day(number)}
            self.archive.append(Piece(number=number, known=known, newest=day(number), gaps=gaps, **content))
        self.archive.save_history()
        self.first = first

    def back_up(self, number, *exclude, holds=None, include=(), schedule=""):
        name, time = f"shop-{day(number):%Y%m%d-%H%M%S}", day(number).isoformat()
        source = {"cluster": "shop", "namespace": "tiphys", "server": "s", "pod": "p", "server_version": "9.7.4"}
        content = {"gtid_executed": f"{self.group}:{self.first}-{holds or number}", "tables": {}}
        if schedule:
            source["cluster_spec"] = {"name": "shop", "spec": {}, "annotations": {"tiphys.dev/backup": schedule}}
        manifest = Manifest(name=name, begin=time, end=time, include=include, exclude=exclude, **source, **content)
        self.bucket.put(f"backups/{name}/tiphys.json", manifest.dump())
        return name


@pytest.fixture(autouse=True)
def no_backups_and_no_waiting(bucket, monkeypatch):
    monkeypatch.setattr(recovery_target, "ARCHIVER_SECONDS", 0)
    delete_objects(bucket, bucket.keys(""))


def logged(capsys, event):
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines() if line.startswith("{")]
    return [line for line in lines if line["event"] == event]


def plan(bucket, backup="latest", created=None, into="copy", **target):
    live = created and {"metadata": {"creationTimestamp": created.isoformat()}}
    kube = SimpleNamespace(namespace="tiphys", find_cluster=lambda _: live and Cluster(live))
    return recovery_target.find_plan(
        bucket, backup, "shop", "tiphys", RecoveryTarget(**target), kube, into=into, location=None
    )


def resolve(bucket, backup="latest"):
    options = {"backup": backup, "from_cluster": None, "schemas": None, "tables": None}
    found = request.resolve(ClusterHandle(SimpleNamespace(namespace="tiphys"), "shop"), bucket, **options)
    assert found.source.prefix == f"backups/{found.name}/"
    return found.name, found.left_out


def test_a_recovery_prefers_a_recent_complete_backup(bucket, capsys):
    shop = Shop(bucket, first=14)
    shop.back_up(15)
    complete = shop.back_up(16)
    shop.back_up(17, SESSIONS)
    shop.back_up(18, SESSIONS, LOGS)
    found = plan(bucket)
    assert (found.backup.name, len(found.gtids)) == (complete, 4) and not logged(capsys, "backup-partial")


def test_recovery_uses_partial_backup_if_no_recent_one_is_complete(bucket, capsys):
    shop = Shop(bucket, first=9)
    complete = shop.back_up(9)
    shop.back_up(17, SESSIONS)
    nightly = shop.back_up(18, SESSIONS)
    shop.back_up(19, SESSIONS, LOGS)
    assert plan(bucket).backup.name == nightly
    (line,) = logged(capsys, "backup-partial")
    assert line["left_out"] == f"exclude={SESSIONS}" and complete in line["next"]


@pytest.mark.variation
@pytest.mark.parametrize("gap", [17, None], ids=["gap", "missing-file"])
def test_recovery_uses_partial_backup_if_complete_one_cannot_reach_target(bucket, capsys, gap):
    shop = Shop(bucket, first=16, gap=gap)
    delete_objects(bucket, bucket.keys(f"{shop.archive.prefix}files/0000000/017"))
    shop.back_up(16)
    partial = shop.back_up(18, SESSIONS)
    assert plan(bucket).backup.name == partial and logged(capsys, "backup-partial")


def test_plain_restore_passes_over_a_one_off_partial_backup(bucket, capsys):
    shop = Shop(bucket, first=16, last=16)
    table = shop.back_up(16, include=("web.orders",))
    assert resolve(bucket) == (table, "include=web.orders")
    complete = shop.back_up(17)
    partial = shop.back_up(18, SESSIONS, holds=17)
    assert resolve(bucket) == (complete, "")
    assert resolve(bucket, partial) == (partial, f"exclude={SESSIONS}")
    shop.back_up(19, SESSIONS)
    assert resolve(bucket) == (complete, "")
    newer = shop.back_up(20, SESSIONS, schedule=f"parallel=2 exclude={SESSIONS}")
    assert resolve(bucket) == (newer, f"exclude={SESSIONS}")
    assert [line["backup"] for line in logged(capsys, "backup-partial")] == [table, partial, newer]


@pytest.mark.variation
def test_until_latest_is_refused_for_recreated_cluster_without_backup(bucket):
    old = Shop(bucket, first=15, last=17).back_up(15)
    advice = f"create a backup.*until={iso(day(17))}"
    with pytest.raises(Refused, match=f"was recreated.*{advice}"):
        plan(bucket, created=day(18))
    shop = Shop(bucket, first=18)
    for backup in ("latest", old):
        with pytest.raises(Refused, match=f"began a new history.*{advice}"):
            plan(bucket, backup)
    assert plan(bucket, until=day(17)).backup.name == old
    new = shop.back_up(19)
    assert plan(bucket).backup.name == new


def test_recovery_under_same_name_ignores_history_and_backups_of_target(bucket):
    old = Shop(bucket, first=15, last=17).back_up(15)
    Shop(bucket, first=18).back_up(19)
    found = plan(bucket, created=day(18), into="shop")
    assert (found.backup.name, len(found.gtids)) == (old, 2)


def test_backup_newer_than_stopped_archive_is_not_rolled_forward(bucket, capsys):
    shop = Shop(bucket, first=15, last=17)
    shop.back_up(15)
    plan(bucket)
    assert iso(day(17)) in logged(capsys, "warning-given")[0]["message"]
    after_fork = shop.back_up(18, holds=16)
    with pytest.raises(Refused, match=f"{after_fork} is newer"):
        plan(bucket)


def test_backup_created_during_gap_is_not_rolled_forward(bucket):
    shop = Shop(bucket, first=15, gap=18)
    after_fork = shop.back_up(19, holds=15)
    with pytest.raises(Refused, match="has a gap"):
        plan(bucket, after_fork, until_gtid=next(iter(GtidSet.parse(f"{shop.group}:17"))))
