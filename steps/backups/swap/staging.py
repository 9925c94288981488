"""The staging schemas in which `replace` loads tables, and the temporary names that the swap uses."""

import hashlib
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from steps.backups.dump_format.ddl_reader import CREATE_SCHEMA, create_table, statements
from steps.backups.dump_format.metadata import RestorePlan, SchemaPlan, TablePlan, ViewPlan
from steps.backups.loading.tables import StagedTable
from steps.backups.swap.displaced_tables import with_schema_name
from steps.clients.mysql.connection import QUOTED_NAME, quoted, unquoted
from steps.cluster.destruction.proofs import OwnTables
from steps.cluster.state.restores.state import Restore

Name = tuple[str, str]
"""A schema name and the name of an object in that schema."""

_FOREIGN_KEY = re.compile(
    rf",\n\s*CONSTRAINT (?P<name>{QUOTED_NAME}) FOREIGN KEY \((?P<columns>(?:{QUOTED_NAME}|[, ])+)\)"
    rf" REFERENCES (?:(?P<schema>{QUOTED_NAME})\.)?(?P<table>{QUOTED_NAME})"
    rf" \((?P<parent_columns>(?:{QUOTED_NAME}|[, ])+)\)(?P<actions>[A-Z ]*)"
)
_QUALIFIED = re.compile(
    r"'(?:[^'\\]|''|\\.)*'"
    rf"|(?P<keyword>\b(?:from|join|straight_join|view) \(*)?(?P<schema>{QUOTED_NAME})"
    rf"(?:\.(?P<name>{QUOTED_NAME})(?P<rest>\.{QUOTED_NAME}|(?=\())?)?",
    re.IGNORECASE,
)


def qualified(name: Name) -> str:
    return f"{quoted(name[0])}.{quoted(name[1])}"


@dataclass(frozen=True)
class TemporaryNames:
    """The temporary names used by a restore. They are derived from its saved state, so reruns get the same names."""

    restore: Restore

    @property
    def prefix(self) -> str:
        """The prefix of every temporary name."""
        return self.restore.prefix

    @property
    def account(self) -> str:
        """The name of the account with which an import fills the staging schemas."""
        return f"{self.prefix}import"

    @cached_property
    def schemas(self) -> dict[str, str]:
        """Staging schema names, keyed by live schema.

        They do not start with the live schema's name, so that a wildcard grant such as ``shop%`` does not cover them.
        """
        scope = self.restore.scope
        live = sorted(scope.schemas | {schema for schema, _ in scope.tables})
        return {schema: f"{self.prefix}{number}" for number, schema in enumerate(live)}

    @property
    def proof(self) -> OwnTables:
        """The proof that a table belongs to this restore, whose random ID is in the table's or its schema's name."""
        return OwnTables(lambda table: any(name.startswith(self.prefix) for name in table))

    def of(self, kind: str, name: str) -> str:
        """Return an object's temporary name, which is always short and contains only ASCII characters."""
        return f"{self.prefix}{kind}_{hashlib.sha256(name.encode()).hexdigest()[:12]}"

    def staged(self, table: Name) -> Name:
        """Return the schema and name of the staged table that will replace the live table `table`."""
        return self.schemas[table[0]], table[1]

    def incoming(self, table: Name) -> Name:
        """Return the temporary name of a new table in the live schema. Only tables with triggers need one."""
        return table[0], self.of("new", table[1])

    def outgoing(self, table: Name) -> Name:
        """Return the temporary name that a replaced table or view has during the swap.

        A temporary name is needed for every view, and for tables that have triggers.
        """
        return table[0], self.of("old", table[1])


@dataclass(frozen=True)
class ForeignKey:
    """A foreign key as ``SHOW CREATE TABLE`` writes it. `actions` are its ON DELETE and ON UPDATE clauses."""

    name: str
    columns: tuple[str, ...]
    parent: Name
    parent_columns: tuple[str, ...]
    actions: str

    def __str__(self) -> str:
        """Return the foreign key's definition, for use in CREATE TABLE or ALTER TABLE."""
        return (
            f"CONSTRAINT {quoted(self.name)} FOREIGN KEY ({', '.join(map(quoted, self.columns))})"
            f" REFERENCES {qualified(self.parent)} ({', '.join(map(quoted, self.parent_columns))}){self.actions}"
        )


