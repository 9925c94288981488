"""Finds the kind of a statement, and the objects that it changes."""

from dataclasses import dataclass, field

from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Cursor, Name, replace_tokens, tokenize

PROGRAMS = frozenset({"PROCEDURE", "FUNCTION", "EVENT", "LIBRARY"})
MAINTENANCE = frozenset({"ANALYZE", "OPTIMIZE", "REPAIR"})
_SYNONYMS = {"TABLES": "TABLE", "DATABASE": "SCHEMA"}
_KINDS = ("TABLE", "VIEW", "SCHEMA", "INDEX", "TRIGGER", "USER", "ROLE", "TABLESPACE", "INSTANCE", "SERVER")
_VERBS = frozenset({"CREATE", "ALTER", "DROP", "RENAME"}) | MAINTENANCE
_SCHEMA_OPTIONS = frozenset({"DEFAULT", "CHARACTER", "CHARSET", "COLLATE", "ENCRYPTION", "READ"})


@dataclass
class Statement:
    """A partially parsed statement. Parsing stops after the object names.

    Attributes:
        body: A cursor positioned after the last of `names`. Read from `body.rest()` to avoid moving it.
        verb: The first word in uppercase.
        kind: The kind of object, such as TABLE or SCHEMA. Empty if the statement is not DDL.
        modifiers: Words between the verb and the name, such as TEMPORARY, UNIQUE, REPLACE, or IF for IF [NOT] EXISTS.
        names: The objects in order. For RENAME TABLE, old and new names alternate.
        table: The table of an index or of a new trigger.
    """

    sql: str
    body: Cursor
    verb: str
    kind: str = ""
    modifiers: frozenset[str] = frozenset()
    names: list[Name] = field(default_factory=list)
    table: Name | None = None

    @property
    def new_name(self) -> Name | None:
        """The new name that ALTER TABLE or ALTER EVENT assigns to its object."""
        body = self.body.rest()
        while self.verb == "ALTER" and body.skip_to("RENAME", "DO" if self.kind == "EVENT" else "RENAME") == "RENAME":
            if not body.accept("COLUMN", "INDEX", "KEY"):
                body.accept("TO", "AS", "=")
                return body.name()
        return None

    @property
    def renames(self) -> list[tuple[Name, Name]]:
        """The pairs of old and new names in RENAME TABLE. Other statements have none."""
        if (self.verb, self.kind) != ("RENAME", "TABLE"):
            return []
        return list(zip(self.names[::2], self.names[1::2], strict=True))

    @property
    def if_exists(self) -> str:
        """The text of this DROP statement, with IF EXISTS added if it is missing."""
        kind = next(token for token in self.body.tokens if token.word == self.kind)
        return self.sql if "IF" in self.modifiers else replace_tokens(self.sql, {kind: f"{self.kind} IF EXISTS"})

    def written(self, name: Name) -> str:
        """Quote a name for SQL, omitting its schema if that is the default schema.

        The statement's character set may be unable to represent the name of the default schema.
        """
        return quoted(name.table) if name.schema == self.body.schema else name.sql

    @property
    def exchanged(self) -> Name | None:
        """The table named in the WITH TABLE clause of ALTER TABLE ... EXCHANGE PARTITION."""
        body = self.body.rest()
        return body.name() if (self.verb, self.kind) == ("ALTER", "TABLE") and body.skip_to("TABLE") else None


def parse(sql: str, schema: str = "", sql_mode: int = 0, fold_case: bool = False) -> Statement:
    """Parse the beginning of a statement whose default schema is `schema`."""
    body = Cursor(tokenize(sql, sql_mode), schema, fold_case)
    statement = Statement(sql, body, body.take().word)
    if statement.verb == "TRUNCATE":
        body.accept("TABLE")
        statement.kind, statement.names = "TABLE", [body.name()]
    elif statement.verb in _VERBS:
        _read_kind(statement)
        _read_names(statement)
    return statement


def _read_kind(statement: Statement) -> None:
    body = statement.body
    while body and not (kind := body.accept(*_KINDS, *_SYNONYMS, *PROGRAMS)):
        # An unquoted user or host name can look like an object kind, so skip the definer.
        if body.take().word == "DEFINER" and body.peek().word == "=":
            body.at += 4 if body.peek(2).word == "@" else 2
    if body:
        statement.kind = _SYNONYMS.get(kind, kind)
    if body.peek().word == "IF":
        body.skip_to("EXISTS")
    statement.modifiers = frozenset(token.word for token in body.tokens[1 : body.at])


def _read_names(statement: Statement) -> None:
    body, names = statement.body, statement.names
    if statement.kind == "SCHEMA":
        unnamed = statement.verb == "ALTER" and body.peek().word in _SCHEMA_OPTIONS
        names.append(Name(body.schema if unnamed else body.identifier()))
    elif statement.kind in ("INDEX", "TRIGGER"):
        names.append(body.name())
        qualified = body.peek(-2).word == "."
        if body.rest().skip_to("ON"):
            body.skip_to("ON")
            body.schema = names[0].schema
            statement.table = body.name()
            if not qualified:
                names[0] = names[0]._replace(schema=statement.table.schema)
    elif statement.kind in ("TABLE", "VIEW", *PROGRAMS):
        names.append(body.name())
        while body.accept(",", "TO"):
            names.append(body.name())
