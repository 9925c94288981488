"""Replays the archive on a primary through a temporary replication channel."""

import re
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from typing import Any

from steps.backups.binlogs.impact.analysis import analyze
from steps.backups.binlogs.impact.checks import TransactionRefused, check_tables, read_copy, refuse_conflicts
from steps.backups.binlogs.impact.script import Script
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.replay.feed import ArchiveFeed
from steps.backups.binlogs.replay.source_server import SourceServer, serve
from steps.backups.encryption import Keyring
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.error_numbers import TRANSIENT
from steps.clients.mysql.gtid import Gtid
from steps.clients.mysql.held_gtids import executed
from steps.clients.mysql.prepared_xa import read_prepared
from steps.cluster.state.restores.recovery import CHANNEL, OF_CHANNEL, remove_channel
from steps.core.errors import Refused, StepError, Temporary, TimedOut
from steps.core.log import progress
from steps.core.polling import now, poll_with_backoff

POLL_SECONDS = 0.1
_MAX_POLL_SECONDS = 0.25
"""Interval in a long replay, in which ten polls a second would use as much CPU time as the events do."""
CONNECT_SECONDS = 60.0
STATEMENT_SECONDS = 3600.0
"""Statement timeout. It is long because STOP REPLICA waits for the transactions that are being applied."""
_FOR_CHANNEL = f"FOR CHANNEL '{CHANNEL}'"
_AFTER_OTHER_WORKER = 3030
"""Error number of an applier worker that stopped only because an earlier transaction failed."""


def check_limits(connection: Connection, plan: RecoveryPlan) -> None:
    """Raise Refused if a transaction exceeds the group's size limit, or if the group is in multi-primary mode."""
    settings = dict(query(connection, "SHOW GLOBAL VARIABLES LIKE 'group_replication%'"))
    name = "group_replication_transaction_size_limit"
    if 0 < (limit := int(settings.get(name, 0))) < plan.largest:
        raise Refused.because(
            [
                (
                    f"the archive has a transaction of {plan.largest:,} bytes, but this cluster's limit is {limit:,} "
                    f"bytes. Run set-config with settings={name}=0, then restore again"
                )
            ]
        )
    if settings.get("group_replication_single_primary_mode") == "OFF":
        raise Refused.because(["the cluster is in multi-primary mode; run set-topology with mode=single-primary"])


def replay(
    host: str, credentials: Credentials, plan: RecoveryPlan, keyring: Keyring | None, script: Script | None = None
) -> dict[Gtid, list[str]]:
    """Apply the transactions of a plan that a server has not yet executed.

    Args:
        host: Address of the primary.
        credentials: The primary's administrator account.
        script: The result of `analyze`, whose conflicts the caller must report. If omitted, any conflict is refused.

    Returns:
        The transactions that were withheld. See `ArchiveFeed.withheld`.

    Raises:
        Temporary: The server or S3 became unavailable. Call this function again to resume.
        TransactionRefused: The server rejected a transaction.
        StepError: The archive is damaged, or the server does not have the expected tables afterwards.
    """
    with session(host, SERVER_PORT, credentials, what="the primary", read_timeout=STATEMENT_SECONDS) as connection:
        if script is None:
            script = analyze(plan, keyring, read_copy(connection, credentials.user))
            refuse_conflicts(script)
        feed = ArchiveFeed(plan, keyring, credentials.user, script)
        feed.applied = executed(connection)
        feed.prepared = read_prepared(connection)
        version = query(connection, "SELECT @@version")[0][0]
        query(connection, "SET SESSION sql_mode = '', foreign_key_checks = 0")
        for statement in () if feed.applied & plan.gtids else script.before:
            query(connection, statement)
        try:
            with (
                serve(connection.local_address, version, feed.in_batches) as source,
                _channel(host, credentials, source),
            ):
                _wait(connection, source, feed)
        finally:
            feed.ended.set()
        for statement in script.after:
            query(connection, statement)
        check_tables(connection, script)
    return feed.withheld


