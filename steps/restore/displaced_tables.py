"""Records what a restore replaces. `displace` and `rollback` serve restores that an earlier release began.

Tables are renamed into a schema of their own (``shop`` into ``shop__before_1a2b3c4d``), all of them in one atomic
statement, so their rows are never copied and never at risk. What MySQL cannot move to another schema is dropped, and
its definition kept in ``tiphys.restore_aside``: triggers, views, libraries and routines with their grants, events, and
foreign keys of moved tables to tables that stay (they would let the old rows hold up changes of the live ones). Grants
of tables are by name: they hold for the restored ones, and nobody but administrators may read the old ones.
"""

from __future__ import annotations

import itertools
import json
import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from steps.dumps import ddl_writer, restore_state
from steps.dumps.ddl_reader import statements
from steps.dumps.metadata import RestorePlan
from steps.dumps.restore_state import SCHEMA, Restore
from steps.dumps.scope import ExistingObjects, Scope
from steps.dumps.server_schema import read_libraries
from steps.errors import Refused, StepError
from steps.log import log
from steps.mysql.connection import query, quoted
from steps.restore import objects as load_objects
from steps.restore.rows import Target

MAX_NAME_LENGTH = 64
"""Characters of a schema's name at most."""

_CREATE = re.compile(r"CREATE\s+(?:DATABASE|SCHEMA)\s+(?:/\*!\d+ IF NOT EXISTS\*/\s*|IF NOT EXISTS\s+)?", re.IGNORECASE)
_NAME = re.compile(r"`(?:[^`]|``)*`")


class Move(NamedTuple):
    """One thing that is in the way.

    Attributes:
        kind: schema, event, trigger, key, place-holder (of a view that another may use), view, function, procedure,
            library, grant (of a routine or library), table, check, or rows (see `old_rows`).
        schema: where it is.
        name: of it; of a key or check, its table and its name as JSON; of a grant, the routine's kind, its name and the
            account's two parts as JSON; of a schema, where its tables go.
        away: SQL that moves or drops it; empty for tables, which go all at once.
        back: SQL that brings it back, in the form of a dump's files.
    """

    kind: str
    schema: str
    name: str
    away: str
    back: str


@dataclass(frozen=True)
class DisplacedTables:
    """All that a restore moves aside, as it was noted."""

    moves: tuple[Move, ...]

    def of(self, *kinds: str) -> list[Move]:
        """Return those of some kinds, as they were noted."""
        return [move for move in self.moves if move.kind in kinds]

    @property
    def schemas(self) -> dict[str, str]:
        """Where the tables of each schema go."""
        return {move.schema: move.name for move in self.of("schema")}


_ROLLBACK_ORDER = ("library", "function", "procedure", "grant", "key", "place-holder", "view", "trigger", "event")
"""The order in which things come back after their tables: an event begins to work at once, so it is the last."""


def displaced_schema_name(schema: str, restore_id: str, taken: Collection[str] = ()) -> str:
    """Return the schema that the old tables of `schema` go to: cut where it is long, numbered where that is `taken`."""
    for number in itertools.count():
        end = f"{number or ''}__before_{restore_id[:8]}"
        if (name := schema[: MAX_NAME_LENGTH - len(end)] + end) not in taken:
            return name
    raise AssertionError("numbers do not end")


def plan_moves(connection: Any, scope: Scope, there: ExistingObjects, restore_id: str) -> list[Move]:
    """Return what is in the way of a restore, and how it goes and comes back; nothing is changed.

    Raises:
        Refused: tables that stay have foreign keys to tables that would go.
    """
    moved = {(s, t) for s, t in there.tables if s in scope.schemas or (s, t) in scope.tables}
    whole = sorted(scope.schemas & there.schemas)
    if not moved and not whole:
        return []
    sql = "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'VIEW'"
    views = sorted(moved & {(str(s), str(t)) for s, t in query(connection, sql)})
    tables = sorted(moved - set(views))
    keys = _foreign_keys(connection, set(tables))
    header = _header(connection)
    made: list[Move] = []
    for schema in sorted({*whole, *(schema for schema, _ in moved)}):
        shown = str(query(connection, f"SHOW CREATE DATABASE {quoted(schema)}")[0][1])
        place = displaced_schema_name(schema, restore_id, [move.name for move in made])
        made.append(Move("schema", schema, place, "", shown))
    for schema in whole:
        made += stored_programs(connection, schema) + _grants(connection, schema)
    made += _triggers(connection, header, set(tables))
    made += keys
    for schema, name in views:
        # A view over a dropped table has no columns. That is often the reason for the restore.
        with suppress(StepError):
            before = ddl_writer.view_placeholder(connection, header, schema, name)
            made.append(Move("place-holder", schema, name, "", before))
        back = ddl_writer.view(connection, header, schema, name)
        made.append(Move("view", schema, name, f"DROP VIEW {quoted(schema)}.{quoted(name)}", back))
    made += [Move("table", schema, name, "", "") for schema, name in tables]
    return made


