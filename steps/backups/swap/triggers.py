"""Keeps a new table's triggers in force throughout the swap.

Trigger names are unique per schema, and MySQL cannot rename a trigger. The new table therefore goes live with
stand-ins, which are copies of its triggers under temporary names. Once the old triggers are dropped, each real trigger
is created and then its stand-in is dropped. A stand-in does nothing if its real trigger exists, so the trigger body
runs only once per write even if the restore is killed between those two statements.
"""

import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace

lazy import mysql.connector

from steps.backups.dump_format.ddl_reader import statements
from steps.backups.dump_format.metadata import RestorePlan, SchemaPlan, TablePlan
from steps.backups.loading.adapt import without_version_comment
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.rows import SQL_MODE
from steps.backups.swap.catalog import TRIGGER, Attached
from steps.backups.swap.displaced_tables import Move
from steps.backups.swap.staging import Name, TemporaryNames, create_schema_statement, live_name, qualified
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted, refuses_statement
from steps.core.errors import StepError

_NAME = rf"""(?:{QUOTED_NAME}|"(?:[^"]|"")*"|[\w$]+)"""
_CREATE = re.compile(
    rf"(?P<head>CREATE\s+(?:DEFINER\s*=\s*{_NAME}@{_NAME}\s+)?TRIGGER)\s+(?:{_NAME}\.)?(?P<name>{_NAME})\s+"
    rf"(?P<event>\w+\s+\w+)\s+ON\s+(?:{_NAME}\.)?(?P<table>{_NAME})\s+FOR\s+EACH\s+ROW\b\s*(?P<body>.*)",
    re.IGNORECASE | re.DOTALL,
)
_SETTING = re.compile(r"(?:/\*!\d+ )?SET\s+(\w+)\s*=[^@]*", re.IGNORECASE)
_PARSE_ERROR = 1064


@dataclass(frozen=True)
class Trigger:
    """A trigger in the backup.

    Attributes:
        table: The live name of its table.
        head: The CREATE statement up to the trigger name, including the definer.
        event: Timing and event, such as AFTER INSERT.
        body: The statement after FOR EACH ROW.
        settings: SET statements for the session variables that are stored with the trigger.
        database: A statement that sets the trigger's database collation. Empty if the live schema's collation applies.
    """

    table: Name
    name: str
    head: str
    event: str
    body: str
    settings: tuple[str, ...]
    database: str

    @property
    def label(self) -> str:
        """The trigger's qualified name, as it is reported if the trigger cannot be restored."""
        return qualified((self.table[0], self.name))

    def stand_in(self, names: TemporaryNames) -> str:
        """Return the name of the trigger's temporary copy."""
        return names.of("trigger", self.name)


def read_triggers(plan: RestorePlan) -> list[Trigger]:
    """Return the backup's triggers, in firing order. Raise StepError if a definition has an unknown form."""
    return [trigger for s in plan.schemas for table in s.tables if table.triggers for trigger in _triggers_of(s, table)]


def with_kept_triggers(plan: RestorePlan, live: Iterable[Move]) -> RestorePlan:
    """Add the live triggers that the dump's filters left out to the plan, so that the new tables get them too."""
    kept: dict[Name, str] = {}
    for move in live:
        for statement in statements(move.back):
            if created := _CREATE.match(without_version_comment(statement.sql)):
                table = move.schema, _plain(created["table"])
                if plan.coverage.leaves_out("trigger", move.schema, move.name, table[1]):
                    kept[table] = kept.get(table, "") + move.back

    def extend(schema: SchemaPlan) -> SchemaPlan:
        tables = (replace(each, triggers=each.triggers + kept.get(live_name(each), "")) for each in schema.tables)
        return replace(schema, tables=tuple(tables))

    return replace(plan, schemas=tuple(map(extend, plan.schemas))) if kept else plan


def _plain(name: str) -> str:
    return name[1:-1].replace(name[0] * 2, name[0]) if name[0] in '`"' else name


def _triggers_of(schema: SchemaPlan, table: TablePlan) -> list[Trigger]:
    found = []
    settings: dict[str, str] = {}
    database = ""
    for statement in statements(table.triggers):
        sql = without_version_comment(statement.sql)
        if created := _CREATE.match(sql):
            name = _plain(created["name"])
            collation = "" if schema.partial else database or create_schema_statement(schema)
            head, event, body = created.group("head", "event", "body")
            found.append(Trigger(live_name(table), name, head, event, body, tuple(settings.values()), collation))
        elif setting := _SETTING.fullmatch(sql):
            settings[setting[1].lower()] = sql
        elif sql.startswith("ALTER DATABASE"):
            database = sql
        elif re.match(r"(?:/\*!\d+ )?CREATE\b", sql, re.IGNORECASE):
            raise StepError(
                f"A trigger of {table.name} is not in the form that SHOW CREATE TRIGGER writes: {sql!r:.100}. "
                "Restore the table into another cluster, without replace."
            )
    return found


