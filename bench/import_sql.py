"""Compares both ways of `import-sql` with the mysql client and an earlier release, and measures their peak memory.

Usage: ``python bench/import_sql.py [--megabytes 1000] [--members 3] [--old CHECKOUT] [--rounds 1]``.
Prints one JSON line. The times of a side with several rounds are means.
Each side ends when all members have applied all rows. An import runs in its own process, and includes the upload.
The script is the dump after one other statement. Its time includes starting a scratch server, but without an operator.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import query, session
from tests.help.backups.server import test_address, versity_bucket
from tests.help.mysql.group import MEMBER, ROOT, THREE, Server, mysql_group
from tests.help.runbooks.import_sql import run_client

TABLES, BATCH_ROWS = 4, 5000
"""A batch is about 1 MB of SQL."""
IMPORT = """
import re, sys
from pathlib import Path
import kubernetes, steps.runbooks.import_sql.step  # They count towards the step's memory.
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.tls import AnyCertificate
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.settings import Settings
from steps.sql_import.load import Request, import_file
from steps.sql_import.stored_file import StoredFile, upload_file
from tiphys.runs.sql_file import sql_text

file, endpoint, scratch, primary, *others = sys.argv[1:]
root, more = Credentials("root", input(), AnyCertificate()), []
keys = {"access_key": "key", "secret_key": "secret-of-tests"}
bucket = Bucket(Settings(bucket="tests", endpoint=endpoint, region="us-east-1", **keys).client(16), "tests")
if scratch:
    from steps.sql_import.script.server import ImportDump, Scratch
    more = [Scratch(lambda _version: Target(scratch, root), ImportDump(bucket, "bench", "run"))]
key = upload_file(bucket, sql_text(Path(file), lambda _size: None), None)
import_file(StoredFile(bucket, key, None), Target(primary, root, others=tuple(others)), Request(), *more)
print(re.search("VmHWM:(.*)kB", Path("/proc/self/status").read_text())[1])
"""
"""The program for one import. For a plain dump, it uses only calls that earlier releases have too."""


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


def cpu_seconds(servers: list[Server]) -> float:
    """Return the CPU time of the servers, this process and its clients. Other load on the machine affects it little."""
    fields = [Path(f"/proc/{each.process.pid}/stat").read_text().split() for each in servers if each.process]
    return sum(int(each[13]) + int(each[14]) for each in fields) / os.sysconf("SC_CLK_TCK") + sum(os.times()[:4])


@click.command()
@click.option("--megabytes", default=1000)
@click.option("--members", type=click.IntRange(1, 3), default=3)
@click.option("--old", type=click.Path(exists=True, resolve_path=True, path_type=Path), help="A checkout with a .venv.")
@click.option("--rounds", type=click.IntRange(1), default=1, help="How often each release imports the plain dump.")
def main(megabytes: int, members: int, old: Path | None, rounds: int) -> None:
    """Run the benchmark."""
    with (
        tempfile.TemporaryDirectory() as folder,
        tempfile.TemporaryDirectory() as s3_folder,
        mysql_group(Path(folder), THREE[:members]) as servers,
        versity_bucket(Path(s3_folder), test_address(96, 40)) as bucket,
    ):
        target, file = Target(THREE[0], ROOT, others=tuple(THREE[1:members])), Path(folder) / "shop.sql"
        fill(target, megabytes)
        run_client("mysqldump", target.host, "--set-gtid-purged=OFF", f"--result-file={file}", "--databases", "shop")
        script = file.with_name("script.sql")
        with script.open("wb") as written, file.open("rb") as text:
            written.write(b"DO 1;\n")
            shutil.copyfileobj(text, written)
        figures = defaultdict(float, megabytes=file.stat().st_size / 1e6)

        @contextmanager
        def measured(side: str, count: int = 1) -> Iterator[None]:
            settle(target, "DROP DATABASE shop")
            for server in servers:
                run_client(
                    "mysql", server.address, "-e", "FLUSH LOCAL BINARY LOGS; PURGE BINARY LOGS BEFORE '2100-01-01'"
                )
            started, cpu = time.monotonic(), cpu_seconds(servers)
            yield
            figures[f"{side}_seconds"] += (settle(target) - started) / count
            figures[f"{side}_cpu_seconds"] += (cpu_seconds(servers) - cpu) / count

        def peak_mib(path: Path, checkout: Path | None = None, scratch: str = "") -> float:
            python = checkout / ".venv/bin/python" if checkout else sys.executable
            arguments = [path, bucket.client.meta.endpoint_url, scratch, *THREE[:members]]
            command = [python, "-B", "-c", IMPORT, *arguments]
            return (
                int(subprocess.check_output(command, cwd=checkout or sys.path[0], input=ROOT.password.encode())) / 1024
            )

        with measured("mysql"), file.open("rb") as text:
            run_client("mysql", target.host, stdin=text)
        sides = [("old", old), ("plain", None)] if old else [("plain", None)]
        for _ in range(rounds):
            for side, checkout in sides:
                with measured(side, rounds):
                    figures[f"{side}_peak_mib"] = max(figures[f"{side}_peak_mib"], peak_mib(file, checkout))
            sides.reverse()  # A machine that gets slower or faster then affects both sides equally.
        with measured("script"), mysql_group(Path(folder) / "scratch", [MEMBER]):
            figures["script_peak_mib"] = peak_mib(script, scratch=MEMBER)
        figures["script_to_mysql"] = figures["script_seconds"] / figures["mysql_seconds"]
        print(json.dumps({name: round(value, 2) for name, value in figures.items()}))


if __name__ == "__main__":
    main()
