"""A masked restore beside a plain one, and a rehearsed change beside the real one. A unit of scale is 100,000 rows."""

import re
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from command_parts.stopwatch import Stopwatch
from steps.clients.mysql.connection import query
from steps.core.threads import in_background

SOURCE = "shop"
TABLE = """CREATE TABLE shop.customers (id INT PRIMARY KEY, mail VARCHAR(100) NOT NULL UNIQUE, name VARCHAR(60),
  notes TEXT, country CHAR(2), phone VARCHAR(20), joined DATETIME, visits INT)"""
ROWS = """INSERT INTO shop.customers WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 999)
SELECT id, CONCAT(LEFT(SHA2(id, 256), 14), '@example.org'), CONCAT('Customer ', id), REPEAT('note ', id % 20), 'de',
  CONCAT('+49', id), '2020-01-01' + INTERVAL id MINUTE, 1
FROM (SELECT {first} + a.i * 1000 + b.i AS id FROM n a, n b WHERE a.i < 100) AS ids"""
RULES = """
shop.customers: {mail: email, name: hash, notes: clear, country: keep, phone: {sql: "CONCAT('+1555', id)"}}
keep-types: [number, time]
"""
CHANGE = "ALTER TABLE shop.customers MODIFY visits {}"


def measure(watch: Stopwatch, scale: int) -> None:
    for cluster in (SOURCE, "plain", "masked"):
        watch.submit("deploy-cluster", cluster=cluster, servers=1, routers=0, backups="off")
    watch.sql(SOURCE, "CREATE SCHEMA shop", TABLE, *(ROWS.format(first=part * 100_000) for part in range(scale)))
    backup = watch.submit("backup", cluster=SOURCE).outputs["backup"]
    watch.platform.kube.create("configmaps", {"metadata": {"name": "masks"}, "data": {"rules.yaml": RULES}})
    for _ in watch.rounds:
        for cluster, side, mask in (("plain", "unmasked", ""), ("masked", "tiphys", "masks")):
            watch.sql(cluster, "DROP SCHEMA IF EXISTS shop")
            with _recording_memory(watch, side):
                watch.submit("restore", "masked restore", side, cluster=cluster, backup=backup, mask=mask)
    for _ in watch.rounds:
        limit = {"max_write_downtime_seconds": 3600}
        run = watch.submit("rehearse-migration", cluster=SOURCE, sql=CHANGE.format("BIGINT"), **limit)
        watch.record("longest wait", "tiphys", float(run.outputs["write-downtime-seconds"]))
        watch.record("longest wait", "live", _longest_live_wait(watch))
        watch.sql(SOURCE, CHANGE.format("INT"))
    watch.submit("delete-cluster", cluster=SOURCE, dry_run=False)


@contextmanager
def _recording_memory(watch: Stopwatch, side: str) -> Iterator[None]:
    """Record the peak resident size of the process of the restore step."""
    peaks = [0]

    def read_peaks(stopped: threading.Event) -> None:
        while not stopped.wait(0.25):
            for process in Path("/proc").glob("[0-9]*"):
                with suppress(OSError):
                    if b"\0restore\0--" in (process / "cmdline").read_bytes():
                        peaks.extend(map(int, re.findall(r"VmHWM:\s*(\d+)", (process / "status").read_text())))

    with in_background(read_peaks, None):
        yield
    watch.record("masked restore, MiB", side, max(peaks) / 1024)


def _longest_live_wait(watch: Stopwatch) -> float:
    waits = []

    def write(stopped: threading.Event) -> None:
        with watch.primary(SOURCE).session() as connection:
            while not stopped.wait(0.01):
                started = time.monotonic()
                query(connection, "UPDATE shop.customers SET visits = visits + 1 WHERE id = %s", [len(waits)])
                waits.append(time.monotonic() - started)

    with in_background(write, None):
        time.sleep(1)
        watch.sql(SOURCE, CHANGE.format("BIGINT"))
    return max(waits)
