"""Compares the estimated duration of a recovery with the recovery that follows it.

A verification replays the first transactions. The estimate and the recovery, into a new cluster of one server, cover
those and half as many again. Each transaction inserts one or two rows.

Usage: ``python bench/recovery_estimate.py [--transactions 200000]``. It starts its own local platform, and prints one
JSON line.
"""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from binlog_parts.write_load import CLIENTS, SCHEMA
from new_cluster import PATIENCE, SOURCE, primary

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.labels import BINLOGS_LABEL
from tests.help.scenarios.platform_run import Platform, start, stop
from tests.help.waiting import eventually

_ROW = "(NULL, RAND() * 1000000, HEX(RANDOM_BYTES(30)), NOW())"
PROCEDURE = (
    "CREATE PROCEDURE bench.place_small(n INT) WHILE n > 0 DO"
    f" IF n MOD 2 THEN INSERT INTO bench.orders VALUES {_ROW}; ELSE INSERT INTO bench.orders VALUES {_ROW}, {_ROW};"
    " END IF; SET n = n - 1; END WHILE"
)


def run(platform: Platform, *statements: str) -> None:
    host, login = primary(platform, SOURCE)
    with session(host, SERVER_PORT, login, read_timeout=PATIENCE) as connection:
        for statement in statements:
            query(connection, statement)


def checksum(platform: Platform, cluster: str) -> object:
    host, login = primary(platform, cluster)
    with session(host, SERVER_PORT, login, read_timeout=PATIENCE) as connection:
        return query(connection, "CHECKSUM TABLE bench.orders")


def estimate(platform: Platform) -> dict[str, Any]:
    [found] = json.loads(platform.tiphys("backups", "list", "-o", "json").stdout)["recoveryEstimates"]
    return dict(found)


def write_and_archive(platform: Platform, transactions: int) -> None:
    wanted = estimate(platform)["transactions"] + transactions
    calls = [f"CALL bench.place_small({len(range(client, transactions, CLIENTS))})" for client in range(CLIENTS)]
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(lambda call: run(platform, call), calls))
    eventually(lambda: estimate(platform)["transactions"] >= wanted, "the archive to catch up", PATIENCE, interval=3)


@click.command()
@click.option("--transactions", default=200_000, help="Number of transactions that the verification replays.")
def main(transactions: int) -> None:
    """Verify, estimate and recover, and print one JSON line."""
    platform = start()
    try:
        platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=0)
        run(platform, *SCHEMA, PROCEDURE)
        platform.succeeds("backup", cluster=SOURCE)
        platform.kube.patch("innodbclusters", SOURCE, {"metadata": {"labels": {BINLOGS_LABEL: "on"}}})
        platform.run_schedule("schedule-binlogs")
        write_and_archive(platform, transactions)
        platform.succeeds("verify-backup", PATIENCE, cluster=SOURCE)
        write_and_archive(platform, transactions // 2)
        expected = estimate(platform)
        new = {"cluster": "copy", "create": "true", "servers": 1, "routers": 0}
        started = time.monotonic()
        done = platform.succeeds("restore", PATIENCE, backup="latest", from_cluster=SOURCE, until="latest", **new)
        seconds = time.monotonic() - started
        assert checksum(platform, "copy") == checksum(platform, SOURCE)
    finally:
        stop(platform)
    figures = {
        "verified_transactions": transactions,
        "recovered_transactions": int(done.outputs["transactions"]),
        "estimated_seconds": expected["seconds"],
        "actual_seconds": round(seconds, 1),
        "ratio": expected["seconds"] and round(expected["seconds"] / seconds, 2),
    }
    print(json.dumps({"bench": "recovery-estimate", **figures}))


if __name__ == "__main__":
    main()
