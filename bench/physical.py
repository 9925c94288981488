"""Compares physical backups with dumps and with a native ``CLONE INSTANCE``, on the same data in one run.

Each Tiphys operation runs in its own process, so that its CPU time and peak memory can be measured. A clone's time
includes the start of the server on the cloned directory.

Usage: ``python bench/physical.py [--megabytes 3000] [--tables 0]``. Prints one JSON line. It starts its own servers.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import click

sys.path.insert(0, str(Path(__file__).parents[1] / "tests" / "help"))

from backup_server import versity_bucket
from mysql_group import ROOT, Server
from physical_help import CLONING, COPY, DONOR, KEY, REPLICA, SOURCE, clone_from, clone_server, s3_environment, sql

PRELUDE = """
import atexit, os, sys, time
from steps.dumps.encryption import Keyring
from steps.dumps.source import S3Source
from steps.mysql.connection import Credentials
from steps.s3.bucket import Bucket
address, root, name = sys.argv[1], Credentials("root", os.environ["MYSQL_PWD"]), sys.argv[2]
bucket = Bucket.from_environment()
atexit.register(lambda: print(time.process_time(), repr(open("/proc/self/status").read())))
"""
BACK_UP = """
from steps.backup.step import Member, Selection, Topology, back_up
member = Member("id", address, 3306, "ONLINE", "PRIMARY", "", "bench-0", address)
print(back_up(Topology(name, 1, (member,), member, True), root, bucket, "bench", Selection(), parallel=4,
    keyring=Keyring.read(os.environ), physical=name == "physical")[0].name, flush=True)
"""
SERVE = """
from steps.physical.donor import PhysicalBackup, serve
with serve(PhysicalBackup(S3Source(bucket, f"backups/{name}/")), address, 3307, root):
    print("ready", flush=True)
    sys.stdin.read()
"""
LOAD = """
from steps.restore.load import Target, restore_from
target = Target(address, root, is_alone=lambda: True)  # Skip the binary log, as a restore into a new cluster does.
print(restore_from(S3Source(bucket, f"backups/{name}/"), target, name=name, only=[]).rows)
"""
ROWS_PER_MEGABYTE = 3800


def server_cpu(server: Server) -> float:
    fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def measured(result: dict[str, Any], **servers: Server) -> Iterator[None]:
    started, before = time.monotonic(), {name: server_cpu(server) for name, server in servers.items()}
    yield
    result["seconds"] = round(time.monotonic() - started, 2)
    result |= {f"{name}_cpu": round(server_cpu(server) - before[name], 2) for name, server in servers.items()}


@contextmanager
def step(result: dict[str, Any], code: str, *arguments: str) -> Iterator[str]:
    """Run Python `code` in a subprocess, yield its first line of output, and record its CPU time and peak memory."""
    command = [sys.executable, "-c", PRELUDE + code, *arguments]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process.stdout.readline().strip()
        process.stdin.close()
        usage = process.stdout.read()
    assert process.returncode == 0
    result["step_cpu"] = round(float(usage.split()[0]), 2)
    result["step_mib"] = int(re.search(r"VmHWM:\D+(\d+)", usage)[1]) >> 10


def create_data(megabytes: int, tables: int) -> None:
    sql(
        SOURCE,
        "CREATE DATABASE bench",
        "CREATE TABLE bench.orders (id INT AUTO_INCREMENT PRIMARY KEY, customer INT, token CHAR(32), at DATETIME,"
        " note VARCHAR(200), KEY (customer), KEY (token), KEY (at, customer))",
        *(f"CREATE TABLE bench.t{number} (id INT PRIMARY KEY)" for number in range(tables)),
    )
    for _ in range(max(1, megabytes * ROWS_PER_MEGABYTE // 50_000)):
        sql(
            SOURCE,
            "SET cte_max_recursion_depth = 50000, sql_log_bin = 0",
            "INSERT INTO bench.orders (customer, token, at, note) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL"
            " SELECT i + 1 FROM n WHERE i < 50000) SELECT RAND() * 1e6, HEX(RANDOM_BYTES(16)),"
            " NOW() - INTERVAL RAND() * 1e8 SECOND, REPEAT(HEX(RANDOM_BYTES(8)), 6) FROM n",
        )


@click.command()
@click.option("--megabytes", default=3000, help="Approximate size of the data and its secondary indexes.")
@click.option("--tables", default=0, help="Number of additional empty tables.")
def main(megabytes: int, tables: int) -> None:
    """Measure both kinds of backup and restore, and a native clone."""
    names = ("physical_backup", "logical_backup", "native_clone", "physical_restore", "logical_restore")
    results: dict[str, Any] = {name: {} for name in names}
    settings = CLONING + f"innodb_buffer_pool_size={max(128, min(megabytes, 1024))}M\n"
    with (
        tempfile.TemporaryDirectory() as temporary,
        versity_bucket((folder := Path(temporary)) / "s3", DONOR) as bucket,
        clone_server(folder / "source", SOURCE, settings=settings) as source,
        clone_server(folder / "target", REPLICA, settings=settings) as target,
    ):
        os.environ.update({**KEY, **s3_environment(bucket), "MYSQL_PWD": ROOT.password})
        create_data(megabytes, tables)
        checksum, backups = sql(SOURCE, "CHECKSUM TABLE bench.orders"), {}
        for kind in ("physical", "logical"):
            result = results[f"{kind}_backup"]
            with measured(result, server=source), step(result, BACK_UP, SOURCE, kind) as backups[kind]:
                pass
            result["stored_mb"] = round(sum(bucket.keys(f"backups/{backups[kind]}/").values()) / 1e6)

        def clone(name: str, host: str, port: int) -> None:
            started = time.monotonic()
            with measured(results[name], source=source, server=target):
                data = clone_from(SimpleNamespace(host=host, port=port, credentials=ROOT), folder / "clone", REPLICA)
            results["files_mb"] = round(sum(path.stat().st_size for path in data.rglob("*")) / 1e6)
            with clone_server(folder / name, COPY, data, settings):
                results[name]["seconds_until_started"] = round(time.monotonic() - started, 2)
                assert sql(COPY, "CHECKSUM TABLE bench.orders") == checksum

        clone("native_clone", SOURCE, 3306)
        with step(results["physical_restore"], SERVE, DONOR, backups["physical"]):
            clone("physical_restore", DONOR, 3307)
        result = results["logical_restore"]
        with measured(result, server=target), step(result, LOAD, REPLICA, backups["logical"]):
            pass
        assert sql(REPLICA, "CHECKSUM TABLE bench.orders") == checksum
    physical = results["physical_restore"]["seconds_until_started"]
    results["faster_than_logical"] = round(results["logical_restore"]["seconds"] / physical, 2)
    results["time_relative_to_native"] = round(physical / results["native_clone"]["seconds_until_started"], 2)
    click.echo(json.dumps({**results, "load_average": round(os.getloadavg()[0], 1)}))


if __name__ == "__main__":
    main()
