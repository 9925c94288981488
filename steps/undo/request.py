"""The inputs of an undo."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet

if TYPE_CHECKING:
    from steps.backups.binlogs.archive.layout import Archive
    from steps.backups.catalog.model import Backup
    from steps.backups.dump_format.metadata import RestorePlan
    from steps.backups.encryption import Keyring
    from steps.backups.loading.rows import Target
    from steps.clients.s3.bucket import Bucket

MAX_BATCH_ROWS = 100_000
CONFLICTS_FILE = "report-conflicts.csv"
UPDATED_FILE = "report-updated-later.csv"
BATCH_ROWS, ROWS_PER_SECOND = 5000, 50_000
MISSING_CASCADES = "missing-cascades"
"""Value of `accept` with which the undo restores only the logged rows."""


@dataclass(frozen=True)
class Scratch:
    """The backups of the cluster's namespace, and a function that restores one on a new scratch server.

    `restore` loads the given part of a dump, or all of a physical backup. `release` starts to remove that server.
    """

    bucket: Bucket
    namespace: str
    restore: Callable[[Backup, RestorePlan | None], Target]
    release: Callable[[], None] = lambda: None


@dataclass(frozen=True)
class LiveCluster:
    """The live cluster. `primary()` returns the primary's address, and `archives()` returns the binlog archives."""

    name: str
    created: datetime | None
    primary: Callable[[], str]
    credentials: Credentials
    archives: Callable[[], Sequence[Archive]]
    keyring: Keyring | None = None
    scratch: Scratch | None = None


@dataclass(frozen=True)
class Request:
    """The parameters of an undo.

    Attributes:
        should_stop: Called after each batch. It returns a reason to stop, or an empty string.
        resumed: Whether an earlier pod of the workflow started the undo, and may have changed rows.
        by_column: Whether to restore only the changed columns of an updated row (`level=column`).
        tables: Patterns of the tables to undo. If empty, all tables are undone.
        logged_only: Whether to leave out the child rows of cascades that were not logged.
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
    logged_only: bool = False
