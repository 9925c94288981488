"""Test clients that write or read unique IDs in `tiphys.ledger` through the Router. Each has its own connection.

A client makes one attempt per interval. If it has no connection, it reconnects as part of the attempt, so the reconnect
time counts toward that attempt. A write without a response after `ANSWER_SECONDS` is in doubt, and the client continues
on a new connection, as an application with a timeout would.

The old connection stays open for `LATE_SECONDS`. If a late response arrives, its time and result are recorded, and the
write is no longer in doubt. A late response does not count as the end of an outage. After a loss of quorum, the blocked
writes may all be acknowledged while the group still rejects new writes.

A server can keep a waiting session long after its client has gone. A client therefore sends no statement to a server
that is still running its previous one. It has at most two sessions on each server: the one that hangs, and the one on
which it waits for that. It replaces the latter after `ANSWER_SECONDS`, so that it finds a new primary.
"""

import select
import threading
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from typing import Any

import mysql.connector
from mysql.connector.errorcode import ER_BAD_NULL_ERROR, ER_OPTION_PREVENTS_STATEMENT, ER_QUERY_TIMEOUT
from mysql.connector.errors import ReadTimeoutError

from steps.clients.mysql.connection import Connection, Credentials, connect, query
from steps.cluster.state.join_guard import AS_PRIMARY
from steps.drills.workload.attempts import Attempt, Outcome, outcome_of_error
from steps.drills.workload.clock import Clock
from steps.drills.workload.pace import SLOW_INTERVAL_SECONDS, Period, merged, next_turn

CONNECT_SECONDS = 1
"""Timeout for each phase of opening a connection."""
ANSWER_SECONDS = 2
"""Timeout for the response to a statement."""
LATE_SECONDS = 30
"""Time to wait for a late response after a statement has timed out."""
LAST_CALL_SECONDS = ANSWER_SECONDS
"""Time to wait for pending attempts when the measurement ends. Any that remain are recorded without an end time."""

# A new primary does not hold queries on the Performance Schema, whatever the consistency level is.
_IS_RUNNING = "SELECT 1 FROM performance_schema.threads WHERE processlist_id = %s AND processlist_info = %s"

_IS_REMOVED = f"@@global.read_only AND NOT EXISTS (SELECT COUNT(*) {AS_PRIMARY})"
"""True on a member that has left its group. A write then inserts NULL, so that the server rejects it.

When MySQL Shell removes a member of a ClusterSet, it briefly turns `super_read_only` off, and a Router may still send
writes there. The clients are administrators, whom `read_only` does not bind, so they would commit errant transactions.
"""


@dataclass(frozen=True)
class Endpoint:
    host: str
    port: int
    credentials: Credentials


@dataclass
class ClientRecord:
    """The recorded attempts of one client.

    Attributes:
        client: Client number, unique among the clients of the same kind.
        kind: ``write`` or ``read``.
        attempts: Attempts in chronological order. The last one may still be pending.
        died: The error that ended the client's thread, if any. If set, the measurement is incomplete.
        slowed: Periods in which the client ran at the lower rate.
    """

    client: int
    kind: str
    attempts: list[Attempt] = field(default_factory=list)
    died: str = ""
    slowed: list[Period] = field(default_factory=list)


class ClientHistory:
    """The client records of one run. `run` is the workflow name, which identifies the run's test rows."""

    run: str
    cluster: str
    clients: list[ClientRecord]

    def of_kind(self, kind: str) -> list[Sequence[Attempt]]:
        """Return the attempts of each ``write`` or ``read`` client."""
        return [client.attempts for client in self.clients if client.kind == kind]

    def acknowledged(self, kind: str) -> list[float]:
        """Return the acknowledgement times of all ``write`` or ``read`` clients, excluding late responses."""
        return [
            attempt.end
            for attempts in self.of_kind(kind)
            for attempt in attempts
            if attempt.served and attempt.end is not None
        ]

    def writes(self, outcome: Outcome) -> set[tuple[int, int]]:
        """Return the (client, sequence) IDs of the writes that have the given outcome."""
        return {
            (client.client, attempt.sequence)
            for client in self.clients
            if client.kind == "write"
            for attempt in client.attempts
            if attempt.outcome is outcome
        }


