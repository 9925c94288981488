"""Runs a point-in-time recovery on the restored backup, using the same code as `restore until=...`."""

import os
import time
from dataclasses import asdict, replace

from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.recovery_plan import RecoveryPlan, RecoveryTarget, plan_recovery
from steps.backups.catalog.model import Backup
from steps.backups.encryption import Keyring
from steps.backups.loading.rows import Target
from steps.backups.physical.seeding.baseline import continuing, read_baseline
from steps.backups.recovery.run import SETTINGS, recover
from steps.backups.restoring.load import RestoreOutputs
from steps.backups.scratch.cluster import stop_events
from steps.backups.scratch.records import ReplayResult
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.restores.recovery import RecoveryState, read_recovery
from steps.core.errors import StepError


class ScratchRecovery:
    """Replays a binlog archive into a scratch cluster, in one or more stages.

    `backup` must already have been restored into the scratch cluster.

    Attributes:
        result: The result of the replay so far. `result.transactions` is None before the first stage.
    """

    def __init__(self, archive: Archive, backup: Backup, scratch: Target) -> None:
        self._archive, self._backup, self._scratch = archive, backup, scratch
        self.result = ReplayResult()

    def advance(self, gtids: GtidSet | None = None) -> None:
        """Replay exactly the transactions in `gtids`, or the whole binlog archive if `gtids` is None.

        Raises:
            Temporary: S3 or the scratch cluster is unavailable. Calling this again resumes the replay.
            StepError: The archive cannot be replayed.
        """
        started = time.monotonic()
        with self._scratch.session() as connection:
            resumed = read_recovery(connection) is not None
        plan = self._plan(gtids)
        # Do not fail on objects that cannot be recovered, because the report lists them.
        outputs = self.replay(plan, accept_missing=True)
        incomplete = "" if outputs.verdict == "complete" else outputs.missing_objects or "see the log"
        self.result = ReplayResult(
            transactions=len(plan.gtids),
            last_gtid=str(plan.last.gtid) if plan.last else "",
            last_committed=iso(plan.last.time) if plan.last else "",
            seconds=round(self.result.seconds + time.monotonic() - started, 3),
            incomplete=incomplete or self.result.incomplete,
            resumed=resumed,
        )

    def replay(self, plan: RecoveryPlan, *, accept_missing: bool = False) -> RestoreOutputs:
        """Apply the transactions in `plan`, skipping those that the scratch cluster already has."""
        if plan.backup.physical:
            with self._scratch.session() as connection:
                plan = continuing(plan, read_baseline(connection))
        self._reopen()
        return recover(self._scratch, plan, accept_missing=accept_missing)

    def _plan(self, gtids: GtidSet | None) -> RecoveryPlan:
        keyring = Keyring.read(os.environ)
        plan = plan_recovery(self._archive.bucket, [self._backup], RecoveryTarget(), keyring, [self._archive])
        if gtids is None:
            return plan
        # Members may commit independent transactions in different orders, so select by GTID, not by binlog position.
        wanted = gtids - gtids_of(self._backup)
        if lacking := wanted - plan.gtids:
            raise StepError(f"The binlog archive for {self._backup.name} does not contain {lacking}.")
        return replace(plan, gtids=wanted, last=plan.last if plan.last and plan.last.gtid in wanted else None)

    def _reopen(self) -> None:
        """Mark the backup as loaded and the recovery as unfinished, so that `recover` only replays binlogs."""
        backup = self._backup
        loaded = RestoreOutputs(backup.name, backup.rows or 0, 0, 0, backup.gtid_executed, "", "", "", "complete", "")
        with self._scratch.session() as connection:
            stop_events(connection)
            query(connection, "SET GLOBAL group_replication_transaction_size_limit = 0")
            # When a point-in-time recovery ends, it restores the server settings that are saved in `RecoveryState`.
            # Save the current settings in `RecoveryState`, so that the event scheduler stays off after the recovery.
            current = {name: query(connection, f"SELECT @@global.{name}")[0][0] for name in SETTINGS}
            settings = {name: value for name, value in current.items() if value != "DISABLED"}
            state = read_recovery(connection) or RecoveryState(backup=backup.name, workflow="", settings=settings)
            replace(state, outputs=asdict(loaded), done=False).save(connection)
