"""Tests of histograms in a replication group, where only the primary has them."""

import json

import pytest

from steps.backups.dump_format.histograms import read_histograms
from steps.backups.dump_format.layout import Histogram, backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.held_gtids import executed
from steps.cluster.state.topology import majority_topology, read_views
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.mysql.group import ROOT

pytestmark = pytest.mark.variation


def test_histograms_come_from_the_primary_and_restore_warns_about_secondaries(group, bucket, capsys) -> None:
    addresses = {f"demo-{number}": member.address for number, member in enumerate(group)}
    others = [member.address for member in group[1:]]
    with session(group[0].address, 3306, ROOT, read_timeout=120) as primary:
        query(primary, "CREATE SCHEMA s")
        query(primary, "CREATE TABLE s.t (id INT PRIMARY KEY, a INT)")
        query(primary, "ANALYZE TABLE s.t UPDATE HISTOGRAM ON a WITH 4 BUCKETS")
        topology = majority_topology("demo", 3, *read_views(addresses, ROOT))
        manifest = back_up(BackupJob(topology, ROOT, bucket, "tiphys", Selection(), parallel=1, server="secondary"))[0]
        assert manifest.pod in ("demo-1", "demo-2")
        query(primary, "DROP SCHEMA s")
        target = Target(group[0].address, ROOT, others=tuple(others))
        restore_from(S3Source(bucket, backup_prefix(manifest.name)), target, name=manifest.name, only=[])
        assert read_histograms(primary) == {("s", "t"): [Histogram("a", 4)]}
        for address in others:
            with session(address, 3306, ROOT, read_timeout=120) as secondary:
                assert query(secondary, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s, 60)", [str(executed(primary))]) == [(0,)]
                assert read_histograms(secondary) == {}
    (warning,) = (json.loads(line) for line in capsys.readouterr().err.splitlines() if "not-replicated" in line)
    assert (warning["level"], warning["tables"], warning["members"]) == ("warning", ["s.t"], others)
