"""Tests of restoring, verifying and recovering tables from a physical backup on the local platform."""

import base64
import json
import os
import socket
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from steps.backups.key_policy import SECRET
from steps.backups.physical.seeding.recipient import accepts
from steps.backups.scratch.cluster import scratch_name
from steps.clients.mysql.connection import query
from steps.cluster.locks import journal
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.policy.expiry import expiry_of
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.backups.keys import retire_key
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import Shop, connect
from tests.help.waiting import eventually
from tiphys.local.containers.init_db import NO_SUPERVISOR

SOURCE, COPY = "files", "files-copy"
SETTINGS = "sync_binlog=0;innodb_flush_log_at_trx_commit=2;collation_server=utf8mb4_bin"


def credentials(platform, cluster):
    return root_credentials(platform.kube, platform.kube.cluster(cluster))


def change_root_password(shop, password):
    shop.commit(f"ALTER USER root@'%' IDENTIFIED BY '{password}'")
    data = {"rootPassword": base64.b64encode(password.encode()).decode()}
    shop.platform.kube.patch("secrets", f"{SOURCE}-root", {"data": data})


def restore_with_killed_pod_and_sidecar(platform, **parameters):
    """Run a physical restore with three faults.

    The restore step is killed while it copies the data. Its retry has to use a different address. After the
    clone, the operator's sidecar fails.
    """
    kube = platform.kube
    run = platform.submit("restore", cluster=COPY, create="true", backup="latest", from_cluster=SOURCE, **parameters)

    def has_donor():
        assert kube.get("workflows", run).get("status", {}).get("phase") != "Failed", platform.tiphys(
            "logs", run
        ).stdout
        return kube.find("secrets", f"{COPY}-clone-donor")

    wait_for(has_donor, "the donor")
    assert bool(expiry_of(kube.cluster(COPY))) == ("ttl" in parameters), "a copy must expire if its clone fails"
    kube.annotate("innodbclusters", COPY, {NO_SUPERVISOR: "true"})

    def on_first_server(*statements):
        address = server_addresses(kube.servers(COPY)).get(f"{COPY}-0")
        if address:
            with suppress(StepError), connect(platform, COPY, address) as connection:
                return [query(connection, statement) for statement in statements][-1]
        return None

    def take_old_address():
        url = kube.cluster(COPY)["spec"]["initDB"]["clone"]["donorUrl"]
        host, port = url.removeprefix("root@").split(":")
        with suppress(OSError):
            return socket.create_server((host, int(port)))

    copying = "SELECT 1 FROM performance_schema.clone_progress WHERE stage = 'FILE COPY' AND state = 'In Progress'"
    eventually(lambda: on_first_server("SET GLOBAL clone_max_data_bandwidth = 1", copying), "the copy", interval=0.05)
    (pod,) = kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running")
    kube.delete("pods", pod["metadata"]["name"], grace_seconds=0)
    with eventually(take_old_address, "the donor to end"):
        wait_for(lambda: "clone-restarted" in platform.tiphys("logs", run).stdout, "the retry")
        on_first_server("SET GLOBAL clone_max_data_bandwidth = 0")
        done = platform.ended(run, 400)
    assert done.phase == "Succeeded", platform.logs(done)
    assert "operator-admitted" in platform.logs(done)
    return done


def check_copy(platform, shop, cutoff, passwords):
    kube, own = platform.kube, credentials(platform, COPY)
    members = topology(platform, COPY)
    required = {number for (table, number), at in shop.acknowledged.items() if table == "orders" and at <= cutoff}
    possible = {number for (table, number), at in shop.sent.items() if table == "orders" and at <= cutoff}
    assert members.online == 2 and not compare_members(members, own).differences
    private, router = kube.secret(f"{SOURCE}-privsecrets"), kube.secret(f"{SOURCE}-router")
    source_logins = [
        replace(own, user=private["clusterAdminUsername"], password=private["clusterAdminPassword"]),
        replace(own, user=router["routerUsername"], password=router["routerPassword"]),
    ]
    for member in members.members:
        assert not any(accepts(member.address, login) for login in source_logins)
        assert not any(accepts(member.address, replace(own, password=password)) for password in passwords)
        with connect(platform, COPY, member.address) as connection:
            assert required <= {number for (number,) in query(connection, f"TABLE {shop.schema}.orders")} <= possible
            assert query(connection, "SELECT @@event_scheduler, @@collation_server") == [("ON", "utf8mb4_bin")]
            assert query(connection, "SELECT user FROM mysql.user WHERE user = 'clerk'")
            assert not query(connection, "SHOW TABLES IN tiphys LIKE 'of_source'")
            assert not query(connection, "SELECT 1 FROM mysql.slave_master_info WHERE channel_name = 'upstream'")
    with connect(platform, COPY) as connection:
        events = f"SELECT status FROM information_schema.events WHERE event_schema = '{shop.schema}'"
        assert query(connection, events) == [("DISABLED",)], "a copy runs no events"
        assert query(connection, "SELECT COUNT(*) FROM mysql_innodb_cluster_metadata.clusters") == [(1,)]
    assert "initDB" not in kube.cluster(COPY)["spec"] and not kube.find("secrets", f"{COPY}-clone-donor")
    assert set(kube.secret(f"{COPY}-root")) == {"rootUser", "rootHost", "rootPassword"}