def _foreign_keys(connection: Any, moved: set[tuple[str, str]]) -> list[Move]:
    """Return the foreign keys of moved tables to others; refuse those of others to moved tables."""
    rows = query(
        connection,
        "SELECT constraint_schema, table_name, constraint_name, unique_constraint_schema, referenced_table_name"
        " FROM information_schema.referential_constraints",
    )
    held = sorted(f"{s}.{t}" for s, t, _, s2, t2 in rows if (s2, t2) in moved and (s, t) not in moved)
    if held:
        raise Refused(
            f"Foreign keys of {', '.join(dict.fromkeys(held))} refer to tables that would be replaced, and would go "
            "with the old ones. Nothing was changed. Restore these tables, too (tables=a.b,a.c), or the whole schema."
        )
    made = []
    for schema, table, name, other_schema, other in rows:
        if (schema, table) in moved and (other_schema, other) not in moved:
            created = str(query(connection, f"SHOW CREATE TABLE {quoted(schema)}.{quoted(table)}")[0][1])
            begin = f"CONSTRAINT {quoted(name)} FOREIGN KEY"
            line = next(each.strip().rstrip(",") for each in created.splitlines() if each.strip().startswith(begin))
            # A foreign key within its own schema is shown without that schema.
            where = f"{quoted(schema)}.{quoted(table)}"
            away = f"ALTER TABLE {where} DROP FOREIGN KEY {quoted(name)}"
            back = f"USE {quoted(schema)};\nALTER TABLE {where} ADD {line};\n"
            made.append(Move("key", schema, json.dumps([table, name]), away, back))
    return made


def _header(connection: Any) -> ddl_writer.Header:
    return ddl_writer.Header("", str(query(connection, "SELECT VERSION()")[0][0]))


def stored_programs(connection: Any, schema: str) -> list[Move]:
    """Return a schema's events, routines and libraries."""
    header = _header(connection)
    events = query(connection, "SELECT event_name FROM information_schema.events WHERE event_schema = %s", [schema])
    routines = query(
        connection,
        "SELECT LOWER(routine_type), routine_name FROM information_schema.routines WHERE routine_schema = %s"
        " ORDER BY 1, 2",
        [schema],
    )
    named = [("event", str(row[0])) for row in events] + [(str(kind), str(name)) for kind, name in routines]
    named += [("library", name) for name in read_libraries(connection, schema)]
    made = []
    for kind, name in named:
        names: dict[str, Any] = {"libraries" if kind == "library" else f"{kind}s": [name]}
        back = ddl_writer.schema(connection, header, schema, **names)
        made.append(Move(kind, schema, name, f"DROP {kind.upper()} {quoted(schema)}.{quoted(name)}", back))
    return made


def _grants(connection: Any, schema: str) -> list[Move]:
    """Return what accounts may do with a schema's routines and libraries: a server forgets it when one is dropped."""
    rows = query(
        connection,
        "SELECT LOWER(routine_type), routine_name, user, host, CAST(proc_priv AS CHAR) FROM mysql.procs_priv"
        " WHERE db = %s ORDER BY 1, 2, 3, 4",
        [schema],
    )
    made = []
    for kind, name, user, host, rights in rows:
        given = [right for right in str(rights).upper().split(",") if right != "GRANT"]
        option = " WITH GRANT OPTION" if len(given) < len(str(rights).split(",")) else ""
        what = f"{str(kind).upper()} {quoted(schema)}.{quoted(name)} TO {quoted(user)}@{quoted(host)}"
        back = f"GRANT {', '.join(given) or 'USAGE'} ON {what}{option};\n"
        made.append(Move("grant", schema, json.dumps([str(kind), str(name), str(user), str(host)]), "", back))
    return made


def restore_grants(connection: Any, aside: DisplacedTables) -> None:
    """Let accounts do with routines and libraries what they might before, where there are such ones (again)."""
    for move in aside.of("grant"):
        if _exists(connection, move):
            load_objects.run_statements(connection, f"grants of {move.schema}", statements(move.back))


