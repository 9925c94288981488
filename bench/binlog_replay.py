"""Compares the archiver and a whole point-in-time recovery with `mysqlbinlog` and with a replica.

- `mysqlbinlog` prints the source's binary logs to /dev/null.
- `archiver` copies the same transactions into a new archive.
- `recovery` loads the backup, and analyzes and replays that archive, in a new group of one member.
- `replica` applies the same transactions from the source. It is not in a group, and its time excludes the backup.

The servers of the last two have MySQL's default settings, so they sync every commit, as those of Oracle's operator do.
Their rows must equal the source's. The archiver and the recovery each run in a process of their own. Its `seconds` and
`cpu_seconds` exclude the start of Python and the imports, which are `startup_cpu_seconds`; `peak_mib` includes them.

Usage: ``python bench/binlog_replay.py [--transactions 200000] [--workload sysbench] [--against CHECKOUT]``. Prints one
JSON line with the medians. It starts its own servers.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.servers import used
from backup_parts.turns import Figures, take_turns
from binlog_parts.workloads import WORKLOADS

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from tests.help.backups.binlogs import Archived, histories, purge, sql
from tests.help.backups.server import test_address, versity_bucket
from tests.help.mysql.group import GROUP, ROOT, Server, free_ports, mysql_group
from tiphys.local.mysql import packages

PROJECT = Path(__file__).resolve().parents[1]
SIDES = ("mysqlbinlog", "archiver", "recovery", "replica")
RATIOS = {
    "archiver_cpu": ("archiver", "mysqlbinlog", "cpu_seconds"),
    "recovery_cpu": ("recovery", "mysqlbinlog", "cpu_seconds"),
    "recovery_time": ("recovery", "replica", "seconds"),
}
"""For each ratio, the two sides and the figure that is compared."""
DEFAULT_SETTINGS = """
[mysqld]
mysqlx=OFF
skip-name-resolve
gtid_mode=ON
enforce_gtid_consistency=ON
plugin_load_add=group_replication.so
"""


@contextmanager
def new_server(*, in_group: bool) -> Iterator[Server]:
    """Run an empty server with MySQL's default settings."""
    with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name:
        ports = free_ports(1)
        server = Server(Path(name), test_address(84, 2), 7, ports, ports[0])
        (server.folder / "my.cnf").write_text(DEFAULT_SETTINGS)
        try:
            server.start()
            server.wait()
            server.prepare()
            if in_group:
                sql(server, f"SET GLOBAL group_replication_group_name = '{uuid.uuid4()}'")
                server.join(bootstrap=True)
            yield server
        finally:
            server.kill()


def checksums(server: Server) -> list[tuple[str, int]]:
    tables = ", ".join(f"bench.{table}" for (table,) in sql(server, "SHOW TABLES IN bench"))
    return sql(server, f"CHECKSUM TABLE {tables}")