@contextmanager
def _channel(host: str, credentials: Credentials, source: SourceServer) -> Iterator[None]:
    def connect() -> AbstractContextManager[Connection]:
        return session(host, SERVER_PORT, credentials, what="the primary", read_timeout=STATEMENT_SECONDS)

    try:
        with connect() as connection:
            remove_channel(connection)
            start_channel(connection, source)
        yield
    except BaseException:
        # Ignore a failure to remove the replication channel, because the next replay attempt starts by removing it.
        with suppress(StepError), connect() as connection:
            remove_channel(connection)
        raise
    with connect() as connection:
        remove_channel(connection)


def start_channel(connection: Connection, source: SourceServer) -> None:
    query(connection, "SET SESSION sql_mode = ''")
    # GTID_ONLY avoids writing the replication position for each transaction, but it requires REQUIRE_ROW_FORMAT.
    # REQUIRE_ROW_FORMAT is safe here, because Group Replication uses it for its own channels too.
    # See dev.mysql.com/doc/refman/8.4/en/replication-privilege-checks-gr.html.
    query(
        connection,
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = %s, SOURCE_PORT = %s, SOURCE_AUTO_POSITION = 1, SOURCE_SSL = 1,"
        " GTID_ONLY = 1, REQUIRE_ROW_FORMAT = 1,"
        f" SOURCE_HEARTBEAT_PERIOD = 0, SOURCE_CONNECT_RETRY = 2, SOURCE_RETRY_COUNT = 60 {_FOR_CHANNEL}",
        [source.host, source.port],
    )
    login = source.credentials  # Pass the credentials to START REPLICA, so that the server does not store them.
    query(connection, f"START REPLICA USER = %s PASSWORD = %s {_FOR_CHANNEL}", [login.user, login.password])


def _wait(connection: Connection, source: SourceServer, feed: ArchiveFeed) -> None:
    total = len(feed.remaining)
    attempts = poll_with_backoff(CONNECT_SECONDS, POLL_SECONDS, _MAX_POLL_SECONDS)
    with progress("transactions", total, "transactions") as bar:
        for _ in attempts:
            feed.applied = executed(connection)
            bar.advance(total - len(feed.remaining) - bar.done)
            if not feed.remaining:
                return
            if source.failure:
                raise source.failure
            check_applier(connection)
            state, error = channel_status(connection, "connection_status", "service_state, last_error_message")[0]
            if state == "ON":
                attempts.deadline = now() + CONNECT_SECONDS
            elif state == "OFF":
                raise Temporary(f"The primary stopped reading the archive: {error or 'its channel was stopped'}")
        raise TimedOut(
            f"The primary cannot connect to this step at {source.host}:{source.port} ({error or 'no answer'}). Allow "
            "this connection in the NetworkPolicies, then run the restore again to resume it."
        )


def channel_status(connection: Connection, table: str, columns: str) -> list[tuple[Any, ...]]:
    rows = query(connection, f"SELECT {columns} FROM performance_schema.replication_{table} {OF_CHANNEL}")
    if not rows:
        raise Temporary(f"The replication channel {CHANNEL} was removed while it was in use.")
    return rows


def check_applier(connection: Connection) -> None:
    """Raise the applier's error if the applier has stopped."""
    if channel_status(connection, "applier_status", "service_state")[0][0] == "ON":
        return
    columns = "last_error_number, last_error_message"
    errors = sorted(
        channel_status(
            connection, "applier_status_by_worker", f"last_error_timestamp, {columns}, applying_transaction"
        ),
        key=lambda row: str(row[0]),
    ) + channel_status(connection, "applier_status_by_coordinator", f"0, {columns}, processing_transaction")
    failures = [row[1:] for row in errors if row[1] and row[1] != _AFTER_OTHER_WORKER]
    number, message, gtid = failures[0] if failures else (0, "its channel was stopped", "")
    message = re.sub(r"(?is)(IDENTIFIED )(?:WITH|BY).*", r"\1...", message)  # Redact password hashes from the error.
    if not number or number in TRANSIENT:
        raise Temporary(f"The primary stopped applying the archive: {message}")
    raise TransactionRefused(gtid, number, message)
