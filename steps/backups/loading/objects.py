"""Creates the views, routines, triggers, events and accounts of a dump."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import pairwise

lazy import mysql.connector
lazy from mysql.connector import errorcode

from steps.backups.dump_format.ddl_reader import Statement, statements
from steps.backups.dump_format.metadata import NEVER_RESTORED, RestorePlan, SchemaPlan, ViewPlan
from steps.backups.loading.adapt import with_reads_sql_data, without_version_comment
from steps.backups.loading.grants import needs_partial_revokes
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.rows import SQL_MODE
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement, translate_error, unquoted
from steps.cluster.state.operator.accounts import is_internal
from steps.cluster.state.restores.scope import ExistingObjects, is_displaced_schema
from steps.core.errors import StepError, Temporary
from steps.core.log import log

VIEW_SQL_MODE = f"{SQL_MODE},STRICT_TRANS_TABLES"
"""The SQL mode for creating views.

Strict mode affects which columns of a view are nullable. MySQL does not record the mode that a view was created in, so
the default, strict mode, is assumed.
"""

_CREATE = re.compile(r"^((?:/\*!\d+ )?CREATE) ")
_DROP = re.compile(r"(?:/\*!\d+ )?DROP ")
_NAME = re.compile(r"'((?:[^'\\]|''|\\.)*)'@'((?:[^'\\]|''|\\.)*)'")


def create_objects(connection: Connection, plan: RestorePlan, missing: MissingObjects) -> None:
    """Create the libraries, routines, views and triggers, replacing any that exist."""
    whole = [schema for schema in plan.schemas if not schema.partial]
    # Create all libraries first, because a routine can depend on a library in any schema.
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
            # Skip ALTER DATABASE when restoring single tables, so that the live schema keeps its collation.
            todo = (
                s for s in statements(table.triggers) if not (schema.partial and s.sql.startswith("ALTER DATABASE"))
            )
            run_statements(connection, f"triggers of {table.name}", todo, missing)


def create_views(connection: Connection, plan: RestorePlan, missing: MissingObjects) -> None:
    """Create the plan's views, each after those that it selects from. An existing view is replaced atomically."""

    def created(schema: str, view: ViewPlan) -> bool:
        todo = (
            replace(each, sql=_CREATE.sub(r"\1 OR REPLACE ", each.sql))
            for each in statements(view.ddl)
            if not _DROP.match(each.sql)
        )
        query(connection, f"USE {quoted(schema)}")
        try:
            run_statements(connection, f"view {view.name}", todo)
        except StepError:
            return False
        return True

    query(connection, f"SET SESSION sql_mode = '{VIEW_SQL_MODE}'")
    views = dependents_first(plan.schemas)
    refused = [(schema, view) for schema, view in reversed(views) if not created(schema, view)]
    again = {view for schema, view in reversed(refused) if not created(schema, view)}
    # MySQL rejects a new view if it selects from a view whose definer does not exist.
    # The rejected views are therefore created again, together with the views that they select from.
    for schema, view in views:
        if any(quoted(view.name.removeprefix(f"{schema}.")) in other.ddl for other in again):
            again.add(view)
    _create_on_placeholders(connection, [(schema, view) for schema, view in views if view in again], missing)


def _create_on_placeholders(
    connection: Connection, views: Sequence[tuple[str, ViewPlan]], missing: MissingObjects
) -> None:
    """This is slow for nested views, because MySQL checks all dependents of a view whenever it is replaced."""

    def create(schema: str, view: ViewPlan, sql: str, recorder: MissingObjects | None) -> None:
        query(connection, f"USE {quoted(schema)}")
        if not run_statements(connection, f"view {view.name}", statements(sql), recorder, ("view", view.name)):
            # Drop the rejected view's placeholder, which could be mistaken for the real view.
            query(connection, f"DROP VIEW IF EXISTS {quoted(view.name.removeprefix(f'{schema}.'))}")

    refused = []
    # Create placeholders for all views first, because a view can depend on a view in any schema.
    for schema, view in views:
        create(schema, view, view.before, missing)
    for schema, view in views:
        try:
            create(schema, view, view.ddl, None)
        except StepError:
            refused.append((schema, view))
    # Retry the rejected views, because the real views that they select from have now replaced the placeholders.
    # Some views cannot be created on top of a placeholder, which is not updatable and has only integer columns.
    for schema, view in reversed(refused):
        create(schema, view, view.ddl, missing)


