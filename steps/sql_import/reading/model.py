"""The statements of a SQL file, and the results of the two passes over it."""

from collections import Counter
from dataclasses import dataclass, field
from typing import NamedTuple

from steps.clients.mysql.tokens import ANSI_QUOTES, NO_BACKSLASH_ESCAPES, Name
from steps.cluster.model.application_account import IMPORT_DEFINER
from steps.cluster.state.operator.accounts import is_internal
from steps.core.errors import Refused

MIB = 1 << 20
MAX_DEFINITION_BYTES = MIB
"""The limit for a statement that is turned into tokens, which take about 100 times as much memory."""
DEFAULT_SQL_MODE = (
    "ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,"
    "NO_ENGINE_SUBSTITUTION"
)
Key = tuple[str, Name]


def key_of(kind: str, name: Name) -> Key:
    """Return a value that is equal for two objects if their names collide."""
    return ("table", name) if kind in ("table", "view") else (kind, Name(name.schema, name.table.lower()))


class BadFile(Refused):
    """The file cannot be imported. `line` is 0 if the cause is not in a particular line.

    `reason` starts with the line, and `cause` does not.
    """

    def __init__(self, reason: str, line: int = 0) -> None:
        self.cause = reason
        self.reason = f"line {line}: {reason}" if line else reason
        super().__init__(f"{self.UNCHANGED}{self.reason}.")


class NotPlain(BadFile):
    """A statement is not one of a plain dump, so the file must run on a scratch server."""


class RawStatement(NamedTuple):
    """A statement without its delimiter and leading comments, or a client command such as `source`.

    `literal_rows` is set if the splitter found that an INSERT has only literals, so its rows need no second scan.
    """

    line: int
    sql: bytes
    client_command: bool = False
    literal_rows: bool = False


@dataclass(frozen=True)
class Session:
    """The default schema and session variables that the file has set for a statement.

    `foreign_key_checks` is set only for `OrderedRows`.
    """

    schema: str = ""
    character_set_client: str = "utf8mb4"
    collation_connection: str = ""
    sql_mode: str = DEFAULT_SQL_MODE
    time_zone: str = ""
    foreign_key_checks: bool = False

    @property
    def quoting(self) -> int:
        """The bits of `sql_mode` that the tokenizer needs."""
        return ANSI_QUOTES * ("ANSI" in self.sql_mode) | NO_BACKSLASH_ESCAPES * ("NO_BACKSLASH" in self.sql_mode)

    @property
    def sql(self) -> str:
        """A statement that sets all the variables, but not the schema. The values are already validated."""
        collation = f", collation_connection = '{self.collation_connection}'" if self.collation_connection else ""
        zone = f"'{self.time_zone}'" if self.time_zone else "DEFAULT"
        return (
            f"SET NAMES '{self.character_set_client}'{collation}, character_set_results = utf8mb4, "
            f"sql_mode = '{self.sql_mode}', time_zone = {zone}, foreign_key_checks = {self.foreign_key_checks:d}"
        )


@dataclass(frozen=True)
class Action:
    """A statement to run. The file's SET and USE statements are not actions; their effect is in `session`.

    Run it on a connection that does not allow multiple statements, because the body of a stored program is not parsed.

    Attributes:
        kind: schema, table, view, trigger, procedure, function or event.
        sql: The adapted statement, in the character set `session.character_set_client`.
    """

    line: int
    session: Session
    kind: str
    name: Name
    sql: bytes


class Create(Action):
    """Creates an object, without IF NOT EXISTS or OR REPLACE. An event is always created disabled."""


class Rows(Action):
    """Inserts rows into a table that the file created and that has no trigger yet."""


class OrderedRows(Rows):
    """Rows that depend on other tables. They need all earlier rows of the file, and must not see any later ones."""


class Alter(Action):
    """Alters a schema that the file created."""


class Drop(Action):
    """Drops an object that the file created, such as the stand-in for a view."""


