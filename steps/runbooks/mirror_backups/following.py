"""Keeps a mirror up to date until its step is stopped."""

import threading
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, wait
from functools import partial

from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.mirror.status import MirrorStatus
from steps.clients.s3.folders import FOLDER
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import now
from steps.core.threads import start_daemon
from steps.runbooks.mirror_backups.mirror import Mirror

BINLOG_SECONDS = 3.0
BACKUP_SECONDS = 20.0
AUDIT_SECONDS = 900.0
STATUS_SECONDS = 15.0
WATCH_SECONDS = 20.0
PRESENCE_SECONDS = 480.0
CATALOG_SECONDS = 86400.0
"""Interval of pruning if nothing changes. The retention rules count in days."""


class Follower:
    """Runs the passes in three threads. An outage is retried, and any other error is raised."""

    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self._ended = threading.Event()
        self._errors = {"binlogs": "", "backups": "", "lost objects": ""}
        self._listed: set[str] = set()
        self._listings: list[object] = []
        self._audit_due = 0.0
        self._catalogs_due = 0.0

    @property
    def _error(self) -> str:
        return next(filter(None, self._errors.values()), "")

    def passes(self) -> list[tuple[str, Callable[[], None], float]]:
        """Return the subject, the function and the interval of each thread."""
        return [
            ("binlogs", self._mirror.follow_binlogs, BINLOG_SECONDS),
            ("backups", self._follow_backups, BACKUP_SECONDS),
            ("lost objects", self._watch, WATCH_SECONDS),
        ]

    def run(self, report: Callable[[MirrorStatus], None], is_stopped: Callable[[], object]) -> None:
        threads = [start_daemon(partial(self._repeat, *each)) for each in self.passes()]
        report_due = now() + BINLOG_SECONDS
        try:
            while not is_stopped():
                for failed in wait(threads, 0.5, FIRST_COMPLETED).done:
                    failed.result()
                if now() >= report_due:
                    report(self._mirror.status(self._error))
                    report_due = now() + STATUS_SECONDS
        finally:
            self._ended.set()

    def _repeat(self, subject: str, run_pass: Callable[[], None], seconds: float) -> None:
        while not self._ended.is_set():
            try:
                run_pass()
                self._errors[subject] = ""
            except Temporary as error:
                if not self._errors[subject]:
                    log("mirror-interrupted", copying=subject, reason=str(error))
                self._errors[subject] = str(error)
            self._ended.wait(seconds)

    def _watch(self) -> None:
        self._mirror.watch(PRESENCE_SECONDS)

    def _follow_backups(self) -> None:
        """Read the catalogs only if a backup has finished at the source, or if an audit has a reason to."""
        mirror = self._mirror
        source, start = mirror.sides.source, f"{FOLDER}/{mirror.sides.cluster}-"
        new = set(source.folders(start)) - self._listed
        finished = {rest for rest in new if source.keys(f"{start}{rest}/{MANIFEST}")}
        is_due = now() >= self._audit_due
        listings = mirror.list_catalogs() if is_due else self._listings
        if finished or listings != self._listings or (is_due and self._needs_catalogs()):
            mirror.refresh()
            mirror.copy_backups()
            self._listed |= finished
            self._listings = listings
            self._catalogs_due = now() + CATALOG_SECONDS
        if is_due:
            mirror.audit()
            self._audit_due = now() + AUDIT_SECONDS

    def _needs_catalogs(self) -> bool:
        """A repair of the source does not change the listings, and a full mirror needs pruning."""
        status = self._mirror.status(self._error)
        return bool(status.error or status.rejected or status.losses) or now() >= self._catalogs_due
