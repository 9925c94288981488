"""Decides whether a cut-over makes only the moved schemas read-only, or the whole source.

A schema's option READ ONLY binds every account, survives a restart, and applies to all members of a group. It also
reaches the cluster through the channel, so it is removed there when the cluster is opened.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from steps.backups.loading.read_only import read_only_on_server
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted, unquoted
from steps.clients.mysql.name_pattern import like_pattern
from steps.cluster.model.move_record import Move
from steps.core.blocker import Blocker
from steps.core.text import join_names
from steps.migration.blockers import STAYING_SCHEMAS, cured_on_source
from steps.migration.source import Schemas, read_privileges

OLDEST = (8, 0, 22)
"""The first version with the option."""
_IS_IN_GROUP = "SELECT 1 FROM performance_schema.replication_group_members WHERE member_state = 'ONLINE'"
_SCHEMA_GRANT = re.compile(rf"GRANT [\w, ]*\b(?:ALTER|ALL PRIVILEGES)(?:,[\w, ]*)? ON ({QUOTED_NAME})\.\* TO ")


@dataclass(frozen=True)
class Fence:
    """How the source's writes are stopped.

    Attributes:
        staying: The source's schemas that are not moved.
        by_schema: Whether only the moved schemas become read-only.
        blockers: The reason why the schemas that stay would become read-only too, if they would.
    """

    staying: Sequence[str] = ()
    by_schema: bool = False
    blockers: Sequence[Blocker] = ()


def choose_fence(source: Connection, move: Move) -> Fence:
    moved = Schemas.of(move).on(source)
    staying = sorted(set(Schemas().on(source)) - set(moved))
    [(version, is_read_only)] = query(source, "SELECT @@version, @@read_only")
    # The next primary of a group would not have the setting of this one.
    prefers_schemas = bool(staying or query(source, _IS_IN_GROUP))
    if is_read_only or not prefers_schemas:
        return Fence(staying)
    seen = f"the whole source would become read-only, including the schemas that stay ({join_names(staying, 100)})"
    if tuple(map(int, re.findall(r"\d+", version)[:3])) < OLDEST:
        blocker = Blocker.of(seen, "upgrade the source to MySQL 8.0.22 or later", name=STAYING_SCHEMAS)
    elif lacking := _without_alter(source, writable_schemas(source, move)):
        grants = [f"GRANT ALTER ON {quoted(name)}.* TO {move.login}" for name in lacking]
        cure = "to stop only the writes to the moved schemas, run on the source"
        blocker = cured_on_source(seen, *grants, cure=cure, name=STAYING_SCHEMAS)
    else:
        return Fence(staying, by_schema=True)
    return Fence(staying, blockers=[blocker] if staying else [])


def writable_schemas(source: Connection, move: Move) -> list[str]:
    """Return the moved schemas that do not have the option READ ONLY."""
    moved = set(Schemas.of(move).on(source))
    return sorted(moved.difference(read_only_on_server(source, moved)))


def _without_alter(source: Connection, schemas: Sequence[str]) -> list[str]:
    if "ALTER" in read_privileges(source):
        return []
    grants = (_SCHEMA_GRANT.match(grant) for (grant,) in query(source, "SHOW GRANTS"))
    patterns = [like_pattern(unquoted(found[1])) for found in grants if found]
    return [name for name in schemas if not any(pattern.fullmatch(name) for pattern in patterns)]