@dataclass(frozen=True)
class Options:
    """The inputs of both passes.

    Attributes:
        default_schema: The schema for statements before the first USE.
        invisible_key: Whether to add an invisible primary key to a table that has no key, instead of refusing it.
        accounts: The server's accounts as (user, host). Any other definer is replaced. None keeps all definers.
        definer: The definer, as (user, host), of the objects whose own is missing or too powerful.
        server_version: The version that decides which versioned comments are executed, such as 80400.
        fold_case: Whether the server has lower_case_table_names=1.
        existing: The objects that the server has.
        root_user: The user name of the importing account.
        time_zone: The time zone until the file sets one, or an empty string if the user has not named it.
    """

    default_schema: str = ""
    invisible_key: bool = False
    accounts: frozenset[tuple[str, str]] | None = None
    definer: tuple[str, str] | None = None
    server_version: int = 90700
    fold_case: bool = False
    sql_mode: str = DEFAULT_SQL_MODE
    existing: frozenset[Key] = frozenset()
    root_user: str = "root"
    time_zone: str = ""

    def is_too_powerful(self, account: tuple[str, ...]) -> bool:
        """Return whether an account is root, one of the cluster's own, or the definer of an earlier import."""
        user = account[0]
        return user in ("root", self.root_user) or is_internal(user) or user.startswith(IMPORT_DEFINER)

    def definer_for(self, named: tuple[str, ...]) -> tuple[str, ...]:
        """Return the definer of an object for which the file names `named`.

        An empty tuple stands for the import's locked account, whose name is known only when all schemas are.
        """
        exists = self.accounts is None or named in self.accounts
        if named and exists and not self.is_too_powerful(named):
            return named
        return self.definer or ()


@dataclass
class Note:
    """An adaptation or a kind of skipped statement, with its number of occurrences and the line of the first."""

    text: str
    line: int
    count: int = 0

    def __str__(self) -> str:
        return f"{self.text} (line {self.line}" + (f" and {self.count - 1} more)" if self.count > 1 else ")")


@dataclass
class FileContents:
    """The result of the first pass.

    Attributes:
        schemas: Every schema that receives objects or is created, and whether the file has its CREATE DATABASE.
        objects: The line of the first creation of each (kind, name) other than a schema, even if it is dropped later.
        enabled_events: The events to enable after the import.
        refusals: Reasons such as "line 7: ...", for `Refused.because`. The file can be imported if there are none.
        row_bytes: The size of the INSERT statements for each table.
        checks_keys: Whether any rows are inserted with foreign key checks.
        links_schemas: Whether a foreign key refers to a table in another schema.
        keyless: The numbers of the CREATE TABLE statements that get an invisible primary key.
        qualifiers: The names before a period in views and stored programs, in lowercase. Each could be a schema.
        script: The line and the reason why the file is not a plain dump, or an empty string.
        converted: The tables of a plain dump whose engine is changed.
        definers: The definer that each view and stored program gets. See `Options.definer_for`.
        qualifiers_of: The `qualifiers` of each of those objects.
    """

    options: Options
    schemas: dict[str, bool] = field(default_factory=dict)
    objects: dict[tuple[str, Name], int] = field(default_factory=dict)
    enabled_events: list[Name] = field(default_factory=list)
    adaptations: dict[str, Note] = field(default_factory=dict)
    skipped: dict[str, Note] = field(default_factory=dict)
    refusals: list[str] = field(default_factory=list)
    statements: int = 0
    row_bytes: Counter[Name] = field(default_factory=Counter)
    checks_keys: bool = False
    links_schemas: bool = False
    keyless: set[int] = field(default_factory=set)
    line: int = 0
    """The line of the statement that is being read."""
    qualifiers: set[str] = field(default_factory=set)
    script: str = ""
    converted: set[Name] = field(default_factory=set)
    definers: dict[Key, tuple[str, ...]] = field(default_factory=dict)
    qualifiers_of: dict[Key, set[str]] = field(default_factory=dict)

    @property
    def confined_objects(self) -> list[Key]:
        """The objects that run as the import's locked account."""
        return [key for key, account in self.definers.items() if not account]

    def adapt(self, text: str) -> None:
        self.adaptations.setdefault(text, Note(text, self.line)).count += 1

    def skip(self, text: str) -> None:
        self.skipped.setdefault(text, Note(text, self.line)).count += 1
