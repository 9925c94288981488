"""How far a point-in-time recovery has come, kept in the cluster itself so that another run can go on."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from typing import Any

from steps.dumps.restore_state import SCHEMA
from steps.mysql.connection import query

LOCK = "tiphys.recovery"
"""The named lock that a running recovery holds."""
_TABLE = f"{SCHEMA}.recovery"


@dataclass(kw_only=True)
class RecoveryState:
    """A cluster's last recovery. Which transactions are applied, its GTID set tells.

    Attributes:
        backup: the name of the backup that it began with.
        workflow: the run that began it; once it is done, the one that ended it.
        settings: the server variables that it changes, as they were before.
        outputs: those of the restore so far; empty until the backup is loaded.
        skipped: the GTID set that empty transactions stand in for.
        missing: changes of accounts that were not replayed.
        done: whether it has ended.
        persisted: the names in `settings` that were persisted before.
        source_values: the source's values of variables that the cluster has only during the recovery.
        disabled: the events that it disabled on request.
        refused: the transactions that the server refused and the replay went around, each with the server's message.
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

    def save(self, primary: Any) -> None:
        """Write it."""
        query(primary, f"CREATE SCHEMA IF NOT EXISTS {SCHEMA} CHARACTER SET utf8mb4")
        query(primary, f"CREATE TABLE IF NOT EXISTS {_TABLE} (id INT PRIMARY KEY, state JSON NOT NULL)")
        query(primary, f"REPLACE INTO {_TABLE} VALUES (1, %s)", [json.dumps(asdict(self))])


def read_recovery(connection: Any) -> RecoveryState | None:
    """Return a cluster's last recovery, if it had one."""
    exists = "SELECT 1 FROM information_schema.tables WHERE table_schema = %s AND table_name = 'recovery'"
    rows = query(connection, exists, [SCHEMA]) and query(connection, f"SELECT state FROM {_TABLE}")
    return RecoveryState(**json.loads(rows[0][0])) if rows else None
