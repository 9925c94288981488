"""Measures how S3 latency affects a recovery from many small binlog archive files ("pieces") and a resumed replay.

The archiver stores each ten-row transaction as a piece. Like a `restore` run, the recovery then plans, reads all pieces
twice, and replays them into a new server, whose rows must equal the source's. The recovery is timed with and without
a delay for each request, before and after the pieces are bundled.

Usage: ``python bench/binlog_pieces.py [--pieces 21600] [--delay-ms 30]``. Prints one JSON line. It starts its own
servers.
"""

import json
import sys
import tempfile
import time
from itertools import islice
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from binlog_parts.plain_replay import from_archive, timed
from binlog_parts.slow_s3 import delayed
from binlog_parts.write_load import SCHEMA, write

from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.replay.feed import ArchiveFeed
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.parallel import WINDOW
from steps.runbooks.archive_binlogs import archiver
from steps.runbooks.archive_binlogs.bundler import Bundler
from tests.help.backups.binlogs import Archived
from tests.help.backups.server import test_address
from tests.help.mysql.group import ROOT, Server, mysql_group
from tests.help.s3.faults import Server as S3Server
from tests.help.s3.faults import bucket_of
from tests.help.waiting import eventually


def recover(cluster: Archived, target: Server) -> None:
    plan = cluster.plan()
    for _ in ("find-backup", "restore"):
        pieces = open_pieces(plan.archive, plan.numbers, plan.gtids, None)
        assert sum(1 for _, reader in pieces for _ in reader.transactions()) == len(plan.gtids)
    from_archive(cluster, target)


def measure(cluster: Archived, backed_up: str, delay: float) -> dict[str, float]:
    """Time the recovery with and without S3 latency, and the time to resume a replay that is 98% complete."""
    plain = timed(recover, cluster, backed_up)
    plan = cluster.plan()
    applied = gtids_of(plan.backup) | GtidSet.of(islice(plan.gtids, len(plan.gtids) * 98 // 100))
    with delayed(cluster.bucket, delay) as requests:
        slow = timed(recover, cluster, backed_up)
        count, started = len(requests), time.monotonic()
        assert next(ArchiveFeed(plan, None, ROOT.user, script=None)(applied))
        resumed = time.monotonic() - started
    return {
        "seconds": plain,
        "seconds_delayed": slow,
        "seconds_added": round(slow - plain, 2),
        "requests": count,
        "resumed_first_event_seconds": round(resumed, 2),
    }


@click.command()
@click.option(
    "--pieces", default=21_600, type=click.IntRange(1), help="Number of archive files (default: one day's worth)."
)
@click.option("--delay-ms", default=30, type=click.IntRange(0), help="Delay of each S3 request.")
@click.option("--unbundled/--no-unbundled", default=True, help="Also measure before the archive files are bundled.")
def main(pieces: int, delay_ms: int, unbundled: bool) -> None:
    """Time a recovery from many small binlog archive files and print one JSON line."""
    archiver.PIECE_BYTES = 1
    results = {}
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        mysql_group(Path(name), [test_address(84, 1)]) as servers,
    ):
        s3 = S3Server(Path(name, "s3"), test_address(84, 9))
        try:
            bucket = bucket_of(s3.environment(), WINDOW)
            bucket.client.create_bucket(Bucket=bucket.name)
            cluster = Archived(servers, bucket)
            cluster.commit(*SCHEMA)
            cluster.back_up()
            backed_up = str(cluster.executed())
            write(cluster.primary, pieces)
            with cluster.archiving(max_lag=10) as running:
                eventually(lambda: running.transactions >= pieces, seconds=60 + pieces)
            if unbundled:
                results["unbundled"] = measure(cluster, backed_up, delay_ms / 1000)
            Bundler(cluster.archive).write_missing()
            results["bundled"] = measure(cluster, backed_up, delay_ms / 1000)
        finally:
            s3.stop()
    print(json.dumps({"bench": "binlog-pieces", "pieces": pieces, "delay_ms": delay_ms, **results}))


if __name__ == "__main__":
    main()
