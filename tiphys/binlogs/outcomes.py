"""Passes on the transactions of a search when they take effect."""

from collections.abc import Callable, Collection

from steps.backups.binlogs.two_phase import Pairing, Phase
from tiphys.binlogs.summary import Change, Summary

Hits = Collection[Change] | None


class Outcomes:
    """Makes one transaction of the parts of an XA transaction, and drops it if it was rolled back.

    Args:
        found: Receives each transaction, and its changes that have a selected row if the search selects rows.
    """

    def __init__(self, found: Callable[[Summary, Hits], None]) -> None:
        self._found = found
        self._pairing = Pairing[tuple[Summary, Hits]]()

    def add(self, summary: Summary, hits: Hits) -> None:
        part = summary.xa
        prepared = self._pairing.follow(part, (summary, hits)) if part else None
        if part and part.phase in (Phase.PREPARE, Phase.ROLLBACK):
            return
        if prepared:
            commit = summary.gtid
            summary, hits = prepared
            summary.xa_commit = commit
        self._found(summary, hits)

    def finish(self) -> None:
        """Pass on the transactions that were still prepared at the end of the period."""
        for summary, hits in self._pairing.take_undecided():
            self._found(summary, hits)
