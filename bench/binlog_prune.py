"""Counts the S3 requests needed to prune a six-month archive.

The simulated archive covers 180 days, with 21,600 pieces (binlog archive files) per day. Storing all of them would take
7.8 million objects, so the benchmark stores only the oldest pieces (twice as many as ``--removed``) and one piece for
each later day. Requests for pieces that were not stored are counted too. The archive is pruned twice. The first run
removes the oldest pieces, and the second has nothing to remove.

Usage: ``python bench/binlog_prune.py [--removed 5000] [--delay-ms 30]``. Prints one JSON line. It starts its own
server.
"""

import json
import sys
import tempfile
import time
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from binlog_parts.slow_s3 import delayed

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, is_bundle_key
from steps.backups.binlogs.archive.layout import is_piece_key, piece_number
from steps.backups.pruning.binlogs import prune_binlogs
from steps.runbooks.archive_binlogs.bundler import Bundler
from tests.help.backups.server import test_address, versity_bucket
from tests.help.s3.pieces import GeneratedArchive

DAY, DAYS = 21_600, 180


def measure(made: GeneratedArchive, first_kept: int, delay: float, *, dry_run: bool = False) -> dict[str, object]:
    """Prune the binlog archive once and count the S3 requests.

    The result has two separate counts for the archive files that pruning keeps: the requests for these files, and their
    appearances in S3 listings.
    """
    listed: list[str] = []

    def note(parsed: dict[str, Any], **_: object) -> None:
        listed.extend(entry["Key"] for entry in parsed.get("Contents", []))

    def kept(keys: list[str]) -> int:
        return sum(is_piece_key(key) and piece_number(key) >= first_kept for key in keys)

    events, started = made.bucket.client.meta.events, time.monotonic()
    events.register("after-call.s3.ListObjectsV2", note)
    with delayed(made.bucket, delay) as requests:
        (result,) = prune_binlogs(made.bucket, "tiphys", made.cluster, created=made.created, dry_run=dry_run)
    events.unregister("after-call.s3.ListObjectsV2", note)
    return {
        "seconds": round(time.monotonic() - started, 2),
        "objects": result.objects,
        "requests": Counter(method for method, _ in requests),
        "requests_for_bundles": sum(is_bundle_key(url) for _, url in requests),
        "requests_for_kept_pieces": kept([url for _, url in requests]),
        "kept_keys_listed": kept(listed),
    }


@click.command()
@click.option("--removed", default=5000, type=click.IntRange(1, 30 * DAY), help="Number of archive files to remove.")
@click.option("--delay-ms", default=30, type=click.IntRange(0), help="Delay of each S3 request.")
def main(removed: int, delay_ms: int) -> None:
    """Measure a dry run of pruning, then bundle the binlog archive files and measure two real runs."""
    delay = delay_ms / 1000
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        versity_bucket(Path(name), test_address(84, 9)) as bucket,
    ):
        generated = GeneratedArchive(bucket).add(2 * (removed + BUNDLE_PIECES))
        generated.back_up(removed)
        results = {"unbundled_dry_run": measure(generated, removed, delay, dry_run=True)}
        Bundler(generated.archive).write_missing()
        for number in range((generated.last.number // DAY + 1) * DAY, DAYS * DAY + 1, DAY):
            newest = generated.created + number * generated.interval
            generated.last = replace(generated.last, number=number, known=generated.gtids(0, number), newest=newest)
            generated.add()
        results |= {run: measure(generated, removed, delay) for run in ("first_run", "second_run")}
        assert generated.archive.extent().first.number == removed
    print(json.dumps({"bench": "binlog-prune", "removed": removed, "delay_ms": delay_ms, **results}))


if __name__ == "__main__":
    main()
