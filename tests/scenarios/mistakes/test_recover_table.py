"""Tests of recover-table on the local platform, checked against the acknowledged client writes."""

import json
from contextlib import contextmanager

import pytest

from steps.backups.scratch.cluster import scratch_name
from steps.clients.mysql.connection import query
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import ENVIRONMENT_LABEL
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import Shop, connect

CLUSTER = "tables"


def rows(platform, table):
    found = []
    for member in topology(platform, CLUSTER).members:
        with connect(platform, CLUSTER, member.address) as connection:
            found.append({number for (number,) in query(connection, f"TABLE {table}")})
    return found


def dump_files(platform):
    return [path for path in platform.home.glob("**/runs/*/recover-table.*/*") if path.is_file()]


def assert_nothing_left(platform, run):
    kube, name = platform.kube, scratch_name(CLUSTER, run)
    for resource in ("innodbclusters", "secrets", "persistentvolumeclaims", "pods"):

        def remaining(resource=resource):
            return [item["metadata"] for item in kube.all(resource) if name in item["metadata"]["name"]]

        # A deleted volume claim is still listed until Kubernetes removes its protection finalizer.
        assert all("deletionTimestamp" in metadata for metadata in remaining()), resource
        wait_for(lambda: not remaining(), f"the deletion of {resource}")
    assert not journal.find(kube, run) and not cluster_lock.read(kube.cluster(CLUSTER)) and not dump_files(platform)
    with connect(platform, CLUSTER) as connection:
        assert not query(connection, r"SHOW SCHEMAS LIKE 'tiphys\_%'")


@contextmanager
def held_before_swap(platform, run):
    """Pause a recovery before it swaps its tables, by holding the cluster lock on behalf of another run.

    The body of the `with` statement runs once the recovery has loaded its staging tables.
    """
    kube = platform.kube
    wait_for(lambda: journal.find(kube, run), "the recovery to start")
    cluster_lock.acquire(ClusterHandle(kube, CLUSTER), cluster_lock.ClusterLock("other", "test", cluster_lock.now()))
    with connect(platform, CLUSTER) as connection:
        wait_for(lambda: query(connection, "SELECT 1 FROM tiphys.restores WHERE phase = 'swap'"), "staging", 400)
    yield
    cluster_lock.release(ClusterHandle(kube, CLUSTER), "other")


@pytest.mark.soak
@pytest.mark.timeout(1800)
@pytest.mark.usefixtures("without_reap")
def test_dropped_table_is_recovered_under_writes_and_nothing_is_left_behind(platform):
    kube = platform.kube
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=2, routers=1, mycnf="sync_binlog=0")
    shop = Shop(platform, CLUSTER)
    table = f"{shop.schema}.orders"
    try:
        platform.succeeds("backup", cluster=CLUSTER)
        shop.archive("on")
        with shop.writing():
            mistake, _ = shop.drop_orders()
            acknowledged = {number for name, number in list(shop.acknowledged) if name == "orders"}
            request = {"cluster": CLUSTER, "tables": f" {table} ", "before_gtid": mistake}

            typo = platform.run("recover-table", **{**request, "tables": table[:-1]})
            assert typo.phase == "Failed" and f"Did you mean {table}?" in platform.logs(typo)
            dry = platform.succeeds("recover-table", **request, replace="true", dry_run="true")
            assert f"create {table}" in dry.outputs["plan"]
            assert "scratch-cluster-created" not in platform.logs(typo) + platform.logs(dry)

            side = platform.succeeds("recover-table", **request)
            print(dry.outputs["plan"], side.outputs["summary"], sep="\n")
            assert side.outputs["verdict"] == "complete"
            assert rows(platform, f"{side.outputs['schema']}.orders") == [acknowledged] * 2
            assert_nothing_left(platform, side.name)

            for shutdown in ("Stop", "Terminate"):
                run = platform.submit("recover-table", **request, replace="true")
                with held_before_swap(platform, run):
                    kube.patch("workflows", run, {"spec": {"shutdown": shutdown}})
                    assert platform.ended(run).phase == "Failed"
                if shutdown == "Terminate":
                    assert dump_files(platform)
                    platform.run_schedule("reap")
                assert_nothing_left(platform, run)

            kube.patch("innodbclusters", CLUSTER, {"metadata": {"labels": {ENVIRONMENT_LABEL: "production"}}})
            run = platform.submit("recover-table", **request, replace="true")
            wait_for(lambda: '"type": "Suspend"' in json.dumps(kube.get("workflows", run)), "the approval form")
            assert kube.find("innodbclusters", scratch_name(CLUSTER, run)) is None
            assert platform.tiphys("resume", run, "-p", "approve=YES").returncode == 0
            with held_before_swap(platform, run):
                (pod,) = kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running")
                kube.delete("pods", pod["metadata"]["name"], grace_seconds=0)
                wait_for(lambda: "restore-resumed" in platform.tiphys("logs", run).stdout, "the retry")
            done = platform.ended(run, 600)
            assert done.phase == "Succeeded" and done.outputs["verdict"] == "complete", platform.logs(done)
            print(done.outputs["summary"])
            shop.wait_for_writes()
        for name in ("orders", "payments"):
            written = {number for each, number in shop.acknowledged if each == name}
            wait_for(lambda: rows(platform, f"{shop.schema}.{name}") == [written] * 2, f"all {name}")  # noqa: B023
            assert written > acknowledged or name == "payments"
        assert_nothing_left(platform, run)
    finally:
        shop.archive("off")
        kube.delete("innodbclusters", CLUSTER)
