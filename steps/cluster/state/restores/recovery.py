"""Progress of a point-in-time recovery, stored in the target cluster so that another run can resume it."""

import json
from dataclasses import asdict, dataclass, field
from typing import Any

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.stop_replica import stop_replica
from steps.cluster.state.restores.state import SCHEMA

LOCK = "tiphys.recovery"
"""The named lock that a running recovery holds."""
_TABLE = f"{SCHEMA}.recovery"

CHANNEL = "tiphys_recovery"
OF_CHANNEL = f"WHERE channel_name = '{CHANNEL}'"


@dataclass(kw_only=True)
class RecoveryState:
    """The state of a cluster's last recovery. The replay's progress is read from `gtid_executed` and not stored here.

    Attributes:
        backup: Name of the backup that the recovery started from.
        workflow: The run that started the recovery. After the recovery, the run that finished it.
        settings: Original values of the server variables that the recovery changes.
        outputs: Outputs of the restore so far. Empty until the backup is loaded.
        skipped: The GTID set that is replaced with empty transactions.
        missing: Account changes that were not replayed.
        persisted: The names in `settings` that were persisted before the recovery.
        source_values: Server variables that are set to the source's values for the duration of the recovery.
        disabled: Scheduled events that were disabled on request.
        refused: Transactions that the server rejected and the replay worked around, each with the server's message.
        summaries: The encoded summaries of the replay analysis, which shorten it if the replay is resumed.
        unsynced_server: UUID of the server whose binary log may not be synced, or "" if there is none.
        unlogged: The GTID set that was missing from that server's binary log before it stopped syncing.
    """

    backup: str
    workflow: str
    settings: dict[str, str | int]
    outputs: dict[str, Any] = field(default_factory=dict)
    skipped: str = ""
    missing: list[str] = field(default_factory=list)
    done: bool = False
    persisted: list[str] = field(default_factory=list)
    source_values: dict[str, str] = field(default_factory=dict)
    disabled: list[str] = field(default_factory=list)
    refused: dict[str, str] = field(default_factory=dict)
    summaries: str = ""
    unsynced_server: str = ""
    unlogged: str = ""

    def save(self, primary: Connection) -> None:
        """Write the state, creating its table if necessary."""
        query(primary, f"CREATE SCHEMA IF NOT EXISTS {SCHEMA} CHARACTER SET utf8mb4")
        query(primary, f"CREATE TABLE IF NOT EXISTS {_TABLE} (id INT PRIMARY KEY, state JSON NOT NULL)")
        record = asdict(self)
        if self.done:
            # Older releases reject unknown fields, and their health checks and backups read this record too.
            del record["summaries"], record["unsynced_server"], record["unlogged"]
        query(primary, f"REPLACE INTO {_TABLE} VALUES (1, %s)", [json.dumps(record)])


def read_recovery(connection: Connection) -> RecoveryState | None:
    """Return the state of a cluster's last recovery, or None if it has had none."""
    exists = "SELECT 1 FROM information_schema.tables WHERE table_schema = %s AND table_name = 'recovery'"
    rows = query(connection, exists, [SCHEMA]) and query(connection, f"SELECT state FROM {_TABLE}")
    return RecoveryState(**json.loads(rows[0][0])) if rows else None


def has_channel(connection: Connection, name: str = CHANNEL) -> bool:
    return (name,) in query(connection, "SELECT channel_name FROM performance_schema.replication_connection_status")


def remove_channel(connection: Connection, name: str = CHANNEL) -> None:
    """Remove a replication channel and its relay logs.

    MySQL Shell refuses to add a server to a cluster if the server has an unknown channel.
    """
    if has_channel(connection, name):
        stop_replica(connection, f"FOR CHANNEL '{name}'")
        query(connection, f"RESET REPLICA ALL FOR CHANNEL '{name}'")
