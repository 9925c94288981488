"""Tests of backup and restore into a new cluster, while steps and servers are killed."""

import os
import signal
import time
from collections.abc import Iterator
from typing import Any

import pytest

from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER
from steps.cluster.model.credentials import root_credentials
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.platform_run import Platform, kill_server
from tests.help.scenarios.run_steps import step_of
from tests.help.waiting import eventually
from tiphys.local.process.settings import Settings
from tiphys.local.s3.credentials import load_or_make

pytestmark = pytest.mark.soak

SCHEMA = "payroll"
TABLES = ("departments", "employees", "dept_manager", "dept_emp", "titles", "salaries", "odd")
SUMS = "CHECKSUM TABLE " + ", ".join(f"{SCHEMA}.{table}" for table in TABLES)
ROWS = 150_000
SETUP = (
    f"CREATE TABLE {SCHEMA}.odd (k VARCHAR(20) CHARACTER SET sjis PRIMARY KEY, e ENUM('a', ''), b BIT(3), j JSON)",
    rf"INSERT INTO {SCHEMA}.odd VALUES (X'5C', '', b'101', '[1, null]'), ('\t', 'a', NULL, NULL)",
    f"CREATE VIEW {SCHEMA}.paid AS SELECT emp_no, SUM(salary) AS total FROM {SCHEMA}.salaries GROUP BY emp_no",
    f"CREATE TRIGGER {SCHEMA}.shout BEFORE INSERT ON {SCHEMA}.departments FOR EACH ROW"
    " SET NEW.dept_name = UPPER(NEW.dept_name)",
    f"CREATE EVENT {SCHEMA}.nightly ON SCHEDULE EVERY 1 DAY STARTS '2099-01-01' DO SET @a = 1",
    "CREATE USER clerk IDENTIFIED BY 'a clerk''s' COMMENT 'ü'",
    f"GRANT SELECT, UPDATE (salary) ON {SCHEMA}.salaries TO clerk",
)
OBJECTS = (
    f"SHOW CREATE VIEW {SCHEMA}.paid",
    f"SELECT event_name, status FROM information_schema.events WHERE event_schema = '{SCHEMA}'",
    f"SELECT trigger_name, action_statement FROM information_schema.triggers WHERE trigger_schema = '{SCHEMA}'",
    "SHOW CREATE USER clerk",
    "SHOW GRANTS FOR clerk",
)


def run_sql(platform: Platform, cluster: str, *statements: str, address: str = "") -> list[list[Any]]:
    """Run statements on the primary, or on the member at `address`, and return each result."""
    if not address:
        primary = topology(platform, cluster).primary
        assert primary is not None
        address = primary.address
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(address, SERVER_PORT, credentials) as connection:
        query(connection, "SET SESSION print_identified_with_as_hex = ON")
        return [query(connection, statement) for statement in statements]


@pytest.fixture(scope="module")
def bucket(platform: Platform) -> Iterator[Bucket]:
    credentials = load_or_make(Settings.load(platform.home))
    opened = Bucket(credentials.client(), "tiphys")
    yield opened
    opened.close()


def finished_backups(bucket: Bucket) -> list[Manifest]:
    found = [key for key in bucket.keys(f"{FOLDER}/") if key.endswith(f"/{MANIFEST}")]
    return [Manifest.parse(bucket.get(key)) for key in found]


