"""Times and GTIDs as people type them."""

from __future__ import annotations

import re
from datetime import UTC, datetime

from steps.errors import BadParameters
from steps.mysql.gtid import Gtid, GtidSet

_SOURCE = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(:\w+)?")


def parse_moment(name: str, text: str) -> datetime:
    """Read the parameter `name` as an ISO time with its zone.

    Raises:
        BadParameters: it is none, or has no zone.
    """
    try:
        moment = datetime.fromisoformat(re.sub(r" (?=[Z+-])", "", text.strip().upper().replace("UTC", "Z")))
    except ValueError:
        raise BadParameters(f"{name}={text} is no time: write it as 2026-12-18T10:00:00+09:00") from None
    if moment.tzinfo is None:
        written, here = moment.isoformat(), moment.astimezone()
        local = here.isoformat() if here != moment.replace(tzinfo=UTC) else f"{written}+HH:MM"
        raise BadParameters(f"{name}={text} has no time zone: write {written}Z for UTC, or {local} for your local time")
    return moment


def parse_gtids(name: str, text: str) -> GtidSet:
    """Read the parameter `name` as a GTID set.

    Raises:
        BadParameters: it is none.
    """
    try:
        gtids = GtidSet.parse(text)
        numbered = all(re.search(r":\s*[\d-]+\s*$", part) for part in text.split(",") if part.strip())
        if text and not (gtids.parts and numbered and all(map(_SOURCE.fullmatch, gtids.parts))):
            raise ValueError("a GTID is UUID:NUMBER or UUID:TAG:NUMBER")
        len(gtids)
    except (ValueError, OverflowError) as error:
        raise BadParameters(f"{name}={text} cannot be read: {error}. Copy it from `tiphys binlogs list`.") from None
    return gtids


def parse_gtid(name: str, text: str) -> Gtid:
    """Read the parameter `name` as one GTID.

    Raises:
        BadParameters: it is none, or several.
    """
    gtids = parse_gtids(name, text)
    if len(gtids) != 1:
        raise BadParameters(f"{name}={text} names {len(gtids)} transactions: give the one to stop at")
    return next(iter(gtids))