type _ViewKey = tuple[str, str]
_QUOTED = re.compile(r"(?:`[^`]*`)+|'(?:[^'\\]|\\.)*+'", re.DOTALL)
"""A name, or a string, in which a backtick has no meaning."""


def dependents_first(schemas: Sequence[SchemaPlan]) -> list[tuple[str, ViewPlan]]:
    """Return each view with its schema, ordered so that dependent views come before the views they use.

    MySQL cannot create a view on top of a view whose definer does not exist. In this order, each such view is built on
    placeholders, which almost always avoids that error.
    """
    views = {
        (schema.name, view.name.removeprefix(f"{schema.name}.")): view for schema in schemas for view in schema.views
    }
    users: dict[_ViewKey, list[_ViewKey]] = {key: [] for key in views}
    for user, view in views.items():
        for used in _possible_views(user[0], view.ddl):
            if used in views and used != user:
                users[used].append(user)
    # Dependencies are guessed from names and may appear to form a cycle, which a depth-first search tolerates.
    ordered: list[_ViewKey] = []
    visited: set[_ViewKey] = set()
    pending = [(key, False) for key in reversed(views)]
    while pending:
        key, has_users_placed = pending.pop()
        if has_users_placed:
            ordered.append(key)
        elif key not in visited:
            visited.add(key)
            pending += [(key, True), *((user, False) for user in reversed(users[key]))]
    return [(key[0], views[key]) for key in ordered]


def _possible_views(schema: str, definition: str) -> set[_ViewKey]:
    """Return the schema and name of everything that a view's definition may refer to."""
    names = [unquoted(text) for text in _QUOTED.findall(definition) if text.startswith("`")]
    return {(schema, name) for name in names} | set(pairwise(names))


def create_events(connection: Connection, plan: RestorePlan, missing: MissingObjects) -> None:
    """Create the scheduled events. Call this last, because an event can start running immediately."""
    for schema in plan.schemas:
        if schema.partial:
            continue
        query(connection, f"USE {quoted(schema.name)}")
        kept = (s for s in statements(schema.ddl) if s.kind not in ("library", "function", "procedure"))
        run_statements(connection, f"events of {schema.name}", kept, missing)
    run_statements(connection, "@.post.sql", statements(plan.after))


def restorable_accounts(plan: RestorePlan) -> list[str]:
    """Return the dump's accounts (``'user'@'host'``), except for the internal ones of the source cluster."""
    named = dict.fromkeys(s.name for s in statements(plan.users) if s.kind == "user")
    return [name for name in named if not is_internal(_parse_account(name)[0], plan.settings.operator_accounts)]


def missing_accounts(connection: Connection, plan: RestorePlan) -> list[str]:
    """Return the dump's restorable accounts that the server does not have."""
    existing = {(str(user), str(host).lower()) for user, host in query(connection, "SELECT user, host FROM mysql.user")}
    return [name for name in restorable_accounts(plan) if _parse_account(name) not in existing]


def accounts_to_create(connection: Connection, existing: ExistingObjects, plan: RestorePlan) -> list[str]:
    """Return the missing accounts, unless their old credentials could give access to the cluster's other schemas."""
    accounts = missing_accounts(connection, plan)
    if not (accounts and (unrelated := unrelated_schemas(existing, plan))):
        return accounts
    # Locked definers cannot log in, but enabling partial_revokes for them would change the grants of other accounts.
    if plan.only_definers and (_has_partial_revokes(connection) or not needs_partial_revokes(plan, accounts)):
        return accounts
    log("accounts-skipped", accounts=accounts, because="the cluster has other schemas", schemas=unrelated)
    return []


