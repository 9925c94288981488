"""Tests of `undo-transaction` on the local platform: planning, approval, a killed pod and a terminated run."""

import json

import pytest

from steps.clients.mysql.connection import query
from steps.clients.mysql.held_gtids import executed
from steps.cluster.locks import cluster_lock
from steps.cluster.model.labels import ENVIRONMENT_LABEL
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import Shop, connect

CLUSTER = "undo"
ROWS = 400


@pytest.mark.soak
@pytest.mark.timeout(1800)
@pytest.mark.usefixtures("without_reap")
def test_wrong_delete_is_previewed_approved_and_undone_across_interruptions(platform, tmp_path):
    kube = platform.kube
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=1, mycnf="sync_binlog=0")
    shop = Shop(platform, CLUSTER)
    try:
        shop.archive("on")
        with connect(platform, CLUSTER) as connection:
            query(connection, "CREATE SCHEMA shop")
            query(
                connection, "CREATE TABLE shop.orders (id INT PRIMARY KEY, customer VARCHAR(40), total DECIMAL(8, 2))"
            )
            values = ", ".join(f"({number}, 'private {number}', 19.90)" for number in range(ROWS))
            query(connection, f"INSERT INTO shop.orders VALUES {values}")
            wait_for(lambda: list(platform.home.glob(f"**/binlogs/*/{CLUSTER}/*/history.json")), "the archive")
            before = executed(connection)
            query(connection, "DELETE FROM shop.orders")
            request = {"cluster": CLUSTER, "gtid": str(executed(connection) - before)}

            def restored():
                return query(connection, "SELECT COUNT(*) FROM shop.orders")[0][0]

            dry = platform.tiphys("submit", "undo-transaction", *(f"-p{k}={v}" for k, v in request.items()), "--wait")
            print(dry.stdout, dry.stderr)
            assert dry.returncode == 0 and f"shop.orders: insert {ROWS}" in dry.stdout + dry.stderr and not restored()

            run = platform.submit("undo-transaction", **request, dry_run="false", rows_per_second=10)
            wait_for(restored, "the first batch")
            assert cluster_lock.read(kube.cluster(CLUSTER)).workflow == run
            (pod,) = kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running")
            kube.delete("pods", pod["metadata"]["name"], grace_seconds=0)
            wait_for(lambda: pod["metadata"]["name"] not in str(kube.all("pods")), "the pod to end")
            done = restored()
            wait_for(lambda: restored() > done + 10, "the retry")
            kube.patch("workflows", run, {"spec": {"shutdown": "Terminate"}})
            assert platform.ended(run).phase == "Failed"
            platform.run_schedule("reap")
            assert not cluster_lock.read(kube.cluster(CLUSTER)) and not query(connection, "SHOW SCHEMAS LIKE 'tiphys'")

            done = restored()
            query(connection, f"INSERT INTO shop.orders VALUES ({ROWS - 1}, 'private newer', 5)")
            kube.patch("innodbclusters", CLUSTER, {"metadata": {"labels": {ENVIRONMENT_LABEL: "production"}}})
            run = platform.submit("undo-transaction", **request, dry_run="false", on_conflict="skip")
            wait_for(lambda: '"type": "Suspend"' in json.dumps(kube.get("workflows", run)), "the approval form")
            assert restored() == done + 1
            assert platform.tiphys("resume", run, "-p", "approve=YES").returncode == 0
            ended = platform.ended(run)
            print(ended.outputs)
            outcome = [ended.phase, *(ended.outputs[name] for name in ("verdict", "rows", "conflicts"))]
            assert outcome == ["Failed", "incomplete", str(ROWS - done - 1), "1"] and restored() == ROWS
            assert "private" not in platform.logs(ended) + json.dumps(kube.get("workflows", run))
            assert platform.tiphys("report", run, "--out", str(tmp_path)).returncode == 0
            assert "private newer" in next(tmp_path.glob("**/report.html")).read_text()
            assert f"id={ROWS - 1}" in next(tmp_path.glob("**/report-conflicts.csv")).read_text()
    finally:
        shop.archive("off")
        kube.delete("innodbclusters", CLUSTER)
