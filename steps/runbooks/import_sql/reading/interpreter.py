"""Decides for each statement whether it is run, skipped or refused. Both passes use the same rules.

A statement is run only if it is known to affect nothing but objects that the file itself created.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace
from functools import lru_cache
from itertools import pairwise

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Cursor, Name
from steps.runbooks.import_sql.reading import foreign_keys, programs, tables
from steps.runbooks.import_sql.reading.model import (
    Action,
    Alter,
    BadFile,
    Create,
    Drop,
    RawStatement,
    Rows,
    Session,
    Survey,
)
from steps.runbooks.import_sql.reading.rows import INSERT_HEAD, ONLY_VALUES, batches, with_defaults
from steps.runbooks.import_sql.reading.text import Text, resolved
from steps.runbooks.import_sql.reading.variables import Variables

MAX_DEFINITION_BYTES = 1 << 20
"""The limit for a statement other than INSERT. Its tokens take about 100 times as much memory."""
_KINDS = {"DATABASE": "schema", "SCHEMA": "schema"} | {
    word: word.lower() for word in ("TABLE", "VIEW", *programs.PROGRAMS)
}
_SKIPPED = {
    "replication": re.compile(r"(CHANGE|START|STOP|RESET) (MASTER|SLAVE|REPLICA|REPLICATION|GROUP_REPLICATION) "),
    "binary logging": re.compile(r"(RESET|PURGE) (BINARY|MASTER) "),
    "transaction control": re.compile(r"START TRANSACTION |(BEGIN|COMMIT) (WORK )?$"),
    "table locks": re.compile(r"(UN)?LOCK TABLES? "),
    "accounts and privileges": re.compile(r"(GRANT|REVOKE|(CREATE|ALTER|DROP) (USER|ROLE)) "),
    "maintenance statements": re.compile(r"(FLUSH|ANALYZE|OPTIMIZE) "),
    "queries": re.compile(r"(SELECT|SHOW) (?!.*\bINTO )"),
}
"""The statements that are never run, by the words with which they begin."""
_ROCKSDB_PROBE = re.compile(rb"/\*!50(717|112) ((SELECT|SET) .*@rocksdb_|(DEALLOCATE PREPARE|PREPARE|EXECUTE) s\b)")
"""Percona's mysqldump writes these statements into every file."""
_DISCARDS_DUPLICATES = re.compile(rb"(?i)^(?:INSERT|REPLACE)(?:\s+(?:LOW_PRIORITY|HIGH_PRIORITY|DELAYED|IGNORE)\b)*")
_EMPTY_ROW = re.compile(rb"\(\s*\)")


@dataclass
class _Table:
    """A table that the file created.

    Attributes:
        create: The CREATE TABLE statement with the keys that were added later.
        altered: Whether an ALTER TABLE is run, so that later ones cannot be folded into `create`.
        visible: The columns that an INSERT without a column list fills.
        engine: The engine that the table has in the file, in uppercase.
        parents: The tables that its foreign keys refer to.
        generates_ids: Whether a row was inserted in an SQL mode in which AUTO_INCREMENT would replace a 0.
        unknown_columns_line: The line of the first INSERT without a column list after `altered` was set.
    """

    number: int
    line: int
    create: str
    has_key: bool
    has_rows: bool = False
    altered: bool = False
    triggers: set[Name] = field(default_factory=set)
    visible: list[str] = field(default_factory=list)
    generated: set[str] = field(default_factory=set)
    engine: str = "INNODB"
    parents: list[Name] = field(default_factory=list)
    generates_ids: bool = False
    unknown_columns_line: int = 0
    has_uuid_key: bool = False


