"""Plans an undo and applies it. After a failover, it plans again from the binary log."""

import gc
import sqlite3
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import NoReturn

import mysql.connector

from steps.clients.mysql.connection import SERVER_PORT, query, quoted, session
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.cluster.model.policy import approved_plan
from steps.cluster.state.work_tables import remove_leftovers
from steps.core import polling
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import Progress, log
from steps.core.text import counted, join_names
from steps.undo import samples
from steps.undo.alterations import AddedColumns
from steps.undo.batches import Applier, Stopped, logged_bytes
from steps.undo.cascade_plan import CannotDerive
from steps.undo.cascades import Cascade, DerivedChanges
from steps.undo.checks import Checks, Related
from steps.undo.derivation import Derivation
from steps.undo.images import EventWriter
from steps.undo.ordering import order
from steps.undo.prepared_parts import find_prepared_parts
from steps.undo.request import (
    CONFLICTS_FILE,
    MAX_BATCH_ROWS,
    MISSING_CASCADES,
    UPDATED_FILE,
    LiveCluster,
    Request,
)
from steps.undo.result import Result, Verdict
from steps.undo.scan import Scan, cannot_undo
from steps.undo.selection import TableSelection
from steps.undo.server import INTERRUPTED, WRITER_LOCK, Server, is_permanent
from steps.undo.source import Log, find_extent
from steps.undo.staging import Staging
from steps.undo.store import IS_UPDATE, SIZE, NetChange, Store, chunks

FAILOVER_SECONDS = 180.0
"""How long to retry after temporary failures. The timeout restarts whenever an attempt has committed a batch."""
_OVERHEAD_BYTES = 4096
_GC_THRESHOLD = 50_000
"""Allocations between garbage collections. With the default, the collector traverses each chunk of rows many times."""


def undo(cluster: LiveCluster, request: Request, folder: Path) -> Result:
    """Plan an undo, and apply it if requested. The list of conflicts is written to `folder`.

    Raises:
        Temporary: The primary or the bucket stayed unavailable. Calling this again resumes the undo.
    """
    with tempfile.TemporaryDirectory(prefix="undo-") as work, closing(DerivedChanges(Path(work))) as derived:
        result = _undo_with_retries(cluster, request, derived, folder)
        if result.conflicts and not request.by_column and result.verdict in (Verdict.PLANNED, Verdict.REFUSED):
            result.avoidable = _count_avoidable(cluster, request, derived, result)
    return result


def _count_avoidable(cluster: LiveCluster, request: Request, derived: DerivedChanges, result: Result) -> int | None:
    """Plan the undo again with `level=column`, and return by how much that reduces the conflicts, if it is known."""
    if not any(table.update_conflicts for table in result.tables):
        return None
    with tempfile.TemporaryDirectory() as folder, suppress(StepError):
        other = replace(request, apply=False, skip_conflicts=True, by_column=True)
        plan = _Attempt(cluster, other, derived, Path(folder) / CONFLICTS_FILE, 0, False).run()
        if plan.verdict in (Verdict.PLANNED, Verdict.NOTHING_TO_DO):
            return max(0, result.conflicts - plan.conflicts)
    return None


def _undo_with_retries(cluster: LiveCluster, request: Request, derived: DerivedChanges, folder: Path) -> Result:
    deadline = polling.now() + FAILOVER_SECONDS
    undone, uncounted = 0, request.resumed
    while True:
        for _ in (wait := polling.poll_until(deadline, interval=1.0)):
            attempt = _Attempt(cluster, request, derived, folder / CONFLICTS_FILE, undone, uncounted)
            try:
                return attempt.run()
            except Temporary as error:
                if request.should_stop() or (wait.expired and not attempt.has_committed):
                    raise
                log("undo-interrupted", reason=str(error))
            undone, uncounted = attempt.result.undone, attempt.result.uncounted
            if attempt.has_committed:
                deadline = polling.now() + FAILOVER_SECONDS
                break


