"""Tests of purge-binlogs with a real group and a real archive."""

import os
import time
from contextlib import closing

import pytest

from steps.backups.binlogs.members import read_logs
from steps.backups.purging.survey import survey
from steps.clients.mysql.binlog.stream import SourceLost, follow
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.core.advice import Risk
from steps.core.errors import Refused, StepError
from steps.runbooks.archive_binlogs.history import history_of, open_history
from tests.help.backups.binlogs import Archived
from tests.help.backups.purge import execute_here, make_members, names, purge, write_files
from tests.help.cluster.group_cluster import run
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import GROUP, ROOT
from tests.help.runbooks.approval import ask_and_approve
from tests.help.runbooks.automatic import mark_automatic
from tests.help.waiting import eventually


@pytest.fixture(scope="module")
def members(api, group):
    with api.connect() as kube:
        make_members(kube, group)


@pytest.fixture(autouse=True)
def demo(members, kube, group, monkeypatch):
    monkeypatch.setattr(Kube, "execute", execute_here)
    spec = {"instances": 3, "readReplicas": None}
    kube.patch_cluster("demo", {"metadata": {"labels": {BINLOGS_LABEL: None}}, "spec": spec})
    write_files(group, 2)


def test_dry_run_changes_nothing_and_the_run_keeps_the_last_day(group):
    before = [names(server) for server in group]
    for name in before[0][:-2]:
        os.utime(group[0].folder / "data" / name, (time.time() - 25 * 3600,) * 2)
    old_bytes = sum(row[1] for row in run(group[0], "SHOW BINARY LOGS")[:-2])
    planned = purge("24h", dry_run=True)
    plan = planned.plan
    assert f"up to {before[0][-3]}" in plan and "demo-1: purge no file" in plan
    assert planned.risk is Risk.NONE
    assert [names(server) for server in group] == before

    assert purge("24h").freed_bytes == old_bytes
    assert [names(server) for server in group] == [before[0][-2:], *before[1:]]


@pytest.mark.variation
def test_keep_zero_also_purges_the_current_file(group):
    run(group[0], "INSERT INTO purged.t VALUES ()")
    current = names(group[0])[-1]
    eventually(lambda: len({run(server, "SELECT @@gtid_executed")[0] for server in group}) == 1)
    purge()
    assert current not in names(group[0]) and [len(names(server)) for server in group] == [1, 1, 1]


@pytest.mark.variation
def test_automatic_purge_keeps_the_last_day_and_accepts_nothing(group, kube, monkeypatch):
    mark_automatic(kube, "automatic", "purge-binlogs", "demo")
    monkeypatch.setenv("TIPHYS_WORKFLOW", "automatic")
    assert purge("0").freed_bytes == 0
    kube.annotate("innodbclusters", "demo", {"tiphys.dev/auto-repair-keep-binlogs": "0"})
    kube.patch_cluster("demo", {"spec": {"instances": 4}})
    assert purge("0", "unreachable").freed_bytes == 0
    kube.patch_cluster("demo", {"spec": {"instances": 3}})
    assert purge("0").freed_bytes > 0
    kube.annotate("innodbclusters", "demo", {"tiphys.dev/auto-repair": None})
    with pytest.raises(Refused, match="does not allow purge-binlogs"):
        purge("0")


def test_lagging_member_keeps_what_it_lacks(group):
    with closing(group[2].connect()) as blocker:
        query(blocker, "LOCK TABLES purged.t READ")
        needed = names(group[0])[-1]
        write_files(group[:2], 2)
        assert "demo-2 lacks 2 transactions" in purge().plan
        assert names(group[0])[0] == needed


@pytest.mark.quick_cases("spec0-demo-3")
@pytest.mark.parametrize(
    ("spec", "absent"),
    [({"instances": 4}, "demo-3"), ({"readReplicas": [{"name": "reports", "instances": 1}]}, "demo-reports-0")],
)
def test_absent_server_keeps_everything_until_that_is_accepted(group, kube, spec, absent):
    kube.patch_cluster("demo", {"spec": spec})
    held = purge()
    assert held.freed_bytes == 0 and f"{absent} does not respond" in held.plan and "accept=unreachable" in held.plan
    assert purge(accept="unreachable", dry_run=True).risk is Risk.DATA_LOSS
    assert f"accepted: {absent}" in purge(accept="unreachable").plan and len(names(group[0])) == 1


@pytest.mark.variation
def test_approval_covers_more_files_but_not_another_ignored_reader(group, kube, monkeypatch):
    before = names(group[0])
    planned = ask_and_approve(kube, "demo", monkeypatch, lambda: purge(accept="unreachable"))
    assert "demo-0: purge" in planned.plan and names(group[0]) == before
    write_files(group, 1)
    assert purge(accept="unreachable").freed_bytes
    kube.patch_cluster("demo", {"spec": {"readReplicas": [{"name": "reports", "instances": 1}]}})
    with pytest.raises(Refused, match="does not cover this: purge what .*demo-reports-0"):
        purge(accept="unreachable")


