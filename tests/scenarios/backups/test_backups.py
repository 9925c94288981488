"""Tests of restoring, verifying and pruning a backup on the local platform."""

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from steps.backups.loading.gtids import MAX_TRANSACTIONS, intervals
from steps.backups.restoring.primary import wait_for_primary
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.runbooks.load_sample_data.data import TABLES
from tests.help.application.clients import ALL_HABITS, BLOCKED_SECONDARIES, Habit
from tests.help.scenarios.busy_cluster import application_on, wait_for_writes, writes_in_dump
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.platform_run import Finished, Platform, wait_for
from tiphys.local.process.settings import Settings
from tiphys.local.s3.credentials import load_or_make

SETUP = (
    "CREATE SCHEMA shop",
    "CREATE TABLE shop.item (id INT PRIMARY KEY, name VARCHAR(20), made DATETIME)",
    "INSERT INTO shop.item VALUES (1, 'one', UTC_TIMESTAMP()), (2, 'two', UTC_TIMESTAMP()), (3, 'drei', NULL)",
    "CREATE VIEW shop.known AS SELECT id FROM shop.item WHERE made IS NOT NULL",
    "CREATE TRIGGER shop.named BEFORE INSERT ON shop.item FOR EACH ROW SET NEW.name = LOWER(NEW.name)",
    # This event would delete a compared row if the event scheduler ran on the scratch cluster.
    "CREATE EVENT shop.sweep ON SCHEDULE EVERY 1 SECOND DO DELETE FROM shop.item WHERE id = 3",
    "CREATE USER clerk IDENTIFIED BY 'only-for-tests'",
    "GRANT SELECT ON employees.* TO clerk",
)
CLEANUP = ("DROP SCHEMA IF EXISTS shop", "DROP SCHEMA IF EXISTS employees", "DROP USER IF EXISTS clerk")
QUERIES = """
- {name: items, sql: SELECT COUNT(*) FROM shop.item, expect: ">= 3"}
- {name: fresh, sql: SELECT MAX(made) FROM shop.item, expect: newer than 1d}
- {name: known, sql: SELECT * FROM shop.known ORDER BY id, expect: [1, 2]}
"""


@dataclass(frozen=True)
class Backup:
    """A backup, the checksums of its sample tables, an older backup taken by the operator, and their bucket."""

    name: str
    checksums: dict[str, object]
    older: str
    s3: Any
    bucket: str
    acknowledged: set[int]
    """The writes of the test application before the backup started."""

    def chunk(self) -> str:
        keys = self.s3.list_objects_v2(Bucket=self.bucket, Prefix=f"backups/{self.name}/")["Contents"]
        return next(item["Key"] for item in keys if item["Key"].endswith("shop@item@@0.tsv.zst"))

    def get(self, key: str) -> bytes:
        content: bytes = self.s3.get_object(Bucket=self.bucket, Key=key)["Body"].read()
        return content


def run_sql(platform: Platform, cluster: str, sql: str) -> list[tuple[object, ...]]:
    """Run one statement on a cluster's primary."""
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(
        wait_for_primary(ClusterHandle(platform.kube, cluster, credentials)), SERVER_PORT, credentials
    ) as connection:
        return query(connection, sql)


def set_scheduler(platform: Platform, cluster: str, value: str) -> None:
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    for member in topology(platform, cluster).members:
        with session(member.address, SERVER_PORT, credentials) as connection:
            query(connection, f"SET GLOBAL event_scheduler = {value}")


def checksums(platform: Platform, cluster: str) -> dict[str, object]:
    """Return the checksum of every sample table."""
    names = ", ".join(f"employees.{table}" for table in TABLES)
    return {str(name): value for name, value in run_sql(platform, cluster, f"CHECKSUM TABLE {names}")}


