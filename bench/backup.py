"""Compares the speed of a backup with `mysqldump | zstd -1 | upload` and with a baseline that only reads the rows.

All three take turns reading the same rows from one server, and the two backups write to the same S3 server. Everything
runs on this machine. The baseline ("floor") is two `mysql --quick` clients that each read half of every table and
discard it. MySQL's clients start almost instantly, so our backup is timed only after its Python imports have finished.
MySQL Shell is included if it is on the PATH. It writes to a folder, and its startup time is counted.

``--linear 1000000,10000000`` measures only our backup, at several row counts. ``--tables 3000`` backs up that many
tables of three rows each, and compares only with mysqldump.

Usage: ``python bench/backup.py [--rows 3700000] [--rounds 3] [--parallel 4] [--memory 256]``. Prints one JSON line. It
starts and stops its own MySQL and S3 servers.
"""

from __future__ import annotations

import json
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import redirect_stderr
from pathlib import Path
from typing import Any

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.other_tools import SCHEMA, SHELL, TOOLS
from restore import BUCKET, s3_environment, s3_server

from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.runbooks.backup.step import BackupJob, back_up
from steps.runbooks.load_sample_data.data import TABLES
from steps.runbooks.load_sample_data.load import DataSet, count_rows
from steps.runbooks.load_sample_data.step import fill
from tests.help.backups.server import alone, lone_server
from tests.help.mysql.group import ROOT
from tiphys.local.mysql import packages as mysql_packages

ADDRESS = f"127.82.{os.getpid() % 250 + 1}.9"
CUT = [table for table in TABLES if table != "departments"]
"""Tables that can be split by `emp_no`, which is the first column of their primary key."""
FILLED = 1_000_000
"""Number of rows to generate with `load-sample-data`. Further rows are copied on the server, which is faster."""


def client(program: str, *words: str) -> tuple[list[str], dict[str, str]]:
    """Return the command and environment for a MySQL client program."""
    mysql = mysql_packages.find()
    command = mysql.command(program, "--no-defaults", "-h", ADDRESS, "-u", ROOT.user, *words)
    return command, {**os.environ, **mysql.environment, "MYSQL_PWD": ROOT.password}


def floor(middle: int) -> None:
    """Read and discard all rows over two connections, as a lower bound for the duration of a backup."""
    halves = [[f"SELECT * FROM {SCHEMA}.{t} WHERE emp_no {side} {middle}" for t in CUT] for side in ("<=", ">")]
    halves[0].append(f"SELECT * FROM {SCHEMA}.departments")
    command, environment = client("mysql", "--quick", "-N", "-B")
    readers = []
    for half in halves:
        reader = subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        assert reader.stdin is not None
        reader.stdin.write(";".join(half).encode())
        reader.stdin.close()
        readers.append(reader)
    if any(reader.wait() for reader in readers):
        raise click.ClickException("a mysql client failed during the baseline measurement")


def mysqldump(s3: Any) -> None:
    """Dump the schema with mysqldump, compress it with zstd and upload it to S3."""
    command, environment = client("mysqldump", "--single-transaction", "--set-gtid-purged=OFF", "--databases", SCHEMA)
    dump = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE)
    zstd = subprocess.Popen(["zstd", "-1", "-q", "-c"], stdin=dump.stdout, stdout=subprocess.PIPE)
    assert dump.stdout is not None and zstd.stdout is not None
    dump.stdout.close()
    s3.upload_fileobj(zstd.stdout, BUCKET, "mysqldump.sql.zst")
    if dump.wait() or zstd.wait():
        raise click.ClickException("mysqldump or zstd failed")


class Ours:
    """Runs our backup in a separate process, which waits for a start signal."""

    def __init__(self, endpoint: str, parallel: int, memory: int) -> None:
        keys = s3_environment(endpoint)
        command = [sys.executable, __file__, "--child", "--address", ADDRESS]
        command += ["--parallel", str(parallel), "--memory", str(memory)]
        self.log = tempfile.TemporaryFile()  # noqa: SIM115
        self.process = subprocess.Popen(
            command, env=os.environ | keys, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.log
        )
        self._answer()

    def run(self) -> dict[str, float]:
        """Run the backup in the child process, and return its duration, peak memory and CPU time."""
        assert self.process.stdin is not None
        self.process.stdin.write(b"go\n")
        self.process.stdin.close()
        figures: dict[str, float] = self._answer()
        self.process.wait()
        return figures

    def _answer(self) -> Any:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        if not line:
            self.log.seek(0)
            raise click.ClickException(f"our backup failed: {self.log.read().decode()[-2000:]}")
        return json.loads(line)


def child(address: str, parallel: int, memory: int) -> None:
    """Entry point of the child process. Report readiness, wait for a line on stdin, back up and print the figures."""
    topology = alone(address)
    selection = Selection((SCHEMA,), exclude_users=("*",))
    bucket = Bucket.from_environment(connections=parallel + 4)
    bucket.keys("nothing/")
    print(json.dumps("ready"), flush=True)
    sys.stdin.readline()
    before = time.process_time()
    started = time.monotonic()
    backup, _ = back_up(BackupJob(topology, ROOT, bucket, "tiphys", selection, parallel=parallel, memory=memory))
    seconds = time.monotonic() - started
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
    figures = {"seconds": seconds, "peak_mib": peak, "cpu": time.process_time() - before, "rows": backup.rows}
    print(json.dumps(figures), flush=True)


