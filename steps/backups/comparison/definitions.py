"""Compares the object definitions in a backup with those that the restored server reports."""

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby

lazy import mysql.connector

from steps.backups.dump_format import ddl_writer
from steps.backups.dump_format.ddl_reader import CREATE_SCHEMA, Statement, statements
from steps.backups.dump_format.metadata import RestorePlan, SchemaPlan
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.loading.adapt import for_target, with_reads_sql_data
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted, refuses_statement, unquoted

SHOWN = 100
"""Length of the excerpts shown when two definitions differ. Each excerpt starts just before the difference."""

_HEADER = ddl_writer.Header("", "")
_MARKS = re.compile(r"/\*!\d*|\*/|\bIF NOT EXISTS\b")
_CREATE = re.compile(r"CREATE\b", re.IGNORECASE)
_KEPT_SETTING = re.compile(r"SET (?:sql_mode|time_zone|collation_connection) *= *[^@ ]|ALTER DATABASE ", re.IGNORECASE)
_OWN_KEY = re.compile(r"^  (?:`my_row_key` |PRIMARY KEY \(.*`my_row_key`\)).*\n", re.MULTILINE)
_COUNTER = re.compile(r"^(\).*?) AUTO_INCREMENT=\d+", re.MULTILINE)
_CHARACTERS = re.compile(r" CHARACTER SET (\w+)(?: COLLATE (\w+))?")
_TABLE_CHARACTERS = re.compile(r"^\).* DEFAULT CHARSET=(\w+)(?: COLLATE=(\w+))?", re.MULTILINE)
_COLLATIONS = "SELECT character_set_name, default_collate_name FROM information_schema.character_sets"
_SPACE = re.compile(r"(`[^`\n]*`|'(?:[^'\\\r\n]|\\.)*')|\s+")
"""Matches whitespace to collapse. Quoted strings match as group 1, so that their whitespace can be preserved."""
_FOREIGN = re.compile(rf"  CONSTRAINT {QUOTED_NAME} FOREIGN KEY ")


def compare_definitions(connection: Connection, plan: RestorePlan) -> dict[str, list[str]]:
    """Return a sentence for each definition that differs from the backup, grouped by object type.

    Missing objects are ignored, because `compare_names` reports them. The connection's session settings are changed.
    """
    query(connection, SESSION_SQL)
    differences: dict[str, list[str]] = {}
    collations = read_collations(connection)
    keyless = {table.name for table in plan.tables if not table.shape.has_key}
    for schema, kind, name, definition in objects_of(plan):
        title = quoted(schema) + (f".{quoted(name)}" if kind != "schema" else "")
        shown = show_definition(connection, schema, kind, name, invisible_key=f"{schema}.{name}" not in keyless)
        expected, actual = normalize(kind, definition, collations), normalize(kind, shown, collations)
        if kind == "function" and expected != actual:
            redeclared = [Statement(with_reads_sql_data(statement.sql)) for statement in definition]
            if normalize(kind, redeclared, collations) == actual:
                continue
        if actual and expected != actual:
            plural = {"function": "routines", "procedure": "routines", "library": "libraries"}.get(kind, f"{kind}s")
            differences.setdefault(plural, []).append(f"{kind} {title} {describe_difference(expected, actual)}")
    return differences


def objects_of(plan: RestorePlan) -> Iterator[tuple[str, str, str, list[Statement]]]:
    """Yield the schema, kind, name and SQL of every object in a backup."""
    for schema in plan.schemas:
        for kind, name, definition in _objects(schema):
            yield schema.name, kind, name, definition


def _objects(schema: SchemaPlan) -> Iterator[tuple[str, str, list[Statement]]]:
    yield "schema", schema.name, [s for s in statements(schema.ddl) if CREATE_SCHEMA.match(s.sql)]
    for text in (schema.ddl, *(table.triggers for table in schema.tables)):
        programs = (s for s in statements(text) if s.kind)
        for (kind, full), definition in groupby(programs, key=lambda s: (s.kind, s.name)):
            yield kind, unquoted(full.removeprefix(f"{quoted(schema.name)}.")), list(definition)
    for table in schema.tables:
        yield "table", table.meta.table, [Statement(for_target(table, s.sql)) for s in statements(table.ddl)]
    for view in schema.views:
        yield "view", view.name.removeprefix(f"{schema.name}."), list(statements(view.ddl))


