"""Collects the transactions that a search matches into one GTID set, and builds the command that undoes them."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from steps.clients.mysql.binlog.files import LIVE_HISTORY
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.text import counted
from steps.runbooks.undo_transaction.step import GTIDS
from tiphys.binlogs.remedies import Remedy, can_be_undone, shell_word
from tiphys.binlogs.summary import Summary
from tiphys.binlogs.text import wrap

MAX_PRINTED_LENGTH = 2400
"""A longer GTID set is not printed, because it would fill more than 30 lines."""


class Matches:
    """The matching transactions that undo-transaction can reverse.

    Attributes:
        period: The earliest and the latest commit time, or an empty tuple.
        left_out: The number of other matching transactions, such as DDL.
    """

    def __init__(self) -> None:
        self._merged, self._recent, self._histories = GtidSet(), list[Gtid](), set[str]()
        self.period: tuple[datetime, ...] = ()
        self.left_out = 0

    def add(self, summary: Summary) -> None:
        if not can_be_undone(summary):
            self.left_out += 1
            return
        times = (*self.period, summary.committed)
        self.period = min(times), max(times)
        self._histories.add(summary.history)
        self._recent.append(summary.gtid)
        if len(self._recent) >= 100_000:
            self._merged, self._recent = self.gtids, []

    @property
    def gtids(self) -> GtidSet:
        """The GTID set. It is empty if it would mix archived histories, in which a GTID can mean different things."""
        return GtidSet() if len(self._histories - {LIVE_HISTORY}) > 1 else self._merged | GtidSet.of(self._recent)

    def commands(self, submit: Sequence[str], search: Sequence[str]) -> list[Remedy]:
        """Return the commands that preview and apply the undo, or none if the set is too long for one run.

        Args:
            submit: The words of the undo command without its GTID set.
            search: The words of this search without its period. The shell repeats the search to insert a long set.
        """
        text = str(gtids := self.gtids)
        if len(text) > GTIDS.max_length:
            return []
        words = [f"-p {shell_word(f'gtid={text}')}"]
        if len(text) > MAX_PRINTED_LENGTH:
            since, until = (time.isoformat() for time in self.period)
            words = [f'-p gtid="$({search[0]}', *search[1:], f"--since {since}", f"--until {until}", '--gtids)"']
        subject = f"all {counted(len(gtids), 'matching transaction')}"
        return [
            Remedy(f"To preview undoing {subject} on the live cluster:", [*submit, *words]),
            Remedy("To undo them:", [*submit, *words, "-p dry-run=false"]),
        ]

    def lines(self, commands: Sequence[Remedy]) -> Iterator[str]:
        """Yield the preview command of `commands`. The set is printed only once."""
        if commands:
            yield from commands[0].lines()
            yield from wrap("If all of them are mistakes, run it again with -p dry-run=false to undo them.")
        else:
            size = f"{len(str(self.gtids)):,} characters, but undo-transaction accepts {GTIDS.max_length:,}"
            yield from wrap(f"The GTID set has {size}. Search and undo shorter periods, starting with the newest.")
        if self.left_out:
            yield from wrap(
                f"The set omits {counted(self.left_out, 'transaction')} that cannot be undone, such as DDL."
            )