def processors(without: int) -> float:
    """Return the CPU seconds used so far by this process, its servers and its finished clients.

    `without` is the PID of the backup process, which is excluded here. The backup process reports its own CPU time, so
    that it can leave out the time spent on imports.
    """
    listed = [path.read_text().split() for path in Path("/proc/self/task").glob("*/children")]
    alive = {int(pid) for pids in listed for pid in pids} - {without}
    ticks = 0
    for pid in alive:
        after_name = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
        ticks += int(after_name[11]) + int(after_name[12])
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    if without:
        return ticks / os.sysconf("SC_CLK_TCK")
    return ticks / os.sysconf("SC_CLK_TCK") + ended.ru_utime + ended.ru_stime + time.process_time()


def multiply(connection: Any, times: int) -> None:
    """Copy the employees and their related rows until the data set is `times` times its original size."""
    width = query(connection, f"SELECT MAX(emp_no) FROM {SCHEMA}.employees")[0][0]
    query(connection, "SET SESSION foreign_key_checks = 0, unique_checks = 0")
    for table in ("employees", "dept_emp", "titles", "salaries"):
        names = [row[0] for row in query(connection, f"SHOW COLUMNS FROM {SCHEMA}.{table}")]
        for number in range(1, times):
            rest = ", ".join(names[1:])
            query(
                connection,
                f"INSERT INTO {SCHEMA}.{table} SELECT emp_no + {number * width}, {rest} FROM {SCHEMA}.{table}"
                f" WHERE emp_no <= {width}",
            )
    query(connection, f"ANALYZE TABLE {', '.join(f'{SCHEMA}.{table}' for table in TABLES)}")


def summary(values: list[float]) -> dict[str, float]:
    return {"best": round(min(values), 2), "median": round(statistics.median(values), 2)}


