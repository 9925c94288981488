"""Compares every ONLINE member with the live source at one position of its binary log."""

import re
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field

from steps.backups.binlogs.replay.channel import STATEMENT_SECONDS
from steps.backups.comparison.checksums import checksum_again, checksum_snapshot
from steps.backups.comparison.differences import describe_rows
from steps.backups.comparison.inventory import Inventory, ObjectName, TableVersion, read_inventory, read_versions
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dumping.watchdog import SnapshotLost
from steps.backups.loading.rows import Target
from steps.clients.mysql.binlog.events import QUERY, Transaction
from steps.clients.mysql.binlog.payload import plain_events
from steps.clients.mysql.binlog.rows import TABLE_MAP, read_table_map
from steps.clients.mysql.binlog.stream import SourceLost, follow
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet, with_uuids
from steps.clients.mysql.held_gtids import executed
from steps.cluster.state.move_channel import Position, read_status
from steps.cluster.state.replication_wait import wait_until_applied
from steps.cluster.state.topology import Topology
from steps.core.blocker import Refusal
from steps.core.rate_limit import RateLimiter
from steps.core.text import counted
from steps.core.threads import map_in_threads
from steps.migration.channel import Channel
from steps.migration.definitions import differences_of
from steps.migration.source import Schemas, SourceServer, repeat_after_ddl
from steps.migration.table_cures import unfit_table

READERS = 2
_MAY_CHANGE_ROWS = re.compile(rb"(?i)\b(TRUNCATE|(ALTER|DROP|RENAME)\s+(TABLES?|SCHEMA|DATABASE))\b")


@dataclass
class Comparison:
    """A comparison. If DDL has disturbed it, only the changed tables are compared again, at a later position.

    Attributes:
        equal: The version and the number of rows of each table that is equal on all members.
        since: The group's own transactions before the comparison.
        notes: A sentence for each kind of difference that does not stop the cut-over.
    """

    source: SourceServer
    channel: Channel
    topology: Topology
    credentials: Credentials
    equal: dict[ObjectName, tuple[TableVersion, int]] = field(default_factory=dict)
    since: str = ""
    summary: str = ""
    notes: list[str] = field(default_factory=list)

    def run(self) -> Sequence[Refusal]:
        """Return the differences."""
        self.since = str(own_transactions(self.channel.connection))
        return repeat_after_ddl(self._compare)

    def _compare(self) -> Sequence[Refusal]:
        channel, schemas = self.channel, Schemas.of(self.channel.move)
        with ExitStack() as stack:
            online = self.topology.online_members
            members = {each.pod: [self._connect(stack, each.address) for _ in range(READERS)] for each in online}
            with channel.applier_stopped():
                snapshot = stack.enter_context(self.source.snapshot(schemas, READERS))
                theirs = read_inventory(snapshot.control, schemas)
                versions = read_versions(snapshot.control, theirs.tables)
                snapshot.unlock()
                position = Position(snapshot.binlog_file, snapshot.binlog_position)
                channel.start_applier(until=position)
                channel.wait_for(position, STATEMENT_SECONDS)
                wait_until_applied(self.topology, self.credentials, str(executed(channel.connection)))
                ours = read_inventory(channel.connection, schemas)
                for reader in (reader for readers in members.values() for reader in readers):
                    query(reader, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
                if read_status(channel.connection).applied != position:
                    raise SnapshotLost(f"The channel did not stop at {position}.")
            if unfit := [cure for table in theirs.tables.values() if (cure := unfit_table(snapshot.control, table))]:
                return unfit
            if differences := compare_definitions(theirs, ours):
                return differences
            _, self.notes = differences_of(theirs, ours)
            self.equal = {name: found for name, found in self.equal.items() if found[0] == versions.get(name)}
            names = [name for name in theirs.tables if name not in self.equal]
            estimate = sum(theirs.tables[name].rows for name in names)
            tables = [theirs.rows_of(name, channel.move.json_types) for name in names]
            expected = checksum_snapshot(snapshot.readers, tables, RateLimiter(0), estimate)
            results = map_in_threads(lambda readers: checksum_again(readers, expected), members.values())
        with self.source.session() as connection:
            later = read_versions(connection, names)
        for name, wanted, *copies in zip(names, expected, *results, strict=True):
            details = {
                pod: wanted.error or describe_rows(wanted, copy, copy.rows)
                for pod, copy in zip(members, copies, strict=True)
            }
            if not (pods := [pod for pod, detail in details.items() if detail]):
                self.equal[name] = versions[name], wanted.rows
            elif later[name] == versions[name]:
                differences.append(f"table {name} on {', '.join(pods)} {details[pods[0]]}")
        if not differences and len(self.equal) < len(theirs.tables):
            raise SnapshotLost("DDL on the source has changed tables during the comparison.")
        rows, equal = counted(sum(rows for _, rows in self.equal.values()), "row"), counted(len(self.equal), "table")
        self.summary = f"{rows} in {equal} equal the source on {counted(len(members), 'member')} at {position}."
        return differences

    def _connect(self, stack: ExitStack, address: str) -> Connection:
        reader = stack.enter_context(session(address, SERVER_PORT, self.credentials, read_timeout=STATEMENT_SECONDS))
        query(reader, f"{SESSION_SQL}, transaction_isolation = 'REPEATABLE-READ'")
        return reader


def compare_definitions(source: Inventory, copy: Inventory) -> list[str]:
    unfit = [name for name, table in source.tables.items() if not table.has_key or table.engine != "InnoDB"]
    differences, _ = differences_of(source, copy)
    return [*differences, *(f"table {name} needs InnoDB and a primary key on the source" for name in unfit)]


def own_transactions(primary: Connection) -> GtidSet:
    """Return the transactions that were written on the cluster instead of the source."""
    return with_uuids(executed(primary), [query(primary, "SELECT LOWER(@@group_replication_group_name)")[0][0]])


def is_untouched(channel: Channel, primary: Target, since: str) -> bool:
    """Return whether the binary log shows that only the channel has changed rows of the copy after `since`."""
    own, before = own_transactions(channel.connection), GtidSet.parse(since)
    if not own.contains(before) or not (unread := own - before):
        return own == before
    schemas = Schemas.of(channel.move)
    with (
        suppress(SourceLost),
        follow(primary.host, primary.credentials, executed(channel.connection) - unread, False) as log,
    ):
        for transaction in (each for each in log.reader if isinstance(each, Transaction) and each.gtid in own):
            size = log.reader.checksum_bytes
            for event in plain_events(transaction.events, size):
                if event.type == TABLE_MAP and schemas.schema(read_table_map(event, size).schema):
                    return False
                if event.type == QUERY and _MAY_CHANGE_ROWS.search(event.data):
                    return False
            if not (unread := unread - GtidSet.of([transaction.gtid])):
                return True
    return False
