"""Measures the cost of JSON documents in a dump.

Each dump and load runs in its own process, against one server and one S3 server.

Usage: ``python bench/json_documents.py [--rows 400000]``. Prints one JSON line.
"""

import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

sys.path.insert(0, str(PROJECT := Path(__file__).parents[1]))

from backup_parts.servers import s3_environment, s3_server

from steps.clients.mysql.connection import query, session
from tests.help.mysql.group import MEMBER, ROOT, mysql_group

PROGRAM = """
import json, re, sys, time
from pathlib import Path
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.restoring.load import restore_from
from steps.backups.loading.rows import Target
from steps.clients.s3.bucket import Bucket
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.tls import AnyCertificate
from steps.runbooks.backup.job import BackupJob, back_up

action, address, name, *login = sys.argv[1:]
ROOT = Credentials(*login, AnyCertificate())
if action != "load":
    from tests.help.backups.server import alone
bucket, started = Bucket.from_environment(connections=20), time.monotonic()
if action != "load":
    topology = alone(address, f"b{time.time_ns()}")
    job = BackupJob(topology, ROOT, bucket, "tiphys", Selection(("b",)), 4)
    name = back_up(job)[0].name
else:
    target = Target(address, ROOT)
    assert restore_from(S3Source(bucket, backup_prefix(name)), target, name=name, only=["b"]).verdict == "complete"
seconds, peak = time.monotonic() - started, re.search("VmHWM:(.*)kB", Path("/proc/self/status").read_text())[1]
print(json.dumps({"name": name, "seconds": round(seconds, 2), "peak_mib": int(peak) // 1024}))
"""
"""One "dump" or "load"."""

_OBJECT = "'id', i, 'name', LEFT(SHA2(i, 256), 32), 'tags', JSON_ARRAY('a', 'bb'), 'active', TRUE, 'city', 'Lisbon'"
COLUMNS = {
    "no JSON": ("TEXT", f"JSON_OBJECT({_OBJECT}, 'price', i / 100e0, 'at', '2026-01-02T03:04:05Z')"),
    "ordinary": ("JSON", f"JSON_OBJECT({_OBJECT}, 'price', i / 100e0, 'at', '2026-01-02T03:04:05Z')"),
    "typed": ("JSON", f"JSON_OBJECT({_OBJECT}, 'price', i * 0.01, 'at', NOW())"),
}
BATCH_ROWS = 20_000


def execute(*statements: str) -> None:
    with session(MEMBER, 3306, ROOT, read_timeout=900) as connection:
        for statement in statements:
            query(connection, statement)


def fill(definition: str, values: str, rows: int) -> None:
    numbers = "WITH RECURSIVE n (i) AS (SELECT {} UNION ALL SELECT i + 1 FROM n WHERE i < {})"
    batches = (numbers.format(first + 1, first + BATCH_ROWS) for first in range(0, rows, BATCH_ROWS))
    execute("DROP SCHEMA IF EXISTS b", "CREATE SCHEMA b", f"CREATE TABLE b.t ({definition})")
    inserts = (f"INSERT INTO b.t {batch} SELECT i, {values} FROM n" for batch in batches)
    execute(f"SET sql_log_bin = 0, cte_max_recursion_depth = {BATCH_ROWS}", *inserts, "ANALYZE TABLE b.t")


def run(environment: dict[str, str], action: str, name: str = "") -> dict:
    if action == "load":
        execute("DROP SCHEMA IF EXISTS b", "FLUSH BINARY LOGS", "DO SLEEP(1)", "PURGE BINARY LOGS BEFORE NOW()")
    command = [sys.executable, "-c", PROGRAM, action, MEMBER, name, ROOT.user, ROOT.password]
    done = subprocess.run(command, cwd=PROJECT, env=environment, capture_output=True, text=True)
    if done.returncode:
        raise click.ClickException(done.stderr[-2000:])
    return json.loads(done.stdout.splitlines()[-1])


@contextmanager
def servers() -> Iterator[dict[str, str]]:
    """Start MySQL and S3, and yield the environment of a step."""
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        mysql_group(Path(name), [MEMBER]),
        s3_server(Path(name)) as bucket,
    ):
        execute("SET GLOBAL innodb_buffer_pool_size = 512 * 1024 * 1024")
        yield s3_environment(bucket.client.meta.endpoint_url)


@click.command()
@click.option("--rows", default=400_000)
@click.option("--rounds", default=3, help="Number of dumps of each table. The fastest counts.")
def main(rows: int, rounds: int) -> None:
    """Dump a table without JSON, one with ordinary documents, and one with typed documents, which is also loaded."""
    dumps = {}
    with servers() as environment:
        for case, (kind, value) in COLUMNS.items():
            fill(f"id INT PRIMARY KEY, doc {kind}", value, rows)
            dumps[case] = min((run(environment, "dump") for _ in range(rounds)), key=lambda each: each["seconds"])
        load = run(environment, "load", dumps["typed"]["name"])
    ratios = {case: round(each["seconds"] / dumps["no JSON"]["seconds"], 2) for case, each in dumps.items()}
    print(json.dumps({"bench": "json", "rows": rows, "dump": dumps, "typed load": load, "ratio": ratios}))


if __name__ == "__main__":
    main()
