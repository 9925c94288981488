"""Implements `compare=source`, which compares a restored backup with a snapshot of the live cluster.

The restored copy is first recovered to the snapshot's GTID set. The source is not locked while its rows are read, so
concurrent DDL can invalidate a table's checksum. In that case, a new snapshot is taken, the copy is recovered to it,
and the table is compared again.
"""

import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, replace

from steps.backups.binlogs.archive.layout import Archive
from steps.backups.catalog.model import Backup
from steps.backups.comparison.checksums import checksum_again
from steps.backups.comparison.differences import compare_inventories, describe_rows
from steps.backups.comparison.excluded_logins import with_source_logins
from steps.backups.comparison.inventory import ObjectName, TableVersion, read_inventory
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dump_format.server_schema import Selection
from steps.backups.loading.rows import Target
from steps.backups.scratch.records import Comparison, Difference
from steps.clients.mysql.connection import Connection, Credentials, query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.version import series_of
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.polling import now, poll
from steps.core.rate_limit import RateLimiter
from steps.core.text import join_names
from steps.orchestration.verification.content import READ_TIMEOUT_SECONDS
from steps.orchestration.verification.source import SourceSnapshot, choose_server, read_source, wait_until_applied

LiveCluster = Callable[[], tuple[Mapping[str, str], Credentials]]
"""A callable that returns the live cluster's server addresses, keyed by pod name, and its admin credentials."""

MAX_SNAPSHOTS = 3
ARCHIVE_SECONDS = 120.0
"""Seconds to wait for a stalled binlog archive to make progress, in addition to the archiver's maximum lag."""


@dataclass(frozen=True, kw_only=True)
class CompareOptions:
    """The values of the parameters `compare-server`, `parallel` and `rate-limit` (in MB/s, or 0 for no limit)."""

    server: str = ""
    parallel: int = 4
    rate_limit: float = 0.0


def wait_for_archive(archive: Archive, gtids: GtidSet) -> GtidSet:
    """Wait until the archive contains `gtids` or stops making progress. Return the GTIDs that are still missing."""
    lacking, progressed = gtids, now()
    for _ in (attempts := poll(ARCHIVE_SECONDS, interval=0.5)):
        extent = archive.extent()
        if (remaining := gtids - extent.last.known) != lacking:
            lacking, progressed = remaining, now()
        if not lacking:
            break
        attempts.deadline = progressed + ARCHIVE_SECONDS + (extent.status.max_lag_seconds if extent.status else 0)
    return lacking


