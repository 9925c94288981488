"""Records the existing objects that a restore replaces, so that they can be put back.

Replaced tables are moved to a separate schema (``shop`` to ``shop__before_1a2b3c4d``) with one atomic RENAME TABLE, so
their rows are never copied or put at risk. MySQL cannot move triggers, views, events, libraries or routines between
schemas. These objects are dropped, and their definitions and grants are saved in ``tiphys.restore_aside``. Foreign keys
from moved tables to live tables are also dropped and saved, because the old rows would otherwise block changes to live
rows.

MySQL stores table grants by table name, so existing grants apply to the restored tables. Only administrators can read
the old tables.

`displace` and `rollback` are used only for restores that an older release started.
"""

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from steps.backups.dump_format import ddl_writer
from steps.backups.dump_format.coverage import COMPLETE, Coverage
from steps.backups.dump_format.ddl_reader import statements
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.server_schema import read_libraries
from steps.backups.loading import objects, state
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted
from steps.cluster.destruction.gate import Proof, Schemas, Tables, destroy, drop_if_empty
from steps.cluster.state.restores.scope import ExistingObjects, Scope, displaced_schema_name
from steps.cluster.state.restores.state import ROLLED_BACK, SCHEMA, Restore
from steps.core.errors import Refused, StepError
from steps.core.log import log

_CREATE = re.compile(r"CREATE\s+(?:DATABASE|SCHEMA)\s+(?:/\*!\d+ IF NOT EXISTS\*/\s*|IF NOT EXISTS\s+)?", re.IGNORECASE)
_NAME = re.compile(QUOTED_NAME)


READ_ONLY = "read-only"
"""The kind of `Move` for a live schema whose option READ ONLY is lifted from the swap until the end of the restore."""


class Move(NamedTuple):
    """An existing object that a restore moves or drops, with the SQL to remove it and to recreate it.

    Attributes:
        kind: The type of object: `schema`, `table`, `view`, `trigger`, `event`, `function`, `procedure`, `library`,
            `check`, `key` (a foreign key), `grant` (on a routine or library) or `place-holder` (a temporary substitute
            for a view). `old_rows` also uses the kind `rows`, and `swap_children` uses `child-key` and `lost-key`.
        name: The object's name. For a foreign key or CHECK constraint, this is the JSON list `[table, name]`. For a
            grant, it is `[routine type, routine name, user, host]`. For a schema, it is the name of the schema that the
            old tables are moved to.
        away: SQL that moves or drops the object. Empty for tables, which are all renamed in one statement.
        back: SQL that recreates the object, in the format of a dump file.
    """

    kind: str
    schema: str
    name: str
    away: str
    back: str


@dataclass(frozen=True)
class DisplacedTables:
    """The existing objects that a restore moves or drops, as recorded in ``tiphys.restore_aside``."""

    moves: tuple[Move, ...]

    def of(self, *kinds: str) -> list[Move]:
        return [move for move in self.moves if move.kind in kinds]

    @property
    def schemas(self) -> dict[str, str]:
        """A map from each live schema to the schema that its replaced tables are moved to."""
        return {move.schema: move.name for move in self.of("schema")}


_ROLLBACK_ORDER = ("library", "function", "procedure", "grant", "key", "place-holder", "view", "trigger", "event")
"""The order in which objects are recreated after the tables. Events are last because they start running at once."""


