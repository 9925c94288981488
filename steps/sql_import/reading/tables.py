"""Checks and adapts CREATE TABLE statements."""

import re
from itertools import pairwise

from steps.backups.binlogs.statements.definition import Definition, create_definition
from steps.backups.binlogs.statements.statement import parse
from steps.backups.loading.adapt import uuid_key
from steps.clients.mysql.tokens import ANSI_QUOTES, Cursor, Name
from steps.sql_import.reading.model import BadFile, FileContents, NotPlain
from steps.sql_import.reading.text import Text

CONVERTED_ENGINES = ("MYISAM", "ARIA", "MEMORY", "HEAP", "ARCHIVE", "CSV", "TOKUDB", "ROCKSDB")
_REMOVED_OPTIONS = ("PAGE_CHECKSUM", "TRANSACTIONAL", "PAGE_COMPRESSED", "PAGE_COMPRESSION_LEVEL", "TABLESPACE")
KEYS = ("PRIMARY", "UNIQUE", "KEY", "INDEX", "FULLTEXT", "SPATIAL")
NOT_A_COLUMN = (*KEYS, "CONSTRAINT", "FOREIGN", "CHECK")
_MARIADB_TYPES = ("UUID", "INET4", "INET6")
_CURRENT_TIME = ("CURRENT_TIMESTAMP", "NOW", "LOCALTIME", "LOCALTIMESTAMP")
_UCA1400 = re.compile(r"(?:(\w+?)_)?uca1400\w*_(a[is])_(c[is])", re.IGNORECASE)
COUNTER_KEY = "`my_row_id` bigint unsigned NOT NULL AUTO_INCREMENT INVISIBLE PRIMARY KEY"


def supported_collation(name: str, survey: FileContents) -> str:
    """Return the closest MySQL collation for one of MariaDB's uca1400 collations, and any other name unchanged."""
    if not (found := _UCA1400.fullmatch(name.lower())):
        return name
    charset, accents, case = found.groups("utf8mb4")
    if charset == "utf8mb4":
        new = "utf8mb4_0900_as_cs" if case == "cs" else f"utf8mb4_0900_{accents}_ci"
    else:
        new = f"{charset}_bin" if case == "cs" else f"{charset}_unicode_520_ci"
    survey.adapt(f"collation {name} changed to {new}")
    return new


def adapt_collations(text: Text, survey: FileContents) -> None:
    cursor = Cursor(text.tokens)
    while cursor:
        if cursor.take().word == "COLLATE":
            cursor.accept("=")
            if (new := supported_collation(cursor.peek().value, survey)) != cursor.peek().value:
                text.replace(cursor.peek(), cursor.peek(), new)


def adapt_create(text: Text, survey: FileContents) -> None:
    """Adapt a CREATE TABLE statement whose cursor is after the name."""
    pairs = set(pairwise(text.words))
    body = text.cursor.rest()
    columns = body.group()
    copies = "SELECT" in text.words or text.words.count("TABLE") > 1 or ("VALUES", "ROW") in pairs
    if copies or not columns or columns.peek().word == "LIKE":
        raise NotPlain("CREATE TABLE copies from a table or a query")
    if pairs & {("SYSTEM", "VERSIONING"), ("PERIOD", "FOR"), ("NEXTVAL", "(")}:
        raise BadFile("MySQL does not have sequences, periods or system versioning. Remove them from the table")
    for column in columns.split():
        if column.peek().word not in NOT_A_COLUMN:
            _adapt_column(text, column, survey)
    adapt_options(text, body, survey)


def adapt_constraint_names(text: Text, table: Name, owners: dict[tuple[str, ...], Name], survey: FileContents) -> None:
    """Let the server name a constraint whose name another table of the schema uses, as MariaDB allows.

    Args:
        owners: The table of each constraint so far. It is updated.
    """
    for item in text.cursor.rest().group().split():
        if item.accept("CONSTRAINT") and (kind := item.peek(1).word) in ("CHECK", "FOREIGN"):
            name = item.peek()
            if owners.setdefault((table.schema, kind, name.value.lower()), table) != table:
                text.replace(name, name)
                survey.adapt(f"repeated constraint name {name.value} replaced by a generated name")


def _adapt_column(text: Text, column: Cursor, survey: FileContents) -> None:
    column.take()
    kind = column.take().word
    if kind in _MARIADB_TYPES:
        raise BadFile(f"MySQL does not have the type {kind}. Change the column to a string type")
    current_time = _CURRENT_TIME if kind in ("TIMESTAMP", "DATETIME") else ()
    if not column.skip_to("DEFAULT") or column.peek().word in ("(", "NULL", *current_time):
        return
    first = column.take()
    is_call = bool(first.word) and column.peek().word == "("
    is_column = text.sql.startswith(("`", '"') if text.session.quoting & ANSI_QUOTES else "`", first.start)
    if is_call or is_column or kind.endswith(("TEXT", "BLOB", "JSON")):
        if is_call or first.word == "-" or (first.word and column.peek().start == first.end and not column.peek().word):
            column.skip()
        text.insert(first.start, "(")
        text.insert(column.peek(-1).end, ")")
        survey.adapt("default value written as an expression")


def adapt_options(text: Text, options: Cursor, survey: FileContents) -> None:
    while options:
        before = options.peek(-1)
        first = options.take()
        option = first.value.upper() if first.word or options.peek().word == "=" else ""
        if option in ("DATA", "INDEX") and options.accept("DIRECTORY"):
            option += " DIRECTORY"
        elif option not in ("ENGINE", "ROW_FORMAT", *_REMOVED_OPTIONS) or before.word in ("(", "PARTITION"):
            continue
        options.accept("=")
        last = options.take()
        value = last.value.upper()
        if option == "ENGINE" and value in CONVERTED_ENGINES:
            # While a script runs, the table must still ignore foreign keys.
            text.replace(last, last, "MyISAM" if survey.script else "InnoDB")
            survey.adapt(f"engine {last.value} changed to InnoDB")
        elif option == "ENGINE" and value != "INNODB":
            raise BadFile(f"a group cannot replicate the engine {last.value}. Use InnoDB, or remove the table")
        elif option != "ENGINE" and (option != "ROW_FORMAT" or value in ("FIXED", "PAGE")):
            text.replace(before if before.word == "," else first, last)
            survey.adapt(f"table option {option} removed")


def definition(create: Text) -> Definition:
    if not (found := create_definition(parse(create.sql, "schema", create.session.quoting))):
        raise NotPlain("the table is not defined as in a dump")
    return found


def visible_columns(create: Text) -> list[str]:
    items = create.cursor.rest().group().split()
    columns = (item for item in items if item.peek().word not in NOT_A_COLUMN)
    return [column.tokens[0].value.lower() for column in columns if column.take() and not column.skip_to("INVISIBLE")]


def add_invisible_key(create: Text) -> None:
    """Add the key that MySQL would generate, or one with a UUID if the table already has an AUTO_INCREMENT column."""
    found = definition(create)
    create.insert(create.cursor.peek().end, uuid_key(found) if found.counter else f"{COUNTER_KEY}, ")
