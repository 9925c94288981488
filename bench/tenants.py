"""Times a backup, a restore and imports of many small tables through the command line, beside mysqldump and mysql.

Each tenant has a schema of 12 tables. Both sides use the same cluster of one server, and the other tools a local file.
Our times include the start of the tool and of the step. Every load must give the source's checksums.

Usage: ``python bench/tenants.py [--tenants 30,300] [--rounds 3]``. It starts its own local platform, and prints one
JSON line for each number of tenants.
"""

import json
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from statistics import median

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.other_tools import client
from backup_parts.tenants import TABLES, schema_names, tenant_statements

from steps.backups.catalog.origin import cluster_of
from steps.backups.restoring.primary import find_primary
from steps.clients.mysql.connection import query
from steps.cluster.model.handle import ClusterHandle
from tests.help.backups.keys import new_key
from tests.help.scenarios.platform_run import Platform, start, stop

CLUSTER = "tenants"
PATIENCE = 3600


class Comparison:
    """The data of one size, and the seconds that each side has needed for each job."""

    def __init__(self, platform: Platform, folder: Path, tenants: int) -> None:
        self._platform, self._folder = platform, folder
        self._schemas = schema_names(tenants)
        self._server = find_primary(ClusterHandle(platform.kube, CLUSTER))
        self._seconds: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
        self._run(*(sql for schema in self._schemas for sql in tenant_statements(schema)))
        self._checksums = self._read_checksums()
        self._dump(folder / "extended.sql")
        self._dump(folder / "single.sql", "--skip-extended-insert")

    def measure(self, kind: str, *, with_imports: bool) -> None:
        """Time one round. `kind` names the backups, which are encrypted if the installation has a key."""
        self._time(f"{kind} backup", "other", self._dump_compressed)
        output = self._time(f"{kind} backup", "tiphys", lambda: self._submit("backup"))
        backup = next(word for word in output.split() if cluster_of(word) == CLUSTER)
        self._load(f"{kind} restore", "extended.sql", lambda: self._submit("restore", "-p", f"backup={backup}"))
        for name in ("extended", "single") if with_imports else ():
            command = ("import", str(self._folder / f"{name}.sql"), "-c", CLUSTER, "--wait")
            self._load(f"import of {name} INSERTs", f"{name}.sql", lambda command=command: self._tiphys(*command))

    def results(self) -> dict[str, dict[str, float]]:
        medians = {job: {side: median(each) for side, each in sides.items()} for job, sides in self._seconds.items()}
        return {job: sides | {"ratio": round(sides["tiphys"] / sides["other"], 2)} for job, sides in medians.items()}

    def _drop(self) -> None:
        self._run(*(f"DROP SCHEMA {schema}" for schema in self._schemas))

    def _load(self, job: str, file: str, ours: Callable[[], str]) -> None:
        for side, load in (("other", lambda: self._mysql(self._folder / file)), ("tiphys", ours)):
            self._drop()
            self._time(job, side, load)
            assert self._read_checksums() == self._checksums, f"{job} by {side} has changed the data"

    def _time[Result](self, job: str, side: str, work: Callable[[], Result]) -> Result:
        started = time.monotonic()
        result = work()
        self._seconds[job][side].append(round(time.monotonic() - started, 2))
        return result

    def _submit(self, runbook: str, *options: str) -> str:
        return self._tiphys("submit", runbook, "-c", CLUSTER, *options, "--wait")

    def _tiphys(self, *arguments: str) -> str:
        done = self._platform.tiphys(*arguments, timeout=PATIENCE)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def _mysqldump(self, output: object, *options: str) -> None:
        words = ("--single-transaction", "--set-gtid-purged=OFF", *options, "-B", *self._schemas)
        client("mysqldump", self._server.host, self._server.credentials, *words, stdout=output)

    def _dump(self, path: Path, *options: str) -> None:
        with path.open("wb") as file:
            self._mysqldump(file, *options)

    def _dump_compressed(self) -> None:
        with subprocess.Popen(["zstd", "-q1f", "-o", self._folder / "dump.zst"], stdin=subprocess.PIPE) as zstd:
            self._mysqldump(zstd.stdin)

    def _mysql(self, path: Path) -> None:
        with path.open("rb") as file:
            client("mysql", self._server.host, self._server.credentials, stdin=file)

    def _read_checksums(self) -> object:
        tables = ", ".join(f"{schema}.t{number}" for schema in self._schemas for number in range(TABLES))
        return self._run(f"CHECKSUM TABLE {tables}")

    def _run(self, *statements: str) -> object:
        with self._server.session() as connection:
            return [query(connection, sql) for sql in statements]


def compare(tenants: int, rounds: int) -> dict[str, dict[str, float]]:
    platform = start()
    try:
        platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0)
        with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as folder:
            comparison = Comparison(platform, Path(folder), tenants)
            for _ in range(rounds):
                comparison.measure("plain", with_imports=True)
            key = {"metadata": {"name": "tiphys-backup-key"}, "stringData": {"key": new_key()}}
            platform.kube.create("secrets", key)
            for _ in range(rounds):
                comparison.measure("encrypted", with_imports=False)
            return comparison.results()
    finally:
        stop(platform)


@click.command()
@click.option("--tenants", default="30,300", help="Comma-separated numbers of schemas.")
@click.option("--rounds", default=3, help="Number of times that each side runs.")
def main(tenants: str, rounds: int) -> None:
    """Print the median seconds of both sides, and their ratio."""
    for count in map(int, tenants.split(",")):
        print(json.dumps({"bench": "tenants", "tenants": count, **compare(count, rounds)}), flush=True)


if __name__ == "__main__":
    main()