def show_definition(
    connection: Connection, schema: str, kind: str, name: str, *, invisible_key: bool
) -> list[Statement]:
    """Return an object's SQL as the server reports it, or an empty list if the object does not exist."""
    try:
        match kind:
            case "schema":
                text = ddl_writer.schema(connection, _HEADER, schema)
                return [s for s in statements(text) if CREATE_SCHEMA.match(s.sql)]
            case "table":
                # Hide an invisible primary key that the restore added, because it is not in the backup.
                setting = f"show_gipk_in_create_table_and_information_schema = {int(invisible_key)}"
                query(connection, f"SET SESSION {setting}")
                return list(statements(ddl_writer.table(connection, _HEADER, schema, name)))
            case "view":
                return list(statements(ddl_writer.view(connection, _HEADER, schema, name)))
            case "trigger":
                text = ddl_writer.triggers(connection, _HEADER, schema, "", [name])
            case "library":
                text = ddl_writer.schema(connection, _HEADER, schema, libraries=[name])
            case "event":
                text = ddl_writer.schema(connection, _HEADER, schema, events=[name])
            case "function":
                text = ddl_writer.schema(connection, _HEADER, schema, functions=[name])
            case _:
                text = ddl_writer.schema(connection, _HEADER, schema, procedures=[name])
        return [s for s in statements(text) if s.kind]
    except mysql.connector.Error as error:
        if refuses_statement(error):
            return []
        raise


def read_collations(connection: Connection) -> dict[str, str]:
    """Return the default collation of each character set."""
    return {str(name): str(collation) for name, collation in query(connection, _COLLATIONS)}


def normalize(kind: str, made: Iterable[Statement], collations: Mapping[str, str]) -> str:
    """Normalize an object's SQL for comparison.

    Only the CREATE statement and the settings that are stored with the object, such as `sql_mode`, are kept.
    """
    texts = []
    for statement in made:
        sql = _MARKS.sub("", statement.sql).strip()
        if _CREATE.match(sql) and kind == "table":
            sql = _with_collations(_COUNTER.sub(r"\1", _OWN_KEY.sub("", sql)), collations)
            # Sort the foreign keys, because adding them after the load changes their order.
            lines = [line.rstrip(",") for line in sql.split("\n")]
            sql = "\n".join(sorted(lines, key=lambda line: line if _FOREIGN.match(line) else ""))
        if _CREATE.match(sql) or _KEPT_SETTING.match(sql):
            texts.append(_SPACE.sub(lambda found: found[1] or " ", sql))
    text = "; ".join(texts)
    # Ignore parentheses in views, because MySQL can add more each time a view is created.
    return re.sub(r"[()]", "", text) if kind == "view" else text


def _with_collations(sql: str, collations: Mapping[str, str]) -> str:
    """Rewrite a CREATE TABLE statement so that columns with the table's default collation have no COLLATE clause.

    This makes equivalent definitions identical. MySQL shows a column's character set, its collation or both, depending
    on how the column was declared.
    """

    def collation(found: re.Match[str]) -> str:
        return f" COLLATE {found.group(2) or collations.get(found.group(1), found.group(1))}"

    sql = _CHARACTERS.sub(collation, sql)
    table_default = _TABLE_CHARACTERS.search(sql)
    return re.sub(rf"{re.escape(collation(table_default))}\b", "", sql) if table_default else sql


def describe_difference(expected: str, there: str, origin: str = "in the backup") -> str:
    """Show excerpts of two texts around their first difference. `origin` names the source of `expected`."""
    first_difference = next(
        (
            index
            for index, (expected_char, actual_char) in enumerate(zip(expected, there, strict=False))
            if expected_char != actual_char
        ),
        None,
    )
    start = max(0, (min(len(expected), len(there)) if first_difference is None else first_difference) - SHOWN // 3)

    def part(text: str) -> str:
        return ("…" if start else "") + text[start : start + SHOWN] + ("…" if len(text) > start + SHOWN else "")

    return f"is “{part(there)}”, but {origin} it is “{part(expected)}”"
