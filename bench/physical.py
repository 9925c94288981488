"""Compares physical backups with dumps and with a native ``CLONE INSTANCE``, on the same data in one run.

Each Tiphys operation runs in its own process, so that its CPU time and peak memory can be measured. A backup's time
includes the start of that process, and is compared with a native clone that is compressed and uploaded. A restore's
time includes the start of the server on the cloned directory, and is compared with the native clone and the same start.

Usage: ``python bench/physical.py [--megabytes 3000] [--copies 1] [--tables 0] [--physical-only | --backup-only]
[--baseline FOLDER] [--rounds 1]``.
It starts its own servers and prints one JSON line.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.turns import Figures, take_turns

from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from tests.help.backups.physical import (
    CLONING,
    COPY,
    DONOR,
    KEY,
    REPLICA,
    SOURCE,
    clone_from,
    clone_server,
    s3_environment,
    sql,
)
from tests.help.backups.server import clear_bucket, versity_bucket
from tests.help.mysql.group import ROOT, Server

IMPORTS = """
from steps.backups.encryption import Keyring
from steps.backups.dump_format.source import S3Source
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.tls import AnyCertificate
from steps.clients.s3.bucket import Bucket
"""
PRELUDE = """
import atexit, os, sys, time
address, root, name = sys.argv[1], Credentials("root", os.environ["MYSQL_PWD"], AnyCertificate()), sys.argv[2]
bucket = Bucket.from_environment()
atexit.register(lambda: print(time.process_time(), repr(open("/proc/self/status").read())))
"""
BACKUP_IMPORTS = """
from steps.backups.dump_format.server_schema import Selection
from steps.cluster.state.topology import Member, Topology
from steps.runbooks.backup.job import BackupJob, back_up
"""
BACK_UP = """
member = Member("id", address, 3306, "ONLINE", "PRIMARY", "", "bench-0", address)
print(back_up(BackupJob(Topology(name, 1, (member,), member, True), root, bucket, "bench", Selection(), parallel=4,
    keyring=Keyring.read(os.environ), physical=name != "logical"))[0].name, flush=True)
"""
SERVE = """
from steps.backups.physical.donor import PhysicalBackup, serve
with serve(PhysicalBackup(S3Source(bucket, f"backups/{name}/")), address, 3307, root):
    print("ready", flush=True)
    sys.stdin.read()
