"""Finds the parts of XA transactions that the replay must replace with empty transactions.

MySQL's applier refuses to prepare an XA transaction without changes (error 3898). If a prepared part is replaced or
skipped, its second part must be replaced too, because the server does not know the XID.
"""

from typing import NamedTuple

from steps.backups.binlogs.impact.catalog import Hints
from steps.backups.binlogs.two_phase import Pairing, Part, Phase
from steps.clients.mysql.gtid import Gtid, GtidSet


class Analyzed(NamedTuple):
    """The result of analyzing one part.

    Attributes:
        has_changes: Whether the replay would apply any of its rows or statements.
        is_decisive: Whether it may have affected the analysis of later transactions.
    """

    gtid: Gtid
    is_skipped: bool
    has_changes: bool
    is_decisive: bool


class XaTransactions:
    """Follows the XA transactions of one analysis pass.

    A pass takes a prepared part for committed, unless its hints say otherwise. If that was wrong, the pass is repeated.
    """

    def __init__(self, hints: Hints) -> None:
        self._hints = hints
        self._pairing = Pairing[Analyzed]()
        self._was_misled = False
        self._rolled_back: list[Gtid] = []
        self._uncommitted: list[Gtid] = []

    def is_unpaired_commit(self, part: Part) -> bool:
        """Return whether a part commits a transaction that was prepared before the backup."""
        return self._pairing.is_unpaired_commit(part)

    def must_be_emptied(self, part: Part, analyzed: Analyzed) -> bool:
        """Note a part whose events have been read, and return whether an empty transaction replaces it."""
        prepared = self._pairing.follow(part, analyzed)
        if not part.is_second:
            return not analyzed.has_changes
        if prepared is None:
            # It was prepared before the backup, and a dump lacks it. See `ArchiveFeed` for a server that has it.
            return part.phase == Phase.ROLLBACK
        if part.phase == Phase.ROLLBACK and prepared.gtid not in self._hints.rolled_back:
            self._rolled_back.append(prepared.gtid)
            # If only the rollback is skipped, the server must not be left with the prepared part.
            self._was_misled |= prepared.is_decisive or analyzed.is_skipped
        elif part.phase == Phase.COMMIT and analyzed.is_skipped and not prepared.is_skipped:
            self._uncommitted.append(prepared.gtid)
        return not prepared.has_changes

    def add_hints(self) -> None:
        """Have the pass repeated if it has followed rows that did not take effect."""
        self._hints.uncommitted |= GtidSet.of(self._uncommitted)
        if self._was_misled:
            # Add all of them, because others can become decisive in the next pass.
            self._hints.rolled_back |= GtidSet.of(self._rolled_back)