class Interpreter:
    """Follows the statements of a file and records its findings in `survey`.

    Args:
        first_pass: The result of the first pass, if this is the second. Only the second pass returns rows.
    """

    def __init__(self, survey: Survey, first_pass: Survey | None = None) -> None:
        self.survey, self.options = survey, survey.options
        self.second_pass = first_pass is not None
        self.first_pass = first_pass or Survey(survey.options)
        self.variables = Variables(survey)
        self.existing: set[tuple[str, Name]] = set()
        self.tables: dict[Name, _Table] = {}
        self.constraints: dict[tuple[str, ...], Name] = {}
        self._use(self.options.default_schema.lower() if self.options.fold_case else self.options.default_schema)

    def read(self, statement: RawStatement) -> list[Action]:
        """Return the actions for a statement, or raise BadFile with its line."""
        self.survey.statements += 1
        self.survey.line = statement.line
        try:
            return self._read(statement)
        except BadFile as error:
            raise BadFile(error.reason, statement.line) from error

    def finish(self) -> None:
        for name, table in self.tables.items():
            self._require_key(name, table)
            for parent in dict.fromkeys(table.parents):
                if parent in self.tables and self.tables[parent].engine != "INNODB":
                    self.survey.refusals.append(f"line {table.line}: {_ignored_foreign_key(parent)}")

    def _read(self, statement: RawStatement) -> list[Action]:
        session, version = self.variables.session, self.options.server_version
        if statement.client_command:
            command = statement.sql.split()[0][:20].decode(errors="replace")
            raise BadFile(f"the client command {command} is not run. Remove it, or put the SQL in its place")
        if statement.literal_rows and not session.quoting:
            return self._insert(statement.sql, checked=True)
        if _ROCKSDB_PROBE.match(statement.sql):
            return self._skip("settings for RocksDB")
        sql = resolved(statement.sql, session.quoting, version)
        if re.match(rb"(?i)(INSERT|REPLACE)\b", sql):
            return self._insert(sql, checked=False)
        if len(sql) > MAX_DEFINITION_BYTES:
            raise BadFile("a statement other than INSERT must not be larger than 1 MiB. Shorten or remove it")
        text = self._text(sql)
        if text.words[:1] == ["CREATE"] and "TABLE" not in text.words[:4]:
            text = self._text(resolved(statement.sql, session.quoting, version, keep_comments=True))
        if programs.has_second_statement(text.words):
            raise BadFile("several statements share one delimiter. End each with the current delimiter")
        return self._dispatch(text) if text.words else []

    def _dispatch(self, text: Text) -> list[Action]:
        words = " ".join(text.words) + " "
        for reason, pattern in _SKIPPED.items():
            if pattern.match(words):
                return self._skip(reason)
        verb = text.cursor.take().word
        if verb == "SET":
            self.variables.assign(text)
            return []
        if verb == "USE":
            self._use(text.cursor.identifier())
            return []
        if verb in ("TRUNCATE", "DELETE"):
            return self._empty(text)
        if handler := {"CREATE": self._create, "ALTER": self._alter, "DROP": self._drop}.get(verb):
            return handler(text)
        raise _unsupported(text)

    def _insert(self, sql: bytes, checked: bool) -> list[Action]:
        session = self.variables.session
        if not (head := INSERT_HEAD.match(sql)):
            raise BadFile(f"this form of the statement is not supported. {ONLY_VALUES}")
        name = _table_name(head["table"], session, self.options.fold_case)
        if _is_system(name):
            return self._skip("system schemas")
        table = self._table(name)
        if table.triggers:
            raise BadFile(
                f"the rows would fire a trigger on {name}. Load the file into a server and dump that. "
                "If the rows do not need the trigger, you can instead move CREATE TRIGGER after them"
            )
        table.has_rows = True
        self.survey.row_bytes[name] += len(sql)
        ranges = [(head.end(), len(sql))] if checked else batches(sql, head.end(), session.quoting)
        if generated := self._generated_positions(table, head["columns"]):
            self.survey.adapt("values of generated columns left to the server")
        table.generates_ids |= "NO_AUTO_VALUE_ON_ZERO" not in session.sql_mode
        prefix = self._insert_prefix(table, head)
        result: list[Action] = []
        for start, end in ranges if self.second_pass else ():
            rows = with_defaults(sql[start:end], generated, session.quoting) if generated else sql[start:end]
            result.append(Rows(self.survey.line, session, "table", name, prefix + rows))
        return result

    def _insert_prefix(self, table: _Table, head: re.Match[bytes]) -> bytes:
        """Return the text before the rows, adapted to the keys that the table does not have at this line."""
        prefix = head[0]
        if not (head["columns"] or b"").strip() and not _EMPTY_ROW.match(head.string, head.end()):
            if table.altered:
                table.unknown_columns_line = table.unknown_columns_line or self.survey.line
            elif table.has_uuid_key:
                # MySQL evaluates the default of the invisible column only if the statement has a column list.
                columns = Text(", ".join(map(quoted, table.visible)), self.variables.session).encode()
                prefix = b"%b (%b) VALUES " % (prefix[: head.end("table")], columns)
        folded_so_far = self.survey.late_clauses.get(table.number, [])
        if len(folded_so_far) < len(self.first_pass.late_clauses.get(table.number, [])):
            # A duplicate must fail, as the later ALTER TABLE would.
            prefix = _DISCARDS_DUPLICATES.sub(b"INSERT", prefix)
        return prefix

    def _generated_positions(self, table: _Table, columns: bytes | None) -> set[int]:
        """Find the generated columns in a row. mariadb-dump writes their values, which MySQL rejects."""
        if not table.generated or table.altered:
            return set()
        names = [part.take().value.lower() for part in self._text(columns).cursor.split()] if columns else table.visible
        return {position for position, name in enumerate(names) if name in table.generated}

    def _create(self, text: Text) -> list[Action]:
        cursor = text.cursor
        if replaces := bool(cursor.accept("OR") and cursor.accept("REPLACE")):
            text.replace(cursor.peek(-2), cursor.peek(-1))
        if cursor.accept("ALGORITHM"):
            cursor.at += 2
        new_definer = programs.adapt_definer(text, self.options)
        if cursor.accept("SQL"):
            cursor.at += 2
        cursor.accept("UNIQUE", "FULLTEXT", "SPATIAL")
        if cursor.accept("INDEX") and cursor.skip_to("ON"):
            name = _name(text.cursor, "table")
            if _is_system(name):
                return self._skip("system schemas")
            self._table(name).altered = True
            return [self._action(Alter, "table", name, text)]
        kind = _kind(text)
        if optional := bool(cursor.accept("IF") and cursor.accept("NOT") and cursor.accept("EXISTS")):
            text.replace(cursor.peek(-3), cursor.peek(-1))
        if kind in ("trigger", "event"):
            programs.adapt_quotes(text)
        name = _name(text.cursor, kind)
        if _is_system(name):
            return self._skip("system schemas")
        if new_definer:
            self.survey.adapt(new_definer)
        dropped = []
        if (kind, name) in self.existing:
            if optional:
                return self._skip("CREATE ... IF NOT EXISTS after a creation")
            if not replaces:
                raise BadFile(f"the file creates the {kind} {name} twice. Remove one definition")
            dropped.append(self._remove(kind, name))
        self.existing.add((kind, name))
        self.survey.schemas[name.schema] = kind == "schema" or self.survey.schemas.get(name.schema, False)
        if kind != "schema":
            self.survey.objects.setdefault((kind, name), self.survey.line)
        if kind not in ("schema", "table"):
            self.survey.qualifiers |= {token.value.lower() for token, dot in pairwise(text.tokens) if dot.word == "."}
        if kind == "table":
            text = self._create_table(name, text, optional or replaces)
        elif kind == "function":
            programs.adapt_function(text, self.survey)
        elif kind == "event" and programs.disable_event(text):
            self.survey.enabled_events.append(name)
        elif kind == "trigger":
            cursor.skip_to("ON")
            cursor.schema = name.schema
            self._table(cursor.name()).triggers.add(name)
        return [*dropped, self._action(Create, kind, name, text)]

    def _create_table(self, name: Name, text: Text, edited: bool) -> Text:
        number = self.survey.statements
        if edited:
            text = self._after_table_name(str(text))
        table = self.tables[name] = _Table(number, self.survey.line, text.sql, has_key=True)
        table.engine = foreign_keys.engine(text, self.variables.engine)
        written = text
        if clauses := self.first_pass.late_clauses.get(number):
            text = tables.with_clauses(text, clauses)
        if table.engine != "INNODB" and "REFERENCES" in text.words:
            foreign_keys.replace_with_indexes(text, self.survey)
            text = self._after_table_name(str(text))
        table.parents = foreign_keys.parents(text, name, self.options.server_version)
        tables.adapt_create(text, self.survey)
        tables.adapt_constraint_names(text, name, self.constraints, self.survey)
        definition = tables.definition(text)
        table.has_key = bool(tables.definition(written).key if clauses else definition.key)
        table.generated = {column.name for column in definition.columns if column.generated}
        table.visible = tables.visible_columns(text)
        if number in self.first_pass.keyless:
            tables.add_invisible_key(text)
            table.has_uuid_key = bool(definition.counter)
        return text

    def _alter(self, text: Text) -> list[Action]:
        kind = _kind(text)
        unnamed = kind == "schema" and text.cursor.peek().word in ("DEFAULT", "CHARACTER", "CHARSET", "COLLATE")
        name = Name(text.session.schema) if unnamed else _name(text.cursor, kind)
        if _is_system(name):
            return self._skip("system schemas")
        if kind == "schema" and "READ" not in text.words:
            if (kind, name) not in self.existing:
                return self._skip("ALTER DATABASE for a schema that the file does not create")
            return [self._action(Alter, kind, name, text)]
        if kind != "table":
            raise _unsupported(text)
        table = self._table(name)
        if text.words[text.cursor.at :] in (["DISABLE", "KEYS"], ["ENABLE", "KEYS"]):
            return self._skip("DISABLE KEYS and ENABLE KEYS")
        tables.adapt_alter(text, self.survey)
        table.engine = foreign_keys.engine(text, table.engine)
        table.parents += foreign_keys.parents(text, name, self.options.server_version)
        if table.parents and table.engine != "INNODB":
            raise BadFile(_ignored_foreign_key(name))
        if not table.altered and not table.has_key and (clauses := tables.late_clauses(text)):
            # The next AUTO_INCREMENT value applies only to later rows, so it is set at this line.
            next_values = list(filter(tables.NEXT_VALUE.fullmatch, clauses))
            if definitions := [clause for clause in clauses if clause not in next_values]:
                self._fold(name, table, definitions)
            alters = (Text(f"ALTER TABLE {name.sql} {clause}", text.session) for clause in next_values)
            return [self._action(Alter, kind, name, alter) for alter in alters]
        if not table.has_key and "PRIMARY" in text.words:
            raise BadFile(f"{name} gets its primary key with other changes. Define the key in CREATE TABLE")
        table.altered = True
        return [self._action(Alter, kind, name, text)]

    def _fold(self, name: Name, table: _Table, clauses: list[str]) -> None:
        """Move clauses into the CREATE TABLE of a table without a key, whose rows a group would reject."""
        old = self._after_table_name(table.create)
        new = tables.with_clauses(old, clauses)
        keeps_zeros = not table.generates_ids and "NO_AUTO_VALUE_ON_ZERO" in self.variables.session.sql_mode
        modifies = any(clause.upper().startswith("MODIFY") for clause in clauses)
        if table.has_rows and modifies and not (keeps_zeros and tables.only_adds_counter(old, new)):
            raise BadFile(
                f"{name} gets AUTO_INCREMENT after its rows and before it has a primary key, so the rows could get "
                "other IDs. Define AUTO_INCREMENT in CREATE TABLE"
            )
        table.create, table.has_key = new.sql, bool(tables.definition(new).key)
        self.survey.late_clauses.setdefault(table.number, []).extend(clauses)
        self.survey.adapt("keys and AUTO_INCREMENT moved from ALTER TABLE into CREATE TABLE")

    def _drop(self, text: Text) -> list[Action]:
        kind = _kind(text)
        optional = text.cursor.accept("IF") and text.cursor.accept("EXISTS")
        result = []
        for part in text.cursor.split():
            name = _name(part, kind)
            if _is_system(name):
                self._skip("system schemas")
            elif (kind, name) in self.existing or (kind == "schema" and name.schema in self.survey.schemas):
                result.append(self._remove(kind, name))
            elif optional:
                self._skip("DROP ... IF EXISTS before a creation")
            else:
                raise BadFile(f"the file drops the {kind} {name}, which it did not create. Remove the statement")
        return result

    def _remove(self, kind: str, name: Name) -> Action:
        if kind == "schema":
            raise BadFile(f"the file drops the schema {name} after it has used it. Remove the statement")
        self.existing.remove((kind, name))
        if kind == "table":
            table = self.tables.pop(name)
            self.existing -= {("trigger", trigger) for trigger in table.triggers}
            if table.has_rows:
                self._require_key(name, table)
            elif not table.has_key:
                self.survey.keyless.add(table.number)  # The stand-in for a view, in an old dump.
        elif kind == "trigger":
            for table in self.tables.values():
                table.triggers.discard(name)
        elif kind == "event" and name in self.survey.enabled_events:
            self.survey.enabled_events.remove(name)
        return self._action(Drop, kind, name, Text(f"DROP {kind.upper()} {name.sql}", self.variables.session))

    def _empty(self, text: Text) -> list[Action]:
        """Skip the TRUNCATE or DELETE that some tools write before the rows of a new table."""
        text.cursor.accept("TABLE", "FROM")
        name = _name(text.cursor, "table")
        if _is_system(name):
            return self._skip("system schemas")
        if text.cursor or self._table(name).has_rows:
            raise _unsupported(text)
        return self._skip("TRUNCATE or DELETE on an empty table")

    def _require_key(self, name: Name, table: _Table) -> None:
        if table.has_key:
            return
        self.survey.line = table.line
        if self.options.invisible_key and not re.search(r"(?i)\bPARTITION BY\b", table.create):
            self.survey.keyless.add(table.number)
            self.survey.adapt(f"invisible primary key added to {name}")
            if table.unknown_columns_line and tables.definition(self._after_table_name(table.create)).counter:
                self.survey.refusals.append(
                    f"line {table.unknown_columns_line}: the invisible key of {name} gets no value from an INSERT "
                    "without a column list that follows ALTER TABLE or CREATE INDEX. List the columns in the INSERT"
                )
        else:
            advice = "" if self.options.invisible_key else ", or ask for generated invisible keys"
            self.survey.refusals.append(
                f"line {table.line}: {name} has no primary key, which a group requires. Add one{advice}"
            )

    def _table(self, name: Name) -> _Table:
        if name not in self.tables:
            raise BadFile(f"the file changes the table {name}, which it did not create. Add its CREATE TABLE first")
        return self.tables[name]

    def _action(self, action: type[Action], kind: str, name: Name, text: Text) -> Action:
        tables.adapt_collations(text, self.survey)
        session = self.variables.session
        if action is Create and kind == "schema":
            session = replace(session, schema="")
        return action(self.survey.line, session, kind, name, text.encode())

    def _text(self, sql: bytes) -> Text:
        return Text.decode(sql, self.variables.session, self.options.fold_case)

    def _after_table_name(self, create: str) -> Text:
        text = Text(create, self.variables.session, self.options.fold_case)
        text.cursor.skip_to("TABLE")
        text.cursor.name()
        return text

    def _use(self, schema: str) -> None:
        self.variables.session = replace(self.variables.session, schema=schema)

    def _skip(self, reason: str) -> list[Action]:
        self.survey.skip(reason)
        return []


