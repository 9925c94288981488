"""Monitors a group in a separate thread, so that a hung member never blocks the archiver's stream."""

import threading
from collections import deque
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import reduce
from typing import NamedTuple

from steps.backups.binlogs.members import MemberLog, group_view, read_logs
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.core.errors import StepError


class Checkpoint(NamedTuple):
    """The transactions that the group had committed at a given time."""

    time: datetime
    executed: GtidSet


class Monitor:
    """Holds the most recently observed state of one group.

    Args:
        addresses: Returns the server addresses by pod name.
        group: The group's UUID. Servers in another group are ignored.

    Attributes:
        online: The members that can be followed.
        whole: Whether `online` contains every server of the cluster.
        is_steady: Whether the last refresh found every server ONLINE, in the same view as the refresh before it.
        lagging: Pods that lack transactions that the primary had at the previous refresh.
        problem: The reason why no member can be followed.
        needs_setup: Whether the servers reject the account or now belong to another group.
    """

    def __init__(self, addresses: Callable[[], Mapping[str, str]], credentials: Credentials, group: str) -> None:
        self._addresses, self._credentials, self._group = addresses, credentials, group
        self._checkpoints: deque[tuple[str, Checkpoint]] = deque(maxlen=100)
        self._committed = GtidSet()
        self.online: list[MemberLog] = []
        self.whole = self.needs_setup = False
        self.is_steady = False
        self.lagging: set[str] = set()
        self.problem = ""

    def refresh(self) -> None:
        """Query the group once and update the attributes."""
        addresses = self._addresses()
        asked_at = datetime.now(UTC)
        previous_view = group_view(self.online)
        self.is_steady = False
        try:
            logs = [log for log in read_logs(addresses, self._credentials) if log.online]
        except StepError as error:
            self.online, self.problem, self.needs_setup = [], str(error), True
            return
        online = [log for log in logs if log.group == self._group]
        self.online, self.whole, self.needs_setup = online, len(online) == len(addresses), bool(logs and not online)
        self.is_steady = self.whole and bool(previous_view) and group_view(online) == previous_view
        self.problem = "" if online else "no member is ONLINE; run check-cluster"
        self.lagging = {log.pod for log in online if not log.executed.contains(self._committed)}
        if primaries := [log for log in online if log.primary]:
            self._committed = reduce(GtidSet.union, (log.executed for log in primaries))
            checkpoint = Checkpoint(min(asked_at, *(log.time for log in primaries)), self._committed)
            self._checkpoints.append((group_view(primaries), checkpoint))

    def run(self, seconds: float, ended: threading.Event) -> None:
        """Refresh every `seconds` seconds until `ended` is set."""
        while not ended.wait(seconds):
            self.refresh()

    def covered(self, known: GtidSet, view: str | None = None) -> list[datetime]:
        """Return the recent times up to which the GTID set `known` is complete.

        `known` is complete up to a time if it contains every transaction that the group had committed by then. If
        `view` is given, only times recorded in that group view are returned, because GTIDs from other views may have
        been reused.
        """
        checkpoints = [checkpoint for seen, checkpoint in self._checkpoints.copy() if view in (None, seen)]
        return [time for time, executed in checkpoints if known.contains(executed)]