@click.command()
@click.option("--rows", default=3_700_000, show_default=True, help="Number of sample data rows.")
@click.option("--rounds", default=3, show_default=True)
@click.option("--parallel", default=4, show_default=True, help="Number of connections for our backup.")
@click.option("--memory", default=256, show_default=True, help="Memory limit for our backup, in MiB.")
@click.option("--linear", default="", help="Comma-separated row counts. Measures only our backup, at each count.")
@click.option("--tables", default=0, help="Back up this many small tables instead of a few large ones.")
@click.option("--child", "as_child", is_flag=True, hidden=True)
@click.option("--address", default="", hidden=True)
def main(
    rows: int, rounds: int, parallel: int, memory: int, linear: str, tables: int, as_child: bool, address: str
) -> None:
    """Run the backup benchmark and print one JSON line."""
    if as_child:
        child(address, parallel, memory)
        return
    mysql_packages.ensure()
    figures: dict[str, Any] = {"bench": "backup", "rounds": rounds, "parallel": parallel, "memory_mib": memory}
    with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name:
        folder = Path(name)
        with lone_server(folder, ADDRESS) as server, s3_server(folder) as bucket:
            with server.connect() as connection:
                query(connection, "SET GLOBAL innodb_buffer_pool_size = 536870912")
            if tables:
                make_tables(tables)
                print(json.dumps(figures | compare_tables(bucket, tables, rounds, parallel, memory)))
                return
            sizes = [int(size) for size in linear.split(",") if size] or [rows]
            measured = []
            for size in sizes:
                say(f"loading {size} rows")
                times = max(1, round(size / FILLED))
                with Path(os.devnull).open("w") as devnull, redirect_stderr(devnull):
                    fill(alone(ADDRESS), ROOT, SCHEMA, DataSet(size // times, 1), parallel=2, replace=True)
                with session(ADDRESS, 3306, ROOT, read_timeout=3600) as connection:
                    multiply(connection, times)
                    size = count_rows(connection, SCHEMA)
                if linear:
                    measured.append(alone_at(bucket, size, rounds, parallel, memory))
            if linear:
                figures["linear"] = measured
                figures["seconds_per_row_last_to_first"] = round(
                    measured[-1]["best"] / measured[-1]["rows"] / (measured[0]["best"] / measured[0]["rows"]), 2
                )
            else:
                figures |= compare(bucket, size, rounds, parallel, memory)
    figures["load_average"] = [round(load, 1) for load in os.getloadavg()]
    figures["cores"] = os.cpu_count()
    print(json.dumps(figures))


def alone_at(bucket: Bucket, size: int, rounds: int, parallel: int, memory: int) -> dict[str, Any]:
    runs = [Ours(bucket.client.meta.endpoint_url, parallel, memory).run() for _ in range(rounds)]
    seconds = summary([run["seconds"] for run in runs])
    return {"rows": size, **seconds, "peak_mib": round(max(run["peak_mib"] for run in runs))}


def compare(bucket: Bucket, rows: int, rounds: int, parallel: int, memory: int) -> dict[str, Any]:
    """Measure a plain read of the rows, mysqldump and our backup in turn."""
    with session(ADDRESS, 3306, ROOT) as connection:
        # Employees have similar row counts, so splitting at the middle `emp_no` roughly halves each table.
        middle = query(connection, f"SELECT (MIN(emp_no) + MAX(emp_no)) DIV 2 FROM {SCHEMA}.employees")[0][0]
    times: dict[str, list[float]] = {"floor": [], "mysqldump": [], "ours": []} | ({"mysqlsh": []} if SHELL else {})
    cpu_seconds: dict[str, list[float]] = {name: [] for name in times}
    peaks = []
    # Warm the buffer pool, so that no tool has an advantage.
    floor(middle)
    for number in range(rounds):
        for name in times:
            ours = Ours(bucket.client.meta.endpoint_url, parallel, memory) if name == "ours" else None
            cpu_before = processors(ours.process.pid if ours else 0)
            started = time.monotonic()
            if name == "floor":
                floor(middle)
            elif name == "mysqldump":
                mysqldump(bucket.client)
            elif name == "mysqlsh":
                with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as folder:
                    TOOLS[name].dump(ADDRESS, ROOT, Path(folder))
            seconds = time.monotonic() - started
            if ours:
                run = ours.run()
                seconds = run["seconds"]
                peaks.append(run["peak_mib"])
                if run["rows"] < rows:
                    raise click.ClickException(f"the backup has {run['rows']} rows, expected at least {rows}")
            cpu_seconds[name].append(
                processors(ours.process.pid if ours else 0) - cpu_before + (run["cpu"] if ours else 0)
            )
            times[name].append(seconds)
            say(f"round {number + 1}: {name} {seconds:.2f} s")
    best = {name: min(values) for name, values in times.items()}
    medians = {name: statistics.median(values) for name, values in times.items()}
    return {
        "rows": rows,
        **{name: summary(values) for name, values in times.items()},
        "faster_than_mysqldump": {
            "best": round(best["mysqldump"] / best["ours"], 2),
            "median": round(medians["mysqldump"] / medians["ours"], 2),
        },
        "faster_than_mysqlsh": round(medians["mysqlsh"] / medians["ours"], 2) if SHELL else None,
        "times_the_floor": {
            "best": round(best["ours"] / best["floor"], 2),
            "median": round(medians["ours"] / medians["floor"], 2),
        },
        # Total CPU time of MySQL, the S3 server and the clients. Unlike wall time, it varies little with load.
        "cpu_seconds": {name: round(min(values), 2) for name, values in cpu_seconds.items()},
        "cpu_times_the_floor": round(min(cpu_seconds["ours"]) / min(cpu_seconds["floor"]), 2),
        "cpu_of_mysqldump_to_ours": round(min(cpu_seconds["mysqldump"]) / min(cpu_seconds["ours"]), 2),
        "peak_mib": round(max(peaks)),
    }


def make_tables(tables: int) -> None:
    """Create many small tables. They share one tablespace, because the benchmark measures only the per-table cost."""
    say(f"creating {tables} tables")
    with session(ADDRESS, 3306, ROOT, read_timeout=3600) as connection:
        query(connection, "SET GLOBAL innodb_file_per_table = OFF")
        query(connection, f"CREATE SCHEMA {SCHEMA}")
        for number in range(tables):
            table = f"{SCHEMA}.t{number}"
            query(connection, f"CREATE TABLE {table} (id INT PRIMARY KEY, name VARCHAR(50), KEY (name))")
            query(connection, f"INSERT INTO {table} VALUES (1, 'a'), (2, 'b'), (3, 'c')")


def compare_tables(bucket: Bucket, tables: int, rounds: int, parallel: int, memory: int) -> dict[str, Any]:
    """Run mysqldump and a Tiphys backup alternately, and measure the CPU time of each, including the servers'."""
    cpu_seconds: dict[str, list[float]] = {"mysqldump": [], "ours": []}
    peaks = []
    for number in range(rounds):
        cpu_before = processors(0)
        mysqldump(bucket.client)
        cpu_seconds["mysqldump"].append(processors(0) - cpu_before)
        ours = Ours(bucket.client.meta.endpoint_url, parallel, memory)
        cpu_before = processors(ours.process.pid)
        run = ours.run()
        cpu_seconds["ours"].append(processors(ours.process.pid) - cpu_before + run["cpu"])
        peaks.append(run["peak_mib"])
        say(f"round {number + 1}: " + ", ".join(f"{name} {values[-1]:.2f} s" for name, values in cpu_seconds.items()))
    best = {name: round(min(values), 2) for name, values in cpu_seconds.items()}
    ratio = round(best["ours"] / best["mysqldump"], 2)
    return {"tables": tables, "cpu_seconds": best, "cpu_times_mysqldump": ratio, "peak_mib": round(max(peaks))}


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


if __name__ == "__main__":
    main()