def _kind(text: Text) -> str:
    word = text.cursor.take().word
    if word == "SEQUENCE":
        raise BadFile("MySQL does not have sequences. Use an AUTO_INCREMENT column instead")
    if word not in _KINDS:
        raise _unsupported(text)
    return _KINDS[word]


def _name(cursor: Cursor, kind: str) -> Name:
    name = Name(cursor.identifier()) if kind == "schema" else cursor.name()
    if not name.schema:
        raise BadFile("no schema is selected. Name the schema to import into, or add a USE statement")
    if not (name.schema + name.table).isprintable() or not (name.table or kind == "schema"):
        raise BadFile("a name is missing or is not valid in the file's character set. Add the right SET NAMES")
    return name


@lru_cache(maxsize=16)
def _table_name(sql: bytes, session: Session, fold_case: bool) -> Name:
    return _name(Text.decode(sql, session, fold_case).cursor, "table")


def _is_system(name: Name) -> bool:
    return name.schema.lower() in SYSTEM_SCHEMAS


def _ignored_foreign_key(table: Name) -> str:
    return (
        f"the engine of {table} does not support foreign keys, so its change to InnoDB would activate one. "
        f"Remove the foreign key, or use InnoDB for {table} in the file"
    )


def _unsupported(text: Text) -> BadFile:
    start = " ".join(text.words[: 2 if text.words[0] in ("CREATE", "ALTER", "DROP", "LOAD") else 1])[:40]
    return BadFile(
        f"{start or 'this statement'} is not imported, because it could change existing data. "
        "Remove it, and run it yourself after the import"
    )
