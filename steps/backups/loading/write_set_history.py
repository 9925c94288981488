"""Keeps a load from enlarging the members' hash tables of write sets, which shrink only at a restart.

Each commit that changes the parent of a foreign key clears the whole table. After a large load on MySQL 9.7, such
commits would take several times as long.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial

from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import on_members
from steps.clients.mysql.connection import Connection, query
from steps.core.errors import Temporary

HISTORY = "binlog_transaction_dependency_history_size"
DEFAULT_HISTORY, LOAD_HISTORY = 10_000_000, 25_001
"""The default of MySQL 9.7, and about that of 8.4. The odd value lets a later step recognize and revert the change."""


@contextmanager
def short_history(group: Target) -> Iterator[None]:
    """Cap the history during the block, which should include the time in which the secondaries catch up."""
    try:
        on_members(group, partial(_replace, DEFAULT_HISTORY, LOAD_HISTORY))
        yield
    finally:
        with suppress(Temporary):  # The former primary may be down, and then it has lost the setting.
            reset_history(group)


def reset_history(group: Target) -> None:
    on_members(group, partial(_replace, LOAD_HISTORY, DEFAULT_HISTORY))


def _replace(old: int, new: int, member: Connection) -> None:
    if query(member, f"SELECT @@{HISTORY}")[0][0] == old:
        query(member, f"SET GLOBAL {HISTORY} = {new}")
