"""Recoveries, checks and pruning on MinIO with read-only keys, over its quota, and stopped."""

import base64

import pytest

from steps.backups.scratch.cluster import scratch_name
from steps.clients.mysql.connection import query
from steps.clients.s3.retry import StorageFull
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.handle import ClusterHandle
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.s3.minio import running_minio
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import Shop, connect
from tiphys.clients.s3 import open_bucket

CLUSTER = "unwritable"
NO_LEASE = "pruning could delete"
NO_REPORT = "The report was not stored."


@pytest.fixture
def minio(platform, tmp_path):
    original = platform.kube.get("secrets", "tiphys-s3")["data"]
    with running_minio(tmp_path) as server:
        server.add_reader("reader")
        use_keys(platform, server, "admin")
        yield server
    platform.kube.patch("secrets", "tiphys-s3", {"data": original})
    for name in (CLUSTER, "unwritable-copy"):
        if platform.kube.find_cluster(name):
            platform.kube.delete("innodbclusters", name)


def use_keys(platform, minio, user):
    values = {"endpoint": minio.url, "bucket": "shared", "accessKey": user, "secretKey": f"{user}-secret"}
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    platform.kube.patch("secrets", "tiphys-s3", {"data": data})


def sql(platform, statement, cluster=CLUSTER):
    with connect(platform, cluster) as connection:
        return query(connection, statement)


def is_full(bucket):
    try:
        bucket.put("empty", b"")
    except StorageFull:
        return True
    return False


def recover_with_a_lost_pod(platform, **request):
    """Delete the step's pod, and its dump, while the loaded tables wait for the cluster lock."""
    kube = platform.kube
    run = platform.submit("recover-table", **request, replace="true")
    wait_for(lambda: journal.find(kube, run), "the recovery to start")
    cluster_lock.acquire(ClusterHandle(kube, CLUSTER), cluster_lock.ClusterLock("other", "test", cluster_lock.now()))
    wait_for(lambda: sql(platform, "SELECT 1 FROM tiphys.restores WHERE phase = 'swap'"), "staging", 400)
    (pod,) = kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running")
    kube.delete("pods", pod["metadata"]["name"], grace_seconds=0)
    wait_for(lambda: "staged-tables-discarded" in platform.tiphys("logs", run).stdout, "the retry", 400)
    cluster_lock.release(ClusterHandle(kube, CLUSTER), "other")
    done = platform.ended(run, 600)
    assert done.phase == "Succeeded", platform.logs(done)
    assert not kube.find_cluster(scratch_name(CLUSTER, run))
    return done


@pytest.mark.soak
@pytest.mark.timeout(1800)
@pytest.mark.usefixtures("without_reap")
def test_recoveries_and_checks_need_no_writes(platform, minio):
    def succeeds(runbook, warning, cluster=CLUSTER, **parameters):
        run = platform.succeeds(runbook, cluster=cluster, **parameters)
        print(runbook, run.outputs["next"])
        assert warning in run.outputs["next"]
        return run.outputs

    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=1)
    shop = Shop(platform, CLUSTER)
    table = f"{shop.schema}.orders"
    sql(platform, f"INSERT INTO {table} VALUES (1)")
    old = platform.succeeds("backup", cluster=CLUSTER).outputs["backup"]
    platform.succeeds("backup", cluster=CLUSTER)
    shop.archive("on")
    sql(platform, f"INSERT INTO {table} VALUES (2)")
    [(before,)] = sql(platform, "SELECT @@gtid_executed")
    sql(platform, f"DELETE FROM {table}")
    [(mistake,)] = sql(platform, f"SELECT GTID_SUBTRACT(@@gtid_executed, '{before}')")
    shop.wait_until_archived()

    use_keys(platform, minio, "reader")  # The archiver gets these keys too, so the archive ends here.
    succeeds("undo-transaction", NO_REPORT, gtid=mistake, dry_run="false")
    assert sql(platform, f"TABLE {table}") == [(1,), (2,)]
    succeeds("restore", NO_LEASE, backup="latest", tables=table, replace="true")
    assert sql(platform, f"TABLE {table}") == [(1,)]
    request = {"tables": table, "before_gtid": mistake}
    assert NO_LEASE in recover_with_a_lost_pod(platform, cluster=CLUSTER, **request).outputs["next"]
    assert sql(platform, f"TABLE {table}") == [(1,), (2,)]

    use_keys(platform, minio, "admin")
    minio.mc("quota", "set", "test/shared", "--size", "1KiB")
    with open_bucket(minio.settings("admin", "")) as bucket:
        wait_for(lambda: is_full(bucket), "MinIO to measure the bucket", 300)
        schema = succeeds("recover-table", NO_LEASE, **request)["schema"]
        assert sql(platform, f"TABLE {schema}.orders") == [(1,), (2,)]
        new = {"create": "true", "servers": 1, "routers": 1, "from_cluster": CLUSTER}
        succeeds("restore", NO_LEASE, "unwritable-copy", backup="latest", before_gtid=mistake, **new)
        assert sql(platform, f"TABLE {table}", "unwritable-copy") == [(1,), (2,)]
        succeeds("check-cluster", NO_REPORT, fail_on="never")
        succeeds("prune-backups", NO_REPORT, max_count=1, dry_run="false")
        assert not bucket.keys(f"backups/{old}/")

    minio.process.terminate()
    assert succeeds("check-cluster", NO_REPORT, fail_on="never")["health"] != "ok"
    assert succeeds("incident-report", NO_REPORT)["summary"]
