"""Combines small archived binlog files into bundles, in a background thread of the archiver.

Only the cluster's newest binlog history is bundled.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import islice

from steps.backups.binlogs.archive.bundles import BUNDLE_PIECES, BUNDLES, bundle_starts, is_bundle_key, write_bundle
from steps.backups.binlogs.archive.layout import Archive, archives_of, piece_number
from steps.clients.s3.bucket import Bucket
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.threads import in_background

ROUND_SECONDS = 300.0
"""With the default lag, the pieces of one bundle take at least 400 seconds, unless they are too large to be bundled."""
BUNDLES_PER_ROUND = 50
"""Maximum number of bundles to write per round. This limits CPU use while a large backlog is bundled."""


class Bundler:
    """Writes the missing bundles (combined copies of small archive files) of a binlog history.

    The newest bundles are written first, because most recoveries need them.
    """

    def __init__(self, archive: Archive) -> None:
        self.archive = archive
        keys = archive.bucket.keys(f"{archive.prefix}{BUNDLES}/")
        self._written = {piece_number(key) for key in keys if is_bundle_key(key)}

    def write_missing(self, limit: int | None = None) -> int:
        """Write up to `limit` missing bundles, and return the number written.

        A bundle is written only after all of its binlog pieces have been archived.
        """
        extent = self.archive.extent()
        starts = bundle_starts(range(extent.first.number, extent.last.number + 1))
        complete = (start for start in reversed(starts) if start + BUNDLE_PIECES - 1 <= extent.last.number)
        missing = list(islice((start for start in complete if start not in self._written), limit))
        for start in missing:
            write_bundle(self.archive, start, extent.first.number)
            self._written.add(start)
        return len(missing)


@contextmanager
def bundling(bucket: Bucket, namespace: str, cluster: str) -> Iterator[None]:
    """Write bundles of binlog pieces in the background during the `with` block. Errors are logged and retried."""

    def run(ended: threading.Event) -> None:
        bundler, problem = None, ""
        while not ended.wait(ROUND_SECONDS):
            try:
                for archive in archives_of(bucket, namespace, cluster)[:1]:
                    if bundler is None or bundler.archive.prefix != archive.prefix:
                        bundler = Bundler(archive)
                    for _ in range(BUNDLES_PER_ROUND):
                        if ended.is_set() or not bundler.write_missing(1):
                            break
                problem = ""
            except StepError as error:
                if problem != (problem := str(error)):
                    log("bundle-not-written", reason=problem)

    # Wait only briefly for the thread. A bundle is written in one request, so exiting cannot leave it partial.
    with in_background(run, wait_seconds=5):
        yield
