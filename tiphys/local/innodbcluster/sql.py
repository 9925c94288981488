"""MySQL sessions with short timeouts, so that one hung server cannot delay work on the others."""

from collections.abc import Iterable, Sequence
from functools import partial
from typing import Any

from mysql.connector.connection import MySQLConnection
from mysql.connector.errors import Error as SqlError

from steps.clients.mysql.driver import Connection
from steps.clients.mysql.tls import AnyCertificate

__all__ = ["Session", "SqlError"]

Row = tuple[Any, ...]

CONNECT_SECONDS = 2
READ_SECONDS = 3


class Session:
    """A MySQL connection that must be used by only one thread at a time.

    It uses the pure Python driver, because the C extension fails to load on some systems, such as Debian 12.
    """

    def __init__(
        self,
        user: str,
        password: str,
        address: str | None = None,
        socket: str | None = None,
        read_seconds: int = READ_SECONDS,
        program: str = "",
    ):
        """Connect over TCP to port 3306 of `address`, or through the Unix socket `socket`.

        Raises:
            SqlError: The connection failed.
        """
        endpoint: dict[str, Any] = {"unix_socket": socket} if socket else {"host": address, "port": 3306}
        # For TCP, use the `Connection` class. It reuses one TLS context, so the CA certificates load only once.
        connect = MySQLConnection if socket else partial(Connection, trust=AnyCertificate())
        self._connection = connect(
            **endpoint,
            user=user,
            password=password,
            autocommit=True,
            conn_attrs={"program_name": program} if program else {},
            connection_timeout=CONNECT_SECONDS,
            read_timeout=read_seconds,
            write_timeout=read_seconds,
        )

    def rows(self, statement: str, values: Sequence[Any] = ()) -> list[Row]:
        """Run a statement and return its rows, or an empty list if it has no result set.

        Raises:
            SqlError: The statement failed or timed out.
        """
        cursor: Any = self._connection.cursor()
        try:
            cursor.execute(statement, tuple(values))
            return [tuple(row) for row in cursor.fetchall()] if cursor.with_rows else []
        finally:
            cursor.close()

    def run(self, *statements: str) -> None:
        """Run statements without parameters, in order."""
        for statement in statements:
            self.rows(statement)

    def run_each(self, statements: Iterable[tuple[str, Sequence[Any]]]) -> None:
        """Run statements in order, each with its parameters."""
        for statement, values in statements:
            self.rows(statement, values)

    def close(self) -> None:
        """Close the connection, ignoring any errors."""
        try:
            self._connection.shutdown()
        except Exception:  # The connection is unusable either way.
            return

    def __enter__(self) -> Session:
        return self

    def __exit__(self, *_error: object) -> None:
        self.close()
