"""GTID sets as values that support set operations."""

import re
from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator
from itertools import pairwise
from typing import NamedTuple

from steps.core.parameters.spelling import normalize
from steps.core.text import counted

SHOWN_CHARACTERS = 200
Intervals = tuple[tuple[int, int], ...]
_INTERVAL = re.compile(r"(\d+)(?:-(\d+))?")
_TAG = re.compile(r"[a-z_][a-z0-9_]{0,31}", re.IGNORECASE)


class Gtid(NamedTuple):
    """The GTID of one transaction. `source` is ``uuid`` or ``uuid:tag``."""

    source: str
    number: int

    def __str__(self) -> str:
        return f"{self.source}:{self.number}"


class GtidSet:
    """A set of transactions, by source UUID (and tag, since MySQL 8.3)."""

    def __init__(self, parts: dict[str, Intervals] | None = None):
        self.parts = {key: value for key, value in (parts or {}).items() if value}

    @classmethod
    def parse(cls, text: str) -> GtidSet:
        """Parse a GTID set in MySQL's notation, such as ``uuid:1-5:7,uuid2:tag:1``.

        The quotes and escaped line breaks that `mysql` and `mysqlbinlog` print are ignored.

        Raises:
            ValueError: The text is not a valid GTID set.
        """
        intervals: dict[str, list[tuple[int, int]]] = {}
        for source_set in filter(None, (source_set.strip() for source_set in normalize("gtids", text).split(","))):
            source, *parts = source_set.split(":")
            key = source.lower()
            for item in parts:
                if match := _INTERVAL.fullmatch(item.strip()):
                    first, last = int(match[1]), int(match[2] or match[1])
                    if not 0 < first <= last:
                        raise ValueError(f"{item!r} is not a valid range of transaction numbers")
                    intervals.setdefault(key, []).append((first, last))
                elif _TAG.fullmatch(item.strip()):
                    key = f"{source.lower()}:{item.strip().lower()}"
                else:
                    raise ValueError(f"{item!r} is neither a number nor a tag")
            if not parts:
                raise ValueError(f"{source_set!r} is not a GTID set")
        return cls({key: _merge_intervals(values) for key, values in intervals.items()})

    @classmethod
    def of(cls, gtids: Iterable[Gtid]) -> GtidSet:
        intervals: dict[str, list[tuple[int, int]]] = {}
        for source, number in gtids:
            intervals.setdefault(source, []).append((number, number))
        return cls({source: _merge_intervals(values) for source, values in intervals.items()})

    @classmethod
    def of_numbers(cls, source: str, numbers: Iterable[int]) -> GtidSet:
        """Return the same as `of`, for one source. This is much faster if most numbers are consecutive."""
        ordered = sorted(numbers)
        gaps = [(last, first) for last, first in pairwise(ordered) if first > last + 1]
        firsts = ordered[:1] + [first for _, first in gaps]
        lasts = [last for last, _ in gaps] + ordered[-1:]
        return cls({source: tuple(zip(firsts, lasts, strict=True))})

    def union(self, other: GtidSet) -> GtidSet:
        keys = {*self.parts, *other.parts}
        return GtidSet({key: _merge_intervals([*self.parts.get(key, ()), *other.parts.get(key, ())]) for key in keys})

    def contains(self, other: GtidSet) -> bool:
        """Return whether every transaction of `other` is in this set."""
        return self.union(other).parts == self.parts

    __or__ = union

    def __sub__(self, other: GtidSet) -> GtidSet:
        return GtidSet({key: tuple(_subtract(own, other.parts.get(key, ()))) for key, own in self.parts.items()})

    def __and__(self, other: GtidSet) -> GtidSet:
        return self - (self - other)

    def __contains__(self, gtid: Gtid) -> bool:
        intervals = self.parts.get(gtid.source, ())
        index = bisect_left(intervals, (gtid.number + 1,))
        return index > 0 and gtid.number <= intervals[index - 1][1]

    def __iter__(self) -> Iterator[Gtid]:
        for source, intervals in self.parts.items():
            for first, last in intervals:
                yield from (Gtid(source, number) for number in range(first, last + 1))

    def __str__(self) -> str:
        return ",".join(
            source + "".join(f":{first}" if first == last else f":{first}-{last}" for first, last in intervals)
            for source, intervals in sorted(self.parts.items())
        )

    def __len__(self) -> int:
        return sum(last - first + 1 for intervals in self.parts.values() for first, last in intervals)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, GtidSet) and self.parts == other.parts

    def __hash__(self) -> int:
        return hash(frozenset(self.parts.items()))

    def __repr__(self) -> str:
        return f"GtidSet({self.parts})"


def _subtract(own: Intervals, other: Intervals) -> Iterator[tuple[int, int]]:
    for first, last in own:
        index = bisect_left(other, first, key=lambda interval: interval[1])
        while index < len(other) and other[index][0] <= last:
            if first < other[index][0]:
                yield first, other[index][0] - 1
            first, index = other[index][1] + 1, index + 1
        if first <= last:
            yield first, last


def _merge_intervals(intervals: Iterable[tuple[int, int]]) -> Intervals:
    merged: list[tuple[int, int]] = []
    for first, last in sorted(intervals):
        if merged and first <= merged[-1][1] + 1:
            merged[-1] = (merged[-1][0], max(merged[-1][1], last))
        else:
            merged.append((first, last))
    return tuple(merged)


def describe_gtids(gtids: GtidSet) -> str:
    text = str(gtids)
    shown = text if len(text) <= SHOWN_CHARACTERS else f"{text[:SHOWN_CHARACTERS]}..."
    return f"{counted(len(gtids), 'transaction')} ({shown})"


def uuids_of(gtids: GtidSet) -> set[str]:
    return {source.partition(":")[0] for source in gtids.parts}


def with_uuids(gtids: GtidSet, uuids: Collection[str]) -> GtidSet:
    """Return the transactions, tagged or not, that have one of `uuids`."""
    return GtidSet({source: ranges for source, ranges in gtids.parts.items() if source.partition(":")[0] in uuids})
