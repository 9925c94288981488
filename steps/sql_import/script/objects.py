"""Lists the objects of a server, and reads their definitions."""

import re
from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from steps.backups.dump_format import ddl_writer
from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS, libraries_by_schema
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.tokens import ANSI_QUOTES, Cursor, Name, tokenize
from steps.sql_import.reading.model import Key, key_of
from steps.sql_import.reading.programs import read_definer

_DEFINER = re.compile(r"""DEFINER=(?:(?:`[^`]*`|"[^"]*")+@?){2}""")
_HEADER = ddl_writer.Header("", "")
_OBJECTS = """
SELECT IF(table_type = 'VIEW', 'view', 'table'), table_schema, table_name, '', 0 FROM information_schema.tables
UNION ALL SELECT LOWER(routine_type), routine_schema, routine_name, '', 0 FROM information_schema.routines
UNION ALL SELECT 'event', event_schema, event_name, '', 0 FROM information_schema.events
UNION ALL SELECT 'trigger', trigger_schema, trigger_name, event_object_table, action_order
FROM information_schema.triggers ORDER BY 5
"""


class Item(NamedTuple):
    """An object in a schema. `owner` is the key of a trigger's table, and otherwise the object's own key."""

    kind: str
    name: Name
    owner: Key

    def read(self, connection: Connection) -> str:
        """Return the definition in the format of a dump."""
        if self.kind in ("table", "view"):
            return (ddl_writer.table if self.kind == "table" else ddl_writer.view)(connection, _HEADER, *self.name)
        if self.kind == "trigger":
            return ddl_writer.triggers(connection, _HEADER, *self.owner[1], [self.name.table])
        names: dict[str, Any] = {"libraries" if self.kind == "library" else f"{self.kind}s": [self.name.table]}
        return ddl_writer.schema(connection, _HEADER, self.name.schema, **names)


def list_schemas(connection: Connection) -> set[str]:
    return {str(name) for (name,) in query(connection, "SHOW DATABASES")}.difference(SYSTEM_SCHEMAS)


def list_objects(connection: Connection) -> dict[Key, Item]:
    """Return the objects outside the system schemas. Triggers are last, in their firing order."""
    schemas, items = list_schemas(connection), {}
    listed = libraries_by_schema(connection, sorted(schemas))
    libraries = [("library", schema, name, "", 0) for schema, names in listed.items() for name in names]
    for kind, schema, name, table, _ in [*libraries, *query(connection, _OBJECTS)]:
        if schema in schemas:
            key = key_of(kind, Name(schema, name))
            items[key] = Item(kind, Name(schema, name), ("table", Name(schema, table)) if table else key)
    return items


def definer_of(sql: str) -> tuple[str, ...]:
    """Return the user and host in a definition from `Item.read`, or an empty tuple."""
    clause = _DEFINER.search(sql)
    return read_definer(Cursor(tokenize(clause[0], ANSI_QUOTES))) if clause else ()


def by_schema(
    connection: Connection, schemas: Collection[str], definitions: Mapping[Item, str], definers: Mapping[Key, str]
) -> dict[str, Any]:
    """Return the input of `schema_plan` for each schema. `definers` has the new DEFINER clauses."""
    stored: dict[str, Any] = {
        name: {"sql": ddl_writer.schema(connection, _HEADER, name), "tables": {}, "views": {}, "dropped": []}
        for name in sorted(schemas)
    }
    for (kind, name, owner), sql in definitions.items():
        if kind not in ("table", "library") and (old := _DEFINER.search(sql)):
            sql = sql.replace(old[0], definers[key_of(kind, name)], 1)
        if kind in ("table", "trigger"):
            stored[name.schema]["tables"].setdefault(owner[1].table, ["", ""])[kind == "trigger"] += sql
        elif kind == "view":
            stored[name.schema]["views"][name.table] = sql
        else:
            stored[name.schema]["sql"] += sql
    return stored
