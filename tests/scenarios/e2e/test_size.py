"""The full tier's tests of work that takes long: a large clone, and a restore behind slow backups."""

import time

import pytest

from steps.clients.mysql.connection import query
from steps.clients.s3.settings import CONFIG_MAP
from tests.help.scenarios.platform_run import FINAL_PHASES, wait_for
from tests.help.scenarios.run_steps import phase, running_pods
from tests.help.scenarios.shop_writers import connect
from tests.scenarios.conformance.busy_runs import RUN_SECONDS

pytestmark = [pytest.mark.kubernetes, pytest.mark.timeout(3600)]

ROW_BYTES = 4000
CLONED_BYTES = "SELECT CAST(SUM(data) AS UNSIGNED) FROM performance_schema.clone_progress"
CLONE_SECONDS = "SELECT TIMESTAMPDIFF(SECOND, begin_time, end_time) FROM performance_schema.clone_progress"


def fill(subject, megabytes):
    """Add a table to a cluster of one server. No binary log has its rows, so another server must be cloned."""
    rows = 10**6 // ROW_BYTES
    numbers = f"WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {rows})"
    values = f"SELECT REPEAT(RANDOM_BYTES(1000), {ROW_BYTES // 1000}) FROM numbers"
    with connect(subject.platform, subject.name) as connection:
        query(connection, "CREATE SCHEMA big")
        query(connection, f"CREATE TABLE big.files (id INT AUTO_INCREMENT PRIMARY KEY, data VARBINARY({ROW_BYTES}))")
        query(connection, "SET SESSION sql_log_bin = 0")
        for _ in range(megabytes):
            query(connection, f"INSERT INTO big.files (data) {numbers} {values}")
        query(connection, "FLUSH LOCAL BINARY LOGS")
        *_, (newest, *_) = query(connection, "SHOW BINARY LOGS")
        query(connection, "PURGE BINARY LOGS TO %s", [newest])
    return megabytes * rows


def test_scale_up_of_five_gigabytes(runs_on_new_cluster, version):
    runs = runs_on_new_cluster(version, servers=1, routers=1, storage="10Gi")
    rows = fill(runs.subject, 5000)
    with runs.beside_application([f"{runs.subject.name}-1"]):
        done = runs.run("scale-cluster", {"servers": 2})
    assert runs.subject.everywhere("SELECT COUNT(*) FROM big.files") == [[(rows,)]] * 2
    assert "FILE COPY" in runs.platform.logs(done)
    _, [(copied,)] = runs.subject.everywhere(CLONED_BYTES)
    _, [(seconds,)] = runs.subject.everywhere(f"{CLONE_SECONDS} WHERE stage = 'FILE COPY'")
    assert copied > rows * ROW_BYTES
    with connect(runs.platform, runs.subject.name, runs.subject.wait_until_healthy().secondaries[0].address) as clone:
        started = time.monotonic()
        assert query(clone, "CHECK TABLE big.files") == [("big.files", "check", "status", "OK")]
    checked = time.monotonic() - started
    print(f"The clone copied {copied / 10**6:.0f} MB in {seconds} s, and CHECK TABLE took {checked:.0f} s.")


def test_restore_starts_while_backups_have_all_slots(runs_on_new_cluster, platform, version):
    runs = runs_on_new_cluster(version, servers=1, routers=1)
    subject, kube = runs.subject, platform.kube
    backup = platform.succeeds("backup", cluster=subject.name).outputs["backup"]
    fill(subject, 1000)
    slots = kube.get("configmaps", CONFIG_MAP)["data"]["max-concurrent-runs"]
    with runs.cleanup as cleanup:
        kube.patch("configmaps", CONFIG_MAP, {"data": {"max-concurrent-runs": "1"}})
        cleanup.callback(kube.patch, "configmaps", CONFIG_MAP, {"data": {"max-concurrent-runs": slots}})
        slow = platform.submit("backup", cluster=subject.name, rate_limit=1)
        cleanup.callback(platform.tiphys, "stop", slow)
        wait_for(lambda: running_pods(platform, slow), "the backup to start")

        copy = subject.sibling(cleanup)
        new = {"cluster": copy.name, "create": "true", "profile": subject.name, "servers": 1, "routers": 0}
        restore = platform.submit("restore", backup=backup, from_cluster=subject.name, **new)
        submitted = time.monotonic()
        wait_for(lambda: kube.find_cluster(copy.name), "the restore to create its cluster")
        print(f"The restore created its cluster after {time.monotonic() - submitted:.0f} s.")
        assert platform.ended(restore, RUN_SECONDS).phase == "Succeeded"
        assert phase(platform, slow) not in FINAL_PHASES
