"""Compares the undo of a cascade that was not logged with `recover-table` of the same tables.

Usage: ``TIPHYS_MYSQL=8.4 python bench/undo_cascade.py [--customers 20000]``. Prints one JSON line. It starts its own
platform. Each customer has 10 orders and 20 items, and the mistake deletes a tenth of the customers.

Each time lasts from the submission to the end of the run. The last round repeats the undo after an unrelated table
with ten times as many rows has been added to the dump.
"""

import json
import re
import sys
import time
from contextlib import suppress
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.held_gtids import executed
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from tests.help.scenarios.platform_run import Platform, start, stop, wait_for
from tests.help.scenarios.run_steps import phase
from tests.help.scenarios.shop_writers import Shop, connect
from tiphys.local.process.launch import main_process

CLUSTER = "cascade"
CHECKSUMS = "CHECKSUM TABLE shop.customers, shop.orders, shop.items"
BATCH_ROWS = 50_000


def create_table(connection: Connection, name: str, rows: int, parent: str = "", per_parent: int = 1) -> None:
    key = f", FOREIGN KEY (parent) REFERENCES {parent} (id) ON DELETE CASCADE" if parent else ""
    query(connection, f"CREATE TABLE shop.{name} (id INT PRIMARY KEY, parent INT, note VARCHAR(100){key})")
    query(connection, f"SET cte_max_recursion_depth = {BATCH_ROWS}")
    for first in range(0, rows, BATCH_ROWS):
        last = min(rows, first + BATCH_ROWS) - 1
        numbers = f"WITH RECURSIVE s (n) AS (SELECT {first} UNION ALL SELECT n + 1 FROM s WHERE n < {last})"
        query(connection, f"INSERT INTO shop.{name} {numbers} SELECT n, n DIV {per_parent}, SHA2(n, 256) FROM s")


def repair(platform: Platform, connection: Connection, template: str) -> dict[str, float]:
    """Make the mistake, repair it with a runbook, and return the run's duration and its steps' peak memory."""
    checksums, before = query(connection, CHECKSUMS), executed(connection)
    query(connection, "DELETE FROM shop.customers WHERE id % 10 = 0")
    gtid = str(executed(connection) - before)
    time.sleep(15)  # recover-table needs the transaction to be archived.
    parameters = {"gtid": gtid, "dry_run": "false"}
    if template == "recover-table":
        parameters = {"before_gtid": gtid, "tables": "shop.customers,shop.orders,shop.items", "replace": "true"}
    started, peak = time.monotonic(), 0
    run = platform.submit(template, cluster=CLUSTER, **parameters)
    while phase(platform, run) in ("", "Pending", "Running"):
        for pod in platform.kube.all("pods", f"{WORKFLOW_LABEL}={run}", "status.phase=Running"):
            pid = main_process(platform.home, pod["metadata"]["uid"], "main")
            with suppress(OSError):
                status = Path(f"/proc/{pid}/status").read_text()
                peak = max([peak, *map(int, re.findall(r"VmHWM:\s+(\d+)", status))])
        time.sleep(0.25)
    seconds = time.monotonic() - started
    assert query(connection, CHECKSUMS) == checksums, platform.logs(platform.ended(run))
    return {"seconds": round(seconds, 1), "peak_mib": round(peak / 1024)}


@click.command()
@click.option("--customers", type=click.IntRange(100), default=20_000, help="Number of parent rows.")
def main(customers: int) -> None:
    """Run the benchmark and print the results."""
    platform = start()
    try:
        platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, mycnf="loose_innodb_native_foreign_keys=ON")
        with connect(platform, CLUSTER) as connection:
            query(connection, "CREATE SCHEMA shop")
            create_table(connection, "customers", customers)
            create_table(connection, "orders", 10 * customers, "customers", 10)
            create_table(connection, "items", 20 * customers, "orders", 2)
            Shop(platform, CLUSTER).archive("on")
            wait_for(lambda: not platform.tiphys("binlogs", "status", "-c", CLUSTER).returncode, "the archive")
            results = {}
            for name, template in (("undo", "undo-transaction"), ("recover_table", "recover-table")):
                platform.succeeds("backup", cluster=CLUSTER)
                results[name] = repair(platform, connection, template)
            create_table(connection, "unrelated", 310 * customers)
            platform.succeeds("backup", cluster=CLUSTER)
            results["with_unrelated"] = repair(platform, connection, "undo-transaction")
            version = query(connection, "SELECT @@version")[0][0]
    finally:
        stop(platform)
    undo, recovery, larger = (each["seconds"] for each in results.values())
    ratios = {"ratio": round(undo / recovery, 2), "growth": round(larger / undo, 2)}
    print(json.dumps({"mysql": version, "rows": 31 * customers, **results, **ratios}))


if __name__ == "__main__":
    main()
