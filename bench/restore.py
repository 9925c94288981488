"""Compares the speed of a restore into a three-member group with ``mysql`` loading a mysqldump file.

Both take turns loading the same sample rows into the same group. Each is timed until its last statement finishes, and
until every member has applied it. ``mysql`` reads its dump from a file, and the restore reads its backup from an S3
server on this machine. MySQL Shell is included if it is on the PATH.

Usage: ``python bench/restore.py [--rows 3700000] [--rounds 2] [--parallel 4]``. Prints one JSON line. It starts and
stops its own MySQL group and S3 server.
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import boto3
import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.other_tools import SCHEMA, TOOLS

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.state.topology import majority_topology, read_views
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.load_sample_data.data import TABLES
from steps.runbooks.load_sample_data.load import DataSet
from steps.runbooks.load_sample_data.step import fill
from tests.help.mysql.group import ROOT, Server, free_ports, mysql_group
from tiphys.local.s3.programs import find_versitygw

ADDRESSES = [f"127.83.{os.getpid() % 250 + 1}.{n}" for n in (1, 2, 3)]
BUCKET, KEY, SECRET = "bench", "bench", "only-for-the-bench"


@contextmanager
def s3_server(folder: Path) -> Iterator[Bucket]:
    """Run versitygw on a folder, and yield a bucket."""
    program = find_versitygw()
    if program is None:
        raise click.ClickException("versitygw was not found. Run `python -m tiphys.local.s3.build`, or add it to PATH.")
    (folder / "s3" / BUCKET).mkdir(parents=True)
    (folder / "meta").mkdir()
    address = f"127.0.0.1:{free_ports(1)[0]}"
    options = ["--port", address, "--region", "us-east-1", "--quiet", "--keep-alive", "posix"]
    process = subprocess.Popen(
        [program.path, *options, "--sidecar", folder / "meta", folder / "s3"],
        env={"ROOT_ACCESS_KEY": KEY, "ROOT_SECRET_KEY": SECRET, "PATH": os.environ["PATH"]},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    keys = {"aws_access_key_id": KEY, "aws_secret_access_key": SECRET, "region_name": "us-east-1"}
    client = boto3.client("s3", endpoint_url=f"http://{address}", **keys)
    try:
        for _ in range(100):
            try:
                client.list_objects_v2(Bucket=BUCKET)
                break
            except Exception:
                time.sleep(0.1)
        yield Bucket(client, BUCKET)
    finally:
        client.close()
        process.terminate()
        process.wait()


def s3_environment(endpoint: str) -> dict[str, str]:
    """Return the environment variables that configure a step to use the bucket from `s3_server`."""
    keys = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}
    return {"S3_ENDPOINT": endpoint, "S3_BUCKET": BUCKET, "S3_REGION": "us-east-1", **keys}


def wait_for_all() -> None:
    """Wait until every member has applied the primary's transactions."""
    with session(ADDRESSES[0], 3306, ROOT) as connection:
        gtids = str(query(connection, "SELECT @@global.gtid_executed")[0][0])
    for address in ADDRESSES[1:]:
        with session(address, 3306, ROOT, read_timeout=900) as connection:
            query(connection, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{gtids}', 800)")


def sums() -> list[dict[str, int]]:
    """Return every table's checksum on every member."""
    found = []
    names = ", ".join(f"{SCHEMA}.{table}" for table in TABLES)
    for address in ADDRESSES:
        with session(address, 3306, ROOT, read_timeout=300) as connection:
            found.append({str(name): int(value) for name, value in query(connection, f"CHECKSUM TABLE {names}")})
    return found


def empty() -> None:
    """Drop the schema, wait until all members have applied the drop, and rotate their binary logs."""
    with session(ADDRESSES[0], 3306, ROOT, read_timeout=300) as connection:
        query(connection, f"DROP SCHEMA IF EXISTS {SCHEMA}")
    wait_for_all()
    for address in ADDRESSES:
        with session(address, 3306, ROOT, read_timeout=300) as connection:
            query(connection, "FLUSH BINARY LOGS")


def used(servers: list[Server]) -> float:
    """Return the total CPU seconds that the servers have used so far."""
    total = 0
    for server in servers:
        assert server.process is not None
        fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
        total += int(fields[11]) + int(fields[12])
    return total / os.sysconf("SC_CLK_TCK")


def timed(load: Callable[[], Any], servers: list[Server]) -> dict[str, float]:
    """Load the data once. Return the load time, the time until all members catch up, and the servers' CPU time."""
    empty()
    before, started = used(servers), time.monotonic()
    load()
    ended = time.monotonic() - started
    wait_for_all()
    took = {
        "seconds": ended,
        "applied_seconds": time.monotonic() - started,
        "server_cpu_seconds": used(servers) - before,
    }
    return {key: round(value, 2) for key, value in took.items()}


@click.command()
@click.option("--rows", default=3_700_000, help="Total number of rows.")
@click.option("--rounds", default=2, help="Number of times that each tool loads the data.")
@click.option("--parallel", default=4, help="Number of connections for the restore.")
def main(rows: int, rounds: int, parallel: int) -> None:
    """Time each restore tool and print one JSON line."""
    with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name:
        folder = Path(name)
        with mysql_group(folder, ADDRESSES) as servers, s3_server(folder) as bucket:
            views = read_views({f"bench-{n}": address for n, address in enumerate(ADDRESSES)}, ROOT)
            topology = majority_topology("bench", 3, *views)
            fill(topology, ROOT, SCHEMA, DataSet(rows, 1), parallel=3, replace=False)
            with session(ADDRESSES[0], 3306, ROOT) as connection:
                query(connection, f"DROP TABLE {SCHEMA}.tiphys_sample_data")
            wait_for_all()
            before = sums()
            sides: dict[str, Callable[[], None]] = {}
            for side, tool in TOOLS.items():
                tool.dump(ADDRESSES[0], ROOT, folder / side)
                sides[side] = partial(tool.load, ADDRESSES[0], ROOT, folder / side)
            backup, _ = back_up(
                BackupJob(topology, ROOT, bucket, "tiphys", Selection((), (), ("root", "repl")), parallel=2)
            )

            def ours() -> None:
                target = Target(ADDRESSES[0], ROOT)
                restore_from(
                    S3Source(bucket, backup_prefix(backup.name)), target, name=backup.name, only=[], parallel=parallel
                )

            sides["restore"] = ours
            runs: dict[str, list[dict[str, float]]] = {side: [] for side in sides}
            for side in list(sides) * rounds:
                runs[side].append(timed(sides[side], servers))
                assert sums() == before, f"{side} loaded rows that differ from those that were dumped"
            sizes = {"dump_bytes": (folder / "mysql").stat().st_size, "backup_bytes": backup.size}
    medians = {side: statistics.median(run["applied_seconds"] for run in runs[side]) for side in runs}
    ratio = {side: round(medians[side] / medians["restore"], 2) for side in TOOLS}
    figures = {"bench": "restore", "rows": rows, "members": 3, "parallel": parallel, **sizes}
    print(json.dumps({**figures, **runs, "ratio": ratio}))


if __name__ == "__main__":
    main()