def plan_moves(
    connection: Connection,
    scope: Scope,
    there: ExistingObjects,
    restore_id: str,
    coverage: Coverage,
    keep_children: bool = False,
) -> list[Move]:
    """Return the objects that a restore would replace, with the SQL to remove and recreate each. Nothing is changed.

    Objects that the backup's filters left out are not replaced. If such a table is in a restored schema, it may have
    foreign keys to the backup's tables.

    Raises:
        Refused: A table that is kept has a foreign key to a replaced table, and `keep_children` is false.
    """
    moved = {table for table in there.tables if is_replaced(table, scope, coverage)}
    whole = sorted(scope.schemas & there.schemas)
    if not moved and not whole:
        return []
    sql = "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'VIEW'"
    views = sorted(moved & {(str(s), str(t)) for s, t in query(connection, sql)})
    tables = sorted(moved - set(views))
    keys = _foreign_keys(connection, set(tables), keep_children, scope, coverage)
    header = _header(connection)
    moves: list[Move] = []
    for schema in sorted({*whole, *(schema for schema, _ in moved)}):
        definition = str(query(connection, f"SHOW CREATE DATABASE {quoted(schema)}")[0][1])
        old_schema = displaced_schema_name(schema, restore_id, [move.name for move in moves])
        moves.append(Move("schema", schema, old_schema, "", definition))
    for schema in whole:
        moves += stored_programs(connection, schema, coverage) + _grants(connection, schema)
    moves += _triggers(connection, header, set(tables))
    moves += keys
    for schema, name in views:
        # Ignore the error if the view is broken, because no placeholder view can be generated for it.
        # Broken views are common here, because the table being restored has often been dropped.
        with suppress(StepError):
            placeholder = ddl_writer.view_placeholder(connection, header, schema, name)
            moves.append(Move("place-holder", schema, name, "", placeholder))
        back = ddl_writer.view(connection, header, schema, name)
        moves.append(Move("view", schema, name, f"DROP VIEW {quoted(schema)}.{quoted(name)}", back))
    moves += [Move("table", schema, name, "", "") for schema, name in tables]
    return moves


def is_replaced(table: tuple[str, str], scope: Scope, coverage: Coverage) -> bool:
    """Return whether a restore with `replace` moves an existing table aside, or drops an existing view."""
    return table in scope.tables or (table[0] in scope.schemas and not coverage.leaves_out("table", *table))


def _foreign_keys(
    connection: Connection, moved: set[tuple[str, str]], keep_children: bool, scope: Scope, coverage: Coverage
) -> list[Move]:
    """Return the foreign keys by which tables in `moved` reference tables that stay in place.

    Raise Refused if a table that stays in place references a table in `moved`, unless `keep_children` is true.
    """
    rows = query(
        connection,
        "SELECT constraint_schema, table_name, constraint_name, unique_constraint_schema, referenced_table_name"
        " FROM information_schema.referential_constraints",
    )
    referencing = sorted(
        f"{s}.{t}"
        for s, t, _, s2, t2 in rows
        if (s2, t2) in moved and (s, t) not in moved and not (s in scope.schemas and coverage.contains("table", s2, t2))
    )
    if referencing and not keep_children:
        raise Refused(
            f"Foreign keys of {', '.join(dict.fromkeys(referencing))} refer to tables that would be replaced. They "
            "would keep referring to the old tables. Nothing was changed. Replace the referencing tables too "
            "(tables=a.b,a.c), or the whole schema. This also resets their rows to the backup."
        )
    moves = []
    for schema, table, name, other_schema, other in rows:
        if (schema, table) in moved and (other_schema, other) not in moved:
            created = str(query(connection, f"SHOW CREATE TABLE {quoted(schema)}.{quoted(table)}")[0][1])
            begin = f"CONSTRAINT {quoted(name)} FOREIGN KEY"
            line = next(text.strip().rstrip(",") for text in created.splitlines() if text.strip().startswith(begin))
            # Run USE before recreating the foreign key, because SHOW CREATE TABLE may omit the parent table's schema.
            table_sql = f"{quoted(schema)}.{quoted(table)}"
            away = f"ALTER TABLE {table_sql} DROP FOREIGN KEY {quoted(name)}"
            back = f"USE {quoted(schema)};\nALTER TABLE {table_sql} ADD {line};\n"
            moves.append(Move("key", schema, json.dumps([table, name]), away, back))
    return moves


def _header(connection: Connection) -> ddl_writer.Header:
    return ddl_writer.Header("", str(query(connection, "SELECT VERSION()")[0][0]))


def stored_programs(connection: Connection, schema: str, coverage: Coverage = COMPLETE) -> list[Move]:
    """Return a schema's events, routines and libraries, except those that the backup's filters left out."""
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
    moves = []
    for kind, name in named:
        if coverage.leaves_out(kind, schema, name):
            continue
        names: dict[str, Any] = {"libraries" if kind == "library" else f"{kind}s": [name]}
        back = ddl_writer.schema(connection, header, schema, **names)
        moves.append(Move(kind, schema, name, f"DROP {kind.upper()} {quoted(schema)}.{quoted(name)}", back))
    return moves


