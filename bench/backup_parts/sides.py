"""The sides of the dump benchmark. Each dump ends in the bucket, and each load starts there."""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from backup_parts import rclone
from backup_parts.other_tools import SCHEMA, Tool, client
from backup_parts.servers import s3_environment
from backup_parts.shapes import table_names
from backup_parts.turns import Figures
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.clients.s3.bucket import Bucket
from tests.help.mysql.group import ROOT


@dataclass
class Tiphys:
    address: str
    bucket: Bucket
    environment: Mapping[str, str] = field(default_factory=dict)
    checkout: Path = Path(__file__).parents[2]
    backup: str = ""

    def dump(self) -> Figures:
        return self._run() | stored(self.bucket, f"backups/{self.backup}/")

    def load(self) -> Figures:
        return self._run(self.backup)

    def _run(self, *arguments: str) -> Figures:
        command = [sys.executable, Path(__file__).with_name("own_run.py"), self.address, SCHEMA, *arguments]
        s3 = s3_environment(self.bucket.client.meta.endpoint_url)
        environment = {**os.environ, **s3, **self.environment, "PYTHONPATH": str(self.checkout)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr[-2000:]
        figures = json.loads(done.stdout)
        self.backup = figures.pop("name")
        return figures


@dataclass
class FolderTool:
    """A tool that writes a folder. rclone transfers its files, and `local_seconds` is the time without that."""

    address: str
    bucket: Bucket
    name: str
    tool: Tool

    def dump(self) -> Figures:
        with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as folder:
            local = timed(lambda: self.tool.dump(self.address, ROOT, Path(folder)))
            transfer = self._transfer(folder, f"a:{self.bucket.name}/{self.name}")
        return {"seconds": local + transfer, "local_seconds": local, **stored(self.bucket, f"{self.name}/")}

    def load(self) -> Figures:
        with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as folder:
            transfer = self._transfer(f"a:{self.bucket.name}/{self.name}", folder)
            local = timed(lambda: self.tool.load(self.address, ROOT, Path(folder)))
        return {"seconds": local + transfer, "local_seconds": local}

    def _transfer(self, source: str, target: str) -> float:
        rclone.program()
        return timed(lambda: rclone.copy(source, target, s3_environment(self.bucket.client.meta.endpoint_url)))


def stored(bucket: Bucket, prefix: str) -> Figures:
    return {"stored_mb": sum(bucket.keys(prefix).values()) / 1e6}


def mysqldump(address: str, bucket: Bucket) -> Figures:
    """Pipe mysqldump through zstd into the bucket."""
    started = time.monotonic()
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(["zstd", "-1", "-q"], **pipes) as zstd, ThreadPoolExecutor(1) as pool:
        upload = pool.submit(bucket.client.upload_fileobj, zstd.stdout, bucket.name, "mysqldump.sql.zst")
        with zstd.stdin:
            client(
                "mysqldump", address, ROOT, "--single-transaction", "--set-gtid-purged=OFF", SCHEMA, stdout=zstd.stdin
            )
        upload.result()
    assert zstd.returncode == 0
    return {"seconds": time.monotonic() - started, **stored(bucket, "mysqldump.sql.zst")}


def plain_read(address: str) -> Callable[[], Figures]:
    """Return a function in which two `mysql` clients each read half of every table, and discard it."""
    lower, upper = [], []
    with session(address, SERVER_PORT, ROOT, read_timeout=3600) as connection:
        for table in table_names(connection):
            key = query(connection, f"SHOW KEYS FROM {table} WHERE key_name = 'PRIMARY'")[0][4]
            [(rows,)] = query(connection, f"SELECT COUNT(*) FROM {table}")
            [(middle,)] = query(connection, f"SELECT {key} FROM {table} ORDER BY {key} LIMIT {rows // 2}, 1")
            literal = repr(middle) if isinstance(middle, int | str) else f"x'{middle.hex()}'"
            lower.append(f"SELECT * FROM {table} WHERE {key} < {literal}")
            upper.append(f"SELECT * FROM {table} WHERE {key} >= {literal}")

    def read(statements: list[str]) -> None:
        script = ";\n".join(statements).encode()
        client("mysql", address, ROOT, "--quick", "--raw", "-NB", input=script, stdout=subprocess.DEVNULL)

    def read_both() -> Figures:
        with ThreadPoolExecutor(2) as pool:
            return {"seconds": timed(lambda: list(pool.map(read, [lower, upper])))}

    return read_both


def timed(work: Callable[[], object]) -> float:
    started = time.monotonic()
    work()
    return time.monotonic() - started