def rehearse_triggers(
    connection: Connection, triggers: list[Trigger], names: TemporaryNames, missing: MissingObjects
) -> None:
    """Create and drop a temporary copy of each trigger on its staged table. Record the triggers that are rejected."""
    for trigger in triggers:
        table = names.staged(trigger.table)
        drop = f"DROP TRIGGER IF EXISTS {qualified((table[0], trigger.stand_in(names)))}"
        query(connection, drop)
        try:
            create_stand_in(connection, trigger, table, names)
        except mysql.connector.Error as error:
            if not refuses_statement(error):
                raise
            missing.add("trigger", trigger.label, str(error))
        query(connection, drop)


def create_stand_in(connection: Connection, trigger: Trigger, table: Name, names: TemporaryNames) -> None:
    """Create a trigger's stand-in (its temporary copy) on the new table, whose current name is `table`.

    When the stand-in fires, it queries the data dictionary to see whether the real trigger exists. This query uses the
    snapshot of the client's transaction. If that snapshot predates the swap, the result is inconclusive, so the
    stand-in fails the client's write with error 1412 (table definition has changed).
    """
    name = trigger.stand_in(names)
    state_sql = (
        f"SELECT SUM(IF(trigger_name = '{name}', 1, 2)) FROM information_schema.triggers"
        f" WHERE trigger_schema = {_literal(trigger.table[0])} AND event_object_table = {_literal(trigger.table[1])}"
        f" AND trigger_name IN ('{name}', {_literal(trigger.name)})"
    )
    start = f"CASE ({state_sql}) WHEN 1 THEN\n{trigger.body}\n"
    end = (
        " WHEN 3 THEN BEGIN END; ELSE SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1412,"
        " MESSAGE_TEXT = 'Table definition has changed, please retry transaction'; END CASE"
    )
    try:
        _create(connection, trigger, table, name, f"{start};{end}")
    except mysql.connector.Error as error:
        if error.errno != _PARSE_ERROR:
            raise
        # The trigger body may already end with a semicolon, so retry without appending one.
        _create(connection, trigger, table, name, start + end)


def hand_over(connection: Connection, trigger: Trigger, names: TemporaryNames, attached: Collection[Attached]) -> None:
    """Replace a trigger's temporary copy with the real trigger, keeping the firing order. The table must be locked."""
    stand_in = trigger.stand_in(names)
    if Attached(trigger.table, TRIGGER, trigger.name) not in attached:
        # MySQL 9.7 does not load a table's triggers if the table was also locked implicitly through a foreign key.
        # FLUSH reopens the table and loads its triggers, or CREATE TRIGGER ... PRECEDES would fail with error 3011.
        query(connection, f"FLUSH LOCAL TABLES {qualified(trigger.table)}")
        _create(connection, trigger, trigger.table, trigger.name, f"PRECEDES {stand_in} {trigger.body}")
    query(connection, f"DROP TRIGGER {qualified((trigger.table[0], stand_in))}")


def waiting_triggers(triggers: list[Trigger], names: TemporaryNames, attached: Collection[Attached]) -> list[Trigger]:
    """Return the triggers that still have a stand-in (a temporary copy) on their live table."""
    return [trigger for trigger in triggers if Attached(trigger.table, TRIGGER, trigger.stand_in(names)) in attached]


def _create(connection: Connection, trigger: Trigger, table: Name, name: str, body: str) -> None:

    reset = f"SET NAMES utf8mb4, sql_mode = '{SQL_MODE}'"
    query(connection, f"USE {quoted(table[0])}")
    try:
        for setting in trigger.settings:
            query(connection, setting)
        query(connection, f"{trigger.head} {quoted(name)} {trigger.event} ON {quoted(table[1])} FOR EACH ROW {body}")
    except mysql.connector.Error as error:
        if refuses_statement(error):
            query(connection, reset)
        raise
    query(connection, reset)


def _literal(text: str) -> str:
    """Return `text` as a hexadecimal SQL literal, which is independent of the SQL mode and client character set."""
    return f"_utf8mb4 X'{text.encode().hex()}'"