def foreign_keys(schema: str, definition: str) -> list[ForeignKey]:
    """Return the foreign keys in the CREATE TABLE statement of a table in `schema`."""
    return [_foreign_key(schema, found) for found in _FOREIGN_KEY.finditer(definition)]


def _foreign_key(schema: str, found: re.Match[str]) -> ForeignKey:
    def columns(text: str) -> tuple[str, ...]:
        return tuple(map(unquoted, re.findall(QUOTED_NAME, text)))

    parent = unquoted(found["schema"]) if found["schema"] else schema, unquoted(found["table"])
    return ForeignKey(
        unquoted(found["name"]), columns(found["columns"]), parent, columns(found["parent_columns"]), found["actions"]
    )


def live_name(table: TablePlan) -> Name:
    return table.meta.schema, table.meta.table


def create_schema_statement(schema: SchemaPlan) -> str:
    return next((each.sql for each in statements(schema.ddl) if CREATE_SCHEMA.match(each.sql)), "")


def staged_plan(plan: RestorePlan, names: TemporaryNames) -> RestorePlan:
    """Return a plan that creates the same tables and views in the staging schemas, without stored programs.

    Foreign keys to tables outside the plan are not added until the swap, because they would block changes to the live
    parent rows.
    """
    return relocated_plan(plan, names.schemas)


def relocated_plan(plan: RestorePlan, staging_schemas: Mapping[str, str]) -> RestorePlan:
    """Return a plan like that of `staged_plan`, with each schema renamed according to `staging_schemas`."""
    loaded = {live_name(table) for table in plan.tables}
    whole = {schema.name: staging_schemas[schema.name] for schema in plan.schemas if not schema.partial}
    views = {(s.name, view.name.removeprefix(f"{s.name}.")) for s in plan.schemas for view in s.views}
    movable = loaded | views

    def stage(schema: SchemaPlan) -> SchemaPlan:
        staging = staging_schemas[schema.name]
        created = with_schema_name(create_schema_statement(schema), "CREATE DATABASE IF NOT EXISTS", staging)
        staged_views = (
            ViewPlan(
                staging + view.name.removeprefix(schema.name),
                view.before,
                _staged_view(view.ddl, staging_schemas, whole, movable),
            )
            for view in schema.views
        )
        tables = (_staged_table(table, staging_schemas, loaded) for table in schema.tables)
        return SchemaPlan(staging, {"sql": f"{created};"}, tuple(tables), tuple(staged_views), schema.partial)

    return replace(plan, schemas=tuple(map(stage, plan.schemas)))


def _staged_table(table: TablePlan, schemas: Mapping[str, str], loaded: Collection[Name]) -> StagedTable:
    def redirect(found: re.Match[str]) -> str:
        key = _foreign_key(table.meta.schema, found)
        if key.parent not in loaded:
            return ""
        return f",\n  {replace(key, parent=(schemas[key.parent[0]], key.parent[1]))}"

    definition = create_table(table.ddl) or ""
    ddl = table.ddl.replace(definition, _FOREIGN_KEY.sub(redirect, definition))
    meta = replace(table.meta, schema=schemas[table.meta.schema])
    return StagedTable(meta, ddl, "", table.shape, table.chunks, table.rows, table.meta.schema, masks=table.masks)


def _staged_view(
    sql: str, staging_schemas: Mapping[str, str], whole: Collection[str], movable: Collection[Name]
) -> str:
    """Rewrite the qualified names in a view definition to refer to the staging schemas.

    A name such as `a.b` is assumed to mean `table.column` and is left unchanged, unless the surrounding SQL shows that
    it refers to a table or function.
    """

    def redirect(found: re.Match[str]) -> str:
        if not found["name"]:
            return found.group()
        schema = unquoted(found["schema"])
        is_table = (found["keyword"] or found["rest"]) and (schema, unquoted(found["name"])) in movable
        is_function = found["rest"] == "" and schema in whole
        if not is_table and not is_function:
            return found.group()
        return f"{found['keyword'] or ''}{quoted(staging_schemas[schema])}.{found['name']}{found['rest'] or ''}"

    return _QUALIFIED.sub(redirect, sql)