def assert_no_scratch(platform, run):
    for resource in ("innodbclusters", "secrets", "persistentvolumeclaims", "pods"):
        assert not [
            item for item in platform.kube.all(resource) if scratch_name(SOURCE, run) in item["metadata"]["name"]
        ]
    assert not journal.find(platform.kube, run)


@pytest.mark.soak
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("differential", [False, True], ids=["plain", "differential"])
def test_physical_backup_is_restored_verified_and_used_for_one_table(platform, tmp_path, differential):
    kube, key = platform.kube, {"key": base64.b64encode(os.urandom(32)).decode()}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "stringData": key})
    platform.succeeds("deploy-cluster", cluster=SOURCE, servers=2, routers=1, mycnf=SETTINGS)
    shop, passwords = Shop(platform, SOURCE), [credentials(platform, SOURCE).password, "Changed-since-the-backup-1"]
    try:
        shop.commit(f"CREATE EVENT {shop.schema}.tick ON SCHEDULE EVERY 1 DAY DO DO 1")
        shop.commit("CREATE SCHEMA tiphys")
        shop.commit("CREATE TABLE tiphys.of_source (id INT PRIMARY KEY)")
        with connect(platform, SOURCE, topology(platform, SOURCE).secondaries[0].address) as connection:
            query(
                connection,
                "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1 FOR CHANNEL 'upstream'",
            )
        with shop.writing():
            options = {"cluster": SOURCE, "method": "physical", "differential": str(differential).lower()}
            base = platform.succeeds("backup", **options).outputs["backup"] if differential else ""
            outputs = platform.succeeds("backup", **options).outputs
        backup = outputs["backup"]
        assert (
            outputs["base"] == base
            and (f"{backup} needs {base}" in platform.tiphys("backups", "list").stdout) == differential
        )
        print(outputs, platform.tiphys("backups", "list").stdout, platform.tiphys("backups", "show", backup).stdout)
        change_root_password(shop, passwords[1])
        shop.commit("CREATE USER clerk IDENTIFIED BY 'Created-after-the-backup-1'")
        shop.archive("on")
        with shop.writing():
            shop.wait_for_writes()
            cutoff = datetime.now(UTC)
            mistake, _ = shop.drop_orders()

        refused = platform.run("restore", cluster=COPY, create="true", backup=backup, version="8.4.2")
        assert refused.phase == "Failed" and "cannot clone" in platform.logs(refused), platform.logs(refused)
        assert not kube.find("innodbclusters", COPY) and not kube.find("secrets", f"{COPY}-root")

        done = restore_with_killed_pod_and_sidecar(platform, like="backup", until=cutoff.isoformat(), ttl="1d")
        print(done.outputs, platform.logs(done), sep="\n", flush=True)
        assert done.outputs["backup"] == backup and int(done.outputs["transactions"]) >= 50
        check_copy(platform, shop, cutoff, passwords)
        kube.delete("innodbclusters", COPY)

        verified = platform.run("verify-backup", 400, cluster=SOURCE, compare="source")
        print(verified.outputs, flush=True)
        result = verified.outputs.get("verdict"), verified.outputs.get("comparison")
        assert result == ("PASS", "equal"), platform.logs(verified)
        assert "operator-admitted" not in platform.logs(verified)
        assert platform.tiphys("report", verified.name, "--out", str(tmp_path)).returncode == 0
        assert "tables have" in json.dumps(json.loads((tmp_path / "report.json").read_text()))
        assert_no_scratch(platform, verified.name)

        side = platform.succeeds(
            "recover-table", 400, cluster=SOURCE, tables=f"{shop.schema}.ord*", before_gtid=mistake
        )
        print(side.outputs, flush=True)
        with connect(platform, SOURCE) as connection:
            recovered = {number for (number,) in query(connection, f"TABLE {side.outputs['schema']}.orders")}
        assert recovered == {number for table, number in shop.acknowledged if table == "orders"}
        assert_no_scratch(platform, side.name)
    finally:
        shop.archive("off")
        retire_key(kube)
        for cluster in (SOURCE, COPY):
            if kube.find("innodbclusters", cluster):
                kube.delete("innodbclusters", cluster)
