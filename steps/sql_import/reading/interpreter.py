"""Recognizes the statements of a plain dump, and raises NotPlain for any other. Both passes use the same rules."""

import re
from dataclasses import dataclass, replace
from functools import lru_cache

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.tokens import Cursor, Name
from steps.sql_import.reading import programs, tables
from steps.sql_import.reading.dependencies import MAX_COPIED_BYTES, copy_in, parents_of
from steps.sql_import.reading.model import (
    MAX_DEFINITION_BYTES,
    Action,
    Alter,
    BadFile,
    Create,
    Drop,
    FileContents,
    Key,
    NotPlain,
    OrderedRows,
    RawStatement,
    Rows,
    Session,
    key_of,
)
from steps.sql_import.reading.rows import INSERT_HEAD, ONLY_VALUES, batches, column_names, with_defaults
from steps.sql_import.reading.text import Text, resolved
from steps.sql_import.reading.time_zone import TimestampColumns
from steps.sql_import.reading.variables import Variables

KINDS = {"DATABASE": "schema", "SCHEMA": "schema"} | {
    word: word.lower() for word in ("TABLE", "VIEW", *programs.PROGRAMS)
}
NEVER_RUN = {
    "replication": re.compile(r"(CHANGE|START|STOP|RESET) (MASTER|SLAVE|REPLICA|REPLICATION|GROUP_REPLICATION) "),
    "binary logging": re.compile(r"(RESET|PURGE) (BINARY|MASTER) "),
    "accounts and privileges": re.compile(
        r"(GRANT|REVOKE|(CREATE|ALTER|DROP|RENAME) (USER|ROLE)|SET (PASSWORD|ROLE|DEFAULT)) "
    ),
    "maintenance statements": re.compile(r"FLUSH "),
}
"""The statements that are never run, by the words with which they begin."""
_SKIPPED = NEVER_RUN | {
    "transaction control": re.compile(r"(START TRANSACTION|BEGIN|COMMIT) $"),
    "table locks": re.compile(r"(UN)?LOCK TABLES? "),
    "histograms": re.compile(r"ANALYZE .* UPDATE HISTOGRAM "),
}
ROCKSDB_PROBE = re.compile(rb"/\*!50(717|112) ((SELECT|SET) .*@rocksdb_|(DEALLOCATE PREPARE|PREPARE|EXECUTE) s\b)")
"""Percona's mysqldump writes these statements into every file."""
NO_KEY = "has no primary key, which a group requires. Add one, or set invisible-key=true (--invisible-key)"


@dataclass
class _Table:
    """A table that the file created. `visible` has the columns that an INSERT without a column list fills."""

    number: int
    line: int
    has_key: bool
    accepts_counter: bool
    parents: set[Name]
    visible: list[str]
    generated: set[str]
    has_rows: bool = False
    has_triggers: bool = False


