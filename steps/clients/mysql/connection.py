"""Connections to MySQL servers and Routers, with short timeouts, TLS and autocommit. Errors never contain passwords."""

import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

lazy import mysql.connector

from steps.clients.mysql.error_numbers import (
    CANNOT_CONNECT,
    CONNECTION_LOST,
    LOCK_NOWAIT,
    LOGIN_DENIED,
    QUERY_TIMEOUT,
    TOO_MANY_CONNECTIONS,
    TOO_MANY_USER_CONNECTIONS,
    TRANSIENT,
)
from steps.clients.mysql.reserved import wait_for_reserved
from steps.clients.mysql.tls import (
    NOT_VERIFIED,
    NOT_YET_VERIFIED,
    REJECTIONS,
    NoCertificate,
    Peer,
    Trust,
    UnknownCertificate,
    UnverifiedPeer,
)
from steps.core.errors import Refused, StepError, Temporary
from steps.core.own_pod import own_pod
lazy from steps.clients.mysql import driver

type Connection = driver.Connection
"""The type of an open connection. The driver is imported lazily, because it slows a step's start."""

NO_ROW_LIMIT = "sql_select_limit = 18446744073709551615"
"""SET SESSION clause for reading all rows. A server-wide sql_select_limit would silently truncate results."""

NO_CLIENT_LIMITS = (
    f"{NO_ROW_LIMIT}, sql_big_selects = ON, sql_safe_updates = OFF, max_execution_time = 0, lock_wait_timeout = 3600,"
    " wait_timeout = 86400, max_error_count = 1024"
)
"""SET SESSION clause for long operations. It overrides server-wide limits that could abort a query or hide warnings."""

SERVER_PORT = 3306
ROUTER_RW_PORT, ROUTER_RO_PORT = 6446, 6447
"""The Router's classic-protocol ports: read-write (to the primary) and read-only (round-robin to the secondaries)."""
ROUTER_PORTS = (ROUTER_RW_PORT, ROUTER_RO_PORT)

WORKFLOW_ATTRIBUTE = "tiphys_workflow"
"""Connection attribute with the name of a step's workflow. A backup releases its locks for such a connection."""
POD_ATTRIBUTE = "tiphys_pod"
"""Connection attribute with the UID of a step's pod, a slash, and `Credentials.cluster_uid`.

The cluster is last, so that a value which the server has truncated matches no cluster.
"""

_NO_SOCKET = 2002
_NO_SESSION = {_NO_SOCKET, CANNOT_CONNECT, TOO_MANY_CONNECTIONS, TOO_MANY_USER_CONNECTIONS, *CONNECTION_LOST}
_UNAVAILABLE = frozenset({*_NO_SESSION, *TRANSIENT, QUERY_TIMEOUT, LOCK_NOWAIT})
"""Errors that are worth a retry."""

_DISK_FULL = frozenset({1021, 1114, 3675})
"""Error codes that indicate a full disk on the server."""

_EVENTUAL = "SET SESSION group_replication_consistency = 'EVENTUAL'"

_CERTIFICATE_SECONDS = 5.0

_DENIED = frozenset({1044, LOGIN_DENIED, 1142, 1227, 1698, 3118})
_DENIED_DURING_SWITCH = "A Router also denies a correct password while a switch of the primary is in progress."

NO_QUERY_LOGS = "sql_log_off = ON, min_examined_row_limit = 4294967295"
"""SET SESSION clause. The row limit also overrides `log_queries_not_using_indexes`, unlike `long_query_time`."""


class Login(NamedTuple):
    host: str
    port: int
    credentials: Credentials


_open_connections: WeakKeyDictionary[Connection, Login] = WeakKeyDictionary()


def open_logins() -> list[Login]:
    """Return one login for each address and account with which this process is connected."""
    logins = _open_connections.copy().values()
    return list({(each.host, each.port, each.credentials.user): each for each in logins}.values())


