"""Everything of a dump that is not rows: schemas, tables, views, routines, triggers, events, accounts and grants."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any

from steps.dumps.ddl_reader import Statement, statements
from steps.dumps.metadata import RestorePlan, SchemaPlan, ViewPlan
from steps.errors import StepError, Temporary
from steps.log import Progress, log
from steps.mysql.connection import query, quoted, refuses_statement, translate_error
from steps.restore.adapt_program import with_reads_sql_data, without_version_comment
from steps.restore.adapt_table import for_target, needs_innodb, needs_own_key, with_invisible_key
from steps.restore.indexes import DeferredIndexes
from steps.restore.missing import MissingObjects
from steps.restore.rows import SQL_MODE

VIEW_SQL_MODE = f"{SQL_MODE},STRICT_TRANS_TABLES"
"""Which columns of a view count as nullable depends on strict mode. A view does not record it; it is the default."""

_CREATE_SCHEMA = re.compile(r"CREATE\s+(?:DATABASE|SCHEMA)\b", re.IGNORECASE)
_NAME = re.compile(r"'((?:[^'\\]|''|\\.)*)'@'((?:[^'\\]|''|\\.)*)'")
_SYSTEM_ACCOUNTS = ("mysql.", "mysql_innodb_cluster_", "mysql_router")
"""Accounts that servers, the operator and Routers make for themselves; another cluster's are of no use here."""


def create_tables(
    connection: Any, plan: RestorePlan, indexes: DeferredIndexes, missing: MissingObjects, *, invisible_key: bool
) -> None:
    """Make the schemas and their empty tables; what is there already stays.

    Args:
        connection: of `load_rows.Target`.
        plan: the dump.
        indexes: which of them wait for the rows.
        missing: gets the tables that the server does not take.
        invisible_key: give tables without a key an invisible primary key.
    """
    run_statements(connection, "@.sql", statements(plan.before))
    bar = Progress("tables", len(plan.tables), "tables")
    for schema in plan.schemas:
        run_statements(connection, schema.name, (s for s in statements(schema.ddl) if _CREATE_SCHEMA.match(s.sql)))
        query(connection, f"USE {quoted(schema.name)}")
        for table in schema.tables:
            own_key = invisible_key and needs_own_key(table)
            generate = invisible_key and not own_key and not table.shape.has_key
            query(connection, f"SET SESSION sql_generate_invisible_primary_key={int(generate)}")
            if needs_innodb(table):
                log("table-converted", table=table.name, engine=table.shape.engine)
            todo = [replace(each, sql=for_target(table, each.sql)) for each in indexes.without(table)]
            if own_key:
                todo = [replace(each, sql=with_invisible_key(each.sql)) for each in todo]
            run_statements(connection, table.name, todo, missing, ("table", table.name))
            bar.advance(1)
        query(connection, "SET SESSION sql_generate_invisible_primary_key=0")
    bar.finish()


def create_objects(connection: Any, plan: RestorePlan, missing: MissingObjects) -> None:
    """Make what comes after the rows; what is there already is made anew."""
    whole = [schema for schema in plan.schemas if not schema.partial]
    # A routine may use a library of any schema, and is refused without it.
    for schema in whole:
        query(connection, f"USE {quoted(schema.name)}")
        libraries = (s for s in statements(schema.ddl) if s.kind == "library")
        run_statements(connection, f"libraries of {schema.name}", libraries, missing)
    for schema in whole:
        query(connection, f"USE {quoted(schema.name)}")
        kept = (s for s in statements(schema.ddl) if s.kind not in ("library", "event"))
        run_statements(connection, f"routines of {schema.name}", kept, missing)
    create_views(connection, plan, missing)
    for schema in plan.schemas:
        query(connection, f"USE {quoted(schema.name)}")
        for table in schema.tables:
            # A restore of single tables must not change the collation of a schema that is in use.
            todo = (
                s for s in statements(table.triggers) if not (schema.partial and s.sql.startswith("ALTER DATABASE"))
            )
            run_statements(connection, f"triggers of {table.name}", todo, missing)


def create_views(connection: Any, plan: RestorePlan, missing: MissingObjects) -> None:
    """Create the plan's views. Each is dropped first, and is a placeholder for a moment."""

    def create(home: str, view: ViewPlan, sql: str, noted: MissingObjects | None) -> None:
        query(connection, f"USE {quoted(home)}")
        if not run_statements(connection, f"view {view.name}", statements(sql), noted, ("view", view.name)):
            # A place-holder that stayed would pass for the view.
            query(connection, f"DROP VIEW IF EXISTS {quoted(view.name.removeprefix(f'{home}.'))}")

    query(connection, f"SET SESSION sql_mode = '{VIEW_SQL_MODE}'")
    views, refused = dependents_first(plan.schemas), []
    # A view may use another one, of any schema: place-holders first.
    for home, view in views:
        create(home, view, view.before, missing)
    for home, view in views:
        try:
            create(home, view, view.ddl, None)
        except StepError:
            refused.append((home, view))
    # Some need the real view below them: a place-holder is not updatable, and all its columns are integers.
    for home, view in reversed(refused):
        create(home, view, view.ddl, missing)