@pytest.fixture(scope="module")
def snapshot(platform: Platform, demo: str) -> Iterator[dict[str, Any]]:
    """Load data, back it up, and then modify the data. Yield the state at the time of the backup."""
    # Remove the schema and user that an earlier attempt of this test may have left.
    run_sql(platform, demo, f"DROP SCHEMA IF EXISTS {SCHEMA}", "DROP USER IF EXISTS clerk")
    platform.succeeds("load-sample-data", cluster=demo, schema=SCHEMA, rows=ROWS)
    run_sql(platform, demo, *SETUP)
    # Count the rows of the sample tables and of the progress table that `load-sample-data` creates.
    (tables,) = run_sql(platform, demo, f"SHOW FULL TABLES IN {SCHEMA} WHERE table_type = 'BASE TABLE'")
    counts = run_sql(platform, demo, *(f"SELECT COUNT(*) FROM {SCHEMA}.`{name}`" for name, _ in tables))
    rows = sum(count for ((count,),) in counts)
    sums, *objects = run_sql(platform, demo, SUMS, *OBJECTS)
    done = platform.succeeds("backup", cluster=demo, include=SCHEMA)
    assert int(done.outputs["rows"]) == rows
    run_sql(
        platform,
        demo,
        f"DROP TABLE {SCHEMA}.titles",
        f"DELETE FROM {SCHEMA}.salaries LIMIT 1000",
        f"UPDATE {SCHEMA}.employees SET first_name = 'Nobody'",
        f"DROP VIEW {SCHEMA}.paid",
        "DROP USER clerk",
    )
    yield {"backup": done.outputs["backup"], "rows": rows, "sums": sums, "objects": objects}
    run_sql(platform, demo, f"DROP SCHEMA {SCHEMA}")


@pytest.fixture(scope="module")
def copy(platform: Platform, snapshot: dict[str, Any]) -> Iterator[str]:
    """Restore the backup into a new cluster of three servers."""
    # Use a unique name, so that a rerun does not find the previous cluster's rows.
    name = f"payroll-{int(time.time()) % 100_000}"
    try:
        done = platform.succeeds(
            "restore",
            cluster=name,
            backup=snapshot["backup"],
            create="true",
            servers=3,
            routers=0,
            keep_events_disabled="false",
        )
        assert int(done.outputs["rows"]) == snapshot["rows"] and done.outputs["backup"] == snapshot["backup"]
        sums = [run_sql(platform, name, SUMS, address=member.address) for member in topology(platform, name).members]
        assert sums == [sums[0]] * 3, "the restore finished before every member had applied it"
        yield name
    finally:
        if platform.kube.find("innodbclusters", name):
            platform.kube.delete("innodbclusters", name)


def member_checksums(platform: Platform, cluster: str) -> list[Any]:
    """Wait for all members to catch up, and return their distinct checksums."""
    primary = wait_until_healthy(platform, cluster, 120).primary
    assert primary is not None
    ((executed,),) = run_sql(platform, cluster, "SELECT @@gtid_executed")[0]
    found = []
    for member in topology(platform, cluster).members:
        wait = f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 60)".replace("\n", "")
        caught_up, sums = run_sql(platform, cluster, wait, SUMS, address=member.address)
        assert caught_up == [(0,)]
        if sums not in found:
            found.append(sums)
    return found


def test_restored_cluster_matches_the_source_at_backup_time(
    platform: Platform, demo: str, snapshot: dict[str, Any], copy: str
) -> None:
    assert member_checksums(platform, copy) == [snapshot["sums"]]
    assert run_sql(platform, copy, *OBJECTS) == snapshot["objects"]
    assert run_sql(platform, demo, SUMS)[0] != snapshot["sums"], "the source must have changed since the backup"


def test_killed_backup_is_retried_and_its_partial_copy_is_refused(
    platform: Platform, demo: str, snapshot: dict[str, Any], copy: str, bucket: Bucket
) -> None:
    before = {manifest.name for manifest in finished_backups(bucket)}
    name = platform.submit("backup", cluster=demo, include=SCHEMA, rate_limit=1)

    def new_folders() -> list[str]:
        folders = {key.split("/")[1] for key in bucket.keys(f"{FOLDER}/")} - before
        return [folder for folder in folders if bucket.keys(f"{FOLDER}/{folder}/")]

    (partial,) = eventually(new_folders, "the first backup files")
    pid = eventually(lambda: step_of(platform, name), "the step's process")
    os.kill(pid, signal.SIGKILL)
    assert f"{FOLDER}/{partial}/{MANIFEST}" not in bucket.keys(f"{FOLDER}/"), "the backup finished before it was killed"
    done = platform.ended(name)
    assert done.phase == "Succeeded", platform.logs(done)
    new = [manifest for manifest in finished_backups(bucket) if manifest.name not in before]
    assert [manifest.name for manifest in new] == [done.outputs["backup"]] != [partial]
    # Every file in the finished backup's manifest exists and has the listed size.
    sizes = bucket.keys(f"{FOLDER}/{new[0].name}/")
    assert {
        f"{FOLDER}/{new[0].name}/{file}": entry.size for file, entry in new[0].files.items()
    }.items() <= sizes.items()
    refused = platform.run("restore", cluster=copy, backup=partial, replace="true")
    assert refused.phase == "Failed" and "never finished" in platform.logs(refused)


