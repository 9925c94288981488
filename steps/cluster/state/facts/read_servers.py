"""Reads the state of all servers concurrently."""

from collections.abc import Mapping
from datetime import UTC, datetime

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.prepared_xa import read_prepared
from steps.clients.mysql.reserved import is_too_many_connections
from steps.cluster.model.config.native_password import native_password_setting
from steps.cluster.state.facts.values import Server
from steps.cluster.state.restores.recovery import LOCK, has_channel, read_recovery
from steps.core.errors import StepError
from steps.core.threads import map_in_threads

SETTINGS_SQL = "SELECT LOWER(variable_name), variable_value FROM performance_schema.global_variables"
PERSISTED_SQL = "SELECT LOWER(variable_name), variable_value FROM performance_schema.persisted_variables"
APPLYING_SQL = (
    "SELECT COALESCE(MAX(TIMESTAMPDIFF(MICROSECOND, applying_transaction_original_commit_timestamp, NOW(6))), 0) / 1e6"
    " FROM performance_schema.replication_applier_status_by_worker"
    " WHERE channel_name = 'group_replication_applier' AND applying_transaction <> ''"
)
STORED_SQL = "SELECT COALESCE(SUM(file_size), 0) FROM information_schema.innodb_tablespaces"
RECOVERING_SQL = f"SELECT IS_USED_LOCK('{LOCK}') IS NOT NULL"
NOT_AFTER = "%b %d %H:%M:%S %Y %Z"
CLOCK_TRIES = 3

LONG_PREPARED_SECONDS = 60
"""Age at which a prepared transaction is reported. Transaction managers normally finish within milliseconds."""
_DETACHED = """
SELECT 1 FROM information_schema.innodb_trx
WHERE trx_mysql_thread_id = 0 AND trx_started <= CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM') - INTERVAL %s SECOND
"""


def read_servers(addresses: Mapping[str, str], credentials: Credentials, timeout: float) -> list[Server]:
    """Return the state of each server. Servers that do not respond have `error` set.

    Args:
        addresses: Pod IP by pod name. The IP is empty if the pod has none yet.
        timeout: Timeout for each connection and query, in seconds.
    """

    def read_one(pod: str) -> Server:
        if not addresses[pod]:
            return Server(pod, datetime.now(UTC), error="the pod has no address")
        try:
            with session(addresses[pod], SERVER_PORT, credentials, what=pod, timeout=timeout) as connection:
                return read_server(connection, pod)
        except StepError as error:
            return Server(pod, datetime.now(UTC), error=str(error), is_full=is_too_many_connections(error))

    return map_in_threads(read_one, sorted(addresses), 16)


def read_server(connection: Connection, pod: str) -> Server:
    """Read the state of a server over an open connection."""
    clock, error = min((_clock(connection) for _ in range(CLOCK_TRIES)), key=lambda pair: pair[1])
    status = dict(query(connection, "SHOW STATUS WHERE variable_name IN ('Ssl_server_not_after', 'Threads_connected')"))
    settings = {str(name): str(value) for name, value in query(connection, SETTINGS_SQL)}
    settings |= native_password_setting(connection)
    recovery = read_recovery(connection)
    data_bytes = int(query(connection, STORED_SQL)[0][0])
    return Server(
        pod=pod,
        at=datetime.now(UTC),
        settings=settings,
        persisted={str(name): str(value) for name, value in query(connection, PERSISTED_SQL)},
        certificate_until=not_after(str(status.get("Ssl_server_not_after") or "")),
        # Do not count the health check's own connection.
        connections=max(0, int(status["Threads_connected"]) - 1),
        clock=clock,
        clock_error=error,
        apply_seconds=max(0.0, float(query(connection, APPLYING_SQL)[0][0])),
        stored_bytes=data_bytes + _log_bytes(connection, settings),
        data_bytes=data_bytes,
        recovering=bool(query(connection, RECOVERING_SQL)[0][0]),
        unfinished_recovery=recovery.backup if recovery and not recovery.done else "",
        recovery_channel=has_channel(connection),
        prepared_xa=read_long_prepared(connection),
        components=tuple(urn for (urn,) in query(connection, "SELECT component_urn FROM mysql.component")),
    )


def not_after(text: str) -> datetime | None:
    """Parse a certificate expiry time such as ``Nov 19 20:39:01 2036 GMT``. Return None for any other format."""
    try:
        return datetime.strptime(text, NOT_AFTER).replace(tzinfo=UTC)
    except ValueError:
        return None


def _clock(connection: Connection) -> tuple[float, float]:
    """Return how far the server's clock is ahead of the local clock, and the uncertainty, both in seconds."""
    sent = datetime.now(UTC)
    server_time = query(connection, "SELECT UTC_TIMESTAMP(6)")[0][0].replace(tzinfo=UTC)
    round_trip = datetime.now(UTC) - sent
    return (server_time - sent - round_trip / 2).total_seconds(), round_trip.total_seconds() / 2


def _log_bytes(connection: Connection, settings: Mapping[str, str]) -> int:
    stored = int(settings.get("innodb_redo_log_capacity") or 0)
    if settings.get("log_bin") == "ON":
        stored += sum(int(row[1]) for row in query(connection, "SHOW BINARY LOGS"))
    return stored


def read_long_prepared(connection: Connection, seconds: int = LONG_PREPARED_SECONDS) -> tuple[str, ...]:
    """Return all prepared XIDs of a server if any transaction has been prepared for more than `seconds`.

    Recently prepared XIDs are then included too, because MySQL does not report an age per XID.
    """
    xids = read_prepared(connection)
    return tuple(xids) if xids and query(connection, _DETACHED, [seconds]) else ()
