"""A pure-Python connection that verifies its peer, and shares TLS contexts across the process.

mysql.connector creates a context for every connection and loads the system certificates into it twice. That blocks all
other threads for 70 ms, although the system certificates are never used. The delay would distort a drill's measurements
when all its clients reconnect after a failover.
"""

import socket
import ssl
import sys
from collections import deque
from collections.abc import Callable, Generator, Iterator
from contextlib import nullcontext, suppress
from typing import Any, Protocol

from mysql.connector import DatabaseError, InterfaceError, OperationalError, ProgrammingError, cursor, errorcode
from mysql.connector import Error as MySQLError
from mysql.connector.connection import MySQLConnection
from mysql.connector.constants import ClientFlag, ServerCmd
from mysql.connector.errors import get_exception
from mysql.connector.network import MySQLTCPSocket, NetworkBrokerPlain
from mysql.connector.types import MySQLScriptPartition

from steps.clients.mysql.tls import Peer, Trust, rejection
from steps.core import fence
from steps.core.activity import working

_TLS_RECORD_BYTES = 16 * 1024


def _unsplit_statement(sql_code: bytes, map_results: bool = False) -> Generator[MySQLScriptPartition]:
    """Yield the statement without splitting it.

    This replaces the driver's splitter (``_scripting.py``, 26.10), which splits a routine at a parameter named
    DELIMITER because it mistakes the name for the `mysql` client command.
    """
    yield MySQLScriptPartition(single_stmts=deque(), mappable_stmt=sql_code)


cursor.split_multi_statement = _unsplit_statement  # type: ignore[attr-defined]


class _RecordReader(NetworkBrokerPlain):
    """Reads whole TLS records. The driver reads twice for each packet, and every read hands the GIL to another thread.

    Nothing is read ahead without TLS, so that bytes from before the handshake cannot pass for encrypted ones.
    """

    def __init__(self) -> None:
        super().__init__()
        self.unread = bytearray()

    def _recv_chunk(self, sock: socket.socket, size: int = 0) -> bytearray:
        if not self.unread and 0 < size < _TLS_RECORD_BYTES and isinstance(sock, ssl.SSLSocket):
            self.unread += sock.recv(_TLS_RECORD_BYTES)
        start = self.take(size)
        if len(start) == size:
            return start
        return start + super()._recv_chunk(sock, size - len(start))

    def take(self, size: int) -> bytearray:
        """Return up to `size` bytes that were read ahead."""
        taken = self.unread[:size]
        del self.unread[:size]
        return taken


class _Socket(MySQLTCPSocket):
    """A socket that verifies the peer after the TLS handshake, which precedes the login."""

    peer: Peer

    def __init__(self, trust: Trust, is_router: bool, **address: Any) -> None:
        super().__init__(**address)
        self._trust, self._is_router = trust, is_router
        self._netbroker = self.records = _RecordReader()

    def recv(self, read_timeout: int | None = None) -> bytearray:
        """Return a packet. Unlike the driver, make the system call that sets the timeout only if it changes."""
        if self.sock is not None and self.sock.gettimeout() == read_timeout:
            return self._netbroker.recv(self.sock, self.address)
        return super().recv(read_timeout)

    def build_ssl_context(self, *_: Any, **__: Any) -> ssl.SSLContext:
        """Return a shared TLS context instead of creating one for each connection."""
        return self._trust.context(self._is_router)

    def switch_to_ssl(self, ssl_context: Any, host: str) -> None:
        try:
            super().switch_to_ssl(ssl_context, host)
        except InterfaceError as error:
            # The driver reports a rejected certificate as a lost connection. Raise a non-retryable error instead.
            if not isinstance(cause := error.__cause__, ssl.SSLCertVerificationError):
                raise
            raise self._trust.handshake_error(self.description, cause.verify_message) from error
        assert isinstance(self.sock, ssl.SSLSocket)
        try:
            self.peer = Peer.of(self.sock, self.address, self._is_router)
        except OSError as error:  # Python skips the handshake if the peer has already reset the connection.
            raise InterfaceError(errno=errorcode.CR_SERVER_LOST_EXTENDED, values=(self.address, str(error))) from error
        self._trust.check(self.peer)

    @property
    def description(self) -> str:
        return f"The {'Router' if self._is_router else 'server'} at {self.address}"

    def shutdown(self) -> None:
        """Always close the socket. The driver leaves it open if the peer has reset the connection."""
        super().shutdown()
        self.close_connection()


