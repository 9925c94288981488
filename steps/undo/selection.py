"""Selects the tables whose changes are undone."""

from collections.abc import Sequence

from steps.clients.mysql.name_pattern import NamePattern, suggestion
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.work_tables import SCHEMA
from steps.cluster.model.operator.names import METADATA
from steps.core.errors import Refused
from steps.undo.definitions import read_definition
from steps.undo.server import Server

_NAMES_SHOWN = 5


class TableSelection:
    """Applies the parameter `tables` to the tables that the transactions changed.

    The tables of the Routers, the operator and Tiphys are never selected, so a GTID range may contain their changes.
    """

    def __init__(self, server: Server, patterns: Sequence[str] = ()) -> None:
        self._server = server
        self._patterns = [NamePattern(text.lower() if server.folds_case else text) for text in patterns]
        self._changed: dict[Name, bool] = {}
        self._cascades_checked: set[Name] = set()

    @property
    def left_out(self) -> list[Name]:
        """The user's tables that the transactions changed and that are not selected."""
        return [name for name, selected in self._changed.items() if not selected and not _is_internal(name)]

    def selects(self, name: Name) -> bool:
        """Record that the transactions changed a table, and return whether those changes are undone."""
        if name not in self._changed:
            self._changed[name] = self._matches(name)
        return self._changed[name]

    def _matches(self, name: Name) -> bool:
        named = not self._patterns or any(pattern.has_table(*name) for pattern in self._patterns)
        return named and not _is_internal(name)

    def refuse_cascades(self, name: Name) -> None:
        """Refuse the undo if a change to a table that is left out may have cascaded into a selected table unlogged."""
        if name in self._cascades_checked or _is_internal(name):
            return
        self._cascades_checked.add(name)
        definition = read_definition(self._server, name)
        for key in definition.children if definition else ():
            if key.on_delete or key.on_update:
                if self._matches(key.child):
                    problem = f"the transactions may have cascaded through the foreign key {key} without logging it"
                    raise Refused.because([f"{problem}. Add {name} to tables, or use recover-table"])
                self.refuse_cascades(key.child)

    def refuse_unmatched(self) -> None:
        """Refuse the undo if a pattern matches no changed table, or if only internal tables were changed."""
        changed = [name for name in self._changed if not _is_internal(name)]
        if self._changed and not changed:
            problem = f"the transactions change only {_listed(list(self._changed))}"
            owner = "which belongs to the server, the operator or Tiphys"
            raise Refused.because([f"{problem}, {owner}. Copy the GTID from `tiphys binlogs list`"])
        for pattern in self._patterns:
            if not any(pattern.has_table(*name) for name in changed):
                problem = (
                    f"{pattern.text} matches no table that the transactions changed ({_listed(changed) or 'none'})"
                )
                hint = suggestion([pattern.text], map(str, changed))
                raise Refused.because([f"{problem}.{hint} Correct tables, and write each name as schema.table"])

    def notes(self) -> list[str]:
        """Return sentences for the summary that name the changes that are not undone."""
        internal = [name for name in self._changed if _is_internal(name)]
        groups = ((self.left_out, "they are not in tables"), (internal, "they belong to the cluster or to Tiphys"))
        return [f"The changes to {_listed(names)} are kept, because {reason}." for names, reason in groups if names]


def _is_internal(name: Name) -> bool:
    return name.schema in (METADATA, SCHEMA)


def _listed(names: Sequence[Name]) -> str:
    more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    return ", ".join(map(str, names[:_NAMES_SHOWN])) + more
