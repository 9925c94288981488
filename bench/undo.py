"""Measures the speed (relative to plain INSERTs), memory use, scaling and client impact of `undo-transaction`.

Usage: ``python bench/undo.py [--rows 200000] [--members 1] [--transactions 10000]``. Prints one JSON line. It starts
its own servers.

The first round undoes a DELETE in a small database with a short binlog archive. The second repeats this with ten times
as many unaffected rows and archive files. The third undoes a DELETE and an UPDATE while four clients write. The
fourth undoes single-row updates that are spread among ten times as many other updates of the same table.

`ratio` compares the undo with the statements that wrote the rows. `all_steps_ratio` also counts the preflight of a run
that needs no approval, and the start of both steps' processes.
"""

import json
import os
import random
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import click
import mysql.connector

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.servers import used

from steps.backups.binlogs.archive.piece_file import PieceWriter
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.server import test_address, versity_bucket
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import ApiServer
from tests.help.mysql.group import ROOT, mysql_group
from tests.help.runbooks.undo import start_undo

COLUMNS = (
    "(id BIGINT PRIMARY KEY, customer INT NOT NULL, total DECIMAL(10, 2), placed DATETIME, note VARCHAR(100),"
    " KEY (customer))"
)
ROWS_PER_INSERT = 5000
PIECES = 30


def insert(cluster: Archived, table: str, ids: range) -> float:
    """Insert rows with multi-row statements. Return the elapsed seconds, excluding the time to build the statements."""
    statements = [
        f"INSERT INTO bench.{table} VALUES "
        + ",".join(
            f"({n},{n * 7919 % 50000},{n % 1000}.25,'2026-01-02 03:04:05','order {n} with a note of ordinary length')"
            for n in ids[start : start + ROWS_PER_INSERT]
        )
        for start in range(0, len(ids), ROWS_PER_INSERT)
    ]
    with session(cluster.primary.address, 3306, ROOT, read_timeout=600) as connection:
        started = time.monotonic()
        for statement in statements:
            connection.cmd_query(statement)
        return time.monotonic() - started


def age(cluster: Archived, pieces: int) -> None:
    """Add files to the binlog archive, each containing one transaction."""
    cluster.catch_up()
    last = cluster.archive.extent().last
    cluster.commit(*(f"UPDATE bench.other SET customer = customer + 1 WHERE id = {n}" for n in range(pieces)))
    with follow(cluster.primary.address, ROOT, last.known) as stream:
        for _, transaction in zip(range(pieces), stream.reader.transactions(), strict=False):
            writer = PieceWriter(cluster.archive, last, stream.reader.format_description, "bench", None)
            writer.add(transaction, transaction.events)
            last = writer.finish()


def preflight_seconds(gtids: GtidSet) -> float:
    """Return the duration of the preflight's process in a run that needs no approval."""
    with tempfile.TemporaryDirectory() as folder, ApiServer(Path(folder)) as api, api.connect() as kube:
        make_book(kube)
        kube.create("innodbclusters", new_cluster("bench", ClusterRequest(1, 1)))
        options = ["--namespace=tiphys", "--cluster=bench", "--workflow=bench", f"--gtid={gtids}", "--dry-run=false"]
        command = [str(Path(sys.executable).with_name("step")), "undo-preflight", *options]
        started = time.monotonic()
        subprocess.run(command, env={**os.environ, "STEP_OUTPUTS": folder}, check=True, capture_output=True)
        return time.monotonic() - started


def undo(cluster: Archived, gtids: GtidSet, rows: int, by_column: bool = False) -> dict[str, Any]:
    cluster.catch_up()
    cpu = used([cluster.primary])
    started = time.monotonic()
    process = start_undo(cluster, gtids, f"bench-{time.time()}", rows_per_second=0, by_column=by_column)
    output, errors = process.communicate()
    process_seconds = time.monotonic() - started
    assert output, errors
    result = json.loads(output)
    assert (result.pop("verdict"), result.pop("rows")) == ("undone", rows), output
    result["batches"] = len(GtidSet.parse(result.pop("undo_gtids")))
    result["server_cpu_seconds"] = used([cluster.primary]) - cpu
    return {**result, "all_steps_seconds": process_seconds + preflight_seconds(gtids)}


def ratios(result: dict[str, Any], seconds: float) -> dict[str, float]:
    return {"ratio": result["seconds"] / seconds, "all_steps_ratio": result["all_steps_seconds"] / seconds}


def delete_and_undo(cluster: Archived, rows: int) -> dict[str, Any]:
    cluster.commit("DROP TABLE IF EXISTS bench.orders", f"CREATE TABLE bench.orders {COLUMNS}")
    cpu = used([cluster.primary])
    seconds = insert(cluster, "orders", range(rows))
    cpu = used([cluster.primary]) - cpu
    checksum = sql(cluster.primary, "CHECKSUM TABLE bench.orders")
    cluster.catch_up()
    result = undo(cluster, cluster.commit("DELETE FROM bench.orders"), rows)
    assert sql(cluster.primary, "CHECKSUM TABLE bench.orders") == checksum
    return {**result, "insert_seconds": seconds, "insert_cpu_seconds": cpu, **ratios(result, seconds)}


