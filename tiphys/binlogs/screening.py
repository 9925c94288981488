"""Spares a search the events of the transactions that cannot change its result."""

import io
from collections.abc import Collection, Iterator
from datetime import datetime
from itertools import groupby, starmap
from typing import NamedTuple

from steps.clients.mysql.binlog.events import Event, Transaction
from steps.clients.mysql.binlog.rows import TableMap
from steps.clients.mysql.binlog.scanner import Batch, Handling, Scanner, Screen
from steps.clients.mysql.gtid import Gtid
from steps.clients.mysql.tokens import Name
from steps.core.timestamps import to_microseconds
from tiphys.binlogs.filters import ROW_KINDS, ChangeFilter
from tiphys.binlogs.shortlist import Shortlist
from tiphys.binlogs.summary import Change
from tiphys.binlogs.window import Window

STATEMENTS = Screen(handling=lambda _: Handling.PASS)
"""Shows all statements. Without a `handling`, it would pass over those in compressed transactions."""


class Passed(NamedTuple):
    """A transaction that has only row changes, and whose events are not read."""

    gtid: Gtid
    committed: datetime


def screen_for(wanted: ChangeFilter, shortlist: Shortlist, cascading: Collection[Change]) -> Screen:
    """Return the screen of a search, which adds to `shortlist` and `cascading` while it reads."""

    def handling(layout: TableMap) -> Handling:
        name = Name(layout.schema, layout.table)
        if any(Change(kind, name) in wanted for kind in ROW_KINDS):
            return Handling.SHOW
        if not shortlist.matched and name not in shortlist.names:
            # If nothing matches, the output suggests a similar name among the changed tables.
            return Handling.SHOW
        # One unlogged cascade of each kind is enough to warn that it may have reached the selected tables.
        result = Handling.PASS
        if Change("update", name) not in cascading:
            result |= Handling.SHOW_UNLOGGED_UPDATES
        if Change("delete", name) not in cascading:
            result |= Handling.SHOW_UNLOGGED_DELETES
        return result

    return Screen(handling=handling, version=lambda: len(cascading))


def screened(reader: Scanner, window: Window, screen: Screen | None) -> Iterator[Transaction | Passed]:
    """Yield an item for each transaction of a log. The search can do without the events of those that are `Passed`.

    Args:
        screen: Selects among the ordinary transactions in `window`. If it is None, all of them are needed.
    """
    # A screen cannot select by time, so this scan ignores the tables, and each batch is then scanned again.
    for item in reader.scan(Screen()):
        if isinstance(item, Batch):
            yield from _split(item, reader.checksum_bytes, window, screen)
        elif isinstance(item, Transaction):
            yield item


def statements_of(reader: Scanner) -> Iterator[Transaction | Passed]:
    """Yield an item for each transaction of a log. Those that may have a statement are never `Passed`."""
    return _one_by_one(reader.scan(STATEMENTS))


def _split(batch: Batch, checksum_bytes: int, window: Window, screen: Screen | None) -> Iterator[Transaction | Passed]:
    reader = Scanner(io.BufferedReader(io.BytesIO(batch.data), len(batch.data)))
    reader.checksum_bytes = checksum_bytes
    begin = to_microseconds(window.begin)
    end = to_microseconds(window.end)
    if screen is None and begin <= min(batch.times) and max(batch.times) <= end:
        # All transactions are needed, so a second scan would only add work.
        yield from reader.transactions()
        return
    # A transaction without rows is listed as "empty", and has no table for the screen to decide on.
    if screen is None or 0 in batch.kept:
        screen = Screen(shown=batch.gtids)
    for is_in_window, times in groupby(batch.times, lambda time: begin <= time <= end):
        yield from _one_by_one(reader.scan(screen if is_in_window else Screen(), len(list(times))))


def _one_by_one(items: Iterator[Batch | Transaction | Event]) -> Iterator[Transaction | Passed]:
    for item in items:
        if isinstance(item, Batch):
            yield from starmap(Passed, item.commits())
        elif isinstance(item, Transaction):
            yield item
