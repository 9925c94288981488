"""Copies existing objects to the scratch server, runs the script, and stages the objects that it has changed."""

import json
import re
from collections.abc import Iterable
from dataclasses import replace

from steps.backups.comparison.checksums import read_checksum, row_hash_sql
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.row_reader import TableSource
from steps.backups.dump_format.server_schema import Selection, read_enabled_events, read_schemas
from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS
from steps.backups.loading.missing import NOT_VITAL, MissingObjects, read_missing
from steps.backups.loading.row_values import without_row_values
from steps.backups.loading.rows import Target
from steps.backups.loading.tables import load_tables
from steps.backups.restoring.load import restore_from
from steps.backups.swap.programs import alter_schema
from steps.backups.swap.staging import TemporaryNames, create_schema_statement, live_name, staged_plan
from steps.clients.mysql.connection import Connection, query, quoted
from steps.clients.mysql.tokens import Name
from steps.cluster.model.application_account import import_definer
from steps.cluster.state.restores.state import SCHEMA, STAGING_PHASES, Restore
from steps.core.errors import Refused, StepError
from steps.core.text import join_names
from steps.sql_import.reading.model import FileContents, Key, RawStatement, key_of
from steps.sql_import.reading.programs import definer_clause
from steps.sql_import.script.adapt import adapt_table
from steps.sql_import.script.needs import Needs
from steps.sql_import.script.objects import Item, by_schema, definer_of, list_objects, list_schemas
from steps.sql_import.script.server import ACCOUNT, Scratch, configure, script_connection
from steps.sql_import.script.session import ScriptSession
from steps.sql_import.staged_objects import plan_of, schema_plan, store

_CHANGED = "{} changed on the cluster during the import. Pause the clients that write there, and import the file again"
_UNCOPIED = "the script defines {}, which the cluster has, but which was not copied. Name it in the script, and repeat"
_NEEDS_REPLACE = "the script changes or drops what {} had. Set replace=true (--replace), which keeps the old tables"