def scattered(cluster: Archived, count: int) -> dict[str, Any]:
    """Undo `count` single-row updates by column. Each is followed by ten updates of a counter in random rows."""
    cluster.commit(f"CREATE TABLE bench.items {COLUMNS}")
    insert(cluster, "items", range(10 * count))
    totals = "SELECT SUM(total), SUM(customer) FROM bench.items"
    ((total, counters),) = sql(cluster.primary, totals)
    rng, seconds, start = random.Random(0), 0.0, cluster.executed()
    with session(cluster.primary.address, 3306, ROOT) as connection:
        for number in range(count):
            started = time.monotonic()
            connection.cmd_query(f"UPDATE bench.items SET total = -1 WHERE id = {10 * number}")
            seconds += time.monotonic() - started
            for _ in range(10):
                item = rng.randrange(10 * count)
                connection.cmd_query(f"UPDATE bench.items SET customer = customer + 1 WHERE id = {item}")
    committed: list[Gtid] = list(cluster.executed() - start)
    assert len(committed) == 11 * count
    # The test servers do not flush their logs at commit. The undo and a second series of updates run with flushing.
    sql(cluster.primary, "SET GLOBAL sync_binlog = 1, GLOBAL innodb_flush_log_at_trx_commit = 1")
    result = undo(cluster, GtidSet.of(committed[::11]), count, by_column=True)
    assert sql(cluster.primary, totals) == [(total, counters + 10 * count)]
    started = time.monotonic()
    sql(cluster.primary, *(f"UPDATE bench.items SET total = -1 WHERE id = {10 * number}" for number in range(count)))
    durable = time.monotonic() - started
    return {**result, "update_seconds": durable, "unflushed_update_seconds": seconds, **ratios(result, durable)}


def with_clients(cluster: Archived, rows: int) -> dict[str, Any]:
    """Measure an undo while concurrent clients lock the affected rows and insert new rows into the same table."""
    gtids = cluster.commit(
        "DELETE FROM bench.orders WHERE id % 4 = 0", "UPDATE bench.orders SET total = -1 WHERE id % 4 = 1"
    )
    ended = threading.Event()

    def write(number: int) -> tuple[list[float], int]:
        rng, waits, errors = random.Random(number), list[float](), 0
        with session(cluster.primary.address, 3306, ROOT) as connection:
            while not ended.wait(0.02):
                added = f"INSERT INTO bench.orders (id, customer) VALUES ({rows + 4 * len(waits) + number}, 1)"
                # This UPDATE waits for the row lock but changes no value, so it does not conflict with the undo.
                locking = f"UPDATE bench.orders SET note = note WHERE id = {rng.randrange(rows)}"
                started = time.monotonic()
                try:
                    query(connection, rng.choice([added, locking]))
                except mysql.connector.Error:
                    errors += 1
                waits.append(time.monotonic() - started)
        return waits, errors

    with ThreadPoolExecutor(4) as pool:
        clients = [pool.submit(write, number) for number in range(4)]
        try:
            result = undo(cluster, gtids, len(range(0, rows, 4)) + len(range(1, rows, 4)))
        finally:
            ended.set()
    waits = [wait for client in clients for wait in client.result()[0]]
    errors = sum(client.result()[1] for client in clients)
    return {**result, "client_writes": len(waits), "client_errors": errors, "longest_write_seconds": max(waits)}


@click.command()
@click.option("--rows", type=click.IntRange(1000), default=200_000, help="Number of rows to delete and restore.")
@click.option("--members", type=click.IntRange(1, 3), default=1, help="Servers in the group.")
@click.option("--transactions", type=click.IntRange(100), default=10_000, help="Number of small updates to undo.")
def main(rows: int, members: int, transactions: int) -> None:
    """Run the `undo-transaction` benchmarks and print the results."""
    addresses = [test_address(95, 11 + number) for number in range(members)]
    with (
        tempfile.TemporaryDirectory() as folder,
        mysql_group(Path(folder), addresses) as servers,
        versity_bucket(Path(folder), test_address(95, 41)) as bucket,
    ):
        cluster = Archived(servers, bucket)
        cluster.commit("CREATE SCHEMA bench", f"CREATE TABLE bench.other {COLUMNS}")
        insert(cluster, "other", range(rows // 2))
        age(cluster, PIECES)
        small = delete_and_undo(cluster, rows)
        insert(cluster, "other", range(rows // 2, 5 * rows))
        age(cluster, 10 * PIECES)
        large = delete_and_undo(cluster, rows)
        rounds = {"small": small, "ten_times": large, "with_clients": with_clients(cluster, rows)}
        rounds["scattered"] = scattered(cluster, transactions)
    rounded = {name: {key: round(value, 2) for key, value in each.items()} for name, each in rounds.items()}
    print(
        json.dumps(
            {"rows": rows, "members": members, **rounded, "growth": round(large["seconds"] / small["seconds"], 2)}
        )
    )


if __name__ == "__main__":
    main()