def _keep_alive(sock: socket.socket) -> None:
    """Make a read fail two minutes after the server's node is lost, even if the statement may take hours."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    if sys.platform == "linux":
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 60)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 10)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 6)


def _receive_available(sock: socket.socket, buffer: memoryview) -> int:
    """Wait for data, and read all that has arrived and fits. With TLS, one read returns at most a record of 16 KiB."""
    count = sock.recv_into(buffer)
    timeout = sock.gettimeout()
    sock.settimeout(0)
    with suppress(OSError):  # Nothing more has arrived, or the connection is lost and the next call reports that.
        while count < len(buffer) and (more := sock.recv_into(buffer[count:])):
            count += more
    sock.settimeout(timeout)
    return count


class Readable(Protocol):
    """A source of data for ``LOAD DATA LOCAL``."""

    def read(self, size: int = -1, /) -> bytes:
        """Return up to `size` bytes, or empty bytes at the end of the data."""
        ...


class Connection(MySQLConnection):
    """A mysql.connector connection over TCP.

    Args:
        trust: The rule by which the peer is verified. A peer without TLS is always rejected.

    Attributes:
        local_data: Data that the next ``LOAD DATA LOCAL`` sends, regardless of the file name in the statement. A
            server can request a file in response to any statement, so local files are never sent.
    """

    local_data: Readable | None = None
    _last_request = fence.NEW_CONNECTION

    def __init__(self, *, trust: Trust, is_router: bool = False, **options: Any) -> None:
        self._trust, self._is_router = trust, is_router
        try:
            super().__init__(**options)
        except DatabaseError as error:
            if error.errno != errorcode.ER_PLUGIN_IS_NOT_LOADED:
                raise
            # The server picks a plugin at random for an unknown account, and MySQL 8.4 may pick a disabled one.
            raise ProgrammingError(
                f"Access denied for user {self._user!r}, which does not exist or has a disabled authentication plugin "
                f"({error.msg})",
                errno=errorcode.ER_ACCESS_DENIED_ERROR,
            ) from error

    def _add_default_conn_attrs(self) -> None:
        """Add only one of the driver's connection attributes: the host name, which is the name of a step's pod.

        The driver writes the total length in one byte, so a login fails if it exceeds 250. With the longest names of a
        pod and a workflow, a step's attributes take 243 bytes.
        """
        self._conn_attrs["_source_host"] = socket.gethostname()

    def _do_handshake(self) -> None:
        """Read the server's greeting, and reject it if it offers no TLS. The driver would fall back to plain text."""
        assert isinstance(self._socket, _Socket) and self._socket.sock is not None
        # Without this, the end of a statement that spans several TLS records waits 40 ms for an acknowledgement.
        self._socket.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        _keep_alive(self._socket.sock)
        super()._do_handshake()
        if self._ssl_disabled or not self._client_flags & ClientFlag.SSL:
            raise rejection(f"{self._socket.description} offers no TLS. {self._trust.advice}")

    def _send_cmd(self, command: int, *arguments: Any, **options: Any) -> Any:
        """Send a command unless the step has been replaced, and wait for the start of the response."""
        self._last_request = fence.before_request(self._last_request)
        with nullcontext() if command == ServerCmd.PING else working():
            return super()._send_cmd(command, *arguments, **options)

    def forbid_multiple_statements(self) -> None:
        """Make the server reject a query that contains a second statement. The driver allows that by default."""
        reply = self._send_cmd(ServerCmd.SET_OPTION, b"\1\0")  # MYSQL_OPTION_MULTI_STATEMENTS_OFF
        if not reply or reply[4] == 0xFF:
            raise InterfaceError("The server did not turn off multiple statements")

    def cursor(self, *arguments: Any, **options: Any) -> Any:
        """Return a cursor. Unlike the driver, do not ping the server first if the cursor is a default or a raw one.

        The ping would double the round trips of every statement. A lost connection makes the statement itself fail.
        """
        is_raw = options == {"raw": True}
        if arguments or (options and not is_raw):
            return super().cursor(*arguments, **options)
        self.handle_unread_result()
        return cursor.MySQLCursorRaw(self) if is_raw else cursor.MySQLCursor(self)

    def _handle_load_data_infile(
        self, filename: str, read_timeout: int | None = None, write_timeout: int | None = None
    ) -> Any:
        """Send `local_data`. If reading it fails, close the connection so that no partial data can be committed."""
        data, self.local_data = self.local_data, None
        if data is None or not self._allow_local_infile:
            self._shut_down_socket()
            raise DatabaseError(f"The server requested the file {filename!r}, which the client did not offer")
        try:
            with working():
                return self._handle_ok(self._send_data(data, True, read_timeout, write_timeout))
        except MySQLError:
            raise
        except BaseException:
            self._shut_down_socket()
            raise

    def raw_rows(self, sql: str, next_buffer: Callable[[], memoryview]) -> Iterator[int]:
        """Run a statement and read its result without parsing it, yielding the number of bytes in each socket read.

        Each read goes into the buffer that `next_buffer()` returns. The iterator does not stop at the end of the
        result. The caller must detect the last packet and pass it to `raw_rows_end`. Until then, the connection cannot
        run other statements.
        """
        self.cmd_query(sql)
        if not self.unread_result or not isinstance(self._socket, _Socket) or self._socket.sock is None:
            raise DatabaseError("The statement returned no result set")
        sock, address = self._socket.sock, self._socket.address
        sock.settimeout(float(self._read_timeout) if self._read_timeout else None)
        while self._socket.records.unread:
            buffer = next_buffer()
            start = self._socket.records.take(len(buffer))
            buffer[: len(start)] = start
            yield len(start)
        while True:
            try:
                buffer = next_buffer()
                with working():
                    count = _receive_available(sock, buffer)
            except OSError as error:
                raise OperationalError(errno=2013, values=(address, str(error))) from error
            if not count:
                raise OperationalError(errno=2013, values=(address, "the server closed the connection"))
            yield count

    def raw_rows_end(self, packet: bytes) -> None:
        """Process the final packet of a result set, and free the connection for other statements.

        Raises:
            mysql.connector.Error: The server reported an error while it was sending rows.
        """
        self.unread_result = False
        if packet[:1] == b"\xff":
            raise get_exception(b"\0\0\0\0" + packet)

    @property
    def peer(self) -> Peer:
        assert isinstance(self._socket, _Socket)
        return self._socket.peer

    @property
    def local_address(self) -> str:
        """The local IP address of the connection. If the client runs in a pod, the server can reach it there."""
        assert self._socket is not None and self._socket.sock is not None
        return str(self._socket.sock.getsockname()[0])

    def send_command(self, command: int, argument: bytes) -> socket.socket:
        """Send a protocol command that the driver has no method for. Return the socket to read the response from."""
        self._send_cmd(command, argument, expect_response=False)
        assert self._socket is not None and self._socket.sock is not None
        return self._socket.sock

    def _shut_down_socket(self) -> None:
        if self._socket is not None:
            self._socket.shutdown()

    def _get_connection(self) -> MySQLTCPSocket:
        address: dict[str, Any] = {"host": self.server_host, "port": self.server_port, "force_ipv6": self._force_ipv6}
        connection = _Socket(self._trust, self._is_router, **address)
        connection.set_connection_timeout(self._connection_timeout)
        return connection