def connect(
    host: str,
    port: int,
    credentials: Credentials,
    *,
    database: str | None = None,
    timeout: float = 5.0,
    read_timeout: float | None = 30.0,
    local_infile: bool = False,
) -> Connection:
    """Open a connection in autocommit mode with the pure-Python mysql.connector driver.

    It uses TLS, and logs in only if the credentials' `trust` accepts the peer.

    Args:
        database: Default schema.
        timeout: Total seconds allowed for the TCP connection, the TLS handshake and the login.
        read_timeout: Seconds to wait for each packet, or None to wait indefinitely.
        local_infile: Allow ``LOAD DATA LOCAL``.

    Raises:
        mysql.connector.Error: The connection failed. Use `session` to get a `StepError` instead.
        Refused: The credentials have no `trust`.
    """
    if (trust := credentials.trust) is None:
        raise Refused(
            f"The step cannot verify {host}:{port}, so it did not log in. Derive its credentials from those of "
            "root_credentials, as in `dataclasses.replace(root, user=..., password=...)`."
        )
    timeouts: dict[str, Any] = {}
    if read_timeout is not None:
        timeouts = {"read_timeout": max(1, round(read_timeout)), "write_timeout": max(1, round(read_timeout))}
    is_router = port in ROUTER_PORTS
    open_connection = partial(
        driver.Connection,
        is_router=is_router,
        host=host,
        port=port,
        user=credentials.user,
        password=credentials.password,
        database=database or "",
        autocommit=True,
        connection_timeout=max(1, round(timeout)),
        allow_local_infile=local_infile,
        charset="utf8mb4",
        conn_attrs=_attributes(credentials),
        **timeouts,
    )
    attempt = partial(trust.connect, host, port, partial(_log_in, open_connection, credentials))
    connection = wait_for_reserved(attempt) if credentials.waits_if_full and not is_router else attempt()
    if credentials.eventual:
        try:
            query(connection, _EVENTUAL)
        except BaseException:
            close(connection)
            raise
    _open_connections[connection] = Login(host, port, credentials)
    return connection


def _log_in(attempt: Callable[..., Connection], credentials: Credentials, trust: Trust) -> Connection:
    try:
        return attempt(trust=trust)
    except mysql.connector.Error as error:
        if error.errno == LOGIN_DENIED and credentials.renew and (password := credentials.renew(credentials)):
            return attempt(trust=trust, password=password)
        raise


def read_certificate(host: str, port: int) -> Peer:
    """Return the certificate at an address, without a login. Raise mysql.connector.Error if there is none."""
    try:
        connect(host, port, Credentials("", "", NoCertificate()), timeout=_CERTIFICATE_SECONDS)
    except UnknownCertificate as unknown:
        return unknown.peer
    raise AssertionError("NoCertificate has accepted a peer")


def _attributes(credentials: Credentials) -> dict[str, str]:
    """Return the connection attributes by which other runs recognize a step's session."""
    if workflow := os.environ.get("TIPHYS_WORKFLOW"):
        attributes = {WORKFLOW_ATTRIBUTE: workflow[:63]}
        if pod := own_pod():
            attributes[POD_ATTRIBUTE] = f"{pod.uid}/{credentials.cluster_uid}"
        return attributes
    is_run_by_hand = os.path.basename(sys.argv[0]) == "step"
    return {"program_name": "tiphys"} if is_run_by_hand else {}


@contextmanager
def session(host: str, port: int, credentials: Credentials, *, what: str = "", **options: Any) -> Iterator[Connection]:
    """Open a connection for the duration of a block, and convert driver errors to step errors.

    Args:
        what: Description of the server for error messages, such as "member demo-0" or "the Router".
        options: Keyword arguments for `connect`.

    Raises:
        Temporary: The server is unreachable, overloaded or read-only, or the connection was lost.
        StepError: Any other driver error occurred, such as a rejected password.
    """
    server = f"{what} ({host}:{port})" if what else f"{host}:{port}"
    connection = None
    try:
        connection = connect(host, port, credentials, **options)
        yield connection
    except mysql.connector.Error as error:
        translated = translate_error(error, server, credentials.user)
        if port in ROUTER_PORTS and error.errno == LOGIN_DENIED:
            translated = StepError(f"{translated} {_DENIED_DURING_SWITCH}")
        raise translated from error
    finally:
        if connection is not None:
            close(connection)


def require_verified_router(address: str, credentials: Credentials) -> None:
    """Raise an error if the Router's certificate cannot be verified.

    Without this check, a drill's test clients would report a rejected certificate only as failed writes.
    """
    try:
        with session(address, ROUTER_RW_PORT, credentials, what="the Router"):
            pass
    except UnverifiedPeer:
        raise
    except Temporary:
        pass