def _grants(connection: Connection, schema: str) -> list[Move]:
    """Return the grants on a schema's routines and libraries. The server deletes them when the object is dropped."""
    rows = query(
        connection,
        "SELECT LOWER(routine_type), routine_name, user, host, CAST(proc_priv AS CHAR) FROM mysql.procs_priv"
        " WHERE db = %s ORDER BY 1, 2, 3, 4",
        [schema],
    )
    moves = []
    for kind, name, user, host, rights in rows:
        privileges = [right for right in str(rights).upper().split(",") if right != "GRANT"]
        option = " WITH GRANT OPTION" if len(privileges) < len(str(rights).split(",")) else ""
        object_and_account = f"{str(kind).upper()} {quoted(schema)}.{quoted(name)} TO {quoted(user)}@{quoted(host)}"
        back = f"GRANT {', '.join(privileges) or 'USAGE'} ON {object_and_account}{option};\n"
        moves.append(Move("grant", schema, json.dumps([str(kind), str(name), str(user), str(host)]), "", back))
    return moves


def restore_grants(connection: Connection, aside: DisplacedTables) -> None:
    """Reapply the recorded grants on routines and libraries, skipping objects that no longer exist."""
    for move in aside.of("grant"):
        if _exists(connection, move):
            objects.run_statements(connection, f"grants of {move.schema}", statements(move.back))


def _triggers(connection: Connection, header: ddl_writer.Header, tables: set[tuple[str, str]]) -> list[Move]:
    rows = query(
        connection,
        "SELECT trigger_schema, event_object_table, trigger_name FROM information_schema.triggers"
        " ORDER BY trigger_schema, event_object_table, action_order",
    )
    moves = []
    for schema, table, name in rows:
        if (schema, table) in tables:
            back = ddl_writer.triggers(connection, header, schema, table, [name])
            moves.append(Move("trigger", schema, name, f"DROP TRIGGER {quoted(schema)}.{quoted(name)}", back))
    return moves


def read_displaced(connection: Connection, restore: Restore) -> DisplacedTables:
    """Return the objects that a restore has recorded as replaced. They may not have been moved or dropped yet."""
    rows = query(
        connection,
        f"SELECT kind, schema_name, name, away, back FROM {SCHEMA}.restore_aside WHERE restore_id = %s ORDER BY number",
        [restore.id],
    )
    return DisplacedTables(tuple(Move(*(str(value) for value in row)) for row in rows))


def save_moves(connection: Connection, restore: Restore, moves: Iterable[Move]) -> None:
    query(connection, "START TRANSACTION")
    query(connection, f"DELETE FROM {SCHEMA}.restore_aside WHERE restore_id = %s", [restore.id])
    state.add_moves(connection, restore, moves)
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


def _exists(connection: Connection, move: Move) -> bool:
    names = json.loads(move.name) if move.kind in ("key", "grant") else [move.name]
    # Use a separate query for library grants, because `information_schema.libraries` requires MySQL 9.2.
    kind = "library grant" if move.kind == "grant" and names[0] == "library" else move.kind
    return bool(query(connection, _EXISTS_SQL[kind], [move.schema, *names]))


def displace(target: Target, restore: Restore, plan: RestorePlan) -> None:
    """Move or drop the objects that the restore replaces. It is safe to call this again after an interruption."""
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
        # If the restore replaces a whole schema that already exists, apply the character set from the backup to it.
        for schema in plan.schemas:
            if not schema.partial and schema.name in aside.schemas:
                for statement in statements(schema.ddl):
                    if _CREATE.match(statement.sql):
                        query(connection, with_schema_name(statement.sql, "ALTER DATABASE", schema.name))
    log("tables-displaced", tables=len(tables), schemas=aside.schemas)