class _Attempt:
    """One attempt to plan and apply the undo on the current primary.

    Args:
        undone: Number of rows that earlier attempts changed. It is reported if this attempt cannot read the binlog.
        uncounted: Whether earlier attempts may have changed more rows than `undone`.
    """

    def __init__(
        self,
        cluster: LiveCluster,
        request: Request,
        derived: DerivedChanges,
        conflicts: Path,
        undone: int,
        uncounted: bool,
    ) -> None:
        self._derived = derived
        self._to_derive: dict[Gtid, Cascade] = {}
        self._cluster, self._request, self._conflicts = cluster, request, conflicts
        self._result = Result(cluster.name, request.gtids, undone=undone, uncounted=uncounted)
        self._has_read_progress = False
        self.has_committed = False

    @property
    def result(self) -> Result:
        return self._result

    def run(self) -> Result:
        for path in (self._conflicts, self._conflicts.with_name(UPDATED_FILE)):
            path.write_text(",".join(samples.CONFLICT_FIELDS) + "\n")
        try:
            self._run_on_primary()
            while self._to_derive:
                self._derive()
                self._run_on_primary()
        except Refused as error:
            self._record_refusal(error)
        except sqlite3.OperationalError as error:
            advice = "It needs free space in /tmp for about twice the size of the transactions"
            raise StepError(f"The step cannot use its work file ({error}). {advice}.") from error
        return self._result

    def _run_on_primary(self) -> None:
        cluster, request = self._cluster, self._request
        self._address = address = cluster.primary()
        with ExitStack() as stack:
            stack.callback(gc.set_threshold, *gc.get_threshold())
            gc.set_threshold(_GC_THRESHOLD)
            primary = session(address, SERVER_PORT, cluster.credentials, what="the primary", read_timeout=120)
            self._server = Server(stack.enter_context(primary), request.workflow)
            if request.apply:
                self._server.take_over(WRITER_LOCK)
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="undo-"))
            self._store = stack.enter_context(closing(Store(Path(folder))))
            try:
                self._run()
            except BaseException as error:
                with suppress(mysql.connector.Error):
                    self._clean_up()
                if isinstance(error, mysql.connector.Error) and error.errno in INTERRUPTED:
                    raise Temporary(f"The primary interrupted the undo with error {error.errno}.") from None
                raise
            self._clean_up()

    def _derive(self) -> None:
        """Derive the cascades on a scratch server. No session on the primary is open meanwhile."""
        cascades, self._to_derive = self._to_derive, {}
        try:
            Derivation(self._cluster, self._request, cascades, self._derived).run(self._extent)
        except CannotDerive as error:
            children = join_names(sorted({str(name) for cascade in cascades.values() for name in cascade.children}))
            problem = (
                f"the transactions may have cascaded into {children}. The server did not log those changes, because it "
                "is older than MySQL 9.6 or uses innodb_native_foreign_keys. Deriving them needs a backup and the "
                f"binlogs since, but {error}"
            )
            self._result.lifted_by = {"accept": MISSING_CASCADES}
            advice = f"To restore only the logged rows, set accept={MISSING_CASCADES}"
            raise Refused.because([f"{problem}. {advice}"]) from None

    def _record_refusal(self, error: Refused) -> None:
        result = self._result
        if result.undone or result.uncounted:
            result.verdict, result.problem = Verdict.INCOMPLETE, error.without_opening.rstrip(".")
            return
        if error.opening and self._request.apply and not self._has_read_progress:
            # Say "this attempt changed nothing", because an earlier pod may have changed rows.
            # After `argo retry`, `resumed` is false if the earlier pod had released the cluster lock.
            error.opening = "Refused, this attempt changed nothing: "
        result.verdict, result.problem = Verdict.REFUSED, str(error)

    def _clean_up(self) -> None:
        self._server.run("ROLLBACK")
        self._server.drop_work_tables()
        remove_leftovers(self._server.connection)

    def _run(self) -> None:
        result = self._result
        server = self._server
        self._find_extent()
        server.create_progress_table()
        scan, position = self._scan()
        if scan.lone_commits:
            self._add_prepared_parts(GtidSet.of(scan.lone_commits))
            scan, position = self._scan()
        request = self._request
        self._count_batches(scan)
        if scan.problems:
            raise scan.problems[0]
        if not (request.logged_only or self._derived.covers(scan.cascades.found)):
            self._to_derive = scan.cascades.found
            return
        result.notes = self._selection.notes()
        if scan.rolled_back:
            result.notes.append(f"{GtidSet.of(scan.rolled_back)} changed nothing, because of an XA ROLLBACK.")
        self._note_cascades(sorted(map(str, scan.cascades.children)))
        server.describe_format(position.format_description)
        self._writer = EventWriter(server.server_id, position.checksum_bytes)
        try:
            self._plan()
        except mysql.connector.Error as error:
            if is_permanent(error):
                cannot_undo(f"the server cannot compare the logged rows with the live tables ({error})")
            raise
        log("undo-planned", rows=result.planned, conflicts=result.conflicts, tables=len(result.tables))
        if result.conflicts and not request.skip_conflicts:
            self._refuse_conflicts()
        if not (result.planned or result.conflicts or result.undone):
            result.verdict = Verdict.NOTHING_TO_DO
        elif request.apply:
            self._apply_and_confirm(scan)

    def _find_extent(self) -> None:
        cluster = self._cluster
        request = self._request
        self._extent = find_extent(
            cluster.archives(), cluster.created, self._address, cluster.credentials, request.gtids, request.history
        )

    def _open_log(self, start: GtidSet) -> Log:
        return Log(self._extent, start, self._address, self._cluster.credentials, self._cluster.keyring)

    def _add_prepared_parts(self, commits: GtidSet) -> None:
        """Extend the request by the parts that have the rows of some XA COMMITs, and discard the scan's rows."""
        purged = GtidSet.parse(query(self._server.connection, "SELECT @@global.gtid_purged")[0][0])
        lost = self._extent.first.before if self._extent else purged
        prepared = find_prepared_parts(self._open_log, commits, lost)
        self._request = replace(self._request, gtids=self._request.gtids | prepared)
        self._find_extent()
        self._store.clear()

    def _scan(self) -> tuple[Scan, Log]:
        """Read the binlog, and read it again if it adds other columns than the scan had assumed."""
        request = self._request
        server = self._server
        wanted = request.gtids
        added = AddedColumns()
        while True:
            position = self._open_log(wanted)
            self._selection = TableSelection(server, request.tables)
            scan = Scan(server, position, self._store, wanted, request.by_column, self._selection, added, self._derived)
            scan.read()
            if added.as_expected:
                return scan, position
            added = AddedColumns(added.found)
            self._store.clear()

    def _refuse_conflicts(self) -> NoReturn:
        result = self._result
        orphans = self._store.value("SELECT 1 FROM changes WHERE conflict LIKE 'its parent row is missing%'")
        harm = "breaking a foreign key" if orphans else "overwriting later changes"
        problem = f"{counted(result.conflicts, 'row')} cannot be restored without {harm}"
        if orphans and self._store.value("SELECT 1 FROM changes WHERE touched IS NOT NULL"):
            problem += " or overwriting later changes"
        result.lifted_by = {"on_conflict": "skip"}
        raise Refused.because([f"{problem}. See the report, and set on-conflict=skip to undo the other rows"])

    def _apply_and_confirm(self, scan: Scan) -> None:
        """Apply the plan, and count the committed batches in the binlog."""
        result = self._result
        if not result.undone:  # Once the run has committed a batch, it finishes the undo.
            approved_plan.require_covered(result.scope)
        # Mark the count of undone rows as uncertain until the binlog is reread, in case a COMMIT goes unconfirmed.
        result.uncounted = True
        self._apply()
        scan.read_new_batches()
        self._count_batches(scan)
        is_incomplete = result.conflicts or result.problem or result.missing_cascades
        result.verdict = Verdict.INCOMPLETE if is_incomplete else Verdict.UNDONE

    def _note_cascades(self, children: list[str]) -> None:
        if not children:
            return
        if self._request.logged_only:
            self._result.missing_cascades = children
            outcome = "They are not undone, so these tables may lack rows or references."
        else:
            outcome = f"They were derived on a scratch server from backup {self._derived.backup}."
        self._result.notes.append(f"The server did not log the cascades into {', '.join(children)}. {outcome}")

    def _count_batches(self, scan: Scan) -> None:
        result = self._result
        result.committed, result.undo_gtids = scan.committed, GtidSet.of(batch.gtid for batch in scan.batches)
        result.undone = sum(batch.rows for batch in scan.batches if batch.run == self._server.progress)
        result.undone_earlier = sum(batch.rows for batch in scan.batches) - result.undone
        result.uncounted = False
        self._has_read_progress = True

    def _plan(self) -> None:
        server, store = self._server, self._store
        store.finish()
        self._check_row_sizes()
        self._stagings = [Staging(server, self._writer, table) for table in store.tables]
        self._related = Related(server, {table.name: table.definition for table in store.tables})
        checks = Checks(server, store.db, self._related)
        bar = Progress("Checking rows", store.value("SELECT COUNT(*) FROM changes"), "rows")
        for staging in self._stagings:
            # Check even the changes that already have a conflict, in order to find the changes that depend on them.
            # If such a dependency were missed, a restored child could reference a new row that reuses its parent's key.
            for chunk in chunks(store.changes(f"tbl = {staging.table.number}")):
                server.run("BEGIN")
                checks.examine(staging, chunk)
                server.run("ROLLBACK")
                bar.advance(len(chunk))
                if reason := self._request.should_stop():
                    raise Temporary(f"Planning was interrupted because {reason}.")
        checks.resolve()
        order(store)
        self._tables = [samples.describe_table(server, store, staging) for staging in self._stagings]
        self._list_conflicts()
        self._check_cycles()
        self._check_tables_left_out()
        self._check_added_columns()
        self._check_rekeyed()
        self._list_updated_later()

    def _check_rekeyed(self) -> None:
        """Refuse what would need to know which derived delete and insert belong to the same row."""
        for table, counts in zip(self._store.tables, self._tables, strict=True):
            subject = f"the transactions changed primary keys in {table.name} while cascades were not logged"
            if table.rekeyed and table.added:
                cannot_undo(f"{subject}, and the values of its new columns would be lost")
            if table.rekeyed and counts.conflicts and self._request.skip_conflicts:
                cannot_undo(f"{subject}, so its rows with a conflict cannot be skipped")

    def _check_tables_left_out(self) -> None:
        """Refuse the undo if a row violates a foreign key to or from a table that `tables` leaves out."""
        left_out = set(self._selection.left_out)
        for table in self._store.tables if left_out else ():
            for key in (*table.definition.parents, *table.definition.children):
                violated = "SELECT 1 FROM changes WHERE SUBSTR(conflict, -LENGTH(?1)) = ?1"
                if (other := left_out & {key.parent, key.child}) and self._store.value(violated, f"foreign key {key}"):
                    problem = f"undoing only the selected tables would break the foreign key {key}"
                    raise Refused.because([f"{problem}. Add {other.pop()} to tables"])

    def _check_added_columns(self) -> None:
        """Refuse the undo if a column that was added since would get a wrong value. Otherwise note its value."""
        for table, counts in zip(self._store.tables, self._tables, strict=True):
            if not table.added:
                continue
            subject = f"{table.name} has the new column{'s' * (len(table.added) > 1)}"
            subject += f" {', '.join(quoted(column.name) for column in table.added)}"
            rewritten = f"SELECT 1 FROM changes WHERE tbl = ? AND conflict IS NULL AND cycle AND {IS_UPDATE}"
            if self._store.value(rewritten, table.number):
                cannot_undo(f"{subject}, whose values would be lost in updated rows that depend on each other")
            if counts.insert:
                for column in table.added:
                    if not column.can_be_omitted:
                        cannot_undo(f"the new column {quoted(column.name)} of {table.name} has no constant default")
                self._result.notes.append(f"{subject}. Rows that are inserted again get the default value.")
            if counts.update:
                self._result.notes.append(f"{subject}. Updated rows keep their current value.")

    def _list_conflicts(self) -> None:
        samples.list_conflicts(self._server, self._store, self._stagings, self._tables, self._conflicts)
        self._result.tables = [table for table in self._tables if table.planned or table.conflicts]

    def _list_updated_later(self) -> None:
        path = self._conflicts.with_name(UPDATED_FILE)
        for staging, table in zip(self._stagings, self._tables, strict=True) if self._request.by_column else ():
            samples.list_updated_later(self._server, self._store, staging, table, path)

    def _check_row_sizes(self) -> None:
        size, number = self._store.db.execute(f"SELECT MAX({SIZE}), tbl FROM changes").fetchone()
        if size:
            table = self._store.tables[number]
            # The BINLOG statement encodes events in base64, which adds a third to their size.
            needed = (size + len(table.map_body) + _OVERHEAD_BYTES) * 4 // 3
            self._check_limit(f"a row of {table.name}", needed, "max_allowed_packet", self._server.packet_limit)
            self._check_transaction(f"a row of {table.name}", logged_bytes(size, 1, in_cycle=False))

    def _check_cycles(self) -> None:
        cycles = f"SELECT COUNT(*), SUM({SIZE}), tbl FROM changes WHERE conflict IS NULL AND cycle GROUP BY cycle"
        for rows, size, number in self._store.db.execute(cycles):
            subject = f"a group of {rows:,} rows in {self._store.tables[number].name} that depend on each other"
            if rows > self._request.batch_rows:
                self._result.lifted_by = {"batch_rows": rows} if rows <= MAX_BATCH_ROWS else {}
                advice = f"Set batch-rows={rows} if clients can wait for that batch, or use recover-table"
                raise Refused.because([f"{subject} must be undone in one batch. {advice}"])
            self._check_transaction(subject, logged_bytes(size, rows, in_cycle=True))

    def _check_transaction(self, subject: str, size: int) -> None:
        size += _OVERHEAD_BYTES + len(str(self._request.gtids))
        self._check_limit(subject, size, "group_replication_transaction_size_limit", self._server.transaction_limit)

    def _check_limit(self, subject: str, needed: int, variable: str, limit: int) -> None:
        if 0 < limit < needed:
            problem = f"{subject} needs {needed:,} bytes, but {variable} is {limit:,}"
            raise Refused.because([f"{problem}. Increase it with set-config, or use recover-table"])

    def _apply(self) -> None:
        request, store = self._request, self._store
        bar = Progress("Undoing rows", self._result.planned, "rows")

        def committed(batch: Sequence[NetChange]) -> None:
            self.has_committed = True
            self._result.undone += len(batch)
            for change in batch:
                self._tables[change.table].undone += 1
            bar.advance(len(batch))
            if (reason := request.should_stop()) and bar.done < bar.total:
                raise Temporary(f"The undo stopped between two batches, because {reason}. Run it again to resume.")

        with session(self._address, SERVER_PORT, self._cluster.credentials, what="the primary") as watcher:
            applier = Applier(self._server, watcher, self._writer, store, self._stagings, self._related, request.gtids)
            try:
                applier.run(request.batch_rows, request.rows_per_second, committed)
            except Stopped as stop:
                self._result.problem = str(stop)
                if stop.conflicts:
                    rows = [(reason, number) for number, reason in stop.conflicts.items()]
                    store.db.executemany("UPDATE changes SET conflict = ? WHERE id = ?", rows)
                    self._list_conflicts()
            else:
                bar.finish()
                self._list_updated_later()
