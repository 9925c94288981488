"""Derives the changes that transactions made to child tables, by running those transactions on a scratch server.

The server replays the binlogs on a backup. It stops before and after each such transaction, and the child tables are
compared between the two stops. MySQL therefore does the cascading, with its own rules for collations and nesting.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

import mysql.connector

from steps.backups.binlogs.archive.layout import Extent
from steps.backups.binlogs.impact.analysis import Copy, analyze, analyze_with_needed
from steps.backups.binlogs.impact.checks import MAX_SHOWN, TransactionRefused
from steps.backups.binlogs.impact.partial import narrowed
from steps.backups.binlogs.impact.script import Script
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.replay.channel import STATEMENT_SECONDS, replay
from steps.backups.catalog.leases import read_lease
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.row_values import without_row_values
from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import typed
from steps.backups.physical.seeding.baseline import continuing, read_baseline
from steps.backups.recovery.replay_settings import relaxed_values, source_values
from steps.backups.recovery.run import SETTINGS
from steps.backups.scratch.cluster import stop_events
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.work_tables import SCHEMA
from steps.core.errors import StepError, Temporary
from steps.core.log import log, progress
from steps.core.text import join_names
from steps.undo.cascade_plan import CannotDerive, CascadePlan, plan_derivation
from steps.undo.cascades import Cascade, DerivedChanges
from steps.undo.definitions import read_definition
from steps.undo.request import LiveCluster, Request, Scratch
from steps.undo.server import Server, is_permanent
from steps.undo.source import Log
from steps.undo.table_diff import TableCopy

IDLE_SECONDS = 7 * 86400
"""`wait_timeout` on the scratch server, where the session is idle during each part of the replay."""
_SETTINGS = {
    "replica_parallel_workers": SETTINGS["replica_parallel_workers"],
    "group_replication_transaction_size_limit": 0,
}


class Derivation:
    """Fills `derived` with the changes that the transactions in `cascades` made to their child tables."""

    def __init__(
        self, cluster: LiveCluster, request: Request, cascades: Mapping[Gtid, Cascade], derived: DerivedChanges
    ) -> None:
        self._cluster, self._request, self._cascades, self._derived = cluster, request, cascades, derived
        self._tables = {name for cascade in cascades.values() for name in cascade.tables}

    def run(self, extent: Extent | None) -> None:
        """Derive the changes. The live cluster is only read.

        Args:
            extent: The cluster's binlog archive, if it has one.

        Raises:
            CannotDerive: The backup or the binlogs are missing, or the scratch server cannot load them.
        """
        scratch = self._cluster.scratch
        if scratch is None:
            raise CannotDerive("S3 is not configured, so there is no backup")
        self._derived.clear()
        try:
            plan = plan_derivation(self._cluster, scratch, extent, GtidSet.of(self._cascades), self._tables)
            backup = plan.recovery.backup.name
            tables = join_names(sorted(map(str, self._tables)))
            message = f"The server did not log cascades. A scratch server now recovers {tables} from {backup}."
            log("warning-given", message=message)
            with read_lease(scratch.bucket, backup, self._request.workflow, resumable=False, required=False):
                target, recovery, script = self._restore(scratch, plan.recovery)
            self._replay(target, replace(plan, recovery=recovery), script)
        except Temporary, CannotDerive:
            raise
        except TransactionRefused as error:
            raise CannotDerive(f"the scratch server rejected {error.gtid} with error {error.number}") from None
        except StepError as error:
            raise CannotDerive(f"the recovery failed ({without_row_values(str(error)).rstrip('.')})") from None
        self._derived.backup = backup
        scratch.release()

    def _restore(self, scratch: Scratch, plan: RecoveryPlan) -> tuple[Target, RecoveryPlan, Script]:
        """Return a scratch server that has the backup, and the plan and the script for the replay on it."""
        keyring = self._cluster.keyring
        if plan.backup.physical:
            target = scratch.restore(plan.backup, None)
            with target.session() as connection:
                dump = read_baseline(connection)
            plan = continuing(plan, dump)
            script = analyze(plan, keyring, self._copy_of(dump), dump)
            _require_exact(script)
        else:
            dump = read_plan(S3Source(scratch.bucket, backup_prefix(plan.backup.name)))
            plan, script = analyze_with_needed(plan, keyring, self._copy_of(dump), dump, self._tables)
            _require_exact(script)
            target = scratch.restore(plan.backup, narrowed(dump, plan.only))
        with target.session() as connection:
            stop_events(connection)
            settings = {**_SETTINGS, **source_values(connection, dump), **relaxed_values(target)}
            for name, value in settings.items():
                query(connection, f"SET GLOBAL {name} = %s", [typed(value)])
        return target, plan, script

    def _copy_of(self, dump: RestorePlan) -> Copy:
        return Copy(administrator=self._cluster.credentials.user, fold_case=dump.settings.folds_case)

    def _replay(self, target: Target, plan: CascadePlan, script: Script) -> None:
        # The checks and the cleanup that follow a replay apply only to its end.
        script = replace(script, tables={}, after=[])

        def advance(gtids: GtidSet) -> None:
            if reason := self._request.should_stop():
                raise Temporary(f"Deriving the cascades was interrupted because {reason}.")
            part = replace(plan.recovery, gtids=plan.recovery.gtids & gtids)
            replay(target.host, target.credentials, part, self._cluster.keyring, script)

        with (
            target.session(STATEMENT_SECONDS) as connection,
            progress("Deriving cascades", len(plan.preceding), "transactions") as bar,
        ):
            server = Server(connection, self._request.workflow)
            server.run(f"SET sql_log_bin = 0, binlog_transaction_compression = OFF, wait_timeout = {IDLE_SECONDS}")
            server.run(f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}")
            for gtid, preceding in plan.preceding.items():
                children = self._cascades[gtid].children
                advance(preceding)
                try:
                    copies = _copy_tables(server, children)
                    # Start a new file, so that reading the binary log does not have to pass over the replay.
                    server.run("FLUSH BINARY LOGS")
                    position = Log(None, GtidSet(), target.host, target.credentials, None)
                    advance(preceding | GtidSet.of([gtid]))
                    for copy in copies:
                        for table_map, rows, checksum_bytes in copy.changes(position):
                            self._derived.add(gtid, table_map, rows, checksum_bytes)
                except mysql.connector.Error as error:
                    if is_permanent(error):
                        raise CannotDerive(f"the scratch server cannot compare the tables ({error})") from None
                    raise
                self._derived.tables[gtid] = children
                bar.advance(1)


def _copy_tables(server: Server, names: Collection[Name]) -> list[TableCopy]:
    """Copy the tables that exist. A table that was created after the transaction has not lost any rows."""
    definitions = [definition for name in sorted(names) if (definition := read_definition(server, name))]
    if keyless := [str(definition.name) for definition in definitions if definition.key is None]:
        raise CannotDerive(f"rows cannot be compared without a primary key in {join_names(keyless)}")
    return [TableCopy(server, definition, number) for number, definition in enumerate(definitions)]


def _require_exact(script: Script) -> None:
    if script.conflicts:
        listed = "; ".join(map(str, script.conflicts[:MAX_SHOWN]))
        raise CannotDerive(f"the tables cannot be recovered exactly ({listed})")
