"""Finds, previews and repairs a bad deploy with three commands, while clients write and archiving is off."""

import random
import re
import shlex
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT, query, session
from steps.cluster.model.credentials import root_credentials
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.shop_writers import connect
from tests.help.waiting import eventually

CLUSTER = "deploy"
ITEMS, WRONG, CLIENTS = 400, 300, 4
TABLE = (
    "CREATE TABLE shop.items (id INT PRIMARY KEY, price DECIMAL(8, 2), views INT DEFAULT 0,"
    " updated TIMESTAMP(6) DEFAULT NOW(6) ON UPDATE NOW(6))"
)


@contextmanager
def counting_views(platform):
    """Run clients that increment counters through the Router. Yield each client's acknowledged increments by row."""
    kube, ended = platform.kube, threading.Event()
    router, credentials = kube.service_address(CLUSTER), root_credentials(kube, kube.cluster(CLUSTER))
    ledgers = [Counter() for _ in range(CLIENTS)]

    def write(number):
        rng = random.Random(number)
        with session(router, ROUTER_RW_PORT, credentials, read_timeout=120) as connection:
            while not ended.wait(0.05):
                item = rng.randrange(ITEMS)
                query(connection, f"UPDATE shop.items SET views = views + 1 WHERE id = {item}")
                ledgers[number][item] += 1

    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(write, number) for number in range(CLIENTS)]
        try:
            yield ledgers
        finally:
            ended.set()
        for client in clients:
            client.result()


def run(platform, command):
    started = time.monotonic()
    done = platform.tiphys(*shlex.split(command)[1:])
    print(f"$ {command}\n{done.stderr}{done.stdout}({time.monotonic() - started:.1f} s)", flush=True)
    assert done.returncode == 0
    return done.stderr + done.stdout


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_prices_are_restored_on_every_member_and_no_write_is_lost(platform):
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=3, routers=1, mycnf="sync_binlog=0")
    try:
        with connect(platform, CLUSTER) as connection:
            query(connection, "CREATE SCHEMA shop")
            query(connection, TABLE)
            values = ", ".join(f"({item}, {item + 1})" for item in range(ITEMS))
            query(connection, f"INSERT INTO shop.items (id, price) VALUES {values}")
            with counting_views(platform) as ledgers:
                since = datetime.now(UTC).isoformat()
                for item in range(WRONG):
                    query(connection, f"UPDATE shop.items SET price = 0 WHERE id = {item}")
                    time.sleep(0.02)
                query(connection, "ALTER TABLE shop.items ADD INDEX (price)")

                search = f"tiphys binlogs list -c {CLUSTER} --since {since} --table shop.items --column price"
                listed = run(platform, search).replace("\\\n", "")
                preview = re.search(r"^  (tiphys submit undo-transaction .*)", listed, re.MULTILINE)[1]
                assert f"The undo would change {WRONG} rows." in run(platform, preview)
                assert query(connection, "SELECT COUNT(*) FROM shop.items WHERE price = 0") == [(WRONG,)]
                assert f"The undo changed {WRONG} rows." in run(platform, f"{preview} -p dry-run=false")

        views = sum(ledgers, Counter())
        print(f"The clients made {views.total():,} updates.")
        expected = [(item, item + 1, views[item]) for item in range(ITEMS)]
        members = topology(platform, CLUSTER).members
        assert len(members) == 3 and all(ledgers)
        for member in members:
            with connect(platform, CLUSTER, member.address) as connection:
                select = "SELECT id, price, views FROM shop.items ORDER BY id"
                eventually(lambda connection=connection, select=select: query(connection, select) == expected)
    finally:
        platform.kube.delete("innodbclusters", CLUSTER)
