"""Tracks statements that change schemas, stored programs, triggers and tablespaces."""

from collections.abc import Iterator

from steps.backups.binlogs.impact.catalog import OWN_SCHEMAS, Catalog, Step
from steps.backups.binlogs.impact.script import OMIT, Cause, Conflict, Rewrite
from steps.backups.binlogs.statements.columns import read_charset
from steps.backups.binlogs.statements.statement import Statement
from steps.clients.mysql.tokens import Name, Token, replace_tokens

_COLUMN_CLAUSES = ("ADD", "DROP", "MODIFY", "CHANGE", "ALTER", "RENAME", "ORDER")


class Existence:
    """Tracks the objects that exist only on the source or only in the restored copy.

    Each object is identified by text such as ``trigger shop.audit``.
    """

    def __init__(self) -> None:
        self.only_in_copy: set[str] = set()
        self.only_in_source: set[str] = set()
        self.tablespaces: set[str] = set()  # The general tablespaces of the restored copy.
        self._causes: dict[str, Cause] = {}

    def conflict(self, step: Step, subject: str, reason: str) -> None:
        """Record that a transaction cannot be applied to an object. The message is the GTID followed by `reason`."""
        self._causes.setdefault(subject, Cause(f"{step.gtid} {reason}")).add(step.gtid)

    def conflicts(self) -> Iterator[Conflict]:
        return map(Conflict._make, self._causes.items())

    def created(self, subject: str, *, in_copy: bool) -> None:
        """Record that the source created an object. `in_copy` is true if the restored copy ran the statement too."""
        if in_copy:
            self.only_in_source.discard(subject)
        elif subject not in self.only_in_copy:
            self.only_in_source.add(subject)
        self.only_in_copy.discard(subject)

    def dropped(self, subject: str, *, in_copy: bool) -> None:
        """Record that the source dropped an object. `in_copy` is true if the restored copy ran the statement too."""
        if in_copy:
            self.only_in_copy.discard(subject)
        elif subject not in self.only_in_source:
            self.only_in_copy.add(subject)
        self.only_in_source.discard(subject)

    def follow(self, step: Step, statement: Statement, problem: str = "") -> Rewrite | None:
        """Analyze CREATE, ALTER or DROP of a stored program or trigger.

        `problem` is the reason why the restored copy cannot run the statement, if any.
        """
        subject = program_subject(statement.kind, statement.names[0])
        if statement.verb == "DROP":
            self.dropped(subject, in_copy=not step.skipped)
            # Add IF EXISTS, because a trigger on an excluded table does not exist in the restored copy.
            return OMIT if step.skipped or problem else Rewrite(statement.if_exists)
        if statement.verb == "ALTER" and subject in self.only_in_source:
            problem = "it is not in the copy"
        elif statement.verb == "CREATE" and subject in self.only_in_copy and "IF" not in statement.modifiers:
            problem = "it already exists in the copy"
        if statement.verb == "CREATE":
            self.created(subject, in_copy=not (step.skipped or problem))
        if problem and not step.skipped:
            self.conflict(step, subject, f"{statement.verb.lower()}s it, but {problem}")
        return OMIT if step.skipped or problem else None


