"""Imports many small tables directly into an empty cluster, because renaming such a table takes as long as loading it.

Only root can see the import before its end. Beside other schemas, nothing could prove that a failed import has no rows
of a client, because their stored programs may write with the rights of a definer.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from steps.backups.dump_format.metadata import NEVER_RESTORED
from steps.backups.dump_format.needed_accounts import accounts_with_rights
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.objects import create_events, create_views
from steps.backups.loading.rows import Target
from steps.backups.loading.state import enter_phase
from steps.backups.swap.catalog import TRIGGER, read_catalog
from steps.backups.swap.replace import drop_import_definer, drop_loading_account
from steps.backups.swap.staging import qualified
from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.gate import Proof, Schemas, destroy, drop_if_empty
from steps.cluster.model.application_account import IMPORT_DEFINER, MAX_PATTERN, escaped
from steps.cluster.state.activity.clients import application_clients
from steps.cluster.state.operator.accounts import LOADING_ACCOUNT, LOCAL_ROOT, is_internal
from steps.cluster.state.restores.scope import displaced_schema_name, is_displaced_schema, read_existing_objects
from steps.cluster.state.restores.state import IN_PLACE, ROLLED_BACK, Restore, in_place_marker, marked_schemas
from steps.core.blocker import Refusal
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.text import join_names
from steps.sql_import.definer import create_definer
from steps.sql_import.reading.model import MIB, Action, FileContents, key_of
from steps.sql_import.script.objects import list_objects
from steps.sql_import.staged_objects import event_definitions, plan_of, schema_plan
from steps.sql_import.staging import fill

MIN_TABLES = 100
MAX_BYTES_PER_TABLE = MIB
"""Average size of a table's INSERT statements. Above it, staging adds little to the time of an import."""

ABANDON = "Abandon the import with the runbook restore (abandon=true, backup=latest), and then set replace=true"

_PLAIN_NAME = re.compile(r"[A-Za-z0-9_$-]+")
"""A name that is the same in every character set that a file can choose."""
_WRITES = """
SELECT CAST(user AS CHAR), SUM(sum_rows_affected + IF(event_name = 'statement/sql/call_procedure', count_star, 0))
FROM performance_schema.events_statements_summary_by_user_by_event_name
WHERE user IS NOT NULL AND event_name NOT LIKE 'statement/sql/%_db' GROUP BY user
"""
_UNCOUNTED = (
    "SHOW GLOBAL STATUS WHERE variable_name RLIKE '^Performance_schema_(users|accounts|thread_instances)_lost$'"
)


def fits(connection: Connection, target: Target, found: FileContents) -> bool:
    """Return whether a plain dump is imported in place."""
    tables = sum(kind == "table" for kind, _ in found.objects)
    if tables < MIN_TABLES or found.row_bytes.total() > tables * MAX_BYTES_PER_TABLE:
        return False
    if not all(_PLAIN_NAME.fullmatch(name) and len(escaped(name)) <= MAX_PATTERN for name in found.schemas):
        return False
    if found.links_schemas or _user_schemas(connection):
        return False
    has_root_client = bool(application_clients(connection, _root_users(target), ()))
    return not has_root_client and not _application_accounts(connection, target, found.schemas)


def _user_schemas(connection: Connection) -> set[str]:
    """The tables that were moved aside do not count. Their schemas have no stored programs."""
    names = read_existing_objects(connection).schemas.difference(NEVER_RESTORED)
    return {name for name in names if not is_displaced_schema(name)}


def _application_accounts(connection: Connection, target: Target, schemas: Collection[str]) -> list[str]:
    """Return the accounts with rights on the schemas, other than root and those of the operator and Tiphys."""
    accounts = accounts_with_rights(connection, schemas, with_global=True)
    users = {account: account.rpartition("@")[0] for account in accounts}
    return sorted(account for account, user in users.items() if not (_is_own(user) or user in _root_users(target)))


def _is_own(user: str) -> bool:
    return is_internal(user) or user.startswith(IMPORT_DEFINER) or bool(re.fullmatch(LOADING_ACCOUNT, user))


def _root_users(target: Target) -> set[str]:
    return {"root", target.credentials.user}