def test_restore_resumes_after_its_step_and_the_primary_are_killed(
    platform: Platform, snapshot: dict[str, Any], copy: str
) -> None:
    run_sql(platform, copy, f"DROP SCHEMA IF EXISTS {SCHEMA}")
    name = platform.submit("restore", cluster=copy, backup=snapshot["backup"], schemas=SCHEMA, parallel=1)
    state = (
        "SELECT c.loaded FROM (SELECT restore_id, SUM(loaded_rows) AS loaded FROM tiphys.restore_chunks GROUP BY 1) c"
    )
    state += " JOIN tiphys.restores r ON r.id = c.restore_id WHERE r.phase = 'rows' AND r.workflow = '{}'"

    def loaded(more_than: int) -> int:
        (rows,) = run_sql(platform, copy, state.format(name))
        return int(rows[0][0] or 0) if rows and int(rows[0][0] or 0) > more_than else 0

    first = eventually(lambda: loaded(0), "the first loaded rows")
    os.kill(eventually(lambda: step_of(platform, name), "the step's process"), signal.SIGKILL)
    assert first < snapshot["rows"]
    second = eventually(lambda: loaded(first), "the restore to resume")
    ((pid_file,),) = run_sql(platform, copy, "SELECT @@pid_file")[0]
    kill_server(pid_file)
    assert second < snapshot["rows"]
    done = platform.ended(name)
    assert done.phase == "Succeeded", platform.logs(done)
    assert int(done.outputs["rows"]) == snapshot["rows"]
    assert member_checksums(platform, copy) == [snapshot["sums"]]


@pytest.mark.parametrize("event", ["servers-added", "server-killed"])
def test_all_members_get_the_rows_that_skip_the_binary_log(platform, snapshot, event):
    cluster = f"{event}-{int(time.time()) % 100_000}"
    try:
        platform.succeeds("deploy-cluster", cluster=cluster, servers=1, routers=0)
        login = root_credentials(platform.kube, platform.kube.cluster(cluster))
        new = {"cluster": cluster, "create": "true", "routers": 0, "clone": "always"}
        with session(topology(platform, cluster).primary.address, SERVER_PORT, login) as connection:
            run = platform.submit("restore", backup=snapshot["backup"], parallel=1, **new)
            exists = "SELECT 1 FROM information_schema.tables WHERE table_name = 'restore_unlogged'"
            eventually(lambda: query(connection, exists), "the load to start")
            # Block the load by locking a small table. Small tables are loaded after the large ones.
            query(connection, "START TRANSACTION")
            assert query(connection, f"SELECT * FROM {SCHEMA}.departments FOR SHARE") == []
            eventually(lambda: query(connection, "TABLE performance_schema.data_lock_waits"), "the load to block")
            if event == "servers-added":
                platform.kube.patch("innodbclusters", cluster, {"spec": {"instances": 3}})
                eventually(lambda: topology(platform, cluster).online > 1, "a second ONLINE member")
            else:
                kill_server(query(connection, "SELECT @@pid_file")[0][0])
        done = platform.ended(run)
        assert (done.phase, done.outputs["members-online"]) == ("Succeeded", "3"), platform.logs(done)
        assert member_checksums(platform, cluster) == [snapshot["sums"]]
        assert ("binlog-resumed" in platform.logs(done)) == (event == "servers-added")
    finally:
        platform.kube.delete("innodbclusters", cluster)