"""
LOAD = """
from steps.backups.restoring.load import Target, restore_from
target = Target(address, root, is_alone=lambda: True)  # Skip the binary log, as a restore into a new cluster does.
print(restore_from(S3Source(bucket, f"backups/{name}/"), target, name=name, only=[]).rows)
"""
ROWS_PER_MEGABYTE = 3800


def server_cpu(server: Server) -> float:
    fields = Path(f"/proc/{server.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def measured(result: dict[str, Any], **servers: Server) -> Iterator[None]:
    os.sync()  # Otherwise, this operation would compete with the writes of the previous one.
    started, before = time.monotonic(), {name: server_cpu(server) for name, server in servers.items()}
    yield
    result["seconds"] = round(time.monotonic() - started, 2)
    result |= {f"{name}_cpu": round(server_cpu(server) - before[name], 2) for name, server in servers.items()}


@contextmanager
def step(result: dict[str, Any], code: str, *arguments: str, release: Path | None = None) -> Iterator[str]:
    """Run Python `code` in a subprocess, yield its first line of output, and record its CPU time and peak memory.

    If `release` is given, the subprocess imports `steps` from that folder.
    """
    command = [sys.executable, "-c", IMPORTS + PRELUDE + code, *arguments]
    with subprocess.Popen(command, cwd=release, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process.stdout.readline().strip()
        process.stdin.close()
        usage = process.stdout.read()
    assert process.returncode == 0
    result["step_cpu"] = round(float(usage.split()[0]), 2)
    result["step_mib"] = int(re.search(r"VmHWM:\D+(\d+)", usage)[1]) >> 10


def create_data(source: Server, megabytes: int, copies: int, tables: int) -> list[str]:
    """Create and fill the tables, and return the names of those that have rows."""
    ((pool,),) = sql(SOURCE, "SELECT @@innodb_buffer_pool_size")
    sql(
        SOURCE,
        f"SET GLOBAL innodb_buffer_pool_size = {max(pool, megabytes << 20)}",  # A larger buffer pool speeds up inserts.
        "ALTER INSTANCE DISABLE INNODB REDO_LOG",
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
    names = [f"orders{number}" for number in range(1, copies)]
    for name in names:
        copy_orders(source, name)
    sql(SOURCE, "ALTER INSTANCE ENABLE INNODB REDO_LOG", f"SET GLOBAL innodb_buffer_pool_size = {pool}")
    return ["orders", *names]


def copy_orders(source: Server, name: str) -> None:
    """Copy the table by importing its tablespace, which is much faster than inserting its rows."""
    folder = source.folder / "data" / "bench"
    sql(SOURCE, f"CREATE TABLE bench.{name} LIKE bench.orders", f"ALTER TABLE bench.{name} DISCARD TABLESPACE")
    with session(SOURCE, 3306, ROOT, read_timeout=600) as connection:
        query(connection, "FLUSH TABLES bench.orders FOR EXPORT")
        for suffix in ("ibd", "cfg"):
            shutil.copyfile(folder / f"orders.{suffix}", folder / f"{name}.{suffix}")
    sql(SOURCE, f"ALTER TABLE bench.{name} IMPORT TABLESPACE")


def clone_and_upload(folder: Path, bucket: Bucket) -> Figures:
    """Do a backup's job with MySQL's own means, except for the encryption."""
    started = time.monotonic()
    data = clone_from(SimpleNamespace(host=SOURCE, port=3306, credentials=ROOT), folder, REPLICA)
    cloned = time.monotonic()
    with subprocess.Popen(["tar", "-C", data, "-I", "zstd -1 -T0", "-c", "."], stdout=subprocess.PIPE) as archive:
        bucket.client.upload_fileobj(archive.stdout, bucket.name, "clone.tar.zst")
    assert archive.returncode == 0
    seconds = time.monotonic() - started
    shutil.rmtree(data)
    stored_mb = round(sum(bucket.keys("clone.tar.zst").values()) / 1e6)
    return {"seconds": seconds, "local_seconds": cloned - started, "stored_mb": stored_mb}


@click.command()
@click.option("--megabytes", default=3000, help="Approximate size of the table and its secondary indexes.")
@click.option("--copies", default=1, help="Number of copies of the table.")
@click.option("--tables", default=0, help="Number of additional empty tables.")
@click.option("--physical-only", is_flag=True, help="Skip the dump and the native clone. This needs half the disk.")
@click.option("--backup-only", is_flag=True, help="Measure only the physical backup and the native clone.")
@click.option(
    "--baseline",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Source folder of an earlier release, whose physical backup is also measured.",
)
@click.option("--rounds", type=click.IntRange(1), default=1, help="Number of physical backups by each side.")
def main(  # noqa: C901
    megabytes: int, copies: int, tables: int, physical_only: bool, backup_only: bool, baseline: Path | None, rounds: int
) -> None:
    """Measure the backup and restore of a dump and of a physical backup, and also a native clone."""
    if physical_only and backup_only:
        raise click.UsageError("Use either --physical-only or --backup-only.")
    if baseline and not (baseline / "steps").is_dir():
        raise click.UsageError(f"{baseline} has no folder `steps`. Extract a release into it with `git archive`.")
    with_dump = not (physical_only or backup_only)
    results: dict[str, Any] = defaultdict(dict)
    settings = CLONING + f"innodb_buffer_pool_size={max(128, min(megabytes, 1024))}M\n"
    with (
        tempfile.TemporaryDirectory() as temporary,
        versity_bucket((folder := Path(temporary)) / "s3", DONOR) as bucket,
        clone_server(folder / "source", SOURCE, settings=settings) as source,
        clone_server(folder / "target", REPLICA, settings=settings) as target,
    ):
        os.environ.update({**KEY, **s3_environment(bucket), "MYSQL_PWD": ROOT.password})
        filled = create_data(source, megabytes, copies, tables)

        def contents(address: str) -> list[Any]:
            count = "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'bench'"
            return sql(address, count) + sql(address, f"CHECKSUM TABLE bench.{filled[-1]}")

        expected, backups = contents(SOURCE), {}

        def back_up(kind: str, release: Path | None = None) -> Figures:
            result, code = results[f"{kind}_backup"], BACKUP_IMPORTS + BACK_UP
            with measured(result, server=source), step(result, code, SOURCE, kind, release=release) as backups[kind]:
                pass
            result["stored_mb"] = round(sum(bucket.keys(f"backups/{backups[kind]}/").values()) / 1e6)
            return dict(result)

        def clone(name: str, host: str, port: int) -> None:
            started = time.monotonic()
            with measured(results[name], source=source, server=target):
                data = clone_from(SimpleNamespace(host=host, port=port, credentials=ROOT), folder / "clone", REPLICA)
            results["files_mb"] = round(sum(path.stat().st_size for path in data.rglob("*")) / 1e6)
            with clone_server(folder / name, COPY, data, settings):
                results[name]["seconds_until_started"] = round(time.monotonic() - started, 2)
                assert contents(COPY) == expected

        sides = {"physical_backup": partial(back_up, "physical")}
        if not physical_only:
            sides["native_backup"] = partial(clone_and_upload, folder / "clone", bucket)
        results |= take_turns(sides, rounds, partial(clear_bucket, bucket))
        backup = results["physical_backup"]
        if baseline:
            back_up("baseline", baseline)
            for figure in ("seconds", "step_cpu", "stored_mb"):
                ratio = backup[figure] / results["baseline_backup"][figure]
                results["backup_relative_to_baseline"][figure] = round(ratio, 2)
        if with_dump:
            back_up("logical")
        if physical_only:
            sql(SOURCE, *(f"DROP TABLE bench.{name}" for name in filled))
        else:
            clone("native_clone", SOURCE, 3306)
            results["backup_relative_to_native"] = round(backup["seconds"] / results["native_backup"]["seconds"], 2)
        if not backup_only:
            with step(results["physical_restore"], SERVE, DONOR, backups["physical"]):
                clone("physical_restore", DONOR, 3307)
        if with_dump:
            result = results["logical_restore"]
            with measured(result, server=target), step(result, LOAD, REPLICA, backups["logical"]):
                pass
            assert contents(REPLICA) == expected
            physical = results["physical_restore"]["seconds_until_started"]
            results["faster_than_logical"] = round(result["seconds"] / physical, 2)
            results["time_relative_to_native"] = round(physical / results["native_clone"]["seconds_until_started"], 2)
    click.echo(json.dumps({**results, "load_average": round(os.getloadavg()[0], 1)}))


if __name__ == "__main__":
    main()
