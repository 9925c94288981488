"""Reads table definitions and DDL statements from a member of the live cluster."""

from collections.abc import Iterator
from typing import NamedTuple

from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from tiphys.binlogs.ddl_log import Ddl, Place, Stretch, ddl_in
from tiphys.binlogs.live import show_create_table
from tiphys.binlogs.members import BinlogServer
from tiphys.binlogs.screening import Passed, statements_of


class _Logged(NamedTuple):
    """A DDL statement, and all transactions up to and including it."""

    ddl: Ddl
    known: GtidSet


class MemberDdl:
    """The counterpart of `DdlLog` for a member's own binlogs. It uses only the GTID of a `Place`."""

    def __init__(self, member: BinlogServer) -> None:
        self._member, self._tables = member, dict[Name, tuple[str, GtidSet]]()
        self._statements: list[_Logged] = []
        # `_statements` has the DDL of the transactions that are in `_end` but not in `_start`.
        self._start = self._end = member.executed

    def create_table(self, name: Name) -> tuple[str, GtidSet]:
        """Return a table's CREATE TABLE statement, and the server's `gtid_executed` just after it was read."""
        if name not in self._tables:
            with self._member.session() as connection:
                sql, executed = show_create_table(connection, name)
            self._statements += self._read(self._end, executed)
            self._tables[name], self._end = (sql, executed), executed
        return self._tables[name]

    def before(self, place: Place) -> Iterator[Stretch]:
        """Yield the DDL before a transaction, newest first. This reads all of the member's binlogs."""
        self._read_back_to(self._member.purged)
        yield Stretch(None, [ddl for ddl, known in reversed(self._statements) if place.gtid not in known])
        yield Stretch(None, [], "the cluster's binlogs do not reach back to its CREATE TABLE")

    def after(self, place: Place) -> Iterator[Stretch]:
        """Yield the DDL after a transaction, oldest first."""
        if place.gtid in self._start:
            self._read_back_to(self._member.start_of_file(lambda preceding: place.gtid in preceding))
        problem = "the cluster has purged the binlogs since then" if place.gtid in self._start else ""
        yield Stretch(self._end, [ddl for ddl, known in self._statements if place.gtid in known], problem)

    def _read_back_to(self, start: GtidSet) -> None:
        self._statements[:0] = self._read(start, self._start)
        self._start &= start

    def _read(self, known: GtidSet, until: GtidSet) -> list[_Logged]:
        found, recent = [], []
        for transaction, reader in self._member.select(known, until, statements_of):
            recent.append(transaction.gtid)
            queries = [] if isinstance(transaction, Passed) else list(ddl_in(transaction, reader))
            if queries or len(recent) >= 10_000:
                known, recent = known | GtidSet.of(recent), []
                found += [_Logged(Ddl(Place(0, len(known), transaction.gtid), query), known) for query in queries]
        return found