class SourceComparison:
    """Replays the binlog archive on a restored backup, and compares the result with the source cluster.

    Args:
        archive: The binlog archive to replay on top of the backup.
        copy: The scratch cluster's primary.
        live: Returns the addresses and credentials of the source's servers.
        operator_accounts: The operator's and the Routers' accounts that the backup records.
        json_types: Whether the backup has kept the types of the values in JSON documents.

    Attributes:
        result: The findings so far. They stay valid if `run` raises an error.
    """

    def __init__(
        self,
        archive: Archive,
        backup: Backup,
        copy: Target,
        live: LiveCluster,
        options: CompareOptions,
        operator_accounts: tuple[str, ...],
        json_types: bool,
    ) -> None:
        self._json_types = json_types
        self._archive, self._backup, self._copy = archive, backup, copy
        self._live, self._options = live, options
        self._selection = Selection(operator_accounts=operator_accounts)
        self._settled: dict[ObjectName, TableVersion] = {}
        self._rows: dict[ObjectName, int] = {}
        self._differences: dict[tuple[str, ...], Difference] = {}
        self.result = Comparison()

    def run(self, recover_to: Callable[[GtidSet], None]) -> None:
        """Run the comparison. An error on the source is recorded in `result.reason` instead of being raised.

        Args:
            recover_to: Recovers the copy to a GTID set.

        Raises:
            Temporary: S3 or the copy is unavailable.
            StepError: The archive cannot be replayed.
        """
        started = time.monotonic()
        for _ in range(MAX_SNAPSHOTS):
            source = self._read_source()
            if isinstance(source, StepError):
                log("source-not-read", reason=str(source))
                self.result = replace(self.result, reason=str(source))
                if isinstance(source, Temporary):
                    continue
                break
            if lacking := wait_for_archive(self._archive, source.gtids):
                reason = f"The binlog archive did not reach the snapshot: it lacks {lacking}. Run check-cluster."
                self.result = replace(self.result, reason=reason)
                break
            recover_to(source.gtids)
            with ExitStack() as stack:
                sessions = (self._copy.session(READ_TIMEOUT_SECONDS) for _ in range(self._options.parallel))
                self._compare(source, [stack.enter_context(each) for each in sessions])
            if not self.result.uncompared:
                break
            log("tables-not-compared", tables=self.result.uncompared, reason=self.result.reason)
        self.result = replace(self.result, seconds=round(time.monotonic() - started, 3))

    def _read_source(self) -> SourceSnapshot | StepError:
        """Take a new snapshot of the source cluster.

        If the source cluster fails, return the error instead of raising it. Errors from the binlog archive or the
        restored copy are raised.
        """
        options, history = self._options, self._archive.history
        archived = self._archive.extent().last.known
        with self._copy.session() as connection:
            version = str(query(connection, "SELECT VERSION()")[0][0])
        try:
            addresses, credentials = self._live()
            # Take every snapshot from the same server, because table fingerprints cannot be compared across servers.
            wanted = self.result.server if self.result.snapshots else options.server
            server = choose_server(self._backup.cluster, addresses, credentials, wanted)
            self.result = replace(self.result, server=server.pod)
            if series_of(server.version) != series_of(version):
                raise StepError(
                    f"{server.pod} runs MySQL {server.version} and the scratch cluster runs {version}. Different "
                    "versions may print the same schema definition differently, so the two cannot be compared. "
                    "Finish the upgrade, and verify a new backup."
                )
            wait_until_applied(server, credentials, history.group, archived)
            users = (credentials.user, self._copy.credentials.user, history.administrator)
            self._selection = replace(self._selection, exclude=self._backup.exclude, exclude_users=users)
            limiter = RateLimiter(options.rate_limit * 1e6)
            return read_source(
                server,
                credentials,
                self._selection,
                self._settled,
                parallel=options.parallel,
                limiter=limiter,
                json_types=self._json_types,
            )
        except StepError as error:
            return error

    def _compare(self, source: SourceSnapshot, connections: list[Connection]) -> None:
        for connection in connections:
            query(connection, SESSION_SQL)
        copy = read_inventory(connections[0], self._selection)
        copy, withheld = with_source_logins(copy, source.inventory) if self._backup.exclude else (copy, [])
        found = compare_inventories(source.inventory, copy, self._backup.omitted)
        found.exceptions["Accounts of excluded data, which the backup has locked and without a password"] += withheld
        found.exceptions["The backup excludes these schemas and tables"] += self._backup.exclude
        for item in found.differences:
            self._differences.setdefault((item.kind, item.name, item.detail), item)
        # Skip tables that are missing from the restored copy. They have already been reported as differences.
        present = [name for name in source.checksums if name in copy.tables]
        uncompared = self._compare_rows(source, present, connections)
        before = self.result
        self.result = replace(
            before,
            snapshots=(*before.snapshots, str(source.gtids)),
            tables=len(self._rows),
            rows=sum(self._rows.values()),
            bytes=before.bytes + sum(checksum.size for item in source.checksums.values() for checksum in item.ranges),
            definitions=len(source.inventory.definitions),
            accounts=len(source.inventory.accounts),
            lock_seconds=max(before.lock_seconds, source.lock_seconds),
            differences=tuple(self._differences.values()),
            uncompared=tuple(map(str, uncompared)),
            reason=join_names([f"{name}: {reason}" for name, reason in uncompared.items()]),
            expected=tuple(found.expected),
        )

    def _compare_rows(
        self, source: SourceSnapshot, names: list[ObjectName], connections: list[Connection]
    ) -> dict[ObjectName, str]:
        """Compare the rows of the tables in `names`. Return those that could not be compared, each with the reason."""
        by_ddl = "DDL changed it while it was read"
        errors = {name: source.checksums[name].error for name in names}
        uncompared = {name: by_ddl if name in source.changed else error for name, error in errors.items() if error}
        readable = [name for name in names if name not in uncompared]
        copies = checksum_again(connections, [source.checksums[name] for name in readable])
        for name, copy in zip(readable, copies, strict=True):
            # Count the copy's rows as well, because checksums miss rows that fall outside every key range.
            rows = 0 if copy.error else int(query(connections[0], f"SELECT COUNT(*) FROM {name}")[0][0])
            detail = describe_rows(source.checksums[name], copy, rows)
            if detail and name in source.changed:
                uncompared[name] = by_ddl
                continue
            self._settled[name] = source.versions[name]
            self._rows[name] = source.checksums[name].rows
            if detail:
                self._differences.setdefault(("rows", str(name)), Difference(name.kind, str(name), detail))
        return uncompared
