"""Tests that a restore ends with the applier's error if a secondary cannot apply it."""

from dataclasses import replace

import pytest

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading import appliers, rows
from steps.backups.loading.unlogged import never_alone
from steps.backups.loading.write_set_history import HISTORY
from steps.backups.restoring.load import restore_from
from steps.backups.restoring.primary import on_primary
from steps.cluster.model.handle import ClusterHandle
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.binlogs import sql
from tests.help.backups.server import alone
from tests.help.cluster.group_cluster import make_cluster
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, mysql_group
from tests.help.server_fixtures import own_kube as own_kube  # Imported as the pytest fixture `kube`.
from tests.help.waiting import eventually

TABLE = ("CREATE SCHEMA s", "CREATE TABLE s.t (id VARCHAR(20) PRIMARY KEY)", "INSERT INTO s.t VALUES ('private')")
STATE = "SELECT member_state FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"


def test_new_server_without_accounts_does_not_stop_the_wait(server):
    """A server accepts connections before the operator's sidecar has created root's account on it."""
    addresses = dict.fromkeys(("demo-0", "demo-1"), server.address)
    unknown = replace(ROOT, user="not_yet_created")
    assert appliers.ApplierWatch("demo", lambda: addresses, unknown).failures() == ""


@pytest.mark.variation
def test_load_stops_with_the_error_also_in_a_retry_unless_it_is_accepted(kube, bucket, tmp_path, monkeypatch):
    with mysql_group(tmp_path, [f"{own_subnet(73)}.{number}" for number in (1, 2)]) as (primary, secondary):
        make_cluster(kube)
        kube.patch_cluster("demo", {"spec": {"instances": 2}})
        kube.delete("pods", "demo-2", grace_seconds=0)
        for number, server in enumerate((primary, secondary)):
            kube.patch("pods", f"demo-{number}", {"status": {"podIP": server.address}}, subresource="status")
        sql(primary, *TABLE)
        name = back_up(BackupJob(alone(primary.address), ROOT, bucket, "tiphys", Selection(), parallel=1))[0].name
        sql(primary, "DROP SCHEMA s")
        eventually(lambda: sql(secondary, "SELECT @@gtid_executed") == sql(primary, "SELECT @@gtid_executed"), "a drop")
        sql(secondary, "SET GLOBAL super_read_only = OFF, SESSION sql_log_bin = 0", *TABLE)
        commit, histories = rows._commit, []

        def commit_and_wait(*arguments):
            # Read the setting first, because the secondary ends its sessions when it leaves the group.
            histories.append(sql(secondary, f"SELECT @@{HISTORY}")[0][0])
            commit(*arguments)
            eventually(lambda: sql(secondary, STATE) == [("ERROR",)], "the secondary to leave")

        monkeypatch.setattr(rows, "_commit", commit_and_wait)
        monkeypatch.setattr(appliers, "_CHECK_SECONDS", 0)
        before = sql(primary, f"SELECT @@{HISTORY}")

        def restore(**options):
            source = S3Source(bucket, backup_prefix(name))
            return on_primary(
                ClusterHandle(kube, "demo"),
                lambda to: restore_from(source, to, name=name, only=[], workflow="run", **options),
                never_alone,
            )

        for _attempt in range(2):
            with pytest.raises(appliers.ApplierFailed, match="demo-1 with error 1062") as stopped:
                restore()
            assert "private" not in str(stopped.value) and stopped.value.advice[0].runbook == "check-cluster"
        for _attempt in range(2):
            outputs = restore(accept_missing=True)
            assert outputs.verdict == "incomplete" and "demo-1 with error 1062" in outputs.missing_objects
        assert histories[0] <= 25_001 and sql(primary, f"SELECT @@{HISTORY}") == before
