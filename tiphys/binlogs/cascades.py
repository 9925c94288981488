"""Warns about the child rows that a foreign key may have changed without an entry in the binary log.

The foreign keys are read from the live cluster. The binary log flags a referenced table only on the member that ran the
statement, and both the archiver and the search prefer a secondary.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import cached_property

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.connection import query
from steps.clients.mysql.tokens import Name
from steps.core.errors import StepError
from steps.core.text import join_names
from tiphys.binlogs.filters import ChangeFilter
from tiphys.binlogs.members import BinlogServer
from tiphys.binlogs.summary import Change, Summary

_FOREIGN_KEYS = (
    "SELECT unique_constraint_schema, referenced_table_name, constraint_schema, table_name, delete_rule, update_rule"
    " FROM information_schema.referential_constraints"
)
_ACTIONS = ("CASCADE", "SET NULL")


class CascadeWarnings:
    """Builds the warnings of one command. `members` is called only if a change may have cascaded unlogged."""

    def __init__(self, members: Callable[[], Sequence[BinlogServer]]) -> None:
        self._members = members

    def about_shown(self, summaries: Iterable[Summary]) -> list[str]:
        """Warn about the listed transactions. If the foreign keys cannot be read, any table may have children."""
        changes = _of_user_tables(change for summary in summaries for change in summary.cascading)
        parents = [change for change in changes if self._effects is None or change in self._effects]
        if not parents:
            return []
        warning = (
            f"A delete or a key change in {_names(parents)} may have cascaded to child rows. The server did not log "
            "such rows, so they cannot be shown. To count and restore them, undo-transaction needs a backup from "
            "before the transaction."
        )
        return [warning]

    def about_hidden(self, changes: Iterable[Change], wanted: ChangeFilter) -> list[str]:
        """Warn about changes to other tables than the selected ones, if they may have cascaded into those."""
        hidden = [change for change in _of_user_tables(changes) if not wanted.has_table(change)]
        parents = [change for change in hidden if any(effect in wanted for effect in self._all_effects(change))]
        if not parents:
            return []
        warning = (
            f"A delete or a key change in {_names(parents)} may have cascaded into the selected tables. The server did "
            "not log such rows. To find those transactions, select the parent with --table."
        )
        return [warning]

    def _all_effects(self, change: Change) -> list[Change]:
        reached = [change]
        for each in reached:
            reached += (self._effects or {}).get(each, set()).difference(reached)
        return reached[1:]

    @cached_property
    def _effects(self) -> dict[Change, set[Change]] | None:
        """The changes to child tables that each change to a parent can cause, or None if they are unknown."""
        for member in self._members():
            with suppress(StepError):
                return _read_effects(member)
        return None


def _read_effects(member: BinlogServer) -> dict[Change, set[Change]]:
    with member.session() as connection:
        keys = query(connection, _FOREIGN_KEYS)
    effects = defaultdict(set)
    for parent_schema, parent_table, schema, table, on_delete, on_update in keys:
        parent, child = Name(parent_schema, parent_table), Name(schema, table)
        if on_delete in _ACTIONS:
            kind = "delete" if on_delete == "CASCADE" else "update"
            effects[Change("delete", parent)].add(Change(kind, child))
        if on_update in _ACTIONS:
            effects[Change("update", parent)].add(Change("update", child))
    return dict(effects)


def _of_user_tables(changes: Iterable[Change]) -> set[Change]:
    return {change for change in changes if change.name.schema not in SYSTEM_SCHEMAS}


def _names(changes: Iterable[Change]) -> str:
    return join_names(sorted({str(change.name) for change in changes}))
