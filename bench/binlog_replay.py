"""Compares the speed of a binlog archive replay with a real replica and with ``mysqlbinlog | mysql``.

Each method applies the same ten-row transactions to a new server that syncs every commit. The replica runs once with
MySQL's default number of workers, and once with the number that a recovery uses.

Usage: ``python bench/binlog_replay.py [--transactions 100000]``. Prints one JSON line. It starts its own servers.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.turns import Figures, take_turns
from binlog_parts.write_load import SCHEMA, write

from steps.backups.binlogs.replay.channel import replay
from steps.backups.recovery.run import SETTINGS
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.server import test_address, versity_bucket
from tests.help.mysql.group import ROOT, Server, free_ports, mysql_group
from tiphys.local.mysql import packages

WORKERS = SETTINGS["replica_parallel_workers"]
CHECKSUM = "CHECKSUM TABLE bench.orders"


def from_archive(cluster: Archived, target: Server) -> None:
    sql(target, f"SET GLOBAL replica_parallel_workers = {WORKERS}")
    replay(target.address, ROOT, cluster.plan(), None)


def as_replica(cluster: Archived, target: Server, workers: str | int = "DEFAULT") -> None:
    sql(
        target,
        f"SET GLOBAL replica_parallel_workers = {workers}",
        f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{cluster.primary.address}', SOURCE_AUTO_POSITION=1, SOURCE_SSL=1",
        f"START REPLICA USER='{ROOT.user}' PASSWORD='{ROOT.password}'",
    )
    while sql(target, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{cluster.executed()}', 60)") != [(0,)]:
        assert sql(target, "SELECT 1 FROM performance_schema.replication_applier_status WHERE service_state = 'ON'")


def through_mysqlbinlog(cluster: Archived, target: Server) -> None:
    mysql = packages.find()
    files = [str(cluster.primary.folder / "data" / row[0]) for row in sql(cluster.primary, "SHOW BINARY LOGS")]
    environment = {**os.environ, **mysql.environment, "MYSQL_PWD": ROOT.password}
    decode = mysql.command("mysqlbinlog", "--no-defaults", *files)
    with subprocess.Popen(decode, env=environment, stdout=subprocess.PIPE) as decoder:
        apply = mysql.command("mysql", "--no-defaults", "-h", target.address, "-u", ROOT.user)
        subprocess.run(apply, env=environment, stdin=decoder.stdout, check=True)


def timed(side: Callable[[Archived, Server], None], cluster: Archived, backed_up: str) -> Figures:
    """Replay the transactions into a new server, check its rows against the source, and return the replay time."""
    with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name:
        ports = free_ports(1)
        target = Server(Path(name), test_address(84, 2), 7, ports, ports[0])
        try:
            target.start()
            target.wait()
            target.prepare()
            sql(target, *SCHEMA, f"SET GLOBAL gtid_purged = '+{backed_up}'")
            started = time.monotonic()
            side(cluster, target)
            seconds = time.monotonic() - started
            assert sql(target, CHECKSUM) == sql(cluster.primary, CHECKSUM)
            return {"seconds": round(seconds, 2)}
        finally:
            target.kill()


@click.command()
@click.option("--transactions", default=100_000, help="Number of transactions to replay.")
@click.option("--rounds", default=1, help="Number of replays by each method except mysqlbinlog, which runs once.")
def main(transactions: int, rounds: int) -> None:
    """Time each replay method and print one JSON line."""
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        mysql_group(Path(name), [test_address(84, 1)]) as servers,
        versity_bucket(Path(name), test_address(84, 9)) as bucket,
    ):
        cluster = Archived(servers, bucket)
        cluster.commit(*SCHEMA)
        cluster.back_up()
        backed_up = str(cluster.executed())
        write(cluster.primary, transactions)
        with cluster.archiving(max_lag=10):
            pass
        sides = {
            "replica": as_replica,
            "replica_same_workers": partial(as_replica, workers=WORKERS),
            "archive": from_archive,
        }
        results = take_turns({name: partial(timed, side, cluster, backed_up) for name, side in sides.items()}, rounds)
        results["mysqlbinlog"] = timed(through_mysqlbinlog, cluster, backed_up)
    print(json.dumps({"bench": "binlog-replay", "transactions": transactions, **results}))


if __name__ == "__main__":
    main()