@pytest.mark.variation
def test_backup_lock_is_named_and_does_not_stop_other_members(group, monkeypatch):
    monkeypatch.setenv("TIPHYS_WORKFLOW", "backup-abc")
    before = names(group[1])
    with closing(group[1].connect()) as backup:
        query(backup, "LOCK INSTANCE FOR BACKUP")
        with pytest.raises(StepError, match="demo-1: run backup-abc holds the backup lock") as raised:
            purge(timeout_seconds=1)
    assert names(group[1]) == before and len(names(group[0])) == 1 and raised.value.outputs.freed_bytes


@pytest.mark.variation
def test_file_in_use_is_a_failure_although_the_server_only_warns(group):
    used = names(group[0])[-1]
    before = GtidSet.parse(run(group[0], "SELECT @@gtid_executed")[0][0])
    # The transaction is larger than the socket buffers, so the dump thread stays in its file.
    write_files(group, 1, size=16 << 20)
    with follow(group[0].address, ROOT, before) as stream:
        next(iter(stream.reader))
        with pytest.raises(StepError, match=f"demo-0: .*{used} was not purged because it was being read"):
            purge(timeout_seconds=1)
    assert names(group[0])[0] == used


@pytest.mark.slow
def test_archive_keeps_what_it_lacks(group, kube, empty_bucket, monkeypatch):
    kube.label("innodbclusters", "demo", {BINLOGS_LABEL: "on"})
    monkeypatch.delenv("S3_BUCKET", raising=False)
    with pytest.raises(Refused, match="the archive cannot be read"):
        purge(accept="unreachable")
    monkeypatch.setattr(Bucket, "from_environment", lambda: empty_bucket)
    monkeypatch.setattr(Bucket, "close", lambda _: None)
    assert purge().freed_bytes == 0

    archived = Archived(group, empty_bucket)
    write_files(group, 1)
    history = history_of(kube.cluster("demo"), GROUP, ROOT.user)
    archived.archive = open_history(
        empty_bucket, history, read_logs(archived.addresses, ROOT), restored="", credentials=None
    )
    needed = names(group[0])[-1]
    write_files(group, 2)
    assert "the archive lacks 2 transactions" in purge().plan and names(group[0])[0] == needed
    archived.catch_up()
    purge()
    assert len(names(group[0])) == 1 and not archived.archive.extent().last.gaps


@pytest.mark.variation
def test_truncated_file_gives_the_same_plan_and_is_an_error_for_a_reader(group, kube):
    def first_member():
        return survey(kube, kube.cluster("demo"), ROOT).members[0]

    member = first_member()
    assert member.volume.headers() == {file.name: (file.previous, file.header_bytes) for file in member.files}
    entry, file = member.listing.entries[-2], member.files[-2]
    member.volume.truncate(entry, file.header_bytes)
    after = first_member()
    assert after.listing.entries[-2].modified == entry.modified and after.files[-2].previous == file.previous
    assert after.files[-2].size < file.size
    with pytest.raises(SourceLost, match="truncated"), follow(group[0].address, ROOT, file.previous, False) as stream:
        list(stream.reader)
    purge()
    assert len(names(group[0])) == 1


@pytest.mark.variation
def test_cure_works_after_files_were_deleted_by_hand(group):
    for server, index in zip(group, (0, -2, -1), strict=True):
        (server.folder / "data" / names(server)[index]).unlink()
    purge(timeout_seconds=10)
    assert [len(names(server)) for server in group] == [1, 1, 1]
    assert all(run(server, "SELECT @@gtid_purged = @@gtid_executed") == [(1,)] for server in group)


def test_cure_ends_the_snapshot_of_a_comparison(group, kube, monkeypatch):
    spec = {"workflowTemplateRef": {"name": "compare-members"}}
    kube.create("workflows", object_of("Workflow", "weekly", "argoproj.io/v1alpha1", spec=spec))
    monkeypatch.setenv("TIPHYS_WORKFLOW", "weekly")
    with session(group[1].address, SERVER_PORT, ROOT) as comparison:
        query(comparison, "LOCK INSTANCE FOR BACKUP")
        purge(timeout_seconds=5)
    assert len(names(group[1])) == 1


def test_cure_uses_the_operator_account_if_root_is_rejected(group, kube):
    account = {"clusterAdminUsername": ROOT.user, "clusterAdminPassword": ROOT.password}
    kube.create("secrets", object_of("Secret", "demo-privsecrets", stringData=account))
    kube.patch("secrets", "demo-secret", {"stringData": {"rootPassword": "wrong"}})
    try:
        assert purge().freed_bytes
    finally:
        kube.patch("secrets", "demo-secret", {"stringData": {"rootPassword": ROOT.password}})