class Client(threading.Thread):
    """A client thread that makes one attempt every `interval` seconds on its own connection."""

    def __init__(
        self, kind: str, number: int, run: str, endpoint: Endpoint, clock: Clock, interval: float, offset: float
    ) -> None:
        super().__init__(name=f"{kind}-{number}", daemon=True)
        self.record = ClientRecord(number, kind)
        self._run_id, self._endpoint, self._clock = run, endpoint, clock
        self._interval, self._offset = interval, offset
        self._stopped = threading.Event()
        self._connection: Connection | None = None
        self._server = ""
        self._under_way: tuple[int, float] | None = None
        self._late: list[Connection] = []
        self._session_id = 0
        self._abandoned: dict[str, tuple[int, int]] = {}  # The session ID and attempt number, by server UUID.
        self._is_slow = False
        self._is_writing = False
        self._is_finished = False

    def run(self) -> None:
        due = self._clock() + self._offset
        sequence = 0
        try:
            while not self._stopped.wait(max(0.0, due - self._clock())):
                self._attempt(sequence)
                sequence += 1
                due = self._next_due(due)
        except Exception as error:  # Record the error so that the report shows that the measurement is incomplete.
            self.record.died = f"{type(error).__name__}: {error}"
        finally:
            self._drop()
            for connection in self._late:
                connection.shutdown()

    def _next_due(self, due: float) -> float:
        now = self._clock()
        last = self.record.attempts[-1]
        # A failed attempt is repeated at the full rate, so that the end of an outage is measured precisely.
        if self._is_slow and last.served and self._interval < SLOW_INTERVAL_SECONDS:
            turn = next_turn(now, self._offset / self._interval)
            self.record.slowed = merged([*self.record.slowed, (last.end or now, turn)])
            return turn
        # Skip missed intervals instead of catching up with a burst of attempts.
        return max(due + self._interval, now)

    def stop(self) -> None:
        """Ask the client to stop after its current attempt."""
        self._stopped.set()

    def finish(self, timeout: float) -> ClientRecord:
        """Wait up to `timeout` seconds for the client to stop, and return its record.

        A pending write is in doubt only if it was sent. The client sends none afterwards.
        """
        self.join(max(0.0, timeout))
        self._is_finished = True  # `_begin_statement` sets and reads the two flags in the opposite order.
        outcome = Outcome.IN_DOUBT if self._is_writing else Outcome.REFUSED
        under_way = self._under_way
        if self.is_alive() and under_way is not None:
            sequence, start = under_way
            record = replace(self.record, attempts=self.record.attempts[:sequence])
            record.attempts.append(Attempt(sequence, start, None, outcome, 0, self._server))
            return record
        return self.record

    def _statement(self, sequence: int) -> str:
        if self.record.kind == "write":
            attempt = f"IF({_IS_REMOVED}, NULL, {sequence})"
            return f"INSERT INTO tiphys.ledger VALUES ('{self._run_id}', {self.record.client}, {attempt})"
        return f"SELECT MAX(attempt) FROM tiphys.ledger WHERE run = '{self._run_id}' AND client = 0"

    def _attempt(self, sequence: int) -> None:
        start = self._clock()
        self._under_way = (sequence, start)
        connected, sent, unanswered = None, False, None
        outcome, code = Outcome.ACKNOWLEDGED, 0
        try:
            if self._connection is None or _was_closed(self._connection):
                self._drop()
                self._server = ""
                self._connection = self._connect()
                connected = self._clock()
            self._wait_for_abandoned(self._connection)
            self._begin_statement()
            sent = True
            self._connection.cmd_query(self._statement(sequence))
            if self.record.kind == "read":
                self._connection.get_rows()
        except (mysql.connector.Error, OSError) as error:
            code = getattr(error, "errno", None) or -1
            if code == ER_BAD_NULL_ERROR:
                code = ER_OPTION_PREVENTS_STATEMENT  # An application gets this error on a removed member.
            from_server = getattr(error, "sqlstate", None) is not None
            outcome = outcome_of_error(code, sent=sent, from_server=from_server)
            if outcome is Outcome.IN_DOUBT:
                self._abandoned[self._server] = (self._session_id, sequence)
            if self.record.kind == "read":
                outcome = Outcome.REFUSED  # A read changes nothing, so it is never in doubt.
            late = sent and isinstance(error, ReadTimeoutError)
            unanswered = self._connection if late else None
            if late:
                self._connection = None
            # Reconnect after any error. For example, a read-only error means that the primary has moved.
            self._drop()
        end = self._clock()
        self.record.attempts.append(Attempt(sequence, start, end, outcome, code, self._server, connected))
        self._under_way = None
        self._is_writing = False
        if unanswered is not None:
            self._late.append(unanswered)
            threading.Thread(target=self._listen, args=(unanswered, sequence), daemon=True).start()
        if self._connection is None:
            self._server = ""

    def _begin_statement(self) -> None:
        """Raise `ReadTimeoutError` if `finish` has already reported that this attempt sent nothing."""
        self._is_writing = self.record.kind == "write"
        if self._is_finished:
            raise ReadTimeoutError(errno=ER_QUERY_TIMEOUT)

    def _wait_for_abandoned(self, connection: Connection) -> None:
        """Wait until the server has finished this client's previous statement, or raise `ReadTimeoutError`.

        Without a late response, only the server knows that, because a Router may have lost the old connection.
        """
        if self._server not in self._abandoned:
            return
        deadline = self._clock() + ANSWER_SECONDS
        session_id, sequence = self._abandoned[self._server]
        statement = self._statement(sequence)
        while not self.record.attempts[sequence].late and query(connection, _IS_RUNNING, [session_id, statement]):
            if self._stopped.wait(self._interval) or self._clock() > deadline:
                raise ReadTimeoutError(errno=ER_QUERY_TIMEOUT)
        del self._abandoned[self._server]

    def _listen(self, connection: Connection, sequence: int) -> None:
        """Wait for the response to a statement that timed out, and update its record if one arrives."""
        outcome, code = Outcome.ACKNOWLEDGED, 0
        try:
            connection._handle_result(_socket_of(connection).recv(LATE_SECONDS))
        except (mysql.connector.Error, OSError, AttributeError) as error:
            code = getattr(error, "errno", None) or -1
            outcome = outcome_of_error(code, sent=True, from_server=getattr(error, "sqlstate", None) is not None)
        finally:
            connection.shutdown()
        end = self._clock()
        if outcome is not Outcome.IN_DOUBT and not self._stopped.is_set():
            attempt = self.record.attempts[sequence]
            self.record.attempts[sequence] = attempt._replace(end=end, outcome=outcome, code=code, late=True)

    def _connect(self) -> Connection:
        endpoint = self._endpoint
        connection = connect(
            endpoint.host,
            endpoint.port,
            # A Router denies correct passwords during a switch, and reading the Secret would delay the next attempt.
            replace(endpoint.credentials, renew=None),
            timeout=CONNECT_SECONDS,
            read_timeout=ANSWER_SECONDS,
        )
        try:
            [(self._server, self._session_id)] = query(connection, "SELECT @@server_uuid, CONNECTION_ID()")
        except BaseException:
            connection.shutdown()
            raise
        return connection

    def _drop(self) -> None:
        if self._connection is not None:
            # Avoid close(), which sends QUIT and may block if the server is down.
            self._connection.shutdown()
            self._connection = None


