"""Tests of deploying, loading, checking and scaling a cluster on the local platform."""

import json
import shutil
import subprocess
from typing import Any

import pytest

from steps.clients.kube.pods import is_ready
from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, query, session
from steps.cluster.health.storage import DISK_HIGH
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.credentials import root_credentials
from steps.core.errors import StepError
from tests.help.programs.needed_programs import require
from tests.help.scenarios.cluster_health import topology, wait_until_healthy
from tests.help.scenarios.operator_changes import Changes, recorded
from tests.help.scenarios.platform_run import Finished, Platform


def run_sql(platform: Platform, cluster: str, host: str, port: int, sql: str) -> list[Any]:
    credentials = root_credentials(platform.kube, platform.kube.cluster(cluster))
    with session(host, port, credentials) as connection:
        return query(connection, sql)


def checksums(platform: Platform, cluster: str, schema: str) -> set[tuple[tuple[str, int], ...]]:
    """Return the members' distinct checksums of a schema. The result has one element if all members agree."""
    tables = ("departments", "employees", "dept_manager", "dept_emp", "titles", "salaries")
    sql = "CHECKSUM TABLE " + ", ".join(f"{schema}.{table}" for table in tables)
    members = topology(platform, cluster).members
    found = [run_sql(platform, cluster, member.address, SERVER_PORT, sql) for member in members]
    return {tuple((name.split(".")[1], total) for name, total in rows) for rows in found}


def test_deployed_cluster_is_healthy_labelled_and_reachable_through_the_router(
    platform: Platform, demo: str, changes: Changes
) -> None:
    changes.assert_matches("deploy", 0)
    group = topology(platform, demo)
    assert group.is_whole and group.online == 3
    routers = platform.kube.routers(demo)
    assert len(routers) == 2 and all(is_ready(pod) for pod in routers)
    labels = platform.kube.cluster(demo)["metadata"]["labels"]
    assert labels["tiphys.dev/drills"] == "allowed" and labels["tiphys.dev/environment"] == "test"
    address = platform.kube.service_address(demo)
    assert run_sql(platform, demo, address, ROUTER_RW_PORT, "SELECT @@server_uuid") == [(group.primary.id,)]
    assert run_sql(platform, demo, address, ROUTER_RW_PORT, "SHOW SCHEMAS LIKE 'tiphys'") == [], (
        "the write test left its schema behind"
    )


def test_deploying_again_changes_nothing(platform: Platform, demo: str) -> None:
    before = platform.kube.cluster(demo)
    done = platform.succeeds("deploy-cluster", cluster=demo)
    assert done.outputs["change"] == "unchanged" and done.outputs["members-online"] == "3"
    assert done.outputs["router-address"] == f"{platform.kube.service_address(demo)}:{ROUTER_RW_PORT}"
    after = platform.kube.cluster(demo)
    assert after["metadata"]["generation"] == before["metadata"]["generation"]
    assert after["metadata"]["labels"] == before["metadata"]["labels"]


@pytest.mark.soak
def test_deploying_fewer_servers_is_refused_and_suggests_scale_cluster(platform: Platform, demo: str) -> None:
    done = platform.run("deploy-cluster", cluster=demo, servers=1)
    assert done.phase == "Failed"
    assert "run scale-cluster with servers=1" in platform.logs(done)
    assert topology(platform, demo).online == 3


@pytest.mark.variation
def test_deploy_fails_if_the_operator_rejects_the_version(platform: Platform) -> None:
    with recorded(platform.home, "too-new") as changes:
        done = platform.run("deploy-cluster", cluster="too-new", version="99.0.0", timeout_seconds=120)
        changes.assert_matches("refused-version", 0)
    logs = platform.logs(done)
    assert done.phase == "Failed" and "version 99.0.0 must be between 8.0.27 and" in logs, logs
    assert "kubectl delete innodbcluster too-new -n tiphys" in logs
    assert platform.kube.servers("too-new") == []
    platform.kube.delete("innodbclusters", "too-new")


@pytest.mark.soak
def test_error_for_an_unknown_cluster_lists_the_existing_clusters(platform: Platform, demo: str) -> None:
    done = platform.run("check-cluster", cluster="demo-2")
    assert done.phase == "Failed" and "no InnoDBCluster 'demo-2'. Available clusters: demo" in platform.logs(done)


@pytest.mark.soak
def test_sample_data_is_identical_across_members_and_runs(platform: Platform, demo: str) -> None:
    first = platform.succeeds("load-sample-data", cluster=demo, rows=20_000, schema="one", parallel=1)
    assert first.outputs["rows"] == "20000" and first.outputs["change"] == "made"
    platform.succeeds("load-sample-data", cluster=demo, rows=20_000, schema="two", parallel=4)
    platform.succeeds("load-sample-data", cluster=demo, rows=20_000, schema="three", seed=2)
    one, two, three = (checksums(platform, demo, schema) for schema in ("one", "two", "three"))
    assert len(one) == 1 and one == two and one != three
    again = platform.succeeds("load-sample-data", cluster=demo, rows=20_000, schema="one")
    assert again.outputs["change"] == "nothing" and again.outputs["rows"] == "20000"


