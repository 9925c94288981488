"""Tests a restore during which the API server goes silent for longer than the lease of its step."""

import os
import signal
from contextlib import contextmanager

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.state.restores.state import LOCK
from tests.help.scenarios.shop_writers import connect
from tests.help.waiting import eventually
from tiphys.local.platform.addresses import listener
from tiphys.local.process.settings import Settings

pytestmark = pytest.mark.variation

NAME = "unconfirmed"


@pytest.fixture
def cluster(platform):
    platform.succeeds("deploy-cluster", cluster=NAME, servers=1, routers=0, join_guard="off")
    yield NAME
    platform.kube.delete("innodbclusters", NAME)
    eventually(lambda: not platform.kube.find_cluster(NAME) and not platform.kube.servers(NAME), "the deletion", 300)


@contextmanager
def silent_api_server(platform):
    settings = Settings(platform.home, network=platform.network)
    pid = listener(settings.api_host, settings.api_port)
    assert pid in platform.leftovers()
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def test_restore_releases_its_lock_and_is_resumed_afterwards(platform, cluster):
    with connect(platform, cluster) as client:
        query(client, "CREATE SCHEMA shop")
        query(client, "CREATE TABLE shop.orders (id INT PRIMARY KEY)")
        query(client, "INSERT INTO shop.orders VALUES (1)")
        platform.succeeds("backup", cluster=cluster)
        query(client, "DELETE FROM shop.orders")
        # This transaction keeps the restore from replacing the table.
        query(client, "BEGIN")
        query(client, "SELECT * FROM shop.orders")
        run = platform.submit("restore", cluster=cluster, backup="latest", replace="true")
        eventually(lambda: "table-locks-awaited" in platform.tiphys("logs", run).stdout, "the swap", 300, interval=1)
        with silent_api_server(platform):
            eventually(lambda: query(client, "SELECT IS_FREE_LOCK(%s)", [LOCK]) == [(1,)], "the restore's lock")
            query(client, "COMMIT")
            assert query(client, "SELECT * FROM shop.orders") == []
        done = platform.ended(run)
        log = platform.logs(done)
        assert done.phase == "Succeeded" and "step-unconfirmed" in log, log
        assert query(client, "SELECT * FROM shop.orders") == [(1,)]