def _has_partial_revokes(connection: Connection) -> bool:
    return bool(query(connection, "SELECT @@partial_revokes")[0][0])


def unrelated_schemas(existing: ExistingObjects, plan: RestorePlan) -> list[str]:
    """Return the cluster's other user schemas, to which the dump's accounts could have access."""
    others = existing.schemas - {*NEVER_RESTORED, *(schema.name for schema in plan.schemas)}
    return sorted(name for name in others if not is_displaced_schema(name))


def _parse_account(name: str) -> tuple[str, str]:
    found = _NAME.fullmatch(name.strip())
    if found is None:
        raise StepError(f"@.users.sql contains the invalid account name {name!r:.100}; expected 'user'@'host'")
    plain = [re.sub(r"\\(.)|''", lambda escaped: escaped.group(1) or "'", part) for part in found.groups()]
    return plain[0], plain[1].lower()


def create_accounts(connection: Connection, plan: RestorePlan, accounts: list[str], missing: MissingObjects) -> None:
    """Create the accounts that did not exist when the restore started. Existing accounts keep their passwords."""
    kept = (s for s in statements(plan.users) if s.kind == "user" and s.name in accounts)
    run_statements(connection, "accounts", kept, missing, secret=True)


def drop_unused_accounts(connection: Connection, accounts: list[str]) -> None:
    """Drop the accounts that a discarded restore created and that have no privileges yet.

    Otherwise the next restore would treat them as existing accounts and skip their grants.
    """
    for account in accounts:
        user_and_host = _parse_account(account)
        if query(connection, "SELECT 1 FROM mysql.user WHERE user = %s AND host = %s", user_and_host):
            grants = query(connection, "SHOW GRANTS FOR %s@%s", user_and_host)
            if all(str(row[0]).startswith("GRANT USAGE ON *.* ") for row in grants):
                query(connection, "DROP USER %s@%s", user_and_host)


def run_statements(
    connection: Connection,
    what: str,
    todo: Iterable[Statement],
    missing: MissingObjects | None = None,
    thing: tuple[str, str] | None = None,
    *,
    secret: bool = False,
) -> bool:
    """Run statements in order, and return whether all of them succeeded.

    Args:
        connection: A session from `Target.session`.
        what: A description of the statements, for error messages.
        missing: Records rejected objects, so that the remaining statements can run. If None, the first error is raised.
        thing: Kind and name of the one object that the statements create. If None, they are determined separately for
            each statement.
        secret: Report only error numbers, because the server's message could quote a password hash.

    Raises:
        StepError: A statement failed, and its object cannot be skipped.
        Temporary: The server is unavailable.
    """
    succeeded = True
    for statement in todo:
        try:
            _execute(connection, statement)
        except mysql.connector.Error as error:
            if isinstance(translate_error(error, "the primary", "root"), Temporary):
                raise
            succeeded = False
            detail = f"error {error.errno}" if secret else str(error)
            kind, name = thing or (_KINDS.get(statement.kind, statement.kind), statement.name)
            if missing is not None and kind and refuses_statement(error):
                missing.add(kind, name, detail)
                continue
            head = statement.name or " ".join(statement.sql.split())[:80]
            raise StepError(
                f"The dump's SQL for {what} failed at {head}: {detail}. Correct the cause on the cluster and run the "
                "restore again. Rows that are already in the cluster are not loaded again."
            ) from (None if secret else error)
    return succeeded


def _execute(connection: Connection, statement: Statement) -> None:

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
"""Translates an object kind in a dump's ``-- begin`` comments to the corresponding `MissingObject.kind`."""
