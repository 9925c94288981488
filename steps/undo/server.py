"""The undo's session on the primary, and the work tables that it creates in the schema `tiphys`."""

import hashlib
import time
from base64 import b64encode
from collections.abc import Iterable, Sequence
from typing import Any

lazy import mysql.connector

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Connection, query, refuses_statement
from steps.clients.mysql.error_numbers import UNKNOWN_SESSION, suppress_mysql
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.work_tables import SCHEMA
from steps.cluster.health.named_locks import take_named_lock
from steps.cluster.state.work_tables import drop_tables, read_work_tables

WRITER_LOCK = "tiphys.undo"
STATEMENT_BYTES = 1 << 20
IDLE_SECONDS = 3600
INTERRUPTED = frozenset({1836, 4031, 4094})
"""Additional MySQL errors that are retried: read-only mode, an idle timeout and a change of the primary."""

_LOCK_SECONDS = 20
_EARLIER_HOLDER = (
    "SELECT id FROM information_schema.processlist WHERE id = IS_USED_LOCK(%s) AND id <> CONNECTION_ID() AND user = %s"
)
_SESSION = (
    "sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES', time_zone = '+00:00', innodb_strict_mode = OFF,"
    " transaction_isolation = 'READ-COMMITTED', binlog_row_image = FULL, binlog_row_value_options = '',"
    " rbr_exec_mode = STRICT, foreign_key_checks = ON, unique_checks = ON, group_concat_max_len = 1073741824,"
    " explicit_defaults_for_timestamp = ON, sql_quote_show_create = ON, innodb_lock_wait_timeout = 1,"
    f" completion_type = NO_CHAIN, lock_wait_timeout = 5, wait_timeout = {IDLE_SECONDS}"
    " /*!80030 , show_gipk_in_create_table_and_information_schema = ON */"
)


def is_permanent(error: Any) -> bool:
    """Return whether MySQL rejected the statement itself, so that a retry would fail with the same error."""
    return refuses_statement(error) and error.errno not in INTERRUPTED


def progress_table(workflow: str) -> Name:
    return Name(SCHEMA, f"undo_{hashlib.sha256(workflow.encode()).hexdigest()[:12]}")


class Server:
    """A session on the primary. It holds a user-level lock that protects its work tables from `remove_leftovers`.

    Attributes:
        progress: The table into which each batch inserts one row. These rows identify the undo in the binary log.
        transaction_limit: The value of group_replication_transaction_size_limit, or 0 if there is no limit.
    """

    def __init__(self, connection: Connection, workflow: str) -> None:
        self.connection, self.progress = connection, progress_table(workflow)
        self._used = time.monotonic()
        self.run(f"SET SESSION {NO_CLIENT_LIMITS}")
        self.run(f"SET SESSION {_SESSION}")
        self.id, self.server_id, self.packet_limit, self.transaction_limit, self.folds_case = map(
            int,
            self.run(
                "SELECT CONNECTION_ID(), @@server_id, @@max_allowed_packet,"
                " @@group_replication_transaction_size_limit, @@lower_case_table_names"
            )[0],
        )
        self.take_over(str(self.progress))

    def run(self, sql: str, parameters: Sequence[Any] = ()) -> list[tuple[Any, ...]]:
        self._used = time.monotonic()
        return query(self.connection, sql, parameters)

    def run_private(self, sql: str | bytes) -> list[tuple[Any, ...]]:
        """Run a statement that handles row values. On failure, hide MySQL's error message, which can include them."""
        try:
            if isinstance(sql, str):
                return self.run(sql)
            self.connection.cmd_query(sql)
        except mysql.connector.Error as error:
            message = "the message is withheld because it can contain row values"
            raise mysql.connector.DatabaseError(message, errno=error.errno) from None
        return []

    def fields(self, expressions: Sequence[str], source: str) -> list[list[str]]:
        """Select `expressions` from `source` and return the rows as text. No value may contain a comma or semicolon.

        The result is fetched as one concatenated string, which the driver reads much faster than separate rows.
        """
        joined = ", ',', ".join(f"IFNULL({expression}, '')" for expression in expressions)
        text = self.run_private(f"SELECT CAST(GROUP_CONCAT({joined} SEPARATOR ';') AS CHAR) FROM {source}")[0][0]
        return [row.split(",") for row in text.split(";")] if text else []

    def keep_alive(self) -> None:
        if time.monotonic() - self._used > 60:
            self.run("DO 0")

    def executed(self) -> GtidSet:
        return GtidSet.parse(self.run("SELECT @@global.gtid_executed")[0][0])

    def take_over(self, lock: str) -> None:
        """Acquire a user-level lock. Kill a holder with our account, so that an earlier attempt cannot commit."""
        for (holder,) in self.run(_EARLIER_HOLDER, [lock, self.connection.user]):
            with suppress_mysql(UNKNOWN_SESSION):
                self.run(f"KILL {int(holder)}")
        take_named_lock(self.connection, lock, _LOCK_SECONDS, "The session of an earlier undo has not ended yet.")

    def create_progress_table(self) -> None:
        """Drop the work tables of an earlier attempt, and create the progress table.

        A newly elected primary accepts this DDL only after it has applied its backlog.
        """
        self.drop_work_tables()
        self.run(f"CREATE SCHEMA IF NOT EXISTS {SCHEMA}")
        self.run(
            f"CREATE TABLE {self.progress.sql} (batch BIGINT NOT NULL PRIMARY KEY, row_count BIGINT NOT NULL,"
            " gtids LONGBLOB NOT NULL) ENGINE=InnoDB"
        )

    def drop_work_tables(self) -> None:
        drop_tables(self.connection, read_work_tables(self.connection).get(self.progress.table, []))

    def describe_format(self, format_description: bytes) -> None:
        """Send the format description event that must precede row events."""
        self.run_private(b"BINLOG '" + b64encode(format_description) + b"'")
        self.run("SET gtid_next = AUTOMATIC")

    def send(self, statements: Iterable[bytes]) -> None:
        """Apply row events in the open transaction. Each item consists of a table map and one row event."""
        pending = bytearray()
        for events in statements:
            if pending and len(pending) + len(events) > min(STATEMENT_BYTES, self.packet_limit // 2):
                self.run_private(b"BINLOG '" + b64encode(pending) + b"'")
                pending.clear()
            pending += events
        if pending:
            self.run_private(b"BINLOG '" + b64encode(pending) + b"'")