class Transfer:
    """The import of one script. Call `run_script` and `stage`, and pass `guard` to the swap."""

    def __init__(self, live: Target, scratch: Scratch, found: FileContents, needs: Needs, replaces: bool) -> None:
        self._live, self._scratch, self._found, self._needs, self._replaces = live, scratch, found, needs, replaces

    def run_script(self, statements: Iterable[RawStatement]) -> list[str]:
        """Run the script, dump its adapted result, and return notes. The survey then describes that result."""
        found = self._found
        with self._live.session() as live:
            server = self._scratch.start(str(query(live, "SELECT VERSION()")[0][0]))
            with server.session(ALTER_TIMEOUT_SECONDS) as admin:
                configure(admin, live)
                self._copy_existing(live, server, admin)
                found.skipped.clear()
                with script_connection(server, admin, found.options.default_schema) as connection:
                    script = ScriptSession(connection, found, self._needs)
                    script.run(statements)
                self._collect(live, admin, script)
                self._dump(server)
                query(admin, "DO 0")  # This fails after a restart, which may have lost rows.
        return [f"{note}." for note in script.notes.values()]

    def stage(self, connection: Connection, state: Restore, parallel: int) -> None:
        plan, missing = staged_plan(self.plan, TemporaryNames(state)), MissingObjects(connection, state)
        load_tables(connection, self._scratch.dump.source, self._live, plan, state, missing, parallel, STAGING_PHASES)
        for item in read_missing(connection, state.id):
            if item.kind not in NOT_VITAL:
                reason = without_row_values(item.reason)
                raise StepError(f"The script ran, but the cluster rejected {item}: {reason}. Change it in the file.")
        store(connection, state, map(json.dumps, self._stored.values()))
        with self._live.session(ALTER_TIMEOUT_SECONDS) as live:
            there, needs = list_objects(live), self._needs
            known = needs.copied.keys() | {key for key, item in needs.live.items() if item.owner in needs.unused}
            _refuse(_UNCOPIED, (self._changed & there.keys()) - known)
            _refuse(_CHANGED, needs.copied.keys() - there.keys())
            self._require_unchanged(live, needs.copied.keys() - (self._changed & self._tables.keys()))

    def guard(self, locked: Connection) -> set[Name]:
        self._require_unchanged(locked, self._changed & self._tables.keys())
        return {name for _, name in self._tables}

    def _require_unchanged(self, live: Connection, keys: set[Key]) -> None:
        _refuse(_CHANGED, (key for key in keys if self._differs(live, key, self._needs.live[key], self._needs.copied)))

    def _differs(self, connection: Connection, key: Key, item: Item, definitions: dict[Key, str]) -> bool:
        if item.read(connection) != definitions.get(key):
            return True
        return key in self._tables and read_checksum(connection, self._tables[key], KeyRange())[:3] != self._sums[key]

    def _copy_existing(self, live: Connection, server: Target, admin: Connection) -> None:
        """Copy the objects that the script needs, and record their definitions and rows."""
        needs = self._needs
        definitions = {item: needs.copied[key] for key, item in needs.live.items() if key in needs.copied}
        self._stored = by_schema(
            live, needs.schemas, definitions, dict.fromkeys(needs.copied, f"DEFINER=`{ACCOUNT}`@`%`")
        )
        self._dump(self._live)
        if self._stored:
            source = self._scratch.dump.source
            restore_from(source, server, name="existing objects", only=[], plan=self.plan, keep_read_only=False)
        for schema in needs.assumed:
            query(admin, f"CREATE DATABASE IF NOT EXISTS {quoted(schema)}")
        self._before = {key: item.read(admin) for key, item in list_objects(admin).items()}
        lacking = (key for key in needs.copied.keys() - self._before.keys() if needs.live[key].kind != "view")
        _refuse("the scratch server rejected the copy of {}. The log has the reason", lacking)
        self._tables = _tables(admin)
        self._sums = {key: read_checksum(admin, table, KeyRange())[:3] for key, table in self._tables.items()}
        for number, table in enumerate(() if self._replaces else self._tables.values()):
            query(admin, f"CREATE TABLE {SCHEMA}.rows_{number} SELECT {row_hash_sql(table)} h FROM {table.origin}")

    def _collect(self, live: Connection, admin: Connection, script: ScriptSession) -> None:
        """Find the objects that the script has changed, adapt them, and read their definitions."""
        found, needs = self._found, self._needs
        for schema in self.plan.schemas:
            query(admin, created := create_schema_statement(schema))
            if query(admin, f"SHOW CREATE DATABASE IF NOT EXISTS {quoted(schema.name)}")[0][1] != created:
                found.skip(f"new options of the existing schema {schema.name}")
                alter_schema(admin, schema.name, created)
        after = list_objects(admin)
        named = {key_of(*each) for each in found.objects} & needs.live.keys()
        dropped = (self._before.keys() | named) - after.keys()
        if kept := needs.unused - after.keys() - dropped:
            found.skip(f"DROP DATABASE for {join_names(sorted(str(name) for _, name in kept))}")
        changed = (
            dropped | named | {key for key, item in after.items() if self._differs(admin, key, item, self._before)}
        )
        if not self._replaces:
            _refuse(_NEEDS_REPLACE, (changed & needs.live.keys()) - self._extended(admin, changed))
        owners = {items[key].owner for items in (after, needs.live) for key in changed & items.keys()}
        result = {key: item for key, item in after.items() if item.owner in owners}
        self._changed = changed | result.keys()
        definitions = {}
        for item in result.values():
            found.line = script.lines.get(item.name, found.line)
            if item.kind == "table":
                adapt_table(admin, item.name, item.read(admin), found)
            sql = definitions[item] = item.read(admin)
            if item.kind == "function" and not re.search(r"\n    (DETERMINISTIC|NO SQL|READS SQL DATA)\n", sql):
                found.adapt("function declared as READS SQL DATA")
        new = list_schemas(admin) - needs.live_schemas - (needs.assumed - found.schemas.keys())
        found.schemas = dict.fromkeys(new | {name.schema for _, name in self._changed}, True)
        _refuse(_UNCOPIED, (("", Name(name)) for name in (list_schemas(admin) & needs.live_schemas) - needs.schemas))
        found.objects = {(item.kind, item.name): script.lines.get(item.name, 0) for item in result.values()}
        found.enabled_events = [Name(*name) for name in read_enabled_events(admin) if ("event", name) in found.objects]
        programs = " ".join([*definitions.values(), *needs.copied.values()]).lower()
        found.qualifiers = {
            name.lower()
            for name in needs.schemas
            if re.search(rf'(?<!\w){re.escape(name.lower())}[`"]?\s*\.', programs)
        }
        with_definer = (key for key, item in result.items() if item.kind not in ("table", "library"))
        found.definers = {key: self._definer(key, script, is_changed=key in changed) for key in with_definer}
        locked = import_definer(found.schemas)
        definers = {key: definer_clause(account or locked) for key, account in found.definers.items()}
        self._stored = by_schema(admin, found.schemas, definitions, definers)
        for kind, name, _ in (needs.live[key] for key in dropped):
            self._stored[name.schema]["dropped"].append((kind, name.sql))

    def _definer(self, key: Key, script: ScriptSession, *, is_changed: bool) -> tuple[str, ...]:
        """Return an object's definer. A trigger that only moves with its table keeps even root."""
        old = definer_of(self._needs.copied.get(key, ""))
        if old and not is_changed and key not in script.definers:
            return old
        return self._found.options.definer_for(script.definers.get(key, old))

    def _extended(self, admin: Connection, changed: set[Key]) -> set[Key]:
        """Return the changed tables that still have all their old rows."""
        now, extended = _tables(admin), set()
        for number, (key, table) in enumerate(self._tables.items()):
            lost = f"TABLE {SCHEMA}.rows_{number} EXCEPT SELECT {row_hash_sql(table)} FROM {table.origin} LIMIT 1"
            if key in changed & now.keys() and (
                not self._sums[key][1] or (now[key] == table and not query(admin, lost))
            ):
                extended.add(key)
        return extended

    def _dump(self, server: Target) -> None:
        """Dump the rows for the definitions in `_stored`, and make the plan that loads both."""
        dump, schemas = self._scratch.dump, [schema_plan(*each) for each in self._stored.items()]
        if names := [live_name(table) for schema in schemas for table in schema.tables]:
            selection = Selection(include=tuple(Name(*name).sql for name in names), exclude_users=("*",))
            dump.write_tables(server, selection, live=server is self._live)
            dumped = {live_name(table): table for table in read_plan(dump.source, tables=names).tables}
            for at, schema in enumerate(schemas):
                tables = (replace(dumped[live_name(table)], triggers=table.triggers) for table in schema.tables)
                schemas[at] = replace(schema, tables=tuple(tables))
        self.plan = replace(plan_of(dump.prefix, "", ()), schemas=tuple(schemas))


def _tables(connection: Connection) -> dict[Key, TableSource]:
    return {
        ("table", Name(table.schema, table.name)): TableSource(
            table.schema, table.name, tuple(table.stored_columns), ()
        )
        for schema in read_schemas(connection, Selection())
        for table in schema.tables
    }


def _refuse(reason: str, keys: Iterable[Key]) -> None:
    if names := sorted(str(name) for _, name in keys):
        raise Refused.because([reason.format(join_names(names))])
