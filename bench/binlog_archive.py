"""Measures the overhead and lag of binlog archiving on a three-member group at its maximum write rate.

The same load runs alternately with and without an archiver. The archiver and S3 share the machine with the servers, so
the throughput ratio includes their work. The cost to the servers themselves is measured as CPU time.

Usage: ``python bench/binlog_archive.py [--transactions 30000] [--rounds 3]``. Prints one JSON line. It starts its own
servers.
"""

import json
import statistics
import sys
import tempfile
import time
from collections import deque
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from binlog_parts.write_load import SCHEMA, write
from restore import used

from steps.clients.mysql.gtid import GtidSet
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.server import test_address, versity_bucket
from tests.help.mysql.group import Server, mysql_group

MAX_LAG_SECONDS = 10
SAMPLE_SECONDS = 0.5


def load(cluster: Archived, servers: list[Server], transactions: int) -> dict[str, float]:
    """Run the write load and wait until every member has applied its transactions."""
    cluster.commit("TRUNCATE bench.orders")
    started, before, own = time.monotonic(), used(servers[1:]), time.process_time()
    write(cluster.primary, transactions)
    for server in servers[1:]:
        sql(server, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{cluster.executed()}')")
    return {
        "transactions_per_second": round(transactions / (time.monotonic() - started)),
        "secondaries_cpu_seconds": round(used(servers[1:]) - before, 2),
        "own_cpu_seconds": round(time.process_time() - own, 2),
    }


def longest_lag(cluster: Archived, writing: Future[None]) -> float:
    """Sample the primary's GTID set repeatedly, and return the longest time that a sample took to be archived to S3."""
    waiting: deque[tuple[float, GtidSet]] = deque()
    longest = 0.0
    while waiting or not writing.done():
        if not writing.done():
            waiting.append((time.monotonic(), cluster.executed()))
        time.sleep(SAMPLE_SECONDS)
        known = cluster.archive.extent().last.known
        while waiting and known.contains(waiting[0][1]):
            longest = max(longest, time.monotonic() - waiting.popleft()[0])
    writing.result()
    return round(longest, 1)


@click.command()
@click.option("--transactions", default=30_000, help="Number of transactions per round.")
@click.option("--rounds", default=3, help="Number of rounds with and without the archiver.")
def main(transactions: int, rounds: int) -> None:
    """Measure write throughput with and without the binlog archiver, and then the archive's lag."""
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        mysql_group(Path(name), [test_address(84, number) for number in (11, 12, 13)]) as servers,
        versity_bucket(Path(name), test_address(84, 19)) as bucket,
    ):
        cluster = Archived(servers, bucket)
        cluster.commit(*SCHEMA)
        write(cluster.primary, transactions // 3)  # Run once to warm up the servers.
        plain, archived = [], []
        for _ in range(rounds):
            plain.append(load(cluster, servers, transactions))
            cluster.catch_up()
            with cluster.archiving(MAX_LAG_SECONDS):
                archived.append(load(cluster, servers, transactions))
        with cluster.archiving(MAX_LAG_SECONDS), ThreadPoolExecutor(1) as pool:
            lag = longest_lag(cluster, pool.submit(write, cluster.primary, 2 * transactions))
    ratio = {
        key: round(
            statistics.median(
                with_archiver[key] / without[key] for with_archiver, without in zip(archived, plain, strict=True)
            ),
            3,
        )
        for key in ("transactions_per_second", "secondaries_cpu_seconds")
    }
    sides = {"without": plain, "with": archived}
    print(json.dumps({"bench": "binlog-archive", **sides, "ratio": ratio, "longest_lag_seconds": lag}))


if __name__ == "__main__":
    main()
