"""Replays the ten-row transactions of `write_load` from an archive into a new server outside a group."""

import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from binlog_parts.write_load import SCHEMA
from steps.backups.binlogs.replay.channel import replay
from steps.backups.recovery.run import SETTINGS
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.server import lone_server, test_address
from tests.help.mysql.group import ROOT, Server

CHECKSUM = "CHECKSUM TABLE bench.orders"


def from_archive(cluster: Archived, target: Server) -> None:
    sql(target, f"SET GLOBAL replica_parallel_workers = {SETTINGS['replica_parallel_workers']}")
    replay(target.address, ROOT, cluster.plan(), None)


def timed(side: Callable[[Archived, Server], None], cluster: Archived, backed_up: str) -> float:
    """Replay the transactions into a new server, check its rows against the source, and return the seconds."""
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        lone_server(Path(name), test_address(84, 2)) as target,
    ):
        sql(target, *SCHEMA, f"SET GLOBAL gtid_purged = '+{backed_up}'")
        started = time.monotonic()
        side(cluster, target)
        seconds = time.monotonic() - started
        assert sql(target, CHECKSUM) == sql(cluster.primary, CHECKSUM)
        return round(seconds, 2)
