"""Parsers for parameters that hold a time or GTIDs."""

import re
from datetime import datetime

from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.errors import BadParameters
from steps.core.parameters.times import InvalidTime, parse_timestamp

_SOURCE = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(:\w+)?")
_TAG_WITHOUT_NUMBER = re.compile(r":\s*[a-z_]\w*(\\[nr]|[^\w:])*(,|$)", re.IGNORECASE)


def parse_moment(name: str, text: str) -> datetime:
    """Parse the parameter `name` as a time with a zone. Raise BadParameters if it is invalid or ambiguous."""
    try:
        return parse_timestamp(text)
    except InvalidTime as error:
        raise BadParameters(f"{name}={text} {error}") from None


def parse_gtids(name: str, text: str) -> GtidSet:
    """Parse the parameter `name` as a GTID set, or raise BadParameters."""
    try:
        gtids = GtidSet.parse(text)
        # Reject a GTID tag that has no number, because `GtidSet.parse` would silently ignore it.
        # For example, the typo UUID:1:l2 (for UUID:1:12) would be read as UUID:1 with the tag `l2`.
        if text and (
            not gtids.parts or _TAG_WITHOUT_NUMBER.search(text) or not all(map(_SOURCE.fullmatch, gtids.parts))
        ):
            raise ValueError("a GTID is UUID:NUMBER or UUID:TAG:NUMBER")
        len(gtids)  # Reject a GTID set that is too large: `len` raises OverflowError for it.
    except (ValueError, OverflowError) as error:
        raise BadParameters(f"{name}={text} cannot be read: {error}. Copy it from `tiphys binlogs list`.") from None
    return gtids


def parse_gtid(name: str, text: str) -> Gtid:
    """Parse the parameter `name` as exactly one GTID, or raise BadParameters."""
    gtids = parse_gtids(name, text)
    if len(gtids) != 1:
        raise BadParameters(f"{name}={text} names {len(gtids)} transactions. Specify the single GTID to stop at.")
    return next(iter(gtids))
