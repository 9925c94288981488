"""The inputs of an undo."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet

if TYPE_CHECKING:
    from steps.backups.binlogs.archive.layout import Archive
    from steps.backups.encryption import Keyring

CONFLICTS_FILE = "report-conflicts.csv"
BATCH_ROWS, ROWS_PER_SECOND = 5000, 50_000


@dataclass(frozen=True)
class LiveCluster:
    """The live cluster. `primary()` returns the primary's address, and `archives()` returns the binlog archives."""

    name: str
    created: datetime | None
    primary: Callable[[], str]
    credentials: Credentials
    archives: Callable[[], Sequence[Archive]]
    keyring: Keyring | None = None


@dataclass(frozen=True)
class Request:
    """The parameters of an undo.

    Attributes:
        should_stop: Called after each batch. It returns a reason to stop, or an empty string.
        resumed: Whether an earlier pod of the workflow started the undo, and may have changed rows.
        by_column: Whether to restore only the changed columns of an updated row (`level=column`).
        tables: Patterns of the tables to undo. If empty, all tables are undone.
    """

    gtids: GtidSet
    workflow: str
    apply: bool = False
    skip_conflicts: bool = False
    batch_rows: int = BATCH_ROWS
    rows_per_second: int = ROWS_PER_SECOND
    history: str = ""
    should_stop: Callable[[], str] = str
    resumed: bool = False
    by_column: bool = False
    tables: tuple[str, ...] = ()
