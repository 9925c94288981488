"""Pairs the parts of two-phase (XA) transactions.

The binary log has such a transaction twice, with two GTIDs. The prepared part has the rows, and the second part is
only XA COMMIT or XA ROLLBACK. The rows stay locked in between, so no other transaction changes them.
"""

import re
from collections.abc import Iterator
from enum import StrEnum
from itertools import chain, islice

from steps.backups.binlogs.statements.query_event import is_begin, read_query
from steps.clients.mysql.binlog.events import HEADER, QUERY, XA_PREPARE, Event
from steps.clients.mysql.binlog.payload import plain_events
from steps.clients.mysql.prepared_xa import format_xid

_STATEMENT = re.compile(r"XA (START|COMMIT|ROLLBACK) X'(\w*)',X'(\w*)',(\d+)")
"""The server generates the text of the XA statements that it logs."""


class Phase(StrEnum):
    ORDINARY = "ordinary"
    ONE_PHASE = "one-phase"
    PREPARE = "prepare"
    COMMIT = "commit"
    ROLLBACK = "rollback"


_PHASES = {"START": Phase.PREPARE, "COMMIT": Phase.COMMIT, "ROLLBACK": Phase.ROLLBACK}


class Part:
    """The events under one GTID, and their role in an XA transaction.

    Attributes:
        events: The uncompressed events. They can be read only once.
        phase: The role. Only the last event shows a commit in one phase, so it is PREPARE until that has been read.
        xid: The XA transaction's ID, which the application may use again after the second part.
    """

    def __init__(self, events: Iterator[Event], checksum_bytes: int) -> None:
        events = plain_events(events, checksum_bytes)
        head = list(islice(events, 2))
        self.events: Iterator[Event] = chain(head, events)
        self.phase = Phase.ORDINARY
        self.xid = ""
        if found := _xa_statement(head[-1], checksum_bytes):
            action, gtrid, bqual, format_id = found.groups()
            self.phase = _PHASES[action]
            self.xid = format_xid(int(format_id), len(gtrid) // 2, bytes.fromhex(gtrid + bqual))
            self.events = self._noting_one_phase(self.events)

    @property
    def is_second(self) -> bool:
        return self.phase in (Phase.COMMIT, Phase.ROLLBACK)

    def _noting_one_phase(self, events: Iterator[Event]) -> Iterator[Event]:
        for event in events:
            if event.type == XA_PREPARE and event.data[HEADER.size]:
                self.phase = Phase.ONE_PHASE
            yield event


def _xa_statement(event: Event, checksum_bytes: int) -> re.Match[str] | None:
    if event.type != QUERY or is_begin(event, checksum_bytes):
        return None
    return _STATEMENT.match(read_query(event, checksum_bytes, whole=False).sql)


class Pairing[T]:
    """Keeps a reader's value for each prepared part, until the second part follows in the binary log."""

    def __init__(self) -> None:
        self._prepared: dict[str, T] = {}

    def follow(self, part: Part, value: T) -> T | None:
        """Note a part whose events have been read. For a second part, return the value of its prepared part, if any."""
        if part.phase == Phase.PREPARE:
            self._prepared[part.xid] = value
        return self._prepared.pop(part.xid, None) if part.is_second else None

    def is_unpaired_commit(self, part: Part) -> bool:
        return part.phase == Phase.COMMIT and part.xid not in self._prepared

    def take_undecided(self) -> list[T]:
        """Return and forget the values of the parts that are still prepared."""
        values = list(self._prepared.values())
        self._prepared.clear()
        return values