class Objects:
    """Analyzes statements about objects other than tables, views and accounts.

    Its methods return None if a statement is sent unchanged.
    """

    def __init__(self, catalog: Catalog, existence: Existence) -> None:
        self._catalog, self._existence = catalog, existence
        self._tablespaces = existence.tablespaces

    def schema(self, step: Step, statement: Statement, server_charset: str) -> Rewrite | None:
        """Analyze CREATE, ALTER or DROP SCHEMA."""
        name = statement.names[0]
        charset = read_charset(statement.body.rest())
        if statement.verb == "CREATE":
            charset = charset or server_charset
        if statement.verb == "DROP":
            self._drop_tables(step, name.schema)
        if step.skipped or name.schema in OWN_SCHEMAS:
            # The statement takes effect only on the source.
            self._catalog.source_charsets.update({name.schema: charset} if charset else {})
            return OMIT
        if problem := self._schema_problem(statement):
            # A schema that the copy lacks is already as DROP would leave it.
            if statement.verb != "DROP" and self._catalog.wants(name):
                self._existence.conflict(step, f"schema {name}", f"{statement.verb.lower()}s it, but {problem}")
            return OMIT
        self._change_schema(statement, charset)
        return None

    def _drop_tables(self, step: Step, schema: str) -> None:
        catalog = self._catalog
        for table in [table for table in catalog.source if table.schema == schema]:
            if (removed := catalog.remove(step, table)) and step.skipped:
                # The replay skips this DROP, so the restored copy keeps rows that the source no longer has.
                # Record these extra rows, because they may reference rows in other tables.
                removed.rows.unknown_extra = True
        if not step.skipped:
            catalog.copy = {table: found for table, found in catalog.copy.items() if table.schema != schema}

    def _schema_problem(self, statement: Statement) -> str:
        """Return the reason why the restored copy cannot run a schema statement, or an empty string."""
        exists = statement.names[0].schema in self._catalog.schemas
        if statement.verb != "CREATE":
            return "" if exists else "it is not in the copy"
        return "it already exists in the copy" if exists and "IF" not in statement.modifiers else ""

    def _change_schema(self, statement: Statement, charset: str) -> None:
        catalog = self._catalog
        name = statement.names[0]
        if statement.verb == "DROP":
            del catalog.schemas[name.schema]
            catalog.source_charsets.pop(name.schema, None)
        elif statement.verb == "CREATE":
            # CREATE SCHEMA IF NOT EXISTS may have done nothing if the schema is excluded from the recovery.
            # In that case, record the schema's character set as unknown.
            certain = catalog.wants(name) or "IF" not in statement.modifiers
            catalog.schemas.setdefault(name.schema, charset if certain else "")
        elif charset:
            catalog.schemas[name.schema] = charset
            catalog.source_charsets.pop(name.schema, None)

    def program(self, step: Step, statement: Statement) -> Rewrite | None:
        """Analyze a statement that changes a procedure, function, event or library."""
        name = statement.names[0]
        if not name.schema:  # Only a loadable function has no schema. Replay its statement unchanged.
            return None
        new_name = statement.new_name if statement.kind == "EVENT" else None
        if not self._catalog.wants(Name(name.schema)):
            if new_name and self._catalog.wants(Name(new_name.schema)) and not step.skipped:
                self._existence.conflict(step, f"event {new_name}", f"moves it from {name}, which is excluded")
            return OMIT
        return self._existence.follow(step, statement, self._missing_schema(name))

    def trigger(self, step: Step, statement: Statement) -> Rewrite | None:
        """Analyze CREATE or DROP TRIGGER."""
        catalog, table = self._catalog, statement.table
        if table is None or catalog.follows(table):
            trigger = statement.names[0]
            for name, found in () if step.skipped else catalog.copy.items():
                if name == table:
                    found.triggers.add(trigger.table.lower())
                elif table is None and name.schema == trigger.schema:
                    found.triggers.discard(trigger.table.lower())
            return self._existence.follow(step, statement, self._missing_schema(statement.names[0]))
        if not step.skipped:
            catalog.source[table].conflict(step.gtid, f"creates a trigger, but {catalog.why_not_followed(table)}")
        return OMIT

    def tablespace(self, step: Step, statement: Statement) -> Rewrite | None:
        """Analyze a tablespace statement. It is omitted if the restored copy lacks the tablespace.

        A physical backup contains the source's tablespaces, but a dump does not.
        """
        body = statement.body.rest()
        name = body.take().value
        if step.skipped or (statement.verb != "CREATE" and name not in self._tablespaces):
            return OMIT
        self._tablespaces.discard(name)
        if statement.verb != "DROP":
            self._tablespaces.add(body.peek(2).value if body.peek().word == "RENAME" else name)
        return None

    def without_unknown_places(self, statement: Statement) -> str:
        """Return a CREATE TABLE or ALTER TABLE statement that the restored copy can run.

        Clauses are removed if they refer to tablespaces or directories that the copy lacks.
        """
        body, replacements = statement.body.rest(), dict[Token, str]()
        if statement.verb == "CREATE":
            body.group()  # Skip the column list, where TABLESPACE (not a reserved word) can be a column name.
        for clause in body.split():
            if clause.peek().word in _COLUMN_CLAUSES and clause.peek(1).word != "PARTITION":
                continue
            while clause:
                before, token = clause.peek(-1), clause.take()
                value = clause.peek(clause.peek().word == "=")
                if token.word == "DIRECTORY" and before.word in ("DATA", "INDEX"):
                    replacements |= dict.fromkeys([before, token, clause.peek(), value], "")
                elif token.word == "TABLESPACE" and before.word != "(" and self._is_unknown(value.value):
                    replacements[value] = "innodb_file_per_table"
        return replace_tokens(statement.sql, replacements)

    def _is_unknown(self, tablespace: str) -> bool:
        return bool(tablespace) and tablespace not in self._tablespaces and not tablespace.startswith("innodb_")

    def _missing_schema(self, name: Name) -> str:
        return "" if name.schema in self._catalog.schemas else "its schema is not in the copy"


def program_subject(kind: str, name: Name) -> str:
    """Return the text that identifies a stored program or trigger in a conflict."""
    return f"{kind.lower()} {name._replace(table=name.table.lower())}"
