"""Dispatches each archived statement to the analyzer for its kind."""

from collections.abc import Callable

from steps.backups.binlogs.impact import table_changes, table_names
from steps.backups.binlogs.impact.accounts import Accounts
from steps.backups.binlogs.impact.catalog import Catalog, Step
from steps.backups.binlogs.impact.objects import Existence, Objects
from steps.backups.binlogs.impact.script import OMIT, Rewrite
from steps.backups.binlogs.statements.accounts import parse_account_change
from steps.backups.binlogs.statements.query_event import Query
from steps.backups.binlogs.statements.statement import MAINTENANCE, PROGRAMS, Statement, parse
from steps.clients.mysql.tokens import Name

_TRANSACTION_CONTROL = frozenset({"BEGIN", "COMMIT", "ROLLBACK", "SAVEPOINT", "RELEASE", "XA"})
_NAMING = ("CREATE", "DROP", "RENAME")
_ABOUT_TABLES = ("TABLE", "INDEX", "TRIGGER", "SCHEMA", "TABLESPACE")
_TABLE_STATEMENTS: dict[tuple[str, str], Callable[[Catalog, Step, Statement], Rewrite | None]] = {
    ("CREATE", "TABLE"): table_names.create_table,
    ("CREATE", "VIEW"): table_names.create_view,
    ("ALTER", "VIEW"): table_names.create_view,
    ("DROP", "TABLE"): table_names.drop_tables,
    ("DROP", "VIEW"): table_names.drop_tables,
    ("RENAME", "TABLE"): table_names.rename_tables,
    ("ALTER", "TABLE"): table_changes.alter_table,
    ("TRUNCATE", "TABLE"): table_changes.truncate,
}


class Statements:
    """Analyzes query events.

    Args:
        is_replayed: Returns whether changes to a user are replayed.
        fold_case: Whether the servers store schema and table names in lowercase.
    """

    def __init__(self, catalog: Catalog, is_replayed: Callable[[str], bool], fold_case: bool) -> None:
        self._catalog, self._fold_case = catalog, fold_case
        self.existence = Existence()
        self.accounts = Accounts(catalog, self.existence, is_replayed)
        self._objects = Objects(catalog, self.existence)
        self._temporary: set[tuple[int, Name]] = set()

    def follow(self, step: Step, query: Query, *, refused: bool = False) -> Rewrite | None:
        """Analyze a statement. Return None if it is sent unchanged.

        If the server `refused` the statement in an earlier attempt, omit it and record conflicts for its objects.
        """
        statement = parse(query.sql, query.schema, query.sql_mode, self._fold_case)
        if statement.verb in _TRANSACTION_CONTROL:
            return None
        self._catalog.version += 1
        if self._is_about_temporary_table(query, statement):
            return OMIT
        if not refused:
            return self._follow(step, query, statement)
        self._record_refusal(step, statement)
        self._follow(step._replace(skipped=True), query, statement)
        self._record_refusal(step, statement)
        return OMIT

    def _follow(self, step: Step, query: Query, statement: Statement) -> Rewrite | None:
        catalog, kind = self._catalog, statement.kind
        if catalog.only and kind not in _ABOUT_TABLES:
            return OMIT
        if kind == "INDEX":
            statement = table_changes.as_alter_table(statement, query.sql_mode)
        if follow := _TABLE_STATEMENTS.get((statement.verb, statement.kind)):
            if statement.verb in ("CREATE", "ALTER") and kind == "TABLE":
                return self._define_table(step, query, statement, follow)
            return follow(catalog, step, statement)
        if statement.verb in MAINTENANCE:
            return None if all(name in catalog.copy or not catalog.find(name) for name in statement.names) else OMIT
        if kind == "SCHEMA":
            return self._objects.schema(step, statement, query.server_charset)
        if kind in (*PROGRAMS, "TRIGGER", "TABLESPACE"):
            objects = self._objects
            return {"TRIGGER": objects.trigger, "TABLESPACE": objects.tablespace}.get(kind, objects.program)(
                step, statement
            )
        change = parse_account_change(statement)
        return self.accounts.follow(step, statement, change) if change else None

    def _define_table(
        self, step: Step, query: Query, statement: Statement, follow: Callable[..., Rewrite | None]
    ) -> Rewrite | None:
        """Analyze CREATE or ALTER TABLE, which can use tablespaces and parent tables that the restored copy lacks."""
        if (sql := self._objects.without_unknown_places(statement)) != statement.sql:
            statement = parse(sql, query.schema, query.sql_mode, self._fold_case)
        result = follow(self._catalog, step, statement)
        if result == OMIT:
            return OMIT
        table = self._catalog.copy.get(statement.new_name or statement.names[0])
        parents = [key.parent for key in table.copy.foreign.values()] if table and table.copy else []
        if table and (lost := self._catalog.lost_parents(table)) and "REFERENCES" in sql.upper():
            table.conflict(step.gtid, f"gives it a foreign key, but {lost[0]} differs from the source")
        rewrite = Rewrite(result.sql if result else sql, all(map(self._catalog.follows, parents)))
        return None if rewrite == Rewrite(query.sql) else rewrite

    def _is_about_temporary_table(self, query: Query, statement: Statement) -> bool:
        """Return whether a statement affects a temporary table.

        Such DDL is logged by sessions that use `binlog_format=STATEMENT`. Their DML never appears in the log, because
        Group Replication rejects it.
        """
        names = [statement.table or name for name in statement.names]
        keys = {(query.thread, name) for name in names}
        if "TEMPORARY" in statement.modifiers:
            self._temporary = self._temporary | keys if statement.verb == "CREATE" else self._temporary - keys
            return True
        changes_table = statement.kind == "INDEX" or (statement.kind == "TABLE" and statement.verb not in _NAMING)
        if not (changes_table and query.uses_temporary_table):
            return False
        if keys <= self._temporary and (new_name := statement.new_name):
            self._temporary = self._temporary - keys | {(query.thread, new_name)}
            return True
        # Assume that an unknown table is a temporary table whose CREATE statement predates the backup.
        return keys <= self._temporary or (names[0] not in self._catalog.source and names[0].schema != "mysql")

    def _record_refusal(self, step: Step, statement: Statement) -> None:
        reason = "is refused by the server"
        if statement.kind in ("TABLE", "VIEW", "INDEX"):
            for name in filter(None, [statement.table, *statement.names, statement.new_name, statement.exchanged]):
                for table in filter(None, (self._catalog.source.get(name), self._catalog.copy.get(name))):
                    table.freeze(step.gtid, reason)
            return
        change = parse_account_change(statement)
        subjects = [f"account {account}" for account in change.accounts] if change else []
        subjects += [f"{statement.kind.lower()} {name}" for name in statement.names]
        for subject in subjects or [f"transaction {step.gtid}"]:
            self.existence.conflict(step, subject, f"{reason}, and is left out")