@pytest.fixture(scope="module")
def backup(platform: Platform, demo: str) -> Iterator[Backup]:
    wait_until_healthy(platform, demo)
    # Remove the objects that other tests may have left.
    for statement in CLEANUP:
        run_sql(platform, demo, statement)
    loaded = platform.succeeds("load-sample-data", cluster=demo, rows=5000)
    assert (loaded.outputs["rows"], loaded.outputs["change"]) == ("5000", "made")
    assert "now has 5,000 rows" in loaded.outputs["summary"]
    set_scheduler(platform, demo, "OFF")
    for statement in SETUP:
        run_sql(platform, demo, statement)
    metadata = {"name": f"{demo}-verify-queries"}
    platform.kube.create(
        "configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"queries.yaml": QUERIES}}
    )
    before = checksums(platform, demo)
    older = platform.succeeds("backup", cluster=demo, method="operator").outputs["backup"]
    habits = ALL_HABITS - {Habit.EVENT}  # The event scheduler is off.
    with application_on(platform, demo, habits, hold_seconds=3, opening=BLOCKED_SECONDARIES) as application:
        wait_for_writes(application, 10)
        acknowledged = set(application.history.acknowledged)
        name = platform.succeeds("backup", cluster=demo).outputs["backup"]
    keys = load_or_make(Settings.load(platform.home))
    client = keys.client()
    yield Backup(name, before, older, client, keys.bucket, acknowledged)
    client.close()
    platform.kube.delete("configmaps", metadata["name"])
    for statement in CLEANUP:
        run_sql(platform, demo, statement)
    set_scheduler(platform, demo, "ON")


def test_backup_has_the_writes_that_were_acknowledged_before_it(backup: Backup) -> None:
    assert backup.acknowledged <= writes_in_dump(Bucket(backup.s3, backup.bucket), backup.name)


@pytest.mark.variation
def test_restore_replaces_an_existing_table_only_with_replace(platform: Platform, demo: str, backup: Backup) -> None:
    run_sql(platform, demo, "DELETE FROM employees.titles LIMIT 100")
    refused = platform.run("restore", cluster=demo, backup=backup.name, tables="employees.titles")
    assert refused.phase == "Failed" and "already has employees.titles" in platform.logs(refused)
    done = platform.succeeds("restore", cluster=demo, backup="latest", tables="employees.titles", replace="true")
    assert checksums(platform, demo) == backup.checksums
    assert run_sql(platform, demo, f"SELECT COUNT(*) > 0 FROM {done.outputs['aside']}.titles") == [(1,)]
    run_sql(platform, demo, f"DROP SCHEMA {done.outputs['aside']}")


def test_restore_into_a_new_cluster_matches_the_source(platform: Platform, demo: str, backup: Backup) -> None:
    options = {"create": "true", "servers": 1, "routers": 0}
    # Use a unique name, so that a rerun does not find the previous cluster.
    new = f"restored-{int(time.time()) % 100_000}"
    missing = platform.run("restore", cluster=new, backup="demo-20000101-000000", **options)
    assert missing.phase == "Failed" and "demo-20000101-000000" in platform.logs(missing)
    assert platform.kube.find("innodbclusters", new) is None, "a cluster was created for a missing backup"
    try:
        restored = platform.succeeds("restore", cluster=new, backup="latest", **{"from-cluster": demo}, **options)
        assert (restored.outputs["backup"], restored.outputs["change"]) == (backup.name, "created")
        # A restore marks the backup's GTIDs as executed only if there are at most `MAX_TRANSACTIONS` of them.
        # On a slow machine, the other scenario tests can commit enough transactions to exceed `MAX_TRANSACTIONS`.
        within_limit = (
            sum(last - first + 1 for _, first, last in intervals(restored.outputs["gtid"])) <= MAX_TRANSACTIONS
        )
        assert restored.outputs["gtids-taken"] == ("taken-over" if within_limit else "too-many")
        assert checksums(platform, new) == backup.checksums
        subset = run_sql(platform, new, f"SELECT GTID_SUBSET('{restored.outputs['gtid']}', @@global.gtid_executed)")
        assert subset == [(int(within_limit),)]
        assert ("GRANT SELECT ON `employees`.* TO `clerk`@`%`",) in run_sql(platform, new, "SHOW GRANTS FOR clerk")
        refused = platform.run("restore", cluster=new, backup=backup.name, **options)
        assert refused.phase == "Failed" and "already has employees" in platform.logs(refused)
    finally:
        if platform.kube.find("innodbclusters", new):
            platform.kube.delete("innodbclusters", new)


def scratch_objects(platform: Platform) -> list[str]:
    """Return the Kubernetes objects that belong to scratch clusters."""
    found = []
    for resource in ("innodbclusters", "statefulsets", "pods", "services", "secrets", "persistentvolumeclaims"):
        for item in platform.kube.all(resource):
            name = str(item["metadata"]["name"])
            if name.startswith("verify-demo"):
                found.append(f"{resource}/{name}")
    return found


def report(platform: Platform, done: Finished) -> dict[str, Any]:
    document: dict[str, Any] = json.loads(platform.tiphys("report", done.name, "--json").stdout)
    return document


