"""Compares recover-table for one small table with a recovery of the whole cluster.

The transactions have one or two rows, and one in a thousand changes the small table. Each side starts with a running,
empty server that is the only member of a group. The side `table` has the preflight's analysis, the load and the replay
on the scratch server, and the search for the highest AUTO_INCREMENT value. It omits the copy into the live cluster.

Usage: ``python bench/recover_table.py [--transactions 200000]``. Prints one JSON line. It starts its own servers.
"""

import json
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.turns import Figures, take_turns

from steps.backups.binlogs.impact.counters import highest_ids
from steps.backups.binlogs.impact.partial import narrowed
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.recovery.run import recover
from steps.backups.scratch.load import load_part
from steps.backups.scratch.recovery import ScratchRecovery
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.runbooks.recover_table.plan import plan_tables
from steps.runbooks.recover_table.request import Request
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.server import test_address, versity_bucket
from tests.help.mysql.group import ROOT, Server, free_ports, mysql_group

CLIENTS = 16
SMALL = "bench.prices"
SCRATCH_GROUP = "5c2a7c40-aab4-11df-86ab-c80aa9420000"
SCHEMA = (
    "CREATE SCHEMA bench",
    "CREATE TABLE bench.orders (id BIGINT PRIMARY KEY, customer INT, note CHAR(60))",
    "CREATE TABLE bench.items (id BIGINT PRIMARY KEY, note CHAR(60))",
    f"CREATE TABLE {SMALL} (id BIGINT AUTO_INCREMENT PRIMARY KEY, price INT)",
    f"""CREATE PROCEDURE bench.place(n INT, total INT) WHILE n < total DO
        START TRANSACTION;
        INSERT INTO bench.orders VALUES (n, RAND() * 1000000, HEX(RANDOM_BYTES(30)));
        IF n % 1000 = 0 THEN INSERT INTO {SMALL} VALUES (NULL, n);
        ELSEIF n % 2 THEN INSERT INTO bench.items VALUES (n, HEX(RANDOM_BYTES(30)));
        END IF;
        COMMIT;
        SET n = n + {CLIENTS};
    END WHILE""",
)


def write(primary: Server, transactions: int) -> None:
    def client(number: int) -> None:
        with session(primary.address, SERVER_PORT, ROOT, read_timeout=3600) as connection:
            query(connection, "CALL bench.place(%s, %s)", [number, transactions])

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(client, range(CLIENTS)))


def whole(cluster: Archived, target: Target) -> None:
    recover(target, cluster.plan())


def one_table(cluster: Archived, target: Target) -> None:
    plan = cluster.plan()
    files = S3Source(cluster.bucket, backup_prefix(plan.backup.name))
    encoded = plan_tables(plan, read_plan(files), [SMALL]).encode()
    # The second step has only the first one's output.
    request = Request.decode(encoded)
    plan = request.applied_to(cluster.plan())
    backup = read_plan(files)
    load_part(target, files, narrowed(backup, plan.only), request.backup, "bench")
    ScratchRecovery(plan.archive, plan.backup, target).replay(plan)
    highest_ids(plan, None, backup, dict.fromkeys(request.tables, True), False)


def timed(side: Callable[[Archived, Target], None], cluster: Archived) -> Figures:
    """Recover into a new server, check the small table against the source, and return the times."""
    with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name:
        ports = free_ports(1)
        server = Server(Path(name), test_address(85, 2), 7, ports, ports[0])
        try:
            server.start()
            server.wait()
            server.prepare()
            # With the source's group name, the server's own transactions would take the GTIDs of the archive.
            sql(server, f"SET GLOBAL group_replication_group_name = '{SCRATCH_GROUP}'")
            server.join(bootstrap=True)
            started = time.monotonic()
            cpu = time.process_time()
            side(cluster, Target(server.address, ROOT, is_only_server=True))
            figures = {"seconds": time.monotonic() - started, "step_cpu_seconds": time.process_time() - cpu}
            assert sql(server, f"CHECKSUM TABLE {SMALL}") == sql(cluster.primary, f"CHECKSUM TABLE {SMALL}")
            return figures
        finally:
            server.kill()


@click.command()
@click.option("--transactions", default=200_000, help="Number of transactions after the backup.")
@click.option("--rounds", default=3, help="Number of recoveries by each method.")
def main(transactions: int, rounds: int) -> None:
    """Time both recoveries and print one JSON line."""
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        mysql_group(Path(name), [test_address(85, 1)]) as servers,
        versity_bucket(Path(name), test_address(85, 9)) as bucket,
    ):
        cluster = Archived(servers, bucket)
        cluster.commit(*SCHEMA)
        cluster.back_up()
        with cluster.archiving(max_lag=10):
            write(cluster.primary, transactions)
        sides = {"whole": partial(timed, whole, cluster), "table": partial(timed, one_table, cluster)}
        results = take_turns(sides, rounds)
    ratio = round(results["table"]["seconds"] / results["whole"]["seconds"], 2)
    print(json.dumps({"bench": "recover-table", "transactions": transactions, **results, "ratio": ratio}))


if __name__ == "__main__":
    main()
