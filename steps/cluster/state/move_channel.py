"""Reads the state of a move's replication channel, which exists only on the primary."""

from contextlib import closing
from typing import NamedTuple

from steps.clients.mysql.connection import Connection
from steps.cluster.state.restores.recovery import has_channel

CHANNEL = "tiphys_move"
FOR_CHANNEL = f"FOR CHANNEL '{CHANNEL}'"


class Position(NamedTuple):
    """A position in the source's binary log."""

    file: str
    offset: int

    def __str__(self) -> str:
        return f"{self.file}:{self.offset}"

    def has_reached(self, other: Position) -> bool:
        return (len(self.file), *self) >= (len(other.file), *other)  # File 999999 is followed by 1000000.


class Status(NamedTuple):
    """The state of the channel. `receiver` is Yes, Connecting or No, or empty if there is no channel."""

    receiver: str = ""
    is_applying: bool = False
    applied: Position = Position("", 0)
    lag: int | None = None
    error: int = 0
    message: str = ""

    @property
    def is_running(self) -> bool:
        return self.receiver == "Yes" and self.is_applying

    def __str__(self) -> str:
        if self.is_running:
            return f"follows its source with a lag of {self.lag or 0} s"
        why = "cannot connect" if self.receiver == "Connecting" and self.is_applying else "has stopped"
        why = f"the channel {why}" if self.receiver else "the primary has no channel"
        return f"does not follow its source, because {why}" + (f" (error {self.error})" if self.error else "")


def read_status(connection: Connection) -> Status:
    if not has_channel(connection, CHANNEL):
        return Status()
    with closing(connection.cursor(dictionary=True)) as cursor:
        cursor.execute(f"SHOW REPLICA STATUS {FOR_CHANNEL}")
        (row,) = cursor.fetchall()
    return Status(
        row["Replica_IO_Running"],
        row["Replica_SQL_Running"] == "Yes",
        Position(row["Relay_Source_Log_File"], row["Exec_Source_Log_Pos"]),
        row["Seconds_Behind_Source"],
        row["Last_SQL_Errno"] or row["Last_IO_Errno"],
        row["Last_SQL_Error"] or row["Last_IO_Error"],
    )
