"""Imports many small tables directly into new schemas, because renaming such a table takes as long as loading it.

No application's account may have rights on those schemas. Only an administrator can thus see the import before its end.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from steps.backups.dump_format.needed_accounts import accounts_with_rights
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.objects import create_events, create_views
from steps.backups.loading.rows import Target
from steps.backups.loading.state import enter_phase
from steps.backups.swap.catalog import TRIGGER, read_catalog
from steps.backups.swap.replace import drop_import_definer
from steps.backups.swap.staging import TemporaryNames, qualified
from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.gate import Proof, Schemas, destroy, drop_if_empty
from steps.cluster.model.application_account import IMPORT_DEFINER, MAX_PATTERN, escaped
from steps.cluster.state.activity.clients import application_clients
from steps.cluster.state.operator.accounts import LOCAL_ROOT, is_internal
from steps.cluster.state.restores.scope import displaced_schema_name, read_existing_objects
from steps.cluster.state.restores.state import ENDED_PHASES, REPLACE_PHASES, ROLLED_BACK, Restore
from steps.core.blocker import Refusal
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.text import join_names
from steps.sql_import.definer import create_definer
from steps.sql_import.reading.model import MIB, Action, FileContents
from steps.sql_import.staged_objects import event_definitions, plan_of, schema_plan
from steps.sql_import.staging import fill

MIN_TABLES = 100
MAX_BYTES_PER_TABLE = MIB
"""Average size of a table's INSERT statements. Above it, staging adds little to the time of an import."""

_PLAIN_NAME = re.compile(r"[A-Za-z0-9_$-]+")
"""A name that is the same in every character set that a file can choose."""
_LOADING_ACCOUNT = re.compile(r"tiphys_[0-9a-f]{8}_import")
_WRITES = """
SELECT COALESCE(SUM(sum_rows_affected + IF(event_name = 'statement/sql/call_procedure', count_star, 0)), 0)
FROM performance_schema.events_statements_summary_by_user_by_event_name
WHERE user IN (%s, %s, %s) AND event_name NOT LIKE 'statement/sql/%_db'
"""


def fits(connection: Connection, target: Target, found: FileContents) -> bool:
    """Return whether a plain dump is imported in place."""
    tables = sum(kind == "table" for kind, _ in found.objects)
    if tables < MIN_TABLES or found.row_bytes.total() > tables * MAX_BYTES_PER_TABLE:
        return False
    if found.links_schemas:  # A foreign key would block changes to a live parent table during the load.
        return False
    if not all(_PLAIN_NAME.fullmatch(name) and len(escaped(name)) <= MAX_PATTERN for name in found.schemas):
        return False
    if read_existing_objects(connection).schemas & found.schemas.keys():
        return False
    has_root_client = bool(application_clients(connection, _root_users(target), ()))
    return not has_root_client and not application_accounts(connection, target, found.schemas)


def is_unfinished(state: Restore) -> bool:
    """Return whether the record of an import is that of an unfinished import in place."""
    return state.phase not in (*ENDED_PHASES, *REPLACE_PHASES)


def application_accounts(connection: Connection, target: Target, schemas: Collection[str]) -> list[str]:
    """Return the accounts with rights on the schemas, other than root and those of the operator and Tiphys."""

    def is_own(user: str) -> bool:
        is_of_import = user.startswith(IMPORT_DEFINER) or bool(_LOADING_ACCOUNT.fullmatch(user))
        return is_of_import or is_internal(user) or user in _root_users(target)

    accounts = accounts_with_rights(connection, schemas, with_global=True)
    return sorted(account for account in accounts if not is_own(account.rpartition("@")[0]))


def _root_users(target: Target) -> set[str]:
    return {"root", target.credentials.user}


def load(
    connection: Connection, target: Target, state: Restore, found: FileContents, todo: Iterable[Action], parallel: int
) -> tuple[Counter[Name], list[str]]:
    """Create the file's schemas and everything in them. A failure removes them again.

    Returns:
        The number of warnings for each table, and the sentences of `create_definer`.
    """
    proof, created = Unused(connection, target), []
    try:
        for schema in found.schemas:
            query(connection, f"CREATE DATABASE {quoted(schema)}")
            created.append(schema)
        filled = fill(target, state, found, todo, parallel, {schema: schema for schema in created})
        definer_notes = create_definer(connection, found)
        _create_views_and_events(target, state, filled.views, found.enabled_events, MissingObjects(connection, state))
    except BaseException as error:
        with suppress(StepError):
            aside = withdraw(connection, state, created, proof)
            if aside and isinstance(error, StepError):
                error.add_sequels(describe_aside(aside))
        raise
    enter_phase(connection, state, "done")
    return filled.warnings, definer_notes


