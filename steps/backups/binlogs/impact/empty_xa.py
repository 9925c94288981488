"""Finds the XA transactions that have no changes left after the replay's edits.

MySQL's applier refuses to prepare an empty XA transaction (error 3898), so an ordinary empty transaction replaces it.
Its XA COMMIT or XA ROLLBACK has a GTID of its own and must be replaced too, because the server does not know the XID.
"""

from steps.clients.mysql.binlog.events import HEADER, XA_PREPARE, Event

XA_PREFIX = "XA "
"""The server generates the text of the XA statements that it logs, always in the form ``XA ACTION XID``."""


class EmptyXaTransactions:
    """Follows the XA transactions of a replay, in the order of the binary log."""

    def __init__(self) -> None:
        self._undecided: set[str] = set()
        """The XIDs of the emptied transactions that the source has not yet committed or rolled back."""

    def follow(self, statement: str, last_event: Event, *, has_changes: bool) -> bool:
        """Return whether one part of an XA transaction must be replaced with an empty transaction.

        Args:
            statement: The part's last XA statement, which is XA END, XA COMMIT or XA ROLLBACK.
            has_changes: Whether the replay applies any of the part's rows or other statements.
        """
        _, _, xid = statement.split(" ", 2)
        was_emptied = xid in self._undecided
        self._undecided.discard(xid)  # The application may use the XID again.
        if last_event.type != XA_PREPARE:
            return was_emptied  # This is the commit or rollback, which must be treated like the prepared part.
        if has_changes:
            return False
        # XA COMMIT ... ONE PHASE is logged as a prepare event with this flag, and no second part follows.
        is_one_phase = bool(last_event.data[HEADER.size])
        if not is_one_phase:
            self._undecided.add(xid)
        return True
