"""Handles the conflicts that skipped transactions and excluded tables cause in a point-in-time recovery.

Conflicts are detected before any rows are loaded. If the user accepts them, they are skipped during the replay.
"""

import os
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from steps.backups.binlogs.impact.analysis import Copy, analyze
from steps.backups.binlogs.impact.checks import TransactionRefused, log_conflicts, read_copy, refuse_conflicts
from steps.backups.binlogs.impact.script import Script
from steps.backups.binlogs.impact.stored_columns import differing_tables
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.replay.channel import replay
from steps.backups.binlogs.values import parse_gtid
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import Keyring
from steps.backups.loading.rows import Target
from steps.backups.recovery.replay_settings import replay_relaxed
from steps.backups.recovery.uncertain_accounts import LiveValue, uncertain_accounts
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.held_gtids import executed
from steps.cluster.state.restores.recovery import RecoveryState
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.outputs import INTERNAL_PREFIX, write_output

SUMMARIES_OUTPUT = f"{INTERNAL_PREFIX}binlog_summaries"
"""Output with the summaries of a restore's analysis. Later steps receive it in `SUMMARIES_VARIABLE`."""
SUMMARIES_VARIABLE = "TIPHYS_BINLOG_SUMMARIES"

_DATA_ERRORS = frozenset(
    {1032, 1048, 1062, 1138, 1264, 1265, 1406, 1451, 1452, 1526, 3819, 13146}  # Invalid, missing or duplicate rows.
    | {1050, 1051, 1054, 1060, 1061, 1068, 1072, 1091, 1146, 1356, 3822}  # Table and view definition errors.
    | {1506, 1553, 1701, 1822, 1824, 1826, 3730, 3734, 3780}  # Foreign key definition errors.
    | {1481, 1493, 1503, 1507, 1517, 1737}  # Partitioning errors.
    | {1304, 1305, 1359, 1360, 1396, 1410, 1537, 1539}  # Errors about stored programs and accounts.
)
"""Applier errors that a skipped transaction or an excluded table can cause.

Other errors, such as a full disk, always stop the replay.
"""


def foresee(
    plan: RecoveryPlan, dump: RestorePlan, administrator: str, invisible_key: bool, accept_missing: bool
) -> Script:
    """Log a recovery plan's conflicts before its backup is loaded. Raise Refused unless they are accepted."""
    copy = Copy(administrator=administrator, invisible_key=invisible_key, fold_case=dump.settings.folds_case)
    return _analyze(plan, copy, dump, accept_missing)


def replay_around_conflicts(
    connection: Connection,
    target: Target,
    plan: RecoveryPlan,
    state: RecoveryState,
    script: Script | None,
    accept_missing: bool,
    live_settings: Mapping[str, LiveValue] | None,
) -> tuple[dict[Gtid, list[str]], list[str]]:
    """Replay a recovery plan on a server that has loaded the plan's backup.

    `script` is the result of analyzing the plan with `foresee`, or None if this run skipped that analysis.

    Some conflicts show up only during the replay, because they depend on the rows in the server. For example, if a
    TRUNCATE is skipped, a later INSERT can fail with a duplicate key. With `accept_missing`, the affected table is
    reported and the replay continues.

    Returns:
        The transactions that were withheld from the server, and the objects that differ from the source.
    """
    copy = read_copy(connection, target.credentials.user)
    plan.summaries.load(state.summaries)
    if script is None or copy.missing or copy.fold_case:
        # If objects of the backup could not be restored, accept the predicted conflicts even without `accept_missing`.
        # A run that could not restore some objects is reported as incomplete in any case.
        script = _analyze(plan, replace(copy, refused=_refusals(state)), None, accept_missing or bool(copy.missing))
    # Record the GTIDs that this recovery skips, so that a later run cannot apply those transactions out of order.
    state.skipped = str(GtidSet.parse(state.skipped) | plan.skipped)
    state.summaries = plan.summaries.encode()
    state.save(connection)
    while True:
        try:
            run = partial(replay, target.host, target.credentials, plan, Keyring.read(os.environ), script)
            withheld = replay_relaxed(connection, target, state, run)
            differing = [conflict.subject for conflict in script.conflicts]
            differing += _recomputed_tables(connection, target, plan, script)
            if live_settings is not None and script.setting_uses:
                dump = plan.baseline or read_plan(S3Source(plan.archive.bucket, backup_prefix(plan.backup.name)))
                recorded = dump.settings.variables
                differing += uncertain_accounts(connection, script.setting_uses, recorded, live_settings)
            return withheld, list(dict.fromkeys(differing))
        except TransactionRefused as error:
            partial_copy = plan.skipped or plan.backup.exclude
            if not partial_copy or error.number not in _DATA_ERRORS or state.refused.get(error.gtid) == "":
                raise
            if not accept_missing:
                raise StepError(
                    f"{error} If a skipped transaction or an excluded table is the cause, you can set "
                    "accept-missing=true. The recovery then omits this change and all later changes to the affected "
                    "tables, and lists those tables."
                ) from error
            log("transaction-refused", gtid=error.gtid, error=error.number, reason=error.detail)
            # The first time that a transaction fails, omit only the table that the error names.
            # If the same transaction fails again, omit every table that it changes.
            state.refused[error.gtid] = "" if error.gtid in state.refused else error.detail
            state.save(connection)
            script = _analyze(plan, replace(copy, refused=_refusals(state)), None, accept_missing)


def _recomputed_tables(connection: Connection, target: Target, plan: RecoveryPlan, script: Script) -> list[str]:
    """Log and return the tables in which the applier computed other values than the source for a stored column."""
    if not (names := list(script.stored_values.names.values())):
        return []
    known = executed(connection)
    replayed = plan.gtids & known
    if replayed & GtidSet.parse(query(connection, "SELECT @@global.gtid_purged")[0][0]):
        reason = "a stored column that depends on a TIMESTAMP cannot be checked, because the binary log was purged"
    else:
        reason = (
            "a stored column that depends on a TIMESTAMP was computed in another time zone than on the source; "
            "compare the column with the source, or rebuild the table in a session with the right time zone"
        )
        with follow(target.host, target.credentials, known - replayed, wait=False) as stream, stream.long_timeout():
            names = differing_tables(script.stored_values, stream.reader, replayed)
    for name in names:
        log("conflict-found", object=f"table {name}", reason=reason)
    return [f"table {name}" for name in names]


def _analyze(plan: RecoveryPlan, copy: Copy, dump: RestorePlan | None, accept_missing: bool) -> Script:
    plan.summaries.load(os.environ.get(SUMMARIES_VARIABLE, ""))
    script = analyze(plan, Keyring.read(os.environ), copy, dump)
    if SUMMARIES_VARIABLE in os.environ:
        # Only the templates that have the variable also have the output.
        write_output(SUMMARIES_OUTPUT, plan.summaries.encode())
    if not accept_missing:
        refuse_conflicts(script)
    log_conflicts(script)
    return script


def _refusals(state: RecoveryState) -> dict[Gtid, str]:
    return {parse_gtid("refused", gtid): message for gtid, message in state.refused.items()}