def describe_aside(schemas: Sequence[str]) -> str:
    return (
        f"The tables of the unfinished import are now in {join_names(schemas)}, because a client may have written to "
        "them. Drop those schemas if none has."
    )


def _create_views_and_events(
    target: Target,
    state: Restore,
    views: Mapping[tuple[str, str], str],
    enabled_events: Iterable[Name],
    missing: MissingObjects,
) -> None:
    """Create the views, and then enable the events. Record the objects that the server rejects in `missing`."""
    contents: dict[str, Any] = {name: {"sql": "", "tables": {}, "views": {}} for name in sorted(state.scope.schemas)}
    with target.session() as connection:
        for (schema, name), sql in views.items():
            contents[schema]["views"][name] = sql
        for schema, name in enabled_events:
            contents[schema]["sql"] += event_definitions(connection, schema, [name], enabled=[name])
    schemas = tuple(schema_plan(name, stored) for name, stored in contents.items())
    plan = replace(plan_of(state.backup, state.fingerprint, ()), schemas=schemas)
    for create in (create_views, create_events):
        with target.session() as connection:
            create(connection, plan, missing)


class Unused(Proof[Schemas]):
    """No client has written to the schemas: no application's account has rights on them, and root has changed no row.

    Create it on the connection that will drop the schemas, so that the server's counters cannot have restarted. The
    import inserts its rows with an account of its own.
    """

    def __init__(self, connection: Connection, primary: Target) -> None:
        self._primary = primary
        self._writes = self._read_writes(connection)

    def objections(self, target: Schemas) -> Iterator[Refusal]:
        for account in application_accounts(target.connection, self._primary, target.names):
            yield f"{account} has rights on them"
        if not self._writes:  # Root has just recorded the import.
            yield "the Performance Schema does not count the writes of root"
        elif self._read_writes(target.connection) != self._writes:
            yield "root has changed rows since the import began"

    def _read_writes(self, connection: Connection) -> int:
        return int(query(connection, _WRITES, ["root", self._primary.credentials.user, LOCAL_ROOT])[0][0])


def withdraw(connection: Connection, state: Restore, created: Collection[str], proof: Unused | None) -> list[str]:
    """Remove the schemas that an unfinished import has created, and end it.

    Returns:
        The schemas that now hold its tables. Those are kept unless the proof holds.
    """
    query(connection, f"DROP USER IF EXISTS {TemporaryNames(state).account}")
    schemas = sorted(created)
    if proof:
        with suppress(Refused):
            destroy(Schemas(connection, schemas), proof)
    aside = [name for schema in schemas if (name := _move_aside(connection, state, schema))]
    drop_import_definer(connection, state)
    enter_phase(connection, state, ROLLED_BACK)
    log("import-withdrawn", file=state.backup, scope=str(state.scope), tables_in=aside)
    return aside


def _move_aside(connection: Connection, state: Restore, schema: str) -> str:
    """Drop a schema after moving its tables to a new one. Return that one's name, or "" if there were no tables."""
    catalog, aside = read_catalog(connection, [schema]), ""
    for trigger in sorted(item.name for item in catalog.attached if item.kind == TRIGGER):
        query(connection, f"DROP TRIGGER {qualified((schema, trigger))}")  # It would keep its table in the schema.
    for view in sorted(catalog.views):
        query(connection, f"DROP VIEW {qualified(view)}")
    if catalog.tables:
        aside = displaced_schema_name(schema, state.id, read_existing_objects(connection).schemas)
        query(connection, f"CREATE SCHEMA {quoted(aside)}")
        moves = (f"{qualified(table)} TO {qualified((aside, table[1]))}" for table in sorted(catalog.tables))
        query(connection, f"RENAME TABLE {', '.join(moves)}")
    drop_if_empty(connection, schema)
    return aside
