"""Compares `migrate-in` with `mysqldump | mysql`, and measures the pause of `cut-over` at 100 writes a second.

Usage: ``python bench/migrate_in.py [MEGABYTES ...]``. Prints one JSON line for each size.
Both copies end when all three members have applied all rows. The step runs in its own process, and its time includes
the start of Python, the preflight, the accounts and the channel, but no rehearsal.
"""

import json
import shlex
import subprocess
import sys
import tempfile
import time
from contextlib import redirect_stdout
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import query, session
from tests.help.backups.server import test_address, versity_bucket
from tests.help.mysql.group import ROOT
from tests.help.mysql.moving_shop import sql
from tests.help.runbooks.moves import Sides, both_sides, compare, switch
from tiphys.local.mysql import packages

STEP = """
import re
from pathlib import Path
from steps.runbooks.migrate_in.step import migrate_in
from tests.help.runbooks.moves import Kube, execute_here

Kube.execute = execute_here
arguments = "--namespace=tiphys --cluster=demo --workflow=bench --source=old --rehearse=false"
migrate_in(arguments.split(), standalone_mode=False)
print(re.search("VmHWM:(.*)kB", Path("/proc/self/status").read_text())[1])
"""
TABLES, BATCH_ROWS = 4, 5000


def fill(target: Target, megabytes: int) -> None:
    with target.session() as connection:
        query(connection, "CREATE DATABASE IF NOT EXISTS shop")
        query(connection, f"SET cte_max_recursion_depth = {BATCH_ROWS}")
        for number in range(megabytes):
            table = f"shop.t{number % TABLES}"
            query(
                connection,
                f"CREATE TABLE IF NOT EXISTS {table} (id BIGINT AUTO_INCREMENT PRIMARY KEY, customer INT,"
                " total DECIMAL(10, 2), created DATETIME, note VARCHAR(200), KEY (customer))",
            )
            query(
                connection,
                f"INSERT INTO {table} WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i <"
                f" {BATCH_ROWS}) SELECT NULL, RAND() * 1e6, RAND() * 1e4, NOW(), HEX(RANDOM_BYTES(75)) FROM n",
            )


def settle(target: Target, *statements: str) -> float:
    """Run statements, wait until all members have applied everything, and return the time."""
    with target.session() as connection:
        for statement in statements:
            query(connection, statement)
        gtids = query(connection, "SELECT @@gtid_executed")[0][0]
    for host in target.others:
        with session(host, 3306, ROOT, read_timeout=None) as connection:
            query(connection, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s)", [gtids])
    return time.monotonic()


def pipe(source: str, target: str) -> None:
    mysql = packages.ensure()
    options = ["--single-transaction", "--routines", "--events", "--databases", "shop"]
    dump = shlex.join(mysql.command("mysqldump", "--no-defaults", "-uroot", f"-h{source}", *options))
    load = shlex.join(mysql.command("mysql", "--no-defaults", "-uroot", f"-h{target}"))
    environment = {**mysql.environment, "MYSQL_PWD": ROOT.password}
    subprocess.run(["bash", "-o", "pipefail", "-c", f"{dump} | {load}"], env=environment, check=True)


def measure(sides: Sides, megabytes: int) -> dict[str, float]:
    target = Target(sides.target.address, ROOT, others=tuple(each.address for each in sides.members[1:]))
    fill(Target(sides.source.address, ROOT), megabytes)
    started = settle(target)
    peak = int(subprocess.check_output([sys.executable, "-c", STEP])) / 1024
    moved = settle(target) - started
    with sides.ledger(rate=100) as ledger:
        reported = switch(compared=compare(dry_run=False).compared).write_downtime_seconds
        ledger.wait(on_cluster=True)
    with redirect_stdout(sys.stderr):
        pause = ledger.check(sides.members)
    # The pipe runs last, because its load slows later commits on MySQL 9.7.
    sql(sides.source, "SET GLOBAL read_only = OFF", "DELETE FROM shop.ledger", "DELETE FROM shop.carts")
    started = settle(target, "DROP DATABASE shop")
    pipe(sides.source.address, target.host)
    piped = settle(target) - started
    times = [at for at, on_cluster, _ in ledger.acknowledged if not on_cluster]
    figures = {"megabytes": megabytes, "pipe_seconds": piped, "tiphys_seconds": moved, "speedup": piped / moved}
    rate = len(times) / (max(times) - min(times))
    return figures | {"peak_mib": peak, "writes_per_second": rate, "pause_seconds": pause, "reported_seconds": reported}


@click.command()
@click.argument("sizes", type=int, nargs=-1)
def main(sizes: tuple[int, ...]) -> None:
    """Run the benchmark."""
    for megabytes in sizes or (200, 2000):
        with (
            tempfile.TemporaryDirectory() as folder,
            versity_bucket(Path(folder, "s3"), test_address(96, 40)) as bucket,
            both_sides(Path(folder), bucket, 3) as sides,
        ):
            print(json.dumps({name: round(value, 2) for name, value in measure(sides, megabytes).items()}), flush=True)


if __name__ == "__main__":
    main()