def dependents_first(schemas: Sequence[SchemaPlan]) -> list[tuple[str, ViewPlan]]:
    """Return all views with their schemas, each before those that it names, as far as that is possible.

    On a place-holder nearly any view can be made; on a view whose definer is gone, the server makes none.
    """
    views = {
        (schema.name, view.name.removeprefix(f"{schema.name}.")): view for schema in schemas for view in schema.views
    }
    found: dict[tuple[str, str], None] = {}

    def visit(key: tuple[str, str], path: frozenset[tuple[str, str]]) -> None:
        # Those that name it come first; a name that only looks like one may lead in a circle.
        for other, view in views.items():
            named = quoted(key[1]) in view.ddl and (other[0] == key[0] or quoted(key[0]) in view.ddl)
            if named and other not in found and other not in path:
                visit(other, path | {key})
        found[key] = None

    for key in views:
        if key not in found:
            visit(key, frozenset())
    return [(key[0], views[key]) for key in found]


def create_events(connection: Any, plan: RestorePlan, missing: MissingObjects) -> None:
    """Make the events: the very last, since an event begins to work at once."""
    for schema in plan.schemas:
        if schema.partial:
            continue
        query(connection, f"USE {quoted(schema.name)}")
        kept = (s for s in statements(schema.ddl) if s.kind not in ("library", "function", "procedure"))
        run_statements(connection, f"events of {schema.name}", kept, missing)
    run_statements(connection, "@.post.sql", statements(plan.after))


def missing_accounts(connection: Any, plan: RestorePlan) -> list[str]:
    """Return the dump's accounts (``'user'@'host'``) that the server does not have."""
    there = {(str(user), str(host).lower()) for user, host in query(connection, "SELECT user, host FROM mysql.user")}
    named = dict.fromkeys(s.name for s in statements(plan.users) if s.kind == "user")
    return [
        name for name in named if (who := _parse_account(name)) not in there and not who[0].startswith(_SYSTEM_ACCOUNTS)
    ]


def _parse_account(name: str) -> tuple[str, str]:
    found = _NAME.fullmatch(name.strip())
    if found is None:
        raise StepError(f"@.users.sql names an account {name!r:.100}, 'user'@'host' was expected")
    plain = [re.sub(r"\\(.)|''", lambda escaped: escaped.group(1) or "'", part) for part in found.groups()]
    return plain[0], plain[1].lower()


def create_accounts(connection: Any, plan: RestorePlan, accounts: list[str], missing: MissingObjects) -> None:
    """Make the accounts that were missing when the restore began; those that were there keep their passwords."""
    kept = (s for s in statements(plan.users) if s.kind == "user" and s.name in accounts)
    run_statements(connection, "accounts", kept, missing, secret=True)


def drop_unused_accounts(connection: Any, accounts: list[str]) -> None:
    """Drop the accounts of a discarded restore that have no privileges yet. The next restore would grant them none."""
    for account in accounts:
        who = _parse_account(account)
        if query(connection, "SELECT 1 FROM mysql.user WHERE user = %s AND host = %s", who):
            grants = query(connection, "SHOW GRANTS FOR %s@%s", who)
            if all(str(row[0]).startswith("GRANT USAGE ON *.* ") for row in grants):
                query(connection, "DROP USER %s@%s", who)


def run_statements(
    connection: Any,
    what: str,
    todo: Iterable[Statement],
    missing: MissingObjects | None = None,
    thing: tuple[str, str] | None = None,
    *,
    secret: bool = False,
) -> bool:
    """Run statements one after the other; tell whether the server took them all.

    Args:
        connection: of `load_rows.Target`.
        what: for messages: whose statements they are.
        todo: the statements.
        missing: gets what the server does not take, and the others are run; None: the first such ends it all.
        thing: kind and name of what the statements make together; where they name what each belongs to, None.
        secret: they hold password hashes, and the server's message may quote them: tell only its number.

    Raises:
        StepError: one failed, and belongs to nothing that can be left out.
        Temporary: the server is not available.
    """
    import mysql.connector

    taken = True
    for statement in todo:
        try:
            _execute(connection, statement)
        except mysql.connector.Error as error:
            if isinstance(translate_error(error, "the primary", "root"), Temporary):
                raise
            taken = False
            detail = f"error {error.errno}" if secret else str(error)
            kind, name = thing or (_KINDS.get(statement.kind, statement.kind), statement.name)
            if missing is not None and kind and refuses_statement(error):
                missing.add(kind, name, detail)
                continue
            head = statement.name or " ".join(statement.sql.split())[:80]
            raise StepError(
                f"The dump's SQL for {what} failed at {head}: {detail}. Correct the cause on the cluster and run the "
                "restore again. It goes on from the rows that are still loaded."
            ) from (None if secret else error)
    return taken


def _execute(connection: Any, statement: Statement) -> None:
    import mysql.connector
    from mysql.connector import errorcode

    try:
        query(connection, without_version_comment(statement.sql))
    except mysql.connector.Error as error:
        if error.errno != errorcode.ER_BINLOG_UNSAFE_ROUTINE:
            raise
        query(connection, with_reads_sql_data(statement.sql))
        log(
            "function-declaration-changed",
            function=statement.name,
            declared="READS SQL DATA",
            reason="log_bin_trust_function_creators is OFF; the function works as before",
        )


_KINDS = {"user": "account"}
"""What the comments of a dump call otherwise."""