def _triggers(connection: Any, header: ddl_writer.Header, tables: set[tuple[str, str]]) -> list[Move]:
    rows = query(
        connection,
        "SELECT trigger_schema, event_object_table, trigger_name FROM information_schema.triggers"
        " ORDER BY trigger_schema, event_object_table, action_order",
    )
    made = []
    for schema, table, name in rows:
        if (schema, table) in tables:
            back = ddl_writer.triggers(connection, header, schema, table, [name])
            made.append(Move("trigger", schema, name, f"DROP TRIGGER {quoted(schema)}.{quoted(name)}", back))
    return made


def read_displaced(connection: Any, restore: Restore) -> DisplacedTables:
    """Return what a restore has moved, or is to move, aside."""
    rows = query(
        connection,
        f"SELECT kind, schema_name, name, away, back FROM {SCHEMA}.restore_aside WHERE restore_id = %s ORDER BY number",
        [restore.id],
    )
    return DisplacedTables(tuple(Move(*(str(value) for value in row)) for row in rows))


def save_moves(connection: Any, restore: Restore, moves: Iterable[Move]) -> None:
    """Overwrite a restore's record of replaced objects."""
    query(connection, "START TRANSACTION")
    query(connection, f"DELETE FROM {SCHEMA}.restore_aside WHERE restore_id = %s", [restore.id])
    restore_state.add_moves(connection, restore, moves)
    query(connection, "COMMIT")


_EXISTS_SQL = {
    "event": "SELECT 1 FROM information_schema.events WHERE event_schema = %s AND event_name = %s",
    "trigger": "SELECT 1 FROM information_schema.triggers WHERE trigger_schema = %s AND trigger_name = %s",
    "view": "SELECT 1 FROM information_schema.views WHERE table_schema = %s AND table_name = %s",
    "function": "SELECT 1 FROM information_schema.routines"
    " WHERE routine_schema = %s AND routine_name = %s AND routine_type = 'FUNCTION'",
    "procedure": "SELECT 1 FROM information_schema.routines"
    " WHERE routine_schema = %s AND routine_name = %s AND routine_type = 'PROCEDURE'",
    "library": "SELECT 1 FROM information_schema.libraries WHERE library_schema = %s AND library_name = %s",
    "key": "SELECT 1 FROM information_schema.referential_constraints"
    " WHERE constraint_schema = %s AND table_name = %s AND constraint_name = %s",
    "grant": "SELECT 1 FROM information_schema.routines, mysql.user WHERE routine_schema = %s"
    " AND LOWER(routine_type) = %s AND routine_name = %s AND user = %s AND host = %s",
    "library grant": "SELECT 1 FROM information_schema.libraries, mysql.user WHERE library_schema = %s"
    " AND %s = 'library' AND library_name = %s AND user = %s AND host = %s",
    "table": "SELECT 1 FROM information_schema.tables WHERE table_schema = %s AND table_name = %s",
}


def _exists(connection: Any, move: Move) -> bool:
    names = json.loads(move.name) if move.kind in ("key", "grant") else [move.name]
    # A server before MySQL 9.2 has no table of libraries, and no grants of any.
    kind = "library grant" if move.kind == "grant" and names[0] == "library" else move.kind
    return bool(query(connection, _EXISTS_SQL[kind], [move.schema, *names]))


def displace(target: Target, restore: Restore, plan: RestorePlan) -> None:
    """Move aside what is noted and still there. A step that was killed in the middle goes on here."""
    with target.session() as connection:
        aside = read_displaced(connection, restore)
        for move in aside.moves:
            if move.kind == "schema":
                query(connection, with_schema_name(move.back, "CREATE DATABASE IF NOT EXISTS", move.name))
            elif move.away and _exists(connection, move):
                query(connection, move.away)
        tables = [move for move in aside.of("table") if _exists(connection, move)]
        if tables:
            query(connection, _rename(tables, aside.schemas, back=False))
        # A schema that is restored as a whole was made by somebody else: it takes over the backup's character set.
        for schema in plan.schemas:
            if not schema.partial and schema.name in aside.schemas:
                for statement in statements(schema.ddl):
                    if _CREATE.match(statement.sql):
                        query(connection, with_schema_name(statement.sql, "ALTER DATABASE", schema.name))
    log("tables-displaced", tables=len(tables), schemas=aside.schemas)


