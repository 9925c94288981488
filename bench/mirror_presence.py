"""Measures a mirror's search for lost objects in a large archive.

Usage: ``python bench/mirror_presence.py [--pieces 100000]``. Prints one JSON line. It starts its own S3 server, and
writes the pieces into that server's folder.
"""

import json
import os
import resource
import sys
import tempfile
import threading
import time
from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, bundle_key
from steps.backups.binlogs.archive.documents import encode
from steps.backups.mirror.status import MirrorStatus
from steps.clients.s3.bucket import Bucket
from steps.core.threads import start_daemon
from steps.runbooks.mirror_backups import following
from steps.runbooks.mirror_backups.buckets import Sides
from steps.runbooks.mirror_backups.mirror import Mirror, Policy
from tests.help.s3.faults import Server, bucket_of, faulty_s3
from tests.help.s3.pieces import GeneratedArchive

COPY = "copy"
CONTENT = b"x" * 4000
SINCE_BACKUP = 500
"""The number of pieces after the newest backup."""


class Traffic:
    """Counts a client's requests, and the bytes of its responses."""

    def __init__(self, bucket: Bucket) -> None:
        self.counts: Counter[str] = Counter()
        self._lock = threading.Lock()
        bucket.client.meta.events.register("after-call.s3", self._count)

    def _count(self, http_response: Any, parsed: dict[str, Any], model: Any, **_: object) -> None:
        size = parsed.get("ContentLength", 0) if model.has_streaming_output else len(http_response.content)
        with self._lock:
            self.counts.update({model.name: 1, "bytes": size})


def fill(server: Server, made: GeneratedArchive, pieces: int) -> None:
    """Store pieces on both sides."""

    def store(key: str, content: bytes) -> None:
        original, copy = (server.objects / bucket / key for bucket in (server.bucket, COPY))
        for path in (original, copy):
            path.parent.mkdir(parents=True, exist_ok=True)
        original.write_bytes(content)
        os.setxattr(original, "user.etag", b'"same"')
        copy.hardlink_to(original)

    for number in range(made.last.number + 1, pieces):
        made.last = replace(
            made.last,
            number=number,
            known=made.gtids(0, number),
            gtids=made.gtids(number),
            newest=made.last.newest + made.interval,
            file=made.archive.new_file_key(number),
            size=len(CONTENT),
        )
        store(made.last.file, CONTENT)
        store(made.archive.manifest_key(number), encode(made.last.document()))
        if (number + 1) % BUNDLE_PIECES == 0:
            store(bundle_key(made.archive, number + 1 - BUNDLE_PIECES), CONTENT)
    made.add().back_up(pieces - SINCE_BACKUP, files={"rows.zst": CONTENT})


def open_mirror(sides: Sides) -> Mirror:
    return Mirror(sides, Policy(), MirrorStatus(name=f"to-{COPY}", written=datetime.now(UTC)))


def full_check(mirror: Mirror, made: GeneratedArchive, traffic: Traffic) -> dict[str, object]:
    """Archive a piece now and then during the first check. The counts include the copying of those pieces."""
    copy = made.bucket.root(COPY)
    traffic.counts.clear()
    began = time.monotonic()
    check = start_daemon(mirror.copy_backups)
    lags = []
    while not check.done():
        key = made.archive.manifest_key(made.add().last.number)
        archived = time.monotonic()
        time.sleep(following.BINLOG_SECONDS)  # The piece has just missed a pass.
        mirror.copy_binlogs()
        assert copy.keys(key)
        lags.append(time.monotonic() - archived)
    check.result()
    assert mirror.status().checked and not mirror.status().losses
    return {
        "seconds": round(time.monotonic() - began, 1),
        "new_pieces": len(lags),
        "max_lag": round(max(lags), 1),
        "peak_mib": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024,
        **traffic.counts,
    }


@click.command()
@click.option("--pieces", default=100_000, type=click.IntRange(2 * SINCE_BACKUP))
def main(pieces: int) -> None:
    with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name, faulty_s3(Path(name), "127.0.0.1") as (server, _):
        made = GeneratedArchive(bucket_of(server.environment()), cluster="shop").add()
        made.back_up(1, files={"rows.zst": CONTENT})
        source = bucket_of(server.environment(), 64)
        source.client.create_bucket(Bucket=COPY)
        sides = Sides(source, source.root(COPY), "tiphys", "shop")
        open_mirror(sides).copy_binlogs()
        fill(server, made, pieces)
        mirror, traffic = open_mirror(sides), Traffic(source)
        print(
            json.dumps({"bench": "mirror-presence", "pieces": pieces, **full_check(mirror, made, traffic)}), flush=True
        )


if __name__ == "__main__":
    main()