def load(
    connection: Connection, target: Target, state: Restore, found: FileContents, todo: Iterable[Action], parallel: int
) -> tuple[Counter[Name], list[str]]:
    """Create the file's schemas and everything in them. A failure removes them again.

    Returns:
        The number of warnings for each table, and the sentences of `create_definer`.
    """
    log("import-in-place", schemas=len(found.schemas))
    enter_phase(connection, state, IN_PLACE)
    proof = Unused(connection, state)
    try:
        for schema in found.schemas:
            query(connection, f"CREATE DATABASE {quoted(schema)}")
            query(connection, f"CREATE VIEW {qualified((schema, in_place_marker(state)))} AS SELECT 1")
        filled = fill(target, state, found, todo, parallel, {schema: schema for schema in found.schemas})
        definer_notes = create_definer(connection, found)
        _create_views_and_events(target, state, filled.views, found.enabled_events, MissingObjects(connection, state))
    except BaseException as error:
        with suppress(StepError):
            sequel = _withdraw_after_failure(connection, state, found, proof)
            if sequel and isinstance(error, StepError):
                error.add_sequels(sequel)
        raise
    enter_phase(connection, state, "done")
    remove_temporary_objects(connection, state)
    return filled.warnings, definer_notes


def _withdraw_after_failure(connection: Connection, state: Restore, found: FileContents, proof: Unused) -> str:
    """Return a sentence about what is left, if anything is."""
    schemas = marked_schemas(state, read_existing_objects(connection))
    if added := _foreign_objects(connection, state, schemas, found):
        drop_loading_account(connection, state)
        return f"The incomplete schemas were kept, because someone has added {join_names(added)}. {ABANDON}."
    aside = withdraw(connection, state, proof)
    return describe_aside(aside) if aside else ""


def check_repeatable(
    connection: Connection, target: Target, earlier: Restore, schemas: Collection[str], found: FileContents
) -> None:
    """Raise Refused if the schemas of an interrupted import of the same file may be in use."""
    unfinished = f"An import into {earlier.scope} is not finished"
    if added := _foreign_objects(connection, earlier, schemas, found):
        raise Refused(f"{unfinished}, and someone has added {join_names(added)}. {ABANDON}.")
    if accounts := _application_accounts(connection, target, schemas):
        raise Refused(f"{unfinished}, and {join_names(accounts)} can use its tables. {ABANDON}.")


def _foreign_objects(
    connection: Connection, state: Restore, schemas: Collection[str], found: FileContents
) -> list[str]:
    """Return the objects in the import's schemas that are not from its file."""
    own = {key_of(kind, name) for kind, name in found.objects}
    own |= {key_of("view", Name(schema, in_place_marker(state))) for schema in schemas}
    present = list_objects(connection).items()
    return sorted(str(item.name) for key, item in present if item.name.schema in schemas and key not in own)


def remove_temporary_objects(connection: Connection, state: Restore) -> None:
    drop_loading_account(connection, state)
    if schemas := marked_schemas(state, read_existing_objects(connection)):
        query(connection, f"DROP VIEW {', '.join(qualified((name, in_place_marker(state))) for name in schemas)}")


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
    """The cluster was empty, and no client has changed a row since. The import inserts with an account of its own.

    Create it on the connection that will drop the schemas, so that the server's counters cannot have restarted.
    """

    def __init__(self, connection: Connection, state: Restore) -> None:
        self._state = state
        self._writes = _read_writes(connection)
        self._uncounted = query(connection, _UNCOUNTED)

    def objections(self, target: Schemas) -> Iterator[Refusal]:
        connection = target.connection
        if others := _user_schemas(connection) - self._state.scope.schemas:
            yield f"someone has created {join_names(sorted(others))}"
        # Root has just recorded the import, so it has a count.
        if not self._writes or query(connection, _UNCOUNTED) != self._uncounted:
            yield "the Performance Schema has not counted all writes"
        elif _read_writes(connection) != self._writes:
            yield "a client has changed rows since the import began"


def _read_writes(connection: Connection) -> dict[str, int]:
    """Return a count that grows with each user's changes of rows. People also use the operator's local account."""
    counts = query(connection, _WRITES)
    return {user: int(count) for user, count in counts if count and (user == LOCAL_ROOT or not _is_own(user))}


def withdraw(connection: Connection, state: Restore, proof: Unused | None) -> list[str]:
    """Remove the schemas that an unfinished import has created, and end it. They must have no foreign objects.

    Returns:
        The schemas that now hold its tables. Those are kept unless the proof holds.
    """
    drop_loading_account(connection, state)
    schemas = sorted(marked_schemas(state, read_existing_objects(connection)))
    if proof:
        try:
            destroy(Schemas(connection, schemas), proof)
        except Refused as refusal:
            log("import-tables-kept", why=str(refusal))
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
    if catalog.tables:
        aside = displaced_schema_name(schema, state.id, read_existing_objects(connection).schemas)
        query(connection, f"CREATE SCHEMA {quoted(aside)}")
        moves = (f"{qualified(table)} TO {qualified((aside, table[1]))}" for table in sorted(catalog.tables))
        query(connection, f"RENAME TABLE {', '.join(moves)}")
    if catalog.views:  # The marker goes last, so that an interruption can be repeated.
        query(connection, f"DROP VIEW {', '.join(map(qualified, catalog.views))}")
    drop_if_empty(connection, schema)
    return aside
