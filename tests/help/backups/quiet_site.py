"""A cluster's permanent work on two buckets in memory, with a simulated clock and a count of the requests.

The mirror, the bundler and the scheduler's reads are real. The archiver is reduced to its writes.
"""

import heapq
import math
import time
from collections import Counter
from contextlib import ExitStack
from datetime import UTC, datetime

import time_machine

from steps.backups.binlogs.archive.documents import Status
from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.catalog.listing import finished_backups
from steps.backups.mirror.status import MirrorStatus, read_statuses, save_status
from steps.backups.status.binlogs import read_recent_status
from steps.clients.s3.bucket import MAX_KEYS, Bucket
from steps.clients.s3.inventory import server_time
from steps.cluster.model.resource import Cluster
from steps.core.polling import Clock, use_clock
from steps.runbooks.archive_binlogs import bundler
from steps.runbooks.archive_binlogs.archiver import FLUSH_SHARE
from steps.runbooks.mirror_backups import following
from steps.runbooks.mirror_backups.buckets import Sides
from steps.runbooks.mirror_backups.mirror import Mirror, Policy
from tests.help.s3.in_memory import MemoryClient
from tests.help.s3.pieces import GeneratedArchive

HOUR = 3600
CHECKS = "checks"
"""The name under which the mirror's searches for lost and changed objects are counted."""


class WallClock(Clock):
    def now(self):
        return time.time()


class CountingClient(MemoryClient):
    def __init__(self, count):
        super().__init__()
        self._count = count

    def put_object(self, **request):
        self._count("PUT")
        return super().put_object(**request)

    def get_object(self, **request):
        self._count("GET")
        return super().get_object(**request)

    def list_objects_v2(self, **request):
        listing = super().list_objects_v2(**request)
        for entry in listing["Contents"]:
            entry["ETag"] = str(hash(self.objects[entry["Key"]][0]))
        entries = min(len(listing["Contents"]) + len(listing["CommonPrefixes"]), request.get("MaxKeys", math.inf))
        for _ in range(max(1, math.ceil(entries / MAX_KEYS))):
            self._count("LIST")
        return listing


class QuietSite(ExitStack):
    """The cluster `shop`, which commits every `commit_seconds`. Its first copy is complete."""

    def __init__(self, backups=2, commit_seconds=math.inf, max_lag=10, **retention):
        super().__init__()
        self.clock = self.enter_context(time_machine.travel(datetime(2030, 1, 1, tzinfo=UTC), tick=False))
        self.enter_context(use_clock(WallClock()))
        self._worker, self._requests = "", []
        self.source, self.copy = (Bucket(CountingClient(self._count), name) for name in ("source", "copy"))
        self.made = GeneratedArchive(self.source, cluster="shop", days=1)
        self.names = [self.back_up() for _ in range(backups)]
        self.is_archiving = True
        self._commit_seconds, self._max_lag = commit_seconds, max_lag
        self._commit_due = time.time() + commit_seconds
        self._bundler = bundler.Bundler(self.made.archive)
        policy = Policy(retention={name.replace("_", "-"): value for name, value in retention.items()})
        last = MirrorStatus(name="to-copy", written=datetime.now(UTC))
        self.mirror = Mirror(Sides(self.source, self.copy, "tiphys", "shop"), policy, last)
        self.mirror.audit = self._as_check(self.mirror.audit)
        self.mirror.presence.run = self._as_check(self.mirror.presence.run)
        self._jobs = [
            ("archiver", self._flush, max_lag * FLUSH_SHARE),
            ("archiver", self._bundle, bundler.ROUND_SECONDS),
            *(("mirror", work, seconds) for _, work, seconds in following.Follower(self.mirror).passes()),
            ("mirror", self._report, following.STATUS_SECONDS),
            ("scheduler", self.schedule, 60),
        ]
        self._due = [(time.time(), number) for number in range(len(self._jobs))]
        self.run(10)

    def back_up(self, **fields):
        return self.made.back_up(self.made.add().last.number, files={"rows.zst": b"rows"}, **fields)

    def run(self, seconds):
        """Let time pass, and return the number of requests by worker and method."""
        self._requests = []
        end = time.time() + seconds
        while self._due[0][0] <= end:
            due, number = heapq.heappop(self._due)
            self.clock.move_to(max(due, time.time()))
            self._worker, work, interval = self._jobs[number]
            work()
            heapq.heappush(self._due, (time.time() + interval, number))
        self.clock.move_to(end)
        return Counter(self._requests)

    def settle(self):
        """Pass the audit that finds the changes of the first copy in the listings."""
        self.clock.shift(following.AUDIT_SECONDS)
        self.run(10)

    def schedule(self):
        metadata = {"name": "shop", "namespace": "tiphys", "creationTimestamp": self.made.created.isoformat()}
        read_statuses(self.source, "tiphys", "shop")
        cluster = Cluster({"metadata": metadata, "spec": {}})
        return read_recent_status(self.source, cluster, lambda: finished_backups(self.source), server_time(self.source))

    def _count(self, method):
        self._requests.append((self._worker, method))

    def _as_check(self, check):
        def counted(*arguments):
            self._worker = CHECKS
            check(*arguments)
            self._worker = "mirror"

        return counted

    def _flush(self):
        if not self.is_archiving:
            return
        now = datetime.now(UTC)
        if time.time() >= self._commit_due:
            self._commit_due += self._commit_seconds * (1 + (time.time() - self._commit_due) // self._commit_seconds)
            self.made.add(with_status=False)
        status = Status(written=now, piece=self.made.last.number, complete_until=now, max_lag_seconds=self._max_lag)
        self.made.archive.save_status(status)

    def _bundle(self):
        archives_of(self.source, "tiphys", "shop")
        while self._bundler.write_missing(1):
            pass

    def _report(self):
        save_status(self.source, "tiphys", "shop", self.mirror.status())
