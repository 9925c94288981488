"""Measures a standby's lag, its replay beside a native replica, and a switch beside a restore.

Usage: ``python bench/standby.py [--rows 700000] [--files-mb 0] [--seconds 60] [--backlog 50000]``. Prints one JSON
line. It starts its own local platform. Each cluster has one server, and the native replica is the primary of such a
cluster too.
"""

import json
import statistics
import sys
import time
from collections.abc import Callable
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.clients.mysql.connection import query
from steps.core.threads import map_in_threads, start_daemon
from tests.help.application.schema import SCHEMA
from tests.help.scenarios.local_platform import local_platform
from tests.help.scenarios.platform_run import wait_for
from tests.help.scenarios.shop_writers import Shop, connect
from tests.help.scenarios.two_sites import Site, TwoSites
from tiphys.local.process.launch import main_process

RATE = 200
CLIENTS = 4
PATIENCE = 3600
TABLE = f"{SCHEMA}.beats"
CREATE_TABLE = f"CREATE TABLE {TABLE} (id INT AUTO_INCREMENT PRIMARY KEY, at DOUBLE, filler TEXT)"
LAST_ID = f"SELECT MAX(id) FROM {TABLE}"


def add_files(site: Site, megabytes: int) -> None:
    """Add large rows, which load several times faster than the same amount of sample data."""
    site.sql(f"CREATE TABLE {SCHEMA}.files (id INT AUTO_INCREMENT PRIMARY KEY, content VARBINARY(3000))")
    insert_megabyte = (
        f"INSERT INTO {SCHEMA}.files WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300)"
        " SELECT NULL, REPEAT(RANDOM_BYTES(1000), 3) FROM n"
    )
    for _ in range(megabytes):
        site.sql(insert_megabyte)


def write(site: Site, transactions: int, rate: float = float("inf")) -> float:
    """Return the rate that was reached."""

    def client(_number: int) -> None:
        with connect(site.platform, site.name) as connection:
            for number in range(transactions // CLIENTS):
                time.sleep(max(0, started + number * CLIENTS / rate - time.monotonic()))
                query(connection, f"INSERT INTO {TABLE} VALUES (NULL, %s, REPEAT('x', 200))", [time.time()])

    started = time.monotonic()
    map_in_threads(client, range(CLIENTS))
    return transactions / (time.monotonic() - started)


def lag(source: Site, standby: Site, seconds: int) -> dict[str, float]:
    writing = start_daemon(lambda: write(source, RATE * seconds, RATE))
    ages = []
    with connect(standby.platform, standby.name) as connection:
        while not writing.done():
            ages += [
                time.time() - at for (at,) in query(connection, f"SELECT at FROM {TABLE} ORDER BY id DESC LIMIT 1")
            ]
            time.sleep(0.2)
    return {"rate": round(writing.result()), "median": round(statistics.median(ages), 1), "max": round(max(ages), 1)}


def replay_seconds(source: Site, copy: Site, start: Callable[[], object]) -> float:
    """Return the time from the first row of a backlog to the last."""
    first, last = copy.sql(LAST_ID), source.sql(LAST_ID)
    starting = start_daemon(start)
    with connect(copy.platform, copy.name) as connection:
        wait_for(lambda: query(connection, LAST_ID) != first, "the first row")
        started = time.monotonic()
        wait_for(lambda: query(connection, LAST_ID) == last, "the last row", PATIENCE)
    seconds = time.monotonic() - started
    starting.result()
    return round(seconds, 1)


def backlog(sites: TwoSites, native: Site, shop: Shop, transactions: int) -> dict[str, float]:
    source, standby = sites.primary, sites.standby
    source.sql("CREATE USER replica IDENTIFIED BY 'replica'", "GRANT REPLICATION SLAVE ON *.* TO replica")
    standby.wait_for(source)
    standby.follow(source, delay="1h")
    [(file, offset, *_)] = source.sql("SHOW BINARY LOG STATUS")
    native.sql(
        "SET GLOBAL server_id = 7",  # The operator numbers the servers of every cluster alike.
        f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{source.healthy().primary.address}', SOURCE_SSL = 1,"
        f" SOURCE_LOG_FILE = '{file}', SOURCE_LOG_POS = {offset}",
        f"CHANGE REPLICATION FILTER REPLICATE_DO_TABLE = ({TABLE}) FOR CHANNEL ''",
    )
    write(source, transactions)
    shop.wait_until_archived()
    start_native = "START REPLICA USER = 'replica' PASSWORD = 'replica' FOR CHANNEL ''"
    theirs = replay_seconds(source, native, lambda: native.sql(start_native))
    ours = replay_seconds(source, standby, lambda: standby.follow(source, delay="0"))
    return {"standby": ours, "native": theirs, "ratio": round(ours / theirs, 2)}


def follower_mebibytes(site: Site) -> int:
    [pod] = site.step_pods(*site.runs("follow-archive"))
    pid = main_process(site.platform.home, site.platform.kube.get("pods", pod)["metadata"]["uid"], "main")
    return int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) // 1024


@click.command()
@click.option("--rows", default=700_000, help="Rows of sample data.")
@click.option("--files-mb", default=0, help="Megabytes of large rows in addition.")
@click.option("--seconds", default=60, help="Duration of the steady load.")
@click.option("--backlog", "transactions", default=50_000, help="Transactions in the backlog.")
def main(rows: int, files_mb: int, seconds: int, transactions: int) -> None:
    with local_platform() as platform:
        source, standby, native = (Site(platform, name, mycnf="") for name in ("source", "standby", "native"))
        source.succeeds("deploy-cluster", servers=1, routers=1, join_guard="off")
        platform.succeeds("load-sample-data", PATIENCE, cluster=source.name, rows=rows)
        sites, shop = TwoSites(source, standby), Shop(platform, source.name)
        source.sql(CREATE_TABLE)
        add_files(source, files_mb)
        source.succeeds("backup")
        shop.archive("on")
        [(size,)] = source.sql(
            "SELECT SUM(file_size) FROM information_schema.innodb_tablespaces WHERE space_type = 'Single'"
        )
        started = time.monotonic()
        native.succeeds("restore", backup="latest", from_cluster=source.name, create=True, servers=1, routers=0)
        result: dict[str, object] = {"megabytes": int(size) // 10**6, "restore": round(time.monotonic() - started, 1)}
        standby.follow(source, servers=1, routers=1)
        result["lag"] = lag(source, standby, seconds)
        result["backlog"] = backlog(sites, native, shop, transactions)
        result["follower_mib"] = follower_mebibytes(standby)
        platform.kube.delete("innodbclusters", native.name)
        with sites.running(seed=2, hold_seconds=3):
            reported = [sites.switch() for _ in range(2)]
        result["switch"] = {"reported": reported, "seen": [round(each, 1) for each in sites.pauses()]}
    print(json.dumps({"bench": "standby", **result}))


if __name__ == "__main__":
    main()
