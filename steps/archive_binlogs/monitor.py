"""Watches a group beside the archiver, so that a member that hangs never holds up the stream."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import reduce
from typing import NamedTuple

from steps.archive_binlogs.members import MemberLog, group_view, read_logs
from steps.errors import StepError
from steps.mysql.connection import Credentials
from steps.mysql.gtid import GtidSet


class Checkpoint(NamedTuple):
    """All that the group had committed at a time."""

    time: datetime
    executed: GtidSet


class Monitor:
    """The latest look at one group.

    Args:
        addresses: returns the servers' addresses by pod.
        credentials: to ask them with.
        group: its UUID; servers of another group do not count.

    Attributes:
        online: the members that can be followed.
        whole: whether that is all servers.
        lagging: pods that lack what the primary had one look earlier.
        problem: why none can be followed.
        needs_setup: whether the servers refuse the account, or are in another group now.
    """

    def __init__(self, addresses: Callable[[], Mapping[str, str]], credentials: Credentials, group: str) -> None:
        self._addresses, self._credentials, self._group = addresses, credentials, group
        self._checkpoints: deque[tuple[str, Checkpoint]] = deque(maxlen=100)
        self._committed = GtidSet()
        self.online: list[MemberLog] = []
        self.whole = self.needs_setup = False
        self.lagging: set[str] = set()
        self.problem = ""

    def refresh(self) -> None:
        """Look at the group once."""
        addresses = self._addresses()
        try:
            logs = [log for log in read_logs(addresses, self._credentials) if log.online]
        except StepError as error:
            self.online, self.problem, self.needs_setup = [], str(error), True
            return
        online = [log for log in logs if log.group == self._group]
        self.online, self.whole, self.needs_setup = online, len(online) == len(addresses), bool(logs and not online)
        self.problem = "" if online else "no member is ONLINE: run check-cluster"
        self.lagging = {log.pod for log in online if not log.executed.contains(self._committed)}
        if primaries := [log for log in online if log.primary]:
            self._committed = reduce(GtidSet.union, (log.executed for log in primaries))
            checkpoint = Checkpoint(min(log.time for log in primaries), self._committed)
            self._checkpoints.append((group_view(primaries), checkpoint))

    def run(self, seconds: float, ended: threading.Event) -> None:
        """Look again every so many seconds, until `ended` is set."""
        while not ended.wait(seconds):
            self.refresh()

    def covered(self, known: GtidSet, view: str | None = None) -> list[datetime]:
        """Return the recent times at which the group had committed nothing but what is `known`.

        If `view` is given, only times in that `group_view` count. In another, the GTIDs may mean other transactions.
        """
        checkpoints = [checkpoint for seen, checkpoint in self._checkpoints.copy() if view in (None, seen)]
        return [time for time, executed in checkpoints if known.contains(executed)]