def with_schema_name(created: str, begin: str, name: str) -> str:
    """Replace the leading keywords of a CREATE DATABASE statement with `begin`, and its schema name with `name`."""
    head = _CREATE.match(created)
    found = _NAME.match(created, head.end()) if head else None
    if found is None:
        raise StepError(f"Expected a CREATE DATABASE statement as MySQL writes it, but got {created!r:.100}")
    return f"{begin} {quoted(name)}{created[found.end() :]}"


def _rename(tables: list[Move], old_schemas: dict[str, str], *, back: bool) -> str:
    pairs = []
    for move in tables:
        live = f"{quoted(move.schema)}.{quoted(move.name)}"
        displaced = f"{quoted(old_schemas[move.schema])}.{quoted(move.name)}"
        pairs.append(f"{displaced} TO {live}" if back else f"{live} TO {displaced}")
    return f"RENAME TABLE {', '.join(pairs)}"


def nothing_displaced(connection: Connection, aside: DisplacedTables) -> bool:
    """Return whether the restore replaces tables but has not moved any of them out of the live schemas yet.

    In that case the live names still refer to the old tables, so a rollback must not drop them. The rollback only has
    to recreate objects such as triggers, which are dropped before the tables are moved.
    """
    old_schemas = aside.schemas
    tables = aside.of("table")
    return bool(tables) and not any(_exists(connection, m._replace(schema=old_schemas[m.schema])) for m in tables)


def reason_to_keep(target: Target, restore: Restore, plan: RestorePlan) -> str:
    """Return the reason why a rollback must keep the restored tables, or "" if all their rows are from the backup."""
    with target.session() as connection:
        loaded = state.loaded_rows(connection, restore)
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
                return f"another client has created {schema}.{name} during the restore"
            count = int(query(connection, f"SELECT COUNT(*) FROM {quoted(schema)}.{quoted(name)}")[0][0])
            loaded_count = sum(loaded.get(chunk.file, 0) for chunk in table.chunks)
            if count != loaded_count:
                return f"a client has written to {schema}.{name} (it has {count} rows, but {loaded_count} were loaded)"
    return ""


@dataclass(frozen=True)
class OnlyRestoredRows(Proof[Tables | Schemas]):
    """The tables are those that a restore has recorded as its own, and have only the rows that it has loaded."""

    primary: Target
    restore: Restore
    plan: RestorePlan

    def objections(self, target: Tables | Schemas) -> Iterator[str]:
        if reason := reason_to_keep(self.primary, self.restore, self.plan):
            yield reason


def rollback(target: Target, restore: Restore, plan: RestorePlan) -> None:
    """Roll a restore back by dropping the restored objects and putting the original ones back.

    The restore then enters the `ROLLED_BACK` phase. To resume an interrupted rollback, call this function again.

    Raises:
        Refused: A client has written to the restored tables.
    """
    with target.session() as connection:
        aside = read_displaced(connection, restore)
        old_schemas = aside.schemas
        tables = [m for m in aside.of("table") if _exists(connection, m._replace(schema=old_schemas[m.schema]))]
        # If an earlier rollback attempt has already moved the old tables back, do not drop the live tables again.
        if tables or not aside.of("table"):
            proof = OnlyRestoredRows(target, restore, plan)
            whole = [move for move in aside.of("schema") if move.schema in restore.scope.schemas]
            destroy(Schemas(connection, [move.schema for move in whole]), proof)
            for move in whole:
                query(connection, move.back)
            destroy(Tables(connection, sorted(restore.scope.tables)), proof)
            if tables:
                query(connection, _rename(tables, old_schemas, back=True))
        for move in [candidate for kind in _ROLLBACK_ORDER for candidate in aside.of(kind)]:
            # Skip foreign keys that already exist, and grants whose routine or account no longer exists.
            if (move.kind == "key" and _exists(connection, move)) or (
                move.kind == "grant" and not _exists(connection, move)
            ):
                continue
            query(connection, f"USE {quoted(move.schema)}")
            objects.run_statements(connection, f"{move.kind} {move.schema}.{move.name}", statements(move.back))
        for old_schema in old_schemas.values():
            drop_if_empty(connection, old_schema)
        state.enter_phase(connection, restore, ROLLED_BACK)
    log("tables-rolled-back", tables=len(aside.of("table")), schemas=sorted(old_schemas))
