"""Measures the cost of JSON documents in a dump, and of loading a large table with and without deferring its indexes.

Each dump and load runs in its own process, against one server and one S3 server.

Usage: ``python bench/exact_copies.py json``, ``... large-json`` or ``... indexes``. Prints one JSON line.
"""

import json
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from timeit import timeit

import click

sys.path.insert(0, str(PROJECT := Path(__file__).parents[1]))

from restore import s3_environment, s3_server

from steps.backups.comparison.checksums import read_checksum
from steps.backups.comparison.inventory import read_inventory
from steps.backups.dump_format.json_types import read_types
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dump_format.server_schema import Selection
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

action, address, name, room, *login = sys.argv[1:]
ROOT = Credentials(*login, AnyCertificate())
if action != "load":
    from tests.help.backups.server import alone
bucket, started = Bucket.from_environment(connections=20), time.monotonic()
if action != "load":
    topology = alone(address, f"b{time.time_ns()}")
    is_exact = action == "dump"
    job = BackupJob(topology, ROOT, bucket, "tiphys", Selection(("b",)), 4, exact_json=is_exact)
    name = back_up(job)[0].name
else:
    target = Target(address, ROOT, **({"sort_room": lambda: int(room)} if room else {}))
    assert restore_from(S3Source(bucket, backup_prefix(name)), target, name=name, only=["b"]).verdict == "complete"
seconds, peak = time.monotonic() - started, re.search("VmHWM:(.*)kB", Path("/proc/self/status").read_text())[1]
print(json.dumps({"name": name, "seconds": round(seconds, 2), "peak_mib": int(peak) // 1024}))
"""
"""One "dump", "inexact dump" or "load"."""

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


def run(environment: dict[str, str], action: str, name: str = "", room: str = "") -> dict:
    if action == "load":
        execute("DROP SCHEMA IF EXISTS b", "FLUSH BINARY LOGS", "DO SLEEP(1)", "PURGE BINARY LOGS BEFORE NOW()")
    command = [sys.executable, "-c", PROGRAM, action, MEMBER, name, room, ROOT.user, ROOT.password]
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


@click.group()
def main() -> None:
    """Run one of the benchmarks."""


@main.command("json")
@click.option("--rows", default=400_000)
@click.option("--rounds", default=3, help="Number of dumps of each table. The fastest counts.")
def documents(rows: int, rounds: int) -> None:
    """Dump a table without JSON, one with ordinary documents, and one with typed documents, which is also loaded."""
    dumps = {}
    with servers() as environment:
        for case, (kind, value) in COLUMNS.items():
            fill(f"id INT PRIMARY KEY, doc {kind}", value, rows)
            dumps[case] = min((run(environment, "dump") for _ in range(rounds)), key=lambda each: each["seconds"])
        load = run(environment, "load", dumps["typed"]["name"])
    ratios = {case: round(each["seconds"] / dumps["no JSON"]["seconds"], 2) for case, each in dumps.items()}
    print(json.dumps({"bench": "json", "rows": rows, "dump": dumps, "typed load": load, "ratio": ratios}))


def measure_document(environment: dict[str, str], objects: int, rounds: int) -> dict[str, float]:
    """Return the seconds for each way to read one document. Those of a process include the start of Python."""
    fill("id INT PRIMARY KEY, doc JSON", "", 0)
    execute(
        f"SET sql_log_bin = 0, cte_max_recursion_depth = {objects}",
        f"INSERT INTO b.t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {objects})"
        " SELECT 1, JSON_ARRAYAGG(JSON_OBJECT('a', i, 'b', 'xyz', 'c', JSON_ARRAY(1, 2))) FROM n",
    )
    samples = defaultdict(list)
    with session(MEMBER, 3306, ROOT, read_timeout=900) as connection:
        query(connection, SESSION_SQL)
        inventory = read_inventory(connection, Selection(("b",)))
        (table,) = (inventory.rows_of(name, json_types=True) for name in inventory.tables)
        for _ in range(rounds):
            samples["types"].append(timeit(lambda: list(read_types(connection, table, "")), number=1))
            samples["checksum"].append(timeit(lambda: read_checksum(connection, table, KeyRange()), number=1))
            for action in ("dump", "inexact dump"):
                started = time.monotonic()
                samples[action].append(run(environment, action)["seconds"])
                samples[f"{action} process"].append(time.monotonic() - started)
    return {name: round(min(seconds), 3) for name, seconds in samples.items()}


@main.command("large-json")
@click.option("--objects", default=110_000, help="Number of objects in the document. The default gives 4.3 MB.")
@click.option("--rounds", default=3, help="Number of measurements. The fastest counts.")
def large_document(objects: int, rounds: int) -> None:
    """Read one large document and one of a tenth of its size, with and without their types."""
    with servers() as environment:
        small = measure_document(environment, objects // 10, rounds)
        large = measure_document(environment, objects, rounds)
    ratios = {
        "ten times the size": {name: round(large[name] / small[name], 2) for name in ("types", "checksum", "dump")},
        "exact-json": {name: round(large[name] / large[f"inexact {name}"], 2) for name in ("dump", "dump process")},
    }
    print(json.dumps({"bench": "large-json", "objects": objects, "small": small, "large": large, "ratio": ratios}))


@main.command()
@click.option("--megabytes", default=2150, help="Size of the table's rows in the dump.")
def indexes(megabytes: int) -> None:
    """Load a table with three secondary indexes, with and without room for sorting them."""
    columns = "id INT PRIMARY KEY, a INT UNSIGNED, b BIGINT, c CHAR(32), note VARCHAR(500)"
    with servers() as environment:
        values = "CRC32(i), CRC32(-i), LEFT(SHA2(i, 256), 32), REPEAT(SHA2(i, 224), 8)"
        fill(columns, values, megabytes * 1_000_000 // 510)
        execute("ALTER TABLE b.t ADD KEY (a), ADD KEY (b), ADD KEY (c)")
        name = run(environment, "dump")["name"]
        loads = {"room": run(environment, "load", name, room=str(2**40)), "no room": run(environment, "load", name)}
    ratio = round(loads["no room"]["seconds"] / loads["room"]["seconds"], 2)
    print(json.dumps({"bench": "indexes", "megabytes": megabytes, **loads, "ratio": ratio}))


if __name__ == "__main__":
    main()
