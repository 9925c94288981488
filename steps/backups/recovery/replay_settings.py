"""Relaxes server settings during a binlog replay.

The source may have run a statement with more permissive settings, which the binary log does not record.
"""

from collections.abc import Callable
from dataclasses import replace

lazy import mysql.connector

from steps.backups.binlogs.impact.checks import TransactionRefused
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.source_settings import RESULTS, read_settings
from steps.backups.loading import temporary_settings
from steps.backups.loading.grants import allow_partial_revokes
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import STRICT_MODE_FIX, has_strict_secondary
from steps.backups.loading.settings_plan import differences
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.clients.mysql.prepared_xa import announce_prepared
from steps.cluster.operations.partial_revokes import is_enabled
from steps.cluster.state.restores.recovery import RecoveryState
from steps.core.errors import StepError, Temporary
from steps.core.log import log

_NO_SUCH_GRANT = 1141
_STRICT_MODE_ERRORS = (1031, 1118, 1478)
"""Error codes for table options that InnoDB does not support and for rows that may be too large."""


def source_values(connection: Connection, plan: RestorePlan) -> dict[str, str]:
    """Return the source server's values for the settings that affect statement results.

    Settings that already have the same value on this server are omitted.
    """
    return differences(plan.settings.variables, read_settings(connection).variables, RESULTS)


def relaxed_values(target: Target) -> dict[str, str]:
    """Return the most permissive settings under which the secondaries can still apply the replayed statements."""
    strict_mode = "ON" if has_strict_secondary(target) else "OFF"
    return {"log_bin_trust_function_creators": "ON", "innodb_strict_mode": strict_mode}


def replay_relaxed[T](connection: Connection, target: Target, state: RecoveryState, replay: Callable[[], T]) -> T:
    """Call `replay` with relaxed server settings, saving the original values in `state`.

    The original values are restored if the replay fails permanently.
    """
    relaxed = relaxed_values(target)
    temporary_settings.remember(connection, state, relaxed)
    state.save(connection)
    temporary_settings.persist(target, relaxed)
    try:
        return with_partial_revokes(target, replay)
    except Temporary:
        raise
    except StepError as error:
        announce_prepared(connection)
        if temporary_settings.put_back(target, replace(state, settings={n: state.settings[n] for n in relaxed})):
            temporary_settings.forget(state, relaxed)
            state.save(connection)
        if relaxed["innodb_strict_mode"] == "ON" and _error_number(error) in _STRICT_MODE_ERRORS:
            raise StepError(
                f"The source accepted a table with innodb_strict_mode=OFF (error {_error_number(error)} here), but "
                f"the secondaries of this cluster run with ON. {STRICT_MODE_FIX}. Then run the restore again to "
                "resume it."
            ) from error
        raise


def with_partial_revokes[T](target: Target, replay: Callable[[], T]) -> T:
    """Call `replay`, and retry with partial_revokes ON if it stops at a REVOKE that needs the setting.

    The variable is not enabled for every replay, because it also changes the result of statements that succeed.
    """
    try:
        return replay()
    except StepError as error:
        if _error_number(error) != _NO_SUCH_GRANT or is_enabled(target.host, target.credentials, target.port):
            raise
    allow_partial_revokes(target)
    try:
        return replay()
    except Temporary:
        raise
    except StepError as error:
        if _error_number(error) == _NO_SUCH_GRANT:
            _disable_if_unused(target)
        raise


def _disable_if_unused(target: Target) -> None:
    """Turn `partial_revokes` off again, unless an account has a partial revoke and therefore needs it."""
    for host in (target.host, *target.others):
        with replace(target, host=host).session() as connection:
            try:
                query(connection, "SET GLOBAL partial_revokes = OFF")
            except mysql.connector.Error as error:
                if refuses_statement(error):
                    return
                raise
            query(connection, "RESET PERSIST IF EXISTS partial_revokes")
    log("change-undone", what="partial_revokes is OFF again, because the REVOKE fails for another reason")


def _error_number(error: StepError) -> int:
    """Return the MySQL error number if the replication applier rejected a transaction, and 0 for any other error."""
    return error.number if isinstance(error, TransactionRefused) else 0