def with_schema_name(created: str, begin: str, name: str) -> str:
    """Return a CREATE DATABASE statement with another beginning and another name."""
    head = _CREATE.match(created)
    found = _NAME.match(created, head.end()) if head else None
    if found is None:
        raise StepError(f"{created!r:.100} is no CREATE DATABASE as servers and dumps write it")
    return f"{begin} {quoted(name)}{created[found.end() :]}"


def _rename(tables: list[Move], places: dict[str, str], *, back: bool) -> str:
    pairs = []
    for move in tables:
        here = f"{quoted(move.schema)}.{quoted(move.name)}"
        there = f"{quoted(places[move.schema])}.{quoted(move.name)}"
        pairs.append(f"{there} TO {here}" if back else f"{here} TO {there}")
    return f"RENAME TABLE {', '.join(pairs)}"


def nothing_displaced(connection: Any, aside: DisplacedTables) -> bool:
    """Whether there are old tables and none has moved yet: what the restore's names stand for is the old, not the new.

    Whatever has failed by then, nothing was made and nothing must be dropped; only what went before the tables is gone.
    """
    places = aside.schemas
    tables = aside.of("table")
    return bool(tables) and not any(_exists(connection, m._replace(schema=places[m.schema])) for m in tables)


def reason_to_keep(target: Target, restore: Restore, plan: RestorePlan) -> str:
    """Return why what the restore has made so far must not be dropped, or nothing: it holds no more than was loaded."""
    with target.session() as connection:
        loaded = restore_state.loaded_rows(connection, restore)
        known = {(table.meta.schema, table.meta.table): table for table in plan.tables}
        known_views = {view.name for schema in plan.schemas for view in schema.views}
        rows = query(connection, "SELECT table_schema, table_name FROM information_schema.tables")
        for schema, name in sorted((str(s), str(t)) for s, t in rows):
            if schema not in restore.scope.schemas and (schema, name) not in restore.scope.tables:
                continue
            table = known.get((schema, name))
            if table is None:
                if f"{schema}.{name}" in known_views:
                    continue
                return f"{schema}.{name} was made by somebody else meanwhile"
            count = int(query(connection, f"SELECT COUNT(*) FROM {quoted(schema)}.{quoted(name)}")[0][0])
            brought = sum(loaded.get(chunk.file, 0) for chunk in table.chunks)
            if count != brought:
                return f"{schema}.{name} has {count} rows, {brought} were loaded: somebody has written to it"
    return ""


def rollback(target: Target, restore: Restore) -> None:
    """Drop what the restore has made, and bring back what it had moved aside; phase RETREAT, then UNDONE.

    Whoever calls this the first time has asked `untouched`. Killed in the middle, it goes on when called again.
    """
    with target.session() as connection:
        aside = read_displaced(connection, restore)
        places = aside.schemas
        tables = [m for m in aside.of("table") if _exists(connection, m._replace(schema=places[m.schema]))]
        # Once the old tables are back (all at once), what is under their names must never be dropped.
        if tables or not aside.of("table"):
            for move in aside.of("schema"):
                if move.schema in restore.scope.schemas:
                    query(connection, f"DROP DATABASE IF EXISTS {quoted(move.schema)}")
                    query(connection, move.back)
            made = [f"{quoted(schema)}.{quoted(table)}" for schema, table in sorted(restore.scope.tables)]
            if made:
                query(connection, f"DROP TABLE IF EXISTS {', '.join(made)}")
            if tables:
                query(connection, _rename(tables, places, back=True))
        for move in [each for kind in _ROLLBACK_ORDER for each in aside.of(kind)]:
            # A key may have come back before a kill; what a grant is about, or for, may be gone.
            if (move.kind == "key" and _exists(connection, move)) or (
                move.kind == "grant" and not _exists(connection, move)
            ):
                continue
            query(connection, f"USE {quoted(move.schema)}")
            load_objects.run_statements(connection, f"{move.kind} {move.schema}.{move.name}", statements(move.back))
        for place in places.values():
            left = "SELECT 1 FROM information_schema.tables WHERE table_schema = %s LIMIT 1"
            if not query(connection, left, [place]):
                query(connection, f"DROP DATABASE IF EXISTS {quoted(place)}")
        restore_state.enter_phase(connection, restore, restore_state.ROLLED_BACK)
    log("tables-rolled-back", tables=len(aside.of("table")), schemas=sorted(places))