class Interpreter:
    """Follows the statements of a file and records its findings in `survey`.

    Args:
        first_pass: The result of the first pass, if this is the second. Only the second pass returns rows.
    """

    def __init__(self, survey: FileContents, first_pass: FileContents | None = None) -> None:
        self.survey, self.options = survey, survey.options
        self.second_pass = first_pass is not None
        self.first_pass = first_pass or FileContents(survey.options)
        self.variables = Variables(survey)
        self.existing: set[tuple[str, Name]] = set()
        self.tables: dict[Name, _Table] = {}
        self.constraints: dict[tuple[str, ...], Name] = {}
        self._dropped: dict[Key, int] = {}
        self._parents: set[Name] = set()
        self._uncommitted = False
        self._timestamps = TimestampColumns()
        self._use(self.options.default_schema.lower() if self.options.fold_case else self.options.default_schema)

    def read(self, statement: RawStatement) -> list[Action]:
        """Return the actions for a statement, or raise BadFile with its line."""
        self.survey.statements += 1
        self.survey.line = statement.line
        try:
            return self._read(statement)
        except BadFile as error:
            raise type(error)(error.reason, statement.line) from error

    def finish(self) -> None:
        for (_, name), line in self._dropped.items():
            raise NotPlain(f"the file drops {name}, which the cluster has", line)
        if self._uncommitted:
            raise NotPlain("the last rows are not committed", self.survey.line)
        for name, table in self.tables.items():
            self._require_key(name, table)

    def _read(self, statement: RawStatement) -> list[Action]:
        session, version = self.variables.session, self.options.server_version
        if statement.client_command:
            raise NotPlain("a dump has no client commands")
        if statement.literal_rows and not session.quoting:
            return self._insert(statement.sql, checked=True)
        if ROCKSDB_PROBE.match(statement.sql):
            return self._skip("settings for RocksDB")
        sql = resolved(statement.sql, session.quoting, version)
        if re.match(rb"(?i)(INSERT|REPLACE)\b", sql):
            return self._insert(sql, checked=False)
        if len(sql) > MAX_DEFINITION_BYTES:
            raise NotPlain("the statement is larger than 1 MiB")
        text = self._text(sql)
        if text.words[:1] == ["CREATE"] and "TABLE" not in text.words[:4]:
            text = self._text(resolved(statement.sql, session.quoting, version, keep_comments=True))
        if programs.has_second_statement(text.words):
            raise NotPlain("several statements share one delimiter")
        return self._dispatch(text) if text.words else []

    def _dispatch(self, text: Text) -> list[Action]:
        words = " ".join(text.words) + " "
        self._uncommitted &= text.words[0] != "COMMIT"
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
        if handler := {"CREATE": self._create, "ALTER": self._alter, "DROP": self._drop}.get(verb):
            return handler(text)
        raise _unsupported(text)

    def _insert(self, sql: bytes, checked: bool) -> list[Action]:
        session = self.variables.session
        if not (head := INSERT_HEAD.match(sql)):
            return [self._copy(sql)]
        name = table_name(head["table"], session, self.options.fold_case)
        if is_system(name):
            return self._skip("system schemas")
        table = self._fill(name, len(sql))
        self._timestamps.check_rows(name, sql, session)
        replaces_parents = name in self._parents and sql[:1] in b"Rr"
        checks_keys = bool(table.parents or replaces_parents) and self._checks_keys(table.parents)
        kind = OrderedRows if checks_keys else Rows
        if checks_keys:
            session = replace(session, foreign_key_checks=True)
            self.survey.checks_keys = True
        ranges = [(head.end(), len(sql))] if checked else batches(sql, head.end(), session.quoting)
        if generated := self._generated_positions(table, head["columns"]):
            self.survey.adapt("values of generated columns left to the server")
        result: list[Action] = []
        for start, end in ranges if self.second_pass else ():
            rows = with_defaults(sql[start:end], generated, session.quoting) if generated else sql[start:end]
            result.append(kind(self.survey.line, session, "table", name, head[0] + rows))
        return result

    def _copy(self, sql: bytes) -> Action:
        """Accept an INSERT ... SELECT from a small table that the file has filled."""
        copy = copy_in(self._text(sql)) if len(sql) <= MAX_COPIED_BYTES else None
        if copy is None or copy.source not in self.tables or copy.source in self.survey.converted:
            raise NotPlain(ONLY_VALUES)
        size = self.survey.row_bytes[copy.source]
        if size > MAX_COPIED_BYTES:
            raise NotPlain(f"the statement copies many rows from {copy.source}")
        table = self._fill(copy.target, size)
        checks_keys = bool(table.parents) and self._checks_keys(table.parents)
        self.survey.checks_keys |= checks_keys
        session = replace(self.variables.session, foreign_key_checks=checks_keys)
        return OrderedRows(self.survey.line, session, "table", copy.target, sql)

    def _fill(self, name: Name, size: int) -> _Table:
        """Record that a table gets rows, which take `size` bytes as SQL."""
        table = self._table(name)
        if table.has_triggers:
            raise NotPlain(f"the rows of {name} fire a trigger")
        self._uncommitted = not self.variables.is_set("autocommit", "1")
        table.has_rows = True
        self.survey.row_bytes[name] += size
        return table

    def _checks_keys(self, parents: set[Name]) -> bool:
        """Return whether the file has foreign key checks on. The staging schemas must then have the `parents`."""
        if self.variables.is_set("foreign_key_checks", "0"):
            return False
        if not self.variables.is_set("foreign_key_checks", "1"):
            raise NotPlain("foreign_key_checks is neither 0 nor 1")
        if missing := parents - self.tables.keys():
            raise NotPlain(f"a foreign key refers to {min(missing)}, which the file has not created")
        return True

    def _generated_positions(self, table: _Table, columns: bytes | None) -> set[int]:
        """Find the generated columns in a row. mariadb-dump writes their values, which MySQL rejects."""
        if not table.generated:
            return set()
        names = column_names(self._text(columns)) if columns else table.visible
        return {position for position, name in enumerate(names) if name in table.generated}

    def _create(self, text: Text) -> list[Action]:  # noqa: C901
        cursor = text.cursor
        if replaces := bool(cursor.accept("OR") and cursor.accept("REPLACE")):
            text.replace(cursor.peek(-2), cursor.peek(-1))
        if cursor.accept("ALGORITHM"):
            cursor.at += 2
        new_definer = programs.adapt_definer(text, self.options)
        if cursor.accept("SQL"):
            cursor.at += 2
        kind = _kind(text)
        if optional := bool(cursor.accept("IF") and cursor.accept("NOT") and cursor.accept("EXISTS")):
            text.replace(cursor.peek(-3), cursor.peek(-1))
        if kind in ("trigger", "event"):
            programs.adapt_quotes(text)
        name = _name(text.cursor, kind)
        if is_system(name):
            return self._skip("system schemas")
        if kind == "view" and text.session.schema not in ("", name.schema):
            raise NotPlain(f"the view {name} may use tables of the current schema, {text.session.schema}")
        if new_definer:
            self.survey.adapt(new_definer)
        programs.record_definer(text, kind, name, self.survey)
        dropped = []
        if (kind, name) in self.existing:
            if optional and kind == "schema":
                return self._skip("CREATE ... IF NOT EXISTS after a creation")
            if not replaces:
                raise NotPlain(f"the file creates {name} twice")
            dropped.append(self._remove(kind, name))
        if not self._dropped.pop(key_of(kind, name), 0) and optional and key_of(kind, name) in self.options.existing:
            raise NotPlain(f"the file uses {name}, which the cluster has")
        self.existing.add((kind, name))
        self.survey.schemas[name.schema] = kind == "schema" or self.survey.schemas.get(name.schema, False)
        if kind != "schema":
            self.survey.objects.setdefault((kind, name), self.survey.line)
        if kind not in ("schema", "table"):
            self.survey.qualifiers |= programs.qualifiers(text)
        if kind == "table":
            text = self._create_table(name, self._after_table_name(str(text)) if optional or replaces else text)
        elif kind == "function":
            programs.adapt_function(text, self.survey)
        elif kind == "event" and programs.disable_event(text):
            self.survey.enabled_events.append(name)
        elif kind == "trigger":
            cursor.skip_to("ON")
            cursor.schema = name.schema
            self._table(cursor.name()).has_triggers = True
        return [*dropped, self._action(Create, kind, name, text)]

    def _create_table(self, name: Name, text: Text) -> Text:
        number = self.survey.statements
        tables.adapt_create(text, self.survey)
        tables.adapt_constraint_names(text, name, self.constraints, self.survey)
        definition, parents = tables.definition(text), parents_of(text, name)
        if parents:
            self._checks_keys(parents - {name})
        # The swap adds a key to any other table again, which would rename the index of an unnamed key.
        are_staged = all(each == name or (each in self.tables and each.schema == name.schema) for each in parents)
        named_keys = re.findall(r"CONSTRAINT \w* FOREIGN KEY \(", " ".join(text.words))
        if not are_staged and text.words.count("REFERENCES") > len(named_keys):
            raise NotPlain("a foreign key without a name refers to a table that its schema does not have yet")
        self._parents |= parents
        self.survey.links_schemas |= any(each.schema != name.schema for each in parents)
        options = text.cursor.rest()
        if options.skip_to("ENGINE") and options.peek(options.peek().word == "=").value.upper() != "INNODB":
            self.survey.converted.add(name)
            is_grouped = any(definition.counter in key[1:] for key in definition.unique.values())
            if parents or is_grouped or text.session.sql_mode == self.options.sql_mode:
                raise NotPlain(f"the result may depend on the engine of {name}")
        accepts_counter = not definition.counter and "PARTITION" not in text.words
        generated = {column.name for column in definition.columns if column.generated}
        self.tables[name] = _Table(
            number,
            self.survey.line,
            bool(definition.key),
            accepts_counter,
            parents,
            tables.visible_columns(text),
            generated,
        )
        self._timestamps.define(name, text)
        if number in self.first_pass.keyless:
            tables.add_invisible_key(text)
        return text

    def _alter(self, text: Text) -> list[Action]:
        kind = _kind(text)
        if text.cursor.peek().word in ("DEFAULT", "CHARACTER", "CHARSET", "COLLATE") or "READ" in text.words:
            raise _unsupported(text)
        name = _name(text.cursor, kind)
        if is_system(name):
            return self._skip("system schemas")
        if kind == "schema" and (kind, name) in self.existing:
            return [self._action(Alter, kind, name, text)]
        if kind == "schema" and self.options.default_schema not in ("", name.schema):
            return self._skip("ALTER DATABASE for a schema that the file does not create")
        if text.words[text.cursor.at :] in (["DISABLE", "KEYS"], ["ENABLE", "KEYS"]):
            return self._skip("DISABLE KEYS and ENABLE KEYS")
        raise _unsupported(text)

    def _drop(self, text: Text) -> list[Action]:
        kind = _kind(text)
        optional = text.cursor.accept("IF") and text.cursor.accept("EXISTS")
        result = []
        for part in text.cursor.split():
            name = _name(part, kind)
            if is_system(name):
                self._skip("system schemas")
            elif (kind, name) in self.existing or (kind == "schema" and name.schema in self.survey.schemas):
                result.append(self._remove(kind, name))
            elif optional:
                self._skip("DROP ... IF EXISTS before a creation")
                if key_of(kind, name) in self.options.existing and ("view", name) not in self.survey.objects:
                    self._dropped[key_of(kind, name)] = self.survey.line
            else:
                raise NotPlain(f"the file drops {name}, which it did not create")
        return result

    def _remove(self, kind: str, name: Name) -> Action:
        """Drop the stand-in for a view, which is an empty table in an old dump."""
        table = self.tables.pop(name, None) if kind == "table" else None
        if kind != "view" and (not table or table.has_rows or table.has_triggers):
            raise NotPlain(f"the file drops {name} after it has used it")
        self.existing.remove((kind, name))
        if table and not table.has_key:
            self.survey.keyless.add(table.number)
        if key_of(kind, name) in self.options.existing:
            self._dropped[key_of(kind, name)] = self.survey.line
        return self._action(Drop, kind, name, Text(f"DROP {kind.upper()} {name.sql}", self.variables.session))

    def _require_key(self, name: Name, table: _Table) -> None:
        if table.has_key:
            return
        self.survey.line = table.line
        if not self.options.invisible_key:
            self.survey.refusals.append(f"line {table.line}: {name} {NO_KEY}")
        elif not table.accepts_counter:
            raise NotPlain(f"{name} can get its invisible key only after its rows", table.line)
        self.survey.keyless.add(table.number)
        self.survey.adapt(f"invisible primary key added to {name}")

    def _table(self, name: Name) -> _Table:
        if name not in self.tables:
            raise NotPlain(f"the file changes {name}, which it did not create")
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
    if word not in KINDS:
        raise _unsupported(text)
    return KINDS[word]


def _name(cursor: Cursor, kind: str) -> Name:
    name = Name(cursor.identifier()) if kind == "schema" else cursor.name()
    if not name.schema:
        raise BadFile("no schema is selected. Name the schema to import into, or add a USE statement")
    if not (name.schema + name.table).isprintable() or not (name.table or kind == "schema"):
        raise BadFile("a name is missing or is not valid in the file's character set. Add the right SET NAMES")
    return name


@lru_cache(maxsize=16)
def table_name(sql: bytes, session: Session, fold_case: bool) -> Name:
    return _name(Text.decode(sql, session, fold_case).cursor, "table")


def is_system(name: Name) -> bool:
    return name.schema.lower() in SYSTEM_SCHEMAS


def _unsupported(text: Text) -> BadFile:
    start = " ".join(text.words[: 2 if text.words[0] in ("CREATE", "ALTER", "DROP", "LOAD") else 1])[:40]
    return NotPlain(f"a dump has no such {start} statement")