class Sides:
    """The sides of the comparison, for a source that has committed its transactions after `backup`."""

    def __init__(self, cluster: Archived, backup: str) -> None:
        self.cluster = cluster
        self.backup = backup
        self.source = cluster.primary
        self.checksums = checksums(self.source)

    def mysqlbinlog(self) -> Figures:
        mysql = packages.find()
        files = [str(self.source.folder / "data" / row[0]) for row in sql(self.source, "SHOW BINARY LOGS")]
        command = mysql.command("mysqlbinlog", "--no-defaults", "--verify-binlog-checksum", *files)
        before = sum(os.times()[2:4])
        started = time.monotonic()
        subprocess.run(command, env={**os.environ, **mysql.environment}, stdout=subprocess.DEVNULL, check=True)
        return {"seconds": time.monotonic() - started, "cpu_seconds": sum(os.times()[2:4]) - before}

    def archiver(self, checkout: Path) -> Figures:
        """Replace the archive. The next recovery reads the new one, and so checks its rows."""
        bucket = self.cluster.bucket
        for key in bucket.keys(""):
            if not key.startswith(backup_prefix(self.backup)):
                bucket.delete(key)
        figures = self._in_child(checkout, work="archiver")
        (archive,) = histories(self.cluster)
        assert archive.extent().last.known == self.cluster.executed()
        return figures

    def recovery(self, checkout: Path) -> Figures:
        with new_server(in_group=True) as target:
            before = used([target])
            figures = self._in_child(checkout, work="recovery", target=target.address)
            figures["server_cpu_seconds"] = used([target]) - before
            assert checksums(target) == self.checksums
        return figures

    def replica(self) -> Figures:
        with new_server(in_group=False) as target:
            files = S3Source(self.cluster.bucket, backup_prefix(self.backup))
            restore_from(files, Target(target.address, ROOT), name=self.backup, only=[], take_gtids=True)
            wait = f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{self.cluster.executed()}', 60)"
            running = "SELECT 1 FROM performance_schema.replication_applier_status WHERE service_state = 'ON'"
            before = used([target])
            started = time.monotonic()
            sql(
                target,
                f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{self.source.address}', SOURCE_AUTO_POSITION=1,"
                " SOURCE_SSL=1",
                f"START REPLICA USER='{ROOT.user}' PASSWORD='{ROOT.password}'",
            )
            while sql(target, wait) != [(0,)]:
                assert sql(target, running), target.errors()
            figures = {"seconds": time.monotonic() - started, "server_cpu_seconds": used([target]) - before}
            assert checksums(target) == self.checksums
        return figures

    def _in_child(self, checkout: Path, **job: object) -> Figures:
        bucket = self.cluster.bucket
        keys = {"access_key": "key", "secret_key": "secret-of-tests"}  # Those of `versity_bucket`.
        job |= {
            "s3": {"bucket": bucket.name, "endpoint": bucket.client.meta.endpoint_url, "region": "us-east-1", **keys},
            "root": [ROOT.user, ROOT.password],
            "resource": self.cluster.resource,
            "group": GROUP,
            "addresses": self.cluster.addresses,
            "gtids": str(self.cluster.executed()),
        }
        command = [sys.executable, str(PROJECT / "bench/binlog_parts/step_process.py"), json.dumps(job)]
        return json.loads(subprocess.check_output(command, env={**os.environ, "PYTHONPATH": str(checkout)}))


def ratios(results: dict[str, Figures], suffix: str = "") -> dict[str, float]:
    """Return the ratios whose two sides have run."""
    return {
        name + suffix: round(results[side + suffix][figure] / results[peer][figure], 2)
        for name, (side, peer, figure) in RATIOS.items()
        if side + suffix in results and peer in results
    }


@click.command()
@click.option("--transactions", default=200_000, type=click.IntRange(500), help="Number of transactions.")
@click.option("--workload", default="small", type=click.Choice(list(WORKLOADS)), help="Kind of transactions.")
@click.option("--rounds", default=3, type=click.IntRange(1), help="Number of times that each side runs.")
@click.option("--side", "selected", multiple=True, default=SIDES, type=click.Choice(SIDES), help="Default: all sides.")
@click.option(
    "--against",
    type=click.Path(exists=True, file_okay=False, resolve_path=True, path_type=Path),
    help="Another checkout, whose archiver and recovery also run. Their names end with `_against`.",
)
def main(transactions: int, workload: str, rounds: int, selected: tuple[str, ...], against: Path | None) -> None:
    """Measure the sides in turns, and print one JSON line."""
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        mysql_group(Path(name), [test_address(84, 1)]) as (source,),
        versity_bucket(Path(name), test_address(84, 9)) as bucket,
    ):
        WORKLOADS[workload].prepare(source)
        purge(source)  # Otherwise, mysqlbinlog and the archiver would also read the initial rows.
        cluster = Archived([source], bucket)
        backup = cluster.back_up()
        WORKLOADS[workload].run(source, transactions)
        sides = Sides(cluster, backup)
        if "recovery" in selected and "archiver" not in selected:
            sides.archiver(PROJECT)
        turns = {"mysqlbinlog": sides.mysqlbinlog, "replica": sides.replica}
        for suffix, checkout in {"": PROJECT, "_against": against}.items():
            if checkout:
                turns[f"archiver{suffix}"] = partial(sides.archiver, checkout)
                turns[f"recovery{suffix}"] = partial(sides.recovery, checkout)
        turns = {side: run for side, run in turns.items() if side.removesuffix("_against") in selected}
        results = take_turns(turns, rounds)
    header = {"bench": "binlog-replay", "workload": workload, "transactions": transactions}
    print(json.dumps({**header, **results, "ratios": ratios(results) | ratios(results, "_against")}))


if __name__ == "__main__":
    main()
