"""Summaries of the replay analysis, with which a repeated pass can omit most of the archive.

A summary only saves time. If it is missing, unreadable or for other inputs, the pass reads every transaction.
"""

import base64
import json
import zlib
from collections.abc import Iterable
from contextlib import suppress
from heapq import nlargest
from itertools import pairwise
from typing import NamedTuple

from steps.clients.mysql.gtid import Gtid, GtidSet, Intervals

MAX_GAPS = 1000
"""Maximum number of gaps for each UUID in a `CoarseSet`.

With this many gaps in its GTID set, a member of a group needs up to twice the CPU time for each commit.
"""
MAX_CHARACTERS = 40_000
"""Maximum length of encoded summaries, which are stored in the Workflow object."""
_MAX_PENDING = 20_000


class Summary(NamedTuple):
    """The summary of one pass.

    Attributes:
        known: All transactions up to the end of the last piece that was read.
        analyzed: The transactions of the plan, including the skipped ones.
        decisive: A superset of those that affected the analysis.
        effective: A superset of those that are not empty after their edits, if the plan has `only`.
    """

    known: GtidSet = GtidSet()
    analyzed: GtidSet = GtidSet()
    decisive: GtidSet = GtidSet()
    effective: GtidSet = GtidSet()

    def worth_leaving_out(self, gtids: GtidSet) -> GtidSet:
        """Return the runs of empty transactions in `gtids` that would cost a server more than a gap in its GTID set."""
        empty = gtids - self.effective
        # Each gap slows down all commits that remain.
        shortest = (len(gtids) - len(empty)) // MAX_GAPS
        parts = empty.parts.items()
        return GtidSet({source: tuple(run for run in runs if run[1] - run[0] >= shortest) for source, runs in parts})


class Summaries(dict[str, Summary]):
    """Summaries by the fingerprint of their pass's inputs."""

    def find(self, fingerprint: str, wanted: GtidSet) -> Summary:
        """Return the summary of a pass over the beginning of `wanted`, or an empty one."""
        summary = self.get(fingerprint, Summary())
        # Whether a transaction is decisive depends on all earlier ones, so only later ones may have been added.
        return summary if wanted & summary.known == summary.analyzed else Summary()

    def encode(self) -> str:
        """Return as many of the latest summaries as fit in `MAX_CHARACTERS`."""
        entries = [(fingerprint, list(map(str, summary))) for fingerprint, summary in self.items()]
        while len(text := base64.urlsafe_b64encode(zlib.compress(json.dumps(entries).encode()))) > MAX_CHARACTERS:
            del entries[0]
        return text.decode()

    def load(self, text: str) -> None:
        """Add the summaries of an earlier step or attempt. Text that `encode` did not return is ignored."""
        with suppress(ValueError, TypeError, zlib.error):
            for fingerprint, sets in json.loads(zlib.decompress(base64.urlsafe_b64decode(text))):
                self.setdefault(fingerprint, Summary._make(GtidSet.parse(str(each)) for each in sets))


class CoarseSet:
    """Collects a superset of some transactions in bounded memory, by filling all but the longest gaps between them."""

    def __init__(self, gtids: GtidSet) -> None:
        self._gtids = gtids
        self._pending: list[Gtid] = []

    def add(self, gtids: Iterable[Gtid]) -> None:
        self._pending += gtids
        if len(self._pending) > _MAX_PENDING:
            self.merged()

    def merged(self) -> GtidSet:
        exact = self._gtids | GtidSet.of(self._pending)
        self._gtids = GtidSet({source: _with_longest_gaps(intervals) for source, intervals in exact.parts.items()})
        self._pending = []
        return self._gtids


def _with_longest_gaps(intervals: Intervals) -> Intervals:
    gaps = ((before[1], after[0]) for before, after in pairwise(intervals))
    longest = sorted(nlargest(MAX_GAPS, gaps, key=lambda gap: gap[1] - gap[0]))
    firsts = [intervals[0][0], *(first for _, first in longest)]
    lasts = [*(last for last, _ in longest), intervals[-1][1]]
    return tuple(zip(firsts, lasts, strict=True))