def test_valid_backup_passes_verification_and_the_scratch_cluster_is_deleted(
    platform: Platform, demo: str, backup: Backup
) -> None:
    done = platform.succeeds("verify-backup", cluster=demo, max_rto="30m", max_age="1d")
    assert (done.outputs["verdict"], done.outputs["backup"]) == ("PASS", backup.name)
    assert float(done.outputs["rto-seconds"]) > 0 and float(done.outputs["rpo-seconds"]) > 0
    found = report(platform, done)
    assert [phase["key"] for phase in found["phases"]] == ["ready", "loaded", "checked"]
    tables = {table["name"]: table for table in found["checks"]["tables"]}
    item = tables["shop.item"]
    assert (item["rows"], item["same"], item["check"]) == (3, item["chunks"], "OK")
    assert tables.keys() >= backup.checksums.keys()
    kinds = {kind["kind"]: kind["found"] for kind in found["checks"]["kinds"] if kind["expected"]}
    assert kinds["views"] == kinds["triggers"] == kinds["events"] == 1 and kinds["accounts"] >= 1
    assert [answer["bad"] for answer in found["checks"]["answers"]] == ["", "", ""]
    assert backup.get(done.outputs["report"]).startswith(b"<!doctype html>")
    note = json.loads(backup.get(f"verifications/{backup.name}/{done.name}.json"))
    assert (note["verdict"], note["rtoSeconds"]) == ("PASS", found["rto_seconds"])
    assert scratch_objects(platform) == []


@pytest.mark.variation
def test_prune_removes_the_older_backup_and_keeps_the_newest(platform: Platform, demo: str, backup: Backup) -> None:
    rules = {"keep_last": 1, "keep_daily": 0, "keep_weekly": 0, "keep_monthly": 0}
    done = platform.succeeds("prune-backups", cluster=demo, dry_run="false", **rules)
    assert "report.json" in platform.tiphys("report", done.name, f"--out={platform.home / 'pruned'}").stdout
    listed = json.loads(platform.tiphys("backups", "list", "--cluster", demo, "-o", "json").stdout)["backups"]
    names = [item["name"] for item in listed]
    assert backup.name in names and backup.older not in names, done.outputs["plan"]


@pytest.mark.soak
def test_corrupt_file_fails_verification_before_the_restore_starts(
    platform: Platform, demo: str, backup: Backup
) -> None:
    key = backup.chunk()
    original = backup.get(key)
    flipped = original[:20] + bytes([original[20] ^ 1]) + original[21:]
    backup.s3.put_object(Bucket=backup.bucket, Key=key, Body=flipped)
    try:
        done = platform.run("verify-backup", cluster=demo, backup=backup.name)
    finally:
        backup.s3.put_object(Bucket=backup.bucket, Key=key, Body=original)
    assert (done.phase, done.outputs["verdict"], done.outputs["rto-seconds"]) == ("Failed", "FAIL", "")
    nodes = [node for node in done.workflow["status"]["nodes"].values() if node["type"] == "Pod"]
    codes = {node["templateName"]: (node.get("outputs") or {}).get("exitCode") for node in nodes}
    assert codes["verify-report"] == "20" and codes["verify-data"] == "0"
    assert "scratch-cluster-created" not in platform.logs(done)
    found = report(platform, done)
    assert found["sentence"].startswith(f"{backup.name} fails: shop@item@@0.tsv.zst is damaged: its SHA-256 is")
    assert json.loads(backup.get(f"verifications/{backup.name}/{done.name}.json"))["verdict"] == "FAIL"


@pytest.mark.soak
def test_reap_deletes_the_scratch_cluster_of_a_terminated_verification(
    platform: Platform, demo: str, backup: Backup
) -> None:
    name = platform.submit("verify-backup", cluster=demo)
    found = wait_for(lambda: platform.kube.all("innodbclusters", f"{SCRATCH_LABEL}={name}"), "the scratch cluster")
    assert platform.tiphys("terminate", name).returncode == 0
    platform.ended(name)
    assert found[0]["metadata"]["name"] in [item["metadata"]["name"] for item in platform.kube.all("innodbclusters")]
    # Do not check the outputs of `reap`, because a scheduled `reap` may already have deleted the scratch cluster.
    platform.run_schedule("reap")
    wait_for(lambda: not scratch_objects(platform), "the scratch cluster to be deleted")
    assert platform.kube.find("innodbclusters", demo) is not None
