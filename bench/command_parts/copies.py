"""A backup, a restore and imports of one shape, beside mysqldump and mysql with a local file on the same cluster."""

import subprocess
from collections.abc import Callable, Collection
from functools import partial
from pathlib import Path

from backup_parts.other_tools import client

from command_parts.shapes import Shape
from command_parts.stopwatch import Stopwatch

CLUSTER = "copies"
JOBS = ("plain", "import", "single-rows")
"""The optional jobs. An encrypted backup and its restore are always timed."""


class Copies:
    """A cluster of one server with a shape's data. Every load must give the same checksums."""

    def __init__(self, watch: Stopwatch, shape: Shape) -> None:
        self._watch, self._shape = watch, shape
        watch.platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0)
        self._server = watch.primary(CLUSTER)
        watch.sql(CLUSTER, *shape.statements)
        self._checksums = self._read_checksums()

    def measure(self, jobs: Collection[str]) -> None:
        """Both kinds of backup and restore, and the import, share the other tools' times."""
        watch, file = self._watch, self._dump("extended.sql")
        can_import = not self._shape.accounts
        for _ in watch.rounds:
            watch.time("encrypted backup", "mysqldump", self._dump_compressed)
            self._load(partial(watch.time, "encrypted restore", "mysql", partial(self._mysql, file)))
            if "plain" in jobs:
                self._back_up_and_restore("plain")
            if "import" in jobs and can_import:
                self._import("import", file)
            if "single-rows" in jobs and can_import:
                single_rows = self._dump("single.sql", "--skip-extended-insert", "--no-autocommit")
                self._load(partial(watch.time, "import of single rows", "mysql", partial(self._mysql, single_rows)))
                self._import("import of single rows", single_rows)
        watch.share("mysqldump", "encrypted backup", ["plain backup"])
        watch.share("mysql", "encrypted restore", ["plain restore", "import"])
        watch.encrypt_backups()
        for _ in watch.rounds:
            self._back_up_and_restore("encrypted")

    def _back_up_and_restore(self, kind: str) -> None:
        backup = self._watch.submit("backup", f"{kind} backup", cluster=CLUSTER).outputs["backup"]
        self._load(partial(self._watch.submit, "restore", f"{kind} restore", cluster=CLUSTER, backup=backup))

    def _import(self, job: str, file: Path) -> None:
        self._load(partial(self._watch.tiphys, "import", str(file), "-c", CLUSTER, "--wait", job=job))

    def _load(self, load: Callable[[], object]) -> None:
        drops = [f"DROP SCHEMA {schema}" for schema in self._shape.schemas]
        self._watch.sql(CLUSTER, *drops, *(f"DROP USER {account}" for account in self._shape.accounts))
        load()
        assert self._read_checksums() == self._checksums, f"{load} has changed the data"

    def _mysqldump(self, output: object, *options: str) -> None:
        accounts = [f"--include-user='{account}'@'%'" for account in self._shape.accounts]
        words = (
            "--single-transaction",
            "--set-gtid-purged=OFF",
            *options,
            *(["--users", *accounts] if accounts else []),
        )
        client(
            "mysqldump", self._server.host, self._server.credentials, *words, "-B", *self._shape.schemas, stdout=output
        )

    def _dump(self, name: str, *options: str) -> Path:
        with (self._watch.folder / name).open("wb") as file:
            self._mysqldump(file, *options)
        return self._watch.folder / name

    def _dump_compressed(self) -> None:
        with subprocess.Popen(["zstd", "-q1f", "-o", self._watch.folder / "dump.zst"], stdin=subprocess.PIPE) as zstd:
            self._mysqldump(zstd.stdin)

    def _mysql(self, path: Path) -> None:
        with path.open("rb") as file:
            client("mysql", self._server.host, self._server.credentials, stdin=file)

    def _read_checksums(self) -> object:
        sql = "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE'"
        tables = sorted(".".join(row) for row in self._watch.sql(CLUSTER, sql) if row[0] in self._shape.schemas)
        return self._watch.sql(CLUSTER, f"CHECKSUM TABLE {', '.join(tables)}")