def close(connection: Connection) -> None:
    """Close a connection, even if it is already broken."""
    _open_connections.pop(connection, None)
    try:
        connection.close()
    except mysql.connector.Error, OSError:
        connection.disconnect()


def refuses_statement(error: Any) -> bool:
    """Return whether an error is specific to the failed statement, so that other statements may still succeed."""
    errno = int(getattr(error, "errno", 0) or 0)
    return errno > 0 and errno not in _UNAVAILABLE | _DISK_FULL | _DENIED | set(REJECTIONS)


def translate_error(error: Any, server: str, user: str) -> StepError:
    """Convert a driver error to a step error."""
    errno = int(getattr(error, "errno", 0) or 0)
    message = str(error)
    if errno in _UNAVAILABLE or errno <= 0:
        return Temporary(f"MySQL at {server} is currently unavailable: {message}")
    if errno == NOT_VERIFIED:
        return Refused(f"Did not log in to MySQL at {server}: {error.msg}")
    if errno == NOT_YET_VERIFIED:
        return UnverifiedPeer(f"Did not log in to MySQL at {server}: {error.msg}")
    if errno in _DISK_FULL:
        return StepError(
            f"The disk of MySQL at {server} is full: {message}. Free up space or enlarge the volume, then run the "
            "step again. A restore resumes where it stopped."
        )
    if errno in _DENIED:
        return StepError(
            f"MySQL at {server} denied access to user {user!r}: {message}. Compare the cluster's Secret (rootUser, "
            "rootPassword) with the accounts on the server."
        )
    return StepError(f"MySQL at {server} failed: {message}")


def query(connection: Connection, sql: str, parameters: Sequence[Any] = ()) -> list[tuple[Any, ...]]:
    """Run one statement and return its rows, or an empty list if it has no result set.

    Args:
        sql: The statement, with ``%s`` for each parameter.
        parameters: Values for the placeholders. If there are none, ``%`` in `sql` is a literal character.
    """
    cursor = connection.cursor()
    try:
        cursor.execute(sql, tuple(parameters)) if parameters else cursor.execute(sql)
        return list(cursor.fetchall()) if cursor.with_rows else []
    finally:
        cursor.close()


def kill_session(connection: Connection, session_id: int) -> None:
    """End another session, even on a new primary that holds statements until it has applied its backlog.

    MySQL 8.0 also holds KILL, which would then never end a session that blocks that backlog. `connection` keeps the
    consistency level EVENTUAL.
    """
    query(connection, _EVENTUAL)
    query(connection, f"KILL {session_id:d}")


QUOTED_NAME = r"`(?:[^`]|``)*`"
"""Regular expression for an identifier in backticks."""


def quoted(name: str) -> str:
    """Quote the name of a schema, table or column as an SQL identifier."""
    return "`" + name.replace("`", "``") + "`"


def literal(value: str) -> str:
    """Quote a string as an SQL literal."""
    return "'" + value.replace("\\", "\\\\").replace("'", "''") + "'"


def unquoted(identifier: str) -> str:
    """Return the name in a backtick-quoted SQL identifier."""
    return identifier[1:-1].replace("``", "`")


@dataclass(frozen=True)
class Credentials:
    """A MySQL user name and password. The password is omitted from the repr.

    Attributes:
        trust: The rule by which a peer is verified before the login. Without one, every connection is refused. Derive
            credentials for other accounts with `dataclasses.replace`, which preserves this field.
        eventual: Whether sessions use the consistency level EVENTUAL. At other levels, statements wait on a new primary
            that has a backlog, or fail on a member without a quorum.
        waits_if_full: Whether to wait briefly for the connection that a full server reserves for administrators.
        cluster_uid: UID of the account's InnoDBCluster, if the step's pod is in the same namespace. It shows the other
            steps of that cluster that they can see the pod, so they may end its sessions once it is gone. For the
            source of a move, it is the UID of the Secret.
        renew: Returns the password that has replaced that of rejected credentials, or an empty string. A step that
            began before a rotation can therefore still connect after it.
    """

    user: str
    password: str = field(repr=False)
    trust: Trust | None = field(default=None, repr=False)
    eventual: bool = field(default=False, repr=False, compare=False)
    waits_if_full: bool = field(default=False, repr=False, compare=False)
    cluster_uid: str = field(default="", repr=False, compare=False)
    renew: Callable[[Credentials], str] | None = field(default=None, repr=False, compare=False)
