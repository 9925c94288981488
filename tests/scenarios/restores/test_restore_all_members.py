"""Tests of a physical restore in which all servers of the new cluster clone the backup at the same time."""

import base64
import os
from contextlib import suppress
from dataclasses import replace

import pytest

from steps.backups.key_policy import SECRET
from steps.backups.physical.seeding.recipient import accepts
from steps.clients.mysql.connection import query
from steps.cluster.model.credentials import root_credentials
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from tests.help.backups.keys import retire_key
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.shop_writers import Shop, connect
from tests.help.waiting import eventually

SOURCE = "seeds"
pytestmark = [pytest.mark.soak, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def shop(platform):
    """A cluster with a physical backup, and with a table that only a later replay in non-strict mode can create."""
    kube, key = platform.kube, {"key": base64.b64encode(os.urandom(32)).decode()}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "stringData": key})
    platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=1)
    shop = Shop(platform, SOURCE)
    try:
        shop.commit(f"CREATE EVENT {shop.schema}.tick ON SCHEDULE EVERY 1 DAY DO DO 1")
        with shop.writing():
            platform.succeeds("backup", cluster=SOURCE, method="physical")
        with connect(platform, SOURCE) as connection:
            query(connection, "SET innodb_strict_mode = OFF")
            query(connection, f"CREATE TABLE {shop.schema}.odd (id INT PRIMARY KEY) ROW_FORMAT = FIXED")
        shop.archive("on")
        shop.commit(f"INSERT INTO {shop.schema}.odd VALUES (7)")
        yield shop
    finally:
        shop.archive("off")
        retire_key(kube)
        kube.delete("innodbclusters", SOURCE)


@pytest.fixture
def copy(platform):
    name = f"seeded-{os.urandom(2).hex()}"
    yield name
    if platform.kube.find("innodbclusters", name):
        platform.kube.delete("innodbclusters", name)


def submit(platform, copy, **parameters):
    return platform.submit(
        "restore", cluster=copy, create="true", backup="latest", from_cluster=SOURCE, routers=1, **parameters
    )


def finished(platform, copy, run):
    """Check the restored cluster, and return the run's log and the servers that cloned the primary."""
    kube, done = platform.kube, platform.ended(run, 400)
    assert done.phase == "Succeeded", platform.logs(done)
    members, root = topology(platform, copy), root_credentials(kube, kube.cluster(copy))
    assert members.online == 3 and not compare_members(members, root).differences
    accounts, from_primary = [], {}
    for member in members.members:
        assert not accepts(member.address, replace(root, password=kube.secret(f"{SOURCE}-root")["rootPassword"]))
        with connect(platform, copy, member.address) as connection:
            assert query(connection, "SELECT @@event_scheduler, @@global.innodb_strict_mode") == [("ON", 1)]
            persisted = dict(query(connection, "TABLE performance_schema.persisted_variables"))
            assert "event_scheduler" not in persisted
            accounts.append(query(connection, "SELECT user, host, HEX(authentication_string) FROM mysql.user"))
            ((source,),) = query(connection, "SELECT source FROM performance_schema.clone_status")
            from_primary[member.pod] = source.endswith(":3306")
    assert accounts[0] == accounts[1] == accounts[2]
    return platform.logs(done), [pod for pod in sorted(from_primary) if from_primary[pod]]


def test_all_servers_clone_the_backup_and_apply_the_replay(platform, shop, copy):
    log, cloned_from_primary = finished(platform, copy, submit(platform, copy, until="latest"))
    assert not cloned_from_primary and "lagging" not in log, log
    for address in server_addresses(platform.kube.servers(copy)).values():
        with connect(platform, copy, address) as connection:
            assert query(connection, f"TABLE {shop.schema}.odd") == [(7,)]


def test_server_whose_clone_fails_is_cloned_from_the_primary(platform, shop, copy):
    def on_server(index, statement):
        if address := server_addresses(platform.kube.servers(copy)).get(f"{copy}-{index}"):
            with suppress(StepError), connect(platform, copy, address) as connection:
                return query(connection, statement) or statement.startswith("SET")
        return None

    run = submit(platform, copy)
    eventually(lambda: on_server(2, "SET GLOBAL clone_max_data_bandwidth = 1"), "the server", 120, interval=0.05)
    copying = "SELECT pid FROM performance_schema.clone_status WHERE state = 'In Progress'"
    ((session,),) = eventually(lambda: on_server(2, copying), "the clone", 120, interval=0.05)
    on_server(2, f"KILL QUERY {session}")
    on_server(2, "SET GLOBAL clone_max_data_bandwidth = 0")
    log, cloned_from_primary = finished(platform, copy, run)
    assert cloned_from_primary == [f"{copy}-2"] and "member-not-seeded" in log, log


def test_clone_always_seeds_only_the_first_server(platform, shop, copy):
    _, cloned_from_primary = finished(platform, copy, submit(platform, copy, clone="always"))
    assert cloned_from_primary == [f"{copy}-1", f"{copy}-2"]
