"""Finds the time from which a copy lacks a member's transactions."""

from contextlib import suppress
from datetime import datetime

from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.core.errors import StepError


def first_commit(address: str, credentials: Credentials, known: GtidSet) -> datetime | None:
    """Return the commit time of a member's first transaction that is not in the GTID set `known`.

    Return None if the member cannot stream that transaction from its binary log.
    """
    with suppress(StepError), follow(address, credentials, known, wait=False) as stream:
        return next(stream.reader.transactions()).committed
    return None