def _socket_of(connection: Connection) -> Any:
    """Return the driver's private socket wrapper. It is None after the connection was closed."""
    return connection._socket


def _was_closed(connection: Connection) -> bool:
    """Return whether the peer has closed an idle connection, so that the client can reconnect before it writes."""
    readable, _, _ = select.select([_socket_of(connection).sock], [], [], 0)
    return bool(readable)


class WorkloadClients:
    """All writing and reading clients of one drill.

    Args:
        run: Workflow name, which identifies the drill's test rows.
        write_to: The Router's read-write endpoint.
        read_from: The Router's read-only endpoint, or None to start no readers.
        interval: Seconds between the attempts of each client.
    """

    def __init__(
        self,
        run: str,
        write_to: Endpoint,
        read_from: Endpoint | None,
        clock: Clock,
        *,
        interval: float,
        writers: int,
        readers: int,
    ) -> None:
        if not set(run) <= set("abcdefghijklmnopqrstuvwxyz0123456789.-"):
            raise ValueError(f"The run name must be a valid Kubernetes name, not {run!r}")
        kinds = [("write", writers, write_to)]
        if read_from is not None:
            kinds.append(("read", readers, read_from))
        # Spread the clients' start times evenly over one interval, to measure downtime as precisely as possible.
        self.clients = [
            Client(kind, number, run, endpoint, clock, interval, interval * number / count)
            for kind, count, endpoint in kinds
            for number in range(count)
        ]
        self._trust = write_to.credentials.trust
        self._running = ExitStack()

    def start(self) -> None:
        """Start the clients. Certificates are read beside them, so that a new Router does not delay an attempt."""
        if self._trust:
            self._running.enter_context(self._trust.reading_ahead())
        for client in self.clients:
            client.start()

    def set_slow(self, is_slow: bool) -> None:
        """Lower the rate of all clients, or restore it."""
        for client in self.clients:
            client._is_slow = is_slow

    def attempts(self, kind: str) -> Sequence[Sequence[Attempt]]:
        """Return the attempts of each ``write`` or ``read`` client. The lists grow while the clients run."""
        return [client.record.attempts for client in self.clients if client.record.kind == kind]

    def stop(self) -> list[ClientRecord]:
        """Stop all clients and return their records. This takes at most about `LAST_CALL_SECONDS`."""
        self._running.close()
        for client in self.clients:
            client.stop()
        deadline = time.monotonic() + LAST_CALL_SECONDS
        return [client.finish(deadline - time.monotonic()) for client in self.clients]