def failed_checks(platform: Platform, done: Finished) -> set[str]:
    """Return the checks that did not pass. Only the disk check may fail, and only if the local disk is nearly full."""
    lines = [line.split() for line in platform.logs(done).splitlines() if " check=" in line]
    assert lines, "the run logged no checks"
    found = {word for words in lines for word in words if word.startswith("check=") and "severity=ok" not in words}
    disk = shutil.disk_usage(platform.home)
    full = disk.used / (disk.used + disk.free) > DISK_HIGH - 0.02
    assert found <= ({"check=disk"} if full else set()), platform.logs(done)
    return found


def test_check_of_a_healthy_cluster_has_no_findings(platform: Platform, demo: str) -> None:
    done = platform.succeeds("check-cluster", cluster=demo)
    if not failed_checks(platform, done):
        assert (done.outputs["health"], done.outputs["findings"]) == ("ok", "0"), platform.logs(done)
        assert done.outputs["summary"] == "no problems found: demo"
    assert done.outputs["unknown"] == "0", "disk usage must be available through df in the pods"


@pytest.mark.soak
def test_scheduled_check_covers_existing_clusters(platform: Platform, demo: str) -> None:
    kube = platform.kube
    # The check would warn about the volumes of the clusters that other tests have deleted.
    for claim in kube.all("persistentvolumeclaims", CLUSTER_LABEL):
        if not kube.find_cluster(claim["metadata"]["labels"][CLUSTER_LABEL]):
            kube.delete("persistentvolumeclaims", claim["metadata"]["name"])
    done = platform.run_schedule("check-all-clusters")
    assert failed_checks(platform, done) or done.outputs["health"] == "ok", platform.logs(done)
    assert demo in done.outputs["summary"]


def test_exec_returns_the_exit_code_and_output(platform: Platform, demo: str) -> None:
    done = platform.kube.execute(f"{demo}-0", "mysql", ["sh", "-c", "echo out; echo err >&2; exit 3"])
    assert (done.exit_code, done.stdout, done.stderr) == (3, "out\n", "err\n")
    assert platform.kube.execute(f"{demo}-0", "mysql", ["true"]).exit_code == 0
    with pytest.raises(StepError, match="no-such-container"):
        platform.kube.execute(f"{demo}-0", "no-such-container", ["true"])


def max_connections(platform: Platform, cluster: str) -> set[int]:
    sql = "SELECT @@GLOBAL.max_connections"
    return {
        run_sql(platform, cluster, member.address, SERVER_PORT, sql)[0][0]
        for member in topology(platform, cluster).members
    }


def test_scaling_up_and_down_keeps_settings_and_moves_the_primary(
    platform: Platform, demo: str, changes: Changes
) -> None:
    wait_until_healthy(platform, demo)
    platform.succeeds("set-config", cluster=demo, settings="max_connections=222")
    assert max_connections(platform, demo) == {222}
    since = len(changes.lines)
    up = platform.succeeds("scale-cluster", cluster=demo, servers=4, routers=1, timeout_seconds=240)
    changes.assert_matches("scale-up", since, "demo-3")
    assert (up.outputs["servers-before"], up.outputs["servers-after"]) == ("3", "4")
    assert up.outputs["routers-after"] == "1"
    assert topology(platform, demo).is_whole and len(topology(platform, demo).members) == 4
    assert max_connections(platform, demo) == {222}, "the new server must read the setting from the ConfigMap"
    assert "4 servers tolerate no more failures than 3 servers" in platform.logs(up)
    # Make demo-3 the primary, as a failover could. The scale-down below removes that server.
    last = topology(platform, demo).member_in_pod("demo-3")
    assert last is not None
    run_sql(platform, demo, last.address, SERVER_PORT, f"SELECT group_replication_set_as_primary('{last.id}')")
    plan = platform.succeeds("scale-cluster", cluster=demo, servers=3, dry_run="true")
    assert plan.outputs["plan"] == (
        "Dry run, nothing was changed. Planned actions: make demo-0 the primary; remove server demo-3 (3 left)"
    )
    assert topology(platform, demo).online == 4, "the dry run changed the cluster"
    since = len(changes.lines)
    down = platform.succeeds("scale-cluster", cluster=demo, servers=3, routers=2, delete_claims="true")
    changes.assert_matches("scale-down", since, "demo-3")
    assert down.outputs["primary"] == "demo-0" and down.outputs["servers-after"] == "3"
    assert down.outputs["routers-after"] == "2"
    assert topology(platform, demo).is_whole
    claims = {claim["metadata"]["name"] for claim in platform.kube.all("persistentvolumeclaims")}
    assert claims >= {"datadir-demo-0", "datadir-demo-1", "datadir-demo-2"} and "datadir-demo-3" not in claims


@pytest.mark.soak
def test_removing_the_last_router_is_refused(platform: Platform, demo: str) -> None:
    refused = platform.run("scale-cluster", cluster=demo, routers=0)
    assert refused.phase == "Failed" and "allow-outage=true" in platform.logs(refused)
    assert len(platform.kube.routers(demo)) == 2


def test_kubectl_shows_the_cluster_status(platform: Platform, demo: str) -> None:
    command = [require("kubectl"), "get", "innodbcluster", demo, "-o", "json"]
    result = subprocess.run(command, capture_output=True, text=True, env=platform.environment, timeout=30)
    assert json.loads(result.stdout)["status"]["cluster"]["onlineInstances"] == 3
