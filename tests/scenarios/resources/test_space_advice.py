"""Follows the advice of a backup and of a restore for a cluster whose volume is too small."""

import re

import pytest

from tests.help.backups.server import wait_for_a_free_name
from tests.help.scenarios.platform_run import UNSYNCED
from tests.scenarios.conformance.conformance_cluster import Subject

pytestmark = [pytest.mark.variation, pytest.mark.timeout(1800)]
FILL = """
INSERT INTO shop.files WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 120)
SELECT 120 * a.i + b.i, RANDOM_BYTES(1000) FROM n a, n b
"""


def test_advised_size_ends_the_warnings(platform, backup_key, request):
    cluster = Subject(platform, bucket=None, prefix="small")
    request.addfinalizer(cluster.delete)
    platform.succeeds("deploy-cluster", cluster=cluster.name, servers=1, routers=0, storage="100Mi", mycnf=UNSYNCED)
    for statement in ("CREATE SCHEMA shop", "CREATE TABLE shop.files (id INT PRIMARY KEY, content BLOB)", FILL):
        cluster.everywhere(statement)
    dump = platform.succeeds("backup", cluster=cluster.name, parallel=16)
    assert "of 16 connections" not in platform.logs(dump)

    def restore_plan():
        options = {"backup": dump.outputs["backup"], "replace": "true", "dry_run": "true"}
        return platform.succeeds("restore", cluster=cluster.name, **options).outputs["plan"]

    def resize_advice():
        wait_for_a_free_name()
        done = platform.succeeds("backup", cluster=cluster.name, method="physical")
        return [entry for entry in done.next if entry.get("runbook") == "resize-storage"]

    size = re.search(r"Run resize-storage with storage=(\w+)", restore_plan())[1]
    [advice] = resize_advice()
    assert advice["parameters"]["storage"] == size
    resized = platform.follow(advice)
    assert resized.phase == "Succeeded", platform.logs(resized)
    assert "resize-storage" not in restore_plan()
    assert resize_advice() == []
