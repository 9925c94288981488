"""Describes the contents of the staging schemas as the plan of a restore, so that the restore's swap can finish.

The server's own definitions are used instead of the file's text, because the swap parses the output of SHOW CREATE.
They are stored in the cluster, because a run that was killed during the swap can no longer read them back.
"""

import json
import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from steps.backups.dump_format import ddl_writer, layout
from steps.backups.dump_format.coverage import Coverage
from steps.backups.dump_format.ddl_reader import create_table, table_shape
from steps.backups.dump_format.metadata import ChunkFile, RestorePlan, SchemaPlan, TablePlan, ViewPlan
from steps.backups.dump_format.server_schema import SchemaInfo, Selection, read_schemas
from steps.backups.swap.constraints import planned_constraints
from steps.backups.swap.staging import Name, TemporaryNames, qualified
from steps.clients.mysql.connection import Connection, query, quoted
from steps.cluster.state.restores.state import SCHEMA, Restore

_TABLE = f"{SCHEMA}.import_definitions"
_HEADER = ddl_writer.Header("", "")
_KINDS = frozenset({"table", "function", "procedure", "library", "event", "trigger"})


def save_definitions(
    connection: Connection, state: Restore, views: Mapping[Name, str], enabled_events: Collection[Name]
) -> None:
    """Store the definitions of all objects, and drop the staged triggers and foreign keys that the swap creates itself.

    Args:
        views: The SQL of each view. Views are not staged, because they may use tables that the file does not contain.
    """
    names = TemporaryNames(state)
    schemas = names.schemas
    staged = {each.name: each for each in read_schemas(connection, Selection(include=(f"{names.prefix}*",)))}
    live_names = {quoted(staging): json.dumps(quoted(live))[1:-1] for live, staging in schemas.items()}
    staging_name = re.compile(rf"`{names.prefix}\d+`")
    texts = []
    for live, staging in schemas.items():
        stored = _read_schema(connection, staged[staging], {name for schema, name in enabled_events if schema == live})
        text = json.dumps({**stored, "views": {name: sql for (schema, name), sql in views.items() if schema == live}})
        texts.append(staging_name.sub(lambda found: live_names.get(found[0], found[0]), text))
    store(connection, state, texts)
    for (schema, table), keys in planned_constraints(read_plan(connection, state))[1].items():
        for key in keys:
            query(connection, f"ALTER TABLE {qualified((schemas[schema], table))} DROP FOREIGN KEY {quoted(key.name)}")


def store(connection: Connection, state: Restore, texts: Iterable[str]) -> None:
    """Store the JSON for `schema_plan` of each schema, in the order of their names."""
    query(
        connection,
        f"CREATE TABLE IF NOT EXISTS {_TABLE} (restore_id CHAR(32) CHARACTER SET ascii, number INT,"
        " definitions LONGTEXT NOT NULL, PRIMARY KEY (restore_id, number))",
    )
    for number, text in enumerate(texts):
        query(connection, f"INSERT INTO {_TABLE} VALUES (%s, %s, %s)", [state.id, number, text])


def _read_schema(connection: Connection, staged: SchemaInfo, enabled_events: Collection[str]) -> dict[str, Any]:
    schema = staged.name
    sql = ddl_writer.schema(connection, _HEADER, schema, functions=staged.functions, procedures=staged.procedures)
    sql += event_definitions(connection, schema, staged.events, enabled=enabled_events)
    tables = {}
    for table in sorted(staged.tables, key=lambda each: each.name):
        tables[table.name] = [
            ddl_writer.table(connection, _HEADER, schema, table.name),
            ddl_writer.triggers(connection, _HEADER, schema, table.name, table.triggers) if table.triggers else "",
        ]
        for trigger in table.triggers:
            query(connection, f"DROP TRIGGER {qualified((schema, trigger))}")
    return {"sql": sql, "tables": tables}


def event_definitions(connection: Connection, schema: str, events: Iterable[str], *, enabled: Collection[str]) -> str:
    """Return the SQL that replaces events, which an import first creates as disabled."""
    sql = ""
    for event in events:
        definition = ddl_writer.schema(connection, _HEADER, schema, events=[event])
        sql += definition.replace(" PRESERVE DISABLE ", " PRESERVE ENABLE ", 1 if event in enabled else 0)
    return sql


def read_plan(connection: Connection, state: Restore) -> RestorePlan:
    """Return the plan for the stored definitions. It leaves out, and thus keeps, all objects that the file lacks."""
    rows = query(connection, f"SELECT definitions FROM {_TABLE} WHERE restore_id = %s ORDER BY number", [state.id])
    schemas = [
        schema_plan(name, json.loads(text)) for name, (text,) in zip(TemporaryNames(state).schemas, rows, strict=True)
    ]
    contents = frozenset(item for schema in schemas for item in schema.objects())
    contents |= {(kind, name) for (text,) in rows for kind, name in json.loads(text).get("dropped", ())}
    plan = plan_of(state.backup, state.fingerprint, ())
    return replace(plan, schemas=tuple(schemas), coverage=Coverage(limited=_KINDS, contents=contents))


def plan_of(place: str, fingerprint: str, schemas: Collection[str]) -> RestorePlan:
    """Return a plan that has only the names of the schemas, which is enough to record the import."""
    empty = tuple(SchemaPlan(name, {}, (), ()) for name in schemas)
    return RestorePlan(place, fingerprint, layout.Instance([], {}, [], "", "", ""), False, empty, "", "", "")


def schema_plan(schema: str, stored: dict[str, Any]) -> SchemaPlan:
    tables = []
    for name, (ddl, triggers) in stored["tables"].items():
        # The swap protects older snapshots only from tables that have a chunk.
        chunks = (ChunkFile("", schema, name, 1, None, None),)
        shape = table_shape(create_table(ddl) or "")
        tables.append(TablePlan(layout.Table(schema, name, []), ddl, triggers, shape, chunks, None))
    views = (ViewPlan(f"{schema}.{name}", "", sql) for name, sql in stored["views"].items())
    return SchemaPlan(schema, {"sql": stored["sql"]}, tuple(tables), tuple(views))


def delete_definitions(connection: Connection) -> None:
    """Delete the definitions of all imports that have ended."""
    running = f"SELECT id FROM {SCHEMA}.restores WHERE finished IS NULL"
    query(connection, f"DELETE FROM {_TABLE} WHERE restore_id NOT IN ({running})")
