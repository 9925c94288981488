"""Replaces the views, routines, libraries and events of a schema that is restored as a whole.

MySQL cannot swap these objects together with the tables. They are first created in the staging schema as a test, and
then replaced right after the swap. Views are replaced atomically and unchanged routines are not touched, so clients can
keep using them.
"""

import re
from collections.abc import Iterable
from dataclasses import replace
from itertools import groupby

from steps.backups.dump_format.ddl_reader import Statement, statements
from steps.backups.dump_format.metadata import RestorePlan, SchemaPlan
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.objects import create_views, run_statements
from steps.backups.swap import displaced_tables
from steps.backups.swap.catalog import read_catalog
from steps.backups.swap.displaced_tables import Move
from steps.backups.swap.staging import TemporaryNames, create_schema_statement, qualified
from steps.clients.mysql.connection import Connection, query, quoted

_ORDER = (("library",), ("function", "procedure"))
"""The order in which stored programs are created. Libraries are first, because routines depend on them."""

_Programs = dict[tuple[str, str], list[Statement]]
"""The statements that create each stored program, by its kind and its qualified name."""

_USING = re.compile(r"^\s*USING \(.*", re.MULTILINE)


def rehearse_programs(
    connection: Connection, plan: RestorePlan, staged: RestorePlan, names: TemporaryNames, missing: MissingObjects
) -> None:
    """Create the libraries, routines and views in the staging schemas, and record those that the server refuses."""

    def redirect(clause: re.Match[str]) -> str:
        text = clause.group()
        for schema in _whole(plan):
            text = text.replace(f"{quoted(schema.name)}.", f"{quoted(names.schemas[schema.name])}.")
        return text

    for kinds in _ORDER:
        for schema in _whole(plan):
            query(connection, f"USE {quoted(names.schemas[schema.name])}")
            todo = (
                replace(statement, sql=_USING.sub(redirect, statement.sql, count=1))
                for statement in statements(schema.ddl)
                if statement.kind in kinds and not statement.sql.startswith(("ALTER DATABASE", "USE"))
            )
            run_statements(connection, f"routines of {schema.name}", todo, missing)
    create_views(connection, staged, missing)


def has_collation(connection: Connection, schema: str, statement: str) -> bool:
    """Return whether a schema already has the collation that a CREATE or ALTER DATABASE statement sets.

    The result is also true if the statement sets no collation.
    """
    found = re.search(r"CHARACTER SET (\w+)(?: COLLATE (\w+))?", statement.rpartition("`")[2])
    if not found:
        return True
    sql = (
        "SELECT 1 FROM information_schema.schemata, information_schema.character_sets WHERE schema_name = %s"
        " AND character_set_name = %s AND default_collation_name = COALESCE(%s, default_collate_name)"
    )
    return bool(query(connection, sql, [schema, *found.groups()]))


def alter_schema(connection: Connection, schema: str, statement: str) -> None:
    """Apply the options of a CREATE or ALTER DATABASE statement to a schema."""
    is_alter = statement.startswith("ALTER")
    query(connection, statement if is_alter else displaced_tables.with_schema_name(statement, "ALTER DATABASE", schema))


def replace_programs(connection: Connection, plan: RestorePlan, missing: MissingObjects) -> None:
    """Replace the options, libraries, routines and views of each fully restored schema, and drop its events."""
    for schema in _whole(plan):
        _replace_options(connection, schema)

    live: list[Move] = []
    for schema in _whole(plan):
        live += displaced_tables.stored_programs(connection, schema.name, plan.coverage)
    live_events = [move for move in live if move.kind == "event"]
    live_routines = [move for move in live if move.kind != "event"]

    for event in live_events:
        query(connection, event.away)
    wanted = {schema.name: _by_object(statements(schema.ddl)) for schema in _whole(plan)}
    _create_changed_routines(connection, live, wanted, missing)
    _replace_views(connection, plan, missing)

    # Routines that the backup lacks are dropped last, because the old views and routines may have called them.
    for routine in live_routines:
        key = (routine.kind, qualified((routine.schema, routine.name)))
        if key not in wanted[routine.schema]:
            query(connection, routine.away)


def _replace_options(connection: Connection, schema: SchemaPlan) -> None:
    created = create_schema_statement(schema)
    live_definition = str(query(connection, f"SHOW CREATE DATABASE {quoted(schema.name)}")[0][1])
    live_options = live_definition.rpartition("`")[2]
    wanted_options = created.rpartition("`")[2]
    # Run ALTER DATABASE only if the options differ, because it waits for every transaction in the schema.
    if live_options != wanted_options:
        alter_schema(connection, schema.name, created)


def _create_changed_routines(
    connection: Connection, live: list[Move], wanted: dict[str, _Programs], missing: MissingObjects
) -> None:
    """Create the libraries and routines that are missing or different. `wanted` has those of the backup, by schema."""
    current: _Programs = {}
    for move in live:
        current |= _by_object(statements(move.back))

    for kinds in _ORDER:
        for schema, programs in wanted.items():
            query(connection, f"USE {quoted(schema)}")
            for (kind, name), group in programs.items():
                if kind not in kinds:
                    continue
                # A replacement is DROP and CREATE, between which calls fail. An unchanged routine is spared that.
                is_unchanged = _text(current.get((kind, name), [])) == _text(group)
                if not is_unchanged:
                    run_statements(connection, f"routines of {schema}", group, missing)


def _replace_views(connection: Connection, plan: RestorePlan, missing: MissingObjects) -> None:
    create_views(connection, plan, missing)
    wanted = {(each.name, view.name.removeprefix(f"{each.name}.")) for each in plan.schemas for view in each.views}
    if whole := [schema.name for schema in _whole(plan)]:
        for name in sorted(read_catalog(connection, whole).views - wanted):
            if not plan.coverage.leaves_out("table", *name):
                query(connection, f"DROP VIEW {qualified(name)}")


def _whole(plan: RestorePlan) -> list[SchemaPlan]:
    return [schema for schema in plan.schemas if not schema.partial]


def _by_object(todo: Iterable[Statement]) -> _Programs:
    return {
        key: list(group) for key, group in groupby(todo, lambda statement: (statement.kind, statement.name)) if key[0]
    }


def _text(group: list[Statement]) -> list[str]:
    return [statement.sql for statement in group]
