"""Generates the SQL files of a backup in the format that MySQL Shell writes and its loader parses."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from steps.backups.dump_format.columns import as_text
from steps.backups.dump_format.server_schema import SchemaInfo
from steps.backups.dump_format.table_definition import read_exact_definition
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted
from steps.core.errors import StepError
from steps.core.log import log

DUMPER = "Tiphys"
_RULE = "-- ------------------------------------------------------"


@dataclass(frozen=True)
class Header:
    """The header comment of every SQL file."""

    host: str
    version: str

    def of(self, *, database: str = "", table: str = "") -> str:
        """Return the header for a file about the server, a database or a table."""
        location = f"-- Host: {self.host}"
        location += f"    Database: {database}" if database else ""
        location += f"    Table: {table}" if table else ""
        title = f"-- MySQLShell dump 2.0.1  Distrib {DUMPER}, for Linux (x86_64)"
        return f"{title}\n--\n{_comment(location)}\n{_RULE}\n-- Server version\t{self.version}\n"


def _comment(line: str) -> str:
    """Replace line breaks, so that a comment stays on one line even if an object name contains them."""
    return line.replace("\n", " ").replace("\r", " ")


def _title(text: str) -> str:
    return f"\n--\n{_comment(f'-- {text}')}\n--\n\n"


def _show_create(connection: Connection, sql: str) -> dict[str, str]:
    """Run a SHOW CREATE statement and return its row as a dict."""
    cursor = connection.cursor()
    try:
        cursor.execute(sql)
        names = [str(column[0]) for column in cursor.description]
        values = cursor.fetchone()
        return {name: _text(value) for name, value in zip(names, values, strict=True)}
    finally:
        cursor.close()


def _text(value: Any) -> str:
    return "" if value is None else as_text(value)


TABLE_SETTINGS = (
    "/*!40101 SET @saved_cs_client     = @@character_set_client */",
    "/*!50503 SET character_set_client = utf8mb4 */",
    "/*!40101 SET character_set_client = @saved_cs_client */",
)
"""The statements around each CREATE TABLE, as MySQL Shell writes them. They change nothing in a session of Tiphys."""


def table(connection: Connection, header: Header, schema: str, name: str) -> str:
    """Return the content of ``S@T.sql``, which creates a table."""
    created = _show_create(connection, f"SHOW CREATE TABLE {quoted(schema)}.{quoted(name)}")["Create Table"]
    if "?" in created:
        created = read_exact_definition(connection, schema, name)
    _check_labels(connection, schema, name, created)
    created = created.replace("CREATE TABLE", "CREATE TABLE IF NOT EXISTS", 1)
    title = _title(f"Table structure for table {quoted(name)}")
    *before, after = TABLE_SETTINGS
    return header.of(database=schema, table=name) + title + "".join(f"{sql};\n" for sql in (*before, created, after))


_LISTED = re.compile(rf"^  ({QUOTED_NAME}) (?:enum|set)\(.*\?", re.MULTILINE)


class LabelsNotShown(StepError):
    """A table cannot be dumped because of its ENUM or SET values. `problem` says so without the advice for a backup."""

    def __init__(self, table: str, column: str) -> None:
        self.problem = (
            f"Column {column} of {table} has an ENUM or SET value with characters beyond U+FFFF. The server shows "
            "these as question marks, so the table could not be restored"
        )
        super().__init__(f"{self.problem}. Rename the value, or set exclude={table}")


def _check_labels(connection: Connection, schema: str, name: str, created: str) -> None:
    """Verify that SHOW CREATE TABLE did not replace emoji in ENUM and SET values with question marks.

    Raises:
        StepError: Rows contain a value that is missing from the definition, so they could not be restored.
    """
    for column in _LISTED.findall(created):
        emoji = r"'[\\x{10000}-\\x{10FFFF}]'"
        full = f"{quoted(schema)}.{quoted(name)}"
        if query(connection, f"SELECT 1 FROM {full} WHERE CONVERT({column} USING utf8mb4) REGEXP {emoji} LIMIT 1"):
            raise LabelsNotShown(f"{schema}.{name}", column)


def view_placeholder(connection: Connection, header: Header, schema: str, name: str) -> str:
    """Return the content of ``S@V.pre.sql``, a placeholder view with the same columns for other views to reference."""
    rows = query(
        connection,
        "SELECT column_name FROM information_schema.columns WHERE table_schema = %s AND table_name = %s"
        " ORDER BY ordinal_position",
        [schema, name],
    )
    if not rows:
        raise StepError(
            f"View {schema}.{name} is broken because it references objects that no longer exist. Drop or repair it, "
            "then back up again."
        )
    columns = ",\n".join(f" 1 AS {quoted(_text(row[0]))}" for row in rows)
    return (
        f"{header.of(database=schema, table=name)}{_title(f'Temporary view structure for view {quoted(name)}')}"
        f"DROP TABLE IF EXISTS {quoted(name)};\n"
        f"/*!50001 DROP VIEW IF EXISTS {quoted(name)}*/;\n"
        "SET @saved_cs_client     = @@character_set_client;\n"
        "/*!50503 SET character_set_client = utf8mb4 */;\n"
        f"/*!50001 CREATE VIEW {quoted(name)} AS SELECT\n{columns} */;\n"
        "SET character_set_client = @saved_cs_client;\n"
    )


def view(connection: Connection, header: Header, schema: str, name: str) -> str:
    """Return the content of ``S@V.sql``, which creates a view."""
    # USE makes the server omit the schema name from the definition, so the view can be loaded into another schema.
    query(connection, f"USE {quoted(schema)}")
    row = _show_create(connection, f"SHOW CREATE VIEW {quoted(name)}")
    saved = [
        ("saved_cs_client", "character_set_client"),
        ("saved_cs_results", "character_set_results"),
        ("saved_col_connection", "collation_connection"),
    ]
    drop = f"/*!50001 DROP VIEW IF EXISTS {quoted(name)}*/;\n"
    save = "".join(f"/*!50001 SET @{short:<24} = @@{long} */;\n" for short, long in saved)
    # Declare utf8mb4, the encoding of this file, regardless of the character set that the view was created with.
    values = ["utf8mb4", "utf8mb4", row["collation_connection"]]
    apply = "".join(f"/*!50001 SET {long:<25} = {value} */;\n" for (_, long), value in zip(saved, values, strict=True))
    restore = "".join(f"/*!50001 SET {long:<25} = @{short} */;\n" for short, long in saved)
    return (
        f"{header.of(database=schema, table=name)}{_title(f'Final view structure for view {quoted(name)}')}"
        f"{drop}{save}{apply}/*!50001 {row['Create View']} */;\n{restore}"
    )


_VARIABLES = (
    ("saved_cs_client     ", "character_set_client"),
    ("saved_cs_results    ", "character_set_results"),
    ("saved_col_connection", "collation_connection"),
)


def _session_settings(connection: Connection, schema: str, row: Mapping[str, str], end: str) -> tuple[str, str]:
    """Return the SQL that sets a stored program's session variables, and the SQL that restores them."""
    # Declare utf8mb4, the encoding of this file, regardless of the character set that the program was created with.
    values = {"character_set_client": "utf8mb4", "character_set_results": "utf8mb4"}
    values["collation_connection"] = row["collation_connection"]
    before = "".join(f"/*!50003 SET @{saved} = @@{name} */ {end}\n" for saved, name in _VARIABLES)
    before += "".join(f"/*!50003 SET {name:<21} = {values[name]} */ {end}\n" for _, name in _VARIABLES)
    after = "".join(f"/*!50003 SET {name:<21} = @{saved.strip()} */ {end}\n" for saved, name in _VARIABLES)
    for saved, name in (("saved_sql_mode      ", "sql_mode"), ("saved_time_zone     ", "time_zone")):
        if name in row:
            before += f"/*!50003 SET @{saved} = @@{name} */ {end}\n"
            before += f"/*!50003 SET {name:<21} = '{row[name]}' */ {end}\n"
            after = f"/*!50003 SET {name:<21} = @{saved.strip()} */ {end}\n" + after
    # A stored program's parameters and variables inherit the schema's collation at creation time.
    # If the schema's collation changed after the program was created, recreate the program under the old collation.
    original, current = row["Database Collation"], _text(query(connection, "SELECT @@collation_database")[0][0])
    if original != current:
        before = f"{_alter_collation(schema, original)} {end}\n{before}"
        after += f"{_alter_collation(schema, current)} {end}\n"
    return before, after


def _alter_collation(schema: str, collation: str) -> str:
    return f"ALTER DATABASE {quoted(schema)} CHARACTER SET {collation.partition('_')[0]} COLLATE {collation}"


_ESCAPES = str.maketrans({"\\": r"\\", "\n": r"\n", "\r": r"\r", "\0": r"\0"})


def _show_program(connection: Connection, kind: str, name: str) -> dict[str, str]:
    """Run SHOW CREATE for a library, event or routine in the default schema.

    The server adds backslash escapes to the COMMENT clause even under NO_BACKSLASH_ESCAPES. This function removes them.
    """
    row = _show_create(connection, f"SHOW CREATE {kind.upper()} {quoted(name)}")
    if "NO_BACKSLASH_ESCAPES" in row["sql_mode"]:
        prefix = kind.lower() if kind in ("Library", "Event") else "routine"
        source = "information_schema." + ("libraries" if kind == "Library" else f"{prefix}s")
        sql = f"SELECT {prefix}_comment FROM {source} WHERE {prefix}_schema = DATABASE() AND {prefix}_name = %s"
        for (comment,) in query(connection, sql, [name]):
            clause = "COMMENT '" + _text(comment).replace("'", "''") + "'"
            row[f"Create {kind}"] = row[f"Create {kind}"].replace(clause.translate(_ESCAPES), clause, 1)
    return row


def _definition(row: Mapping[str, str], key: str, description: str) -> str:
    if not row[key]:
        raise StepError(
            f"This user cannot read the definition of {description}. Grant it SHOW_ROUTINE, EVENT and TRIGGER."
        )
    # Add a newline if the definition may end in a line comment.
    # Without a newline, loaders other than Tiphys would read the delimiter as part of a trailing line comment.
    last_line = row[key].rpartition("\n")[2]
    return row[key] + ("\n" if "--" in last_line or "#" in last_line else "")


def schema(
    connection: Connection,
    header: Header,
    name: str,
    *,
    events: Sequence[str] = (),
    functions: Sequence[str] = (),
    procedures: Sequence[str] = (),
    libraries: Sequence[str] = (),
    enabled: frozenset[str] = frozenset(),
    disabled: frozenset[str] = frozenset(),
) -> str:
    """Return the SQL that creates a schema and the named events, routines and libraries.

    Args:
        enabled: Events that the application has enabled. A secondary shows them as ``DISABLE ON REPLICA``.
        disabled: Events that it has disabled. A secondary shows them in the same way.
    """
    query(connection, f"USE {quoted(name)}")
    created = _show_create(connection, f"SHOW CREATE DATABASE IF NOT EXISTS {quoted(name)}")["Create Database"]
    text = f"{header.of(database=name)}{_title(f'Current Database: {name}')}{created};\n\nUSE {quoted(name)};\n"
    text += _libraries(connection, name, libraries) + _events(connection, name, events, enabled, disabled)
    return text + _routines(connection, name, functions, procedures) + "\n"


def schema_files(
    connection: Connection,
    header: Header,
    info: SchemaInfo,
    enabled: frozenset[str],
    *,
    multifile: bool,
    disabled: frozenset[str],
) -> dict[str, str]:
    """Return the content of a schema's SQL files, by file name suffix.

    Args:
        enabled: Events that the application has enabled.
        multifile: Whether to put libraries, events and routines in separate files. Routines can use libraries from any
            schema, so a loader must create the libraries of all schemas first.
        disabled: Events that the application has disabled.
    """
    name, events, libraries = info.name, info.events, info.libraries
    routines = {"functions": info.functions, "procedures": info.procedures}
    if not multifile:
        return {"sql": schema(connection, header, name, events=events, enabled=enabled, disabled=disabled, **routines)}
    head = header.of(database=name)
    return {
        "sql": schema(connection, header, name),
        "libraries.sql": head + _libraries(connection, name, libraries),
        "events.sql": head + _events(connection, name, events, enabled, disabled),
        "routines.sql": head + _routines(connection, name, **routines),
    }


def _heading(object_type: str, schema: str) -> str:
    return f"\n--\n{_comment(f'-- Dumping {object_type} for database {schema!r}')}\n--\n"


def _libraries(connection: Connection, schema: str, names: Sequence[str]) -> str:
    text = _heading("libraries", schema) if names else ""
    for name in names:
        row = _show_program(connection, "Library", name)
        full = f"library {quoted(schema)}.{quoted(name)}"
        text += (
            f"\n-- begin {full}\nDROP LIBRARY IF EXISTS {quoted(name)};\n"
            f"SET @saved_sql_mode = @@sql_mode;\nSET sql_mode = '{row['sql_mode']}';\n"
            f"DELIMITER ;;\n{_definition(row, 'Create Library', full)} ;;\nDELIMITER ;\n"
            f"SET sql_mode = @saved_sql_mode;\n-- end {full}\n"
        )
    return text


def _events(
    connection: Connection, schema: str, names: Sequence[str], enabled: frozenset[str], disabled: frozenset[str]
) -> str:
    if not names:
        return ""
    text = _heading("events", schema) + "/*!50106 SET @save_time_zone= @@TIME_ZONE */ ;\n"
    for number, event in enumerate(names):
        row = _show_program(connection, "Event", event)
        body = _definition(row, "Create Event", f"event {schema}.{event}")
        body = body.replace(" EVENT ", " EVENT IF NOT EXISTS ", 1)
        if event in enabled or event in disabled:
            status = "ENABLE" if event in enabled else "DISABLE"
            body = body.replace(" PRESERVE DISABLE ON REPLICA ", f" PRESERVE {status} ", 1)
        before, after = _session_settings(connection, schema, row, ";;")
        full = f"event {quoted(schema)}.{quoted(event)}"
        text += (
            f"\n-- begin {full}\n/*!50106 DROP EVENT IF EXISTS {quoted(event)} */"
            # Only the first DROP EVENT ends in `;`, because the delimiter is `;;` from then on.
            f"{';;' if number else ';'}\nDELIMITER ;;\n{before}/*!50106 {body} */ ;;\n{after}-- end {full}\n"
        )
    return text + "\nDELIMITER ;\n/*!50106 SET TIME_ZONE= @save_time_zone */ ;\n"


def _routines(connection: Connection, schema: str, functions: Sequence[str], procedures: Sequence[str]) -> str:
    text = _heading("routines", schema) if functions or procedures else ""
    for kind, names in (("Function", functions), ("Procedure", procedures)):
        for routine in names:
            row = _show_program(connection, kind, routine)
            body = _definition(row, f"Create {kind}", f"{kind.lower()} {schema}.{routine}")
            before, after = _session_settings(connection, schema, row, ";")
            full = f"{kind.lower()} {quoted(schema)}.{quoted(routine)}"
            text += (
                f"\n-- begin {full}\n/*!50003 DROP {kind.upper()} IF EXISTS {quoted(routine)} */;\n{before}"
                f"DELIMITER ;;\n{body} ;;\nDELIMITER ;\n{after}-- end {full}\n"
            )
    return text


def triggers(connection: Connection, header: Header, schema: str, name: str, names: list[str]) -> str:
    """Return the content of ``S@T.triggers.sql``, which creates a table's triggers."""
    query(connection, f"USE {quoted(schema)}")
    text = f"{header.of(database=schema, table=name)}{_title(f'Dumping triggers for table {schema!r}.{name!r}')}"
    text = text[:-1]
    for trigger in names:
        row = _show_create(connection, f"SHOW CREATE TRIGGER {quoted(trigger)}")
        body = _definition(row, "SQL Original Statement", f"trigger {schema}.{trigger}")
        before, after = _session_settings(connection, schema, row, ";")
        full = f"trigger {quoted(schema)}.{quoted(trigger)}"
        text += (
            f"\n-- begin {full}\n{before}/*!50032 DROP TRIGGER IF EXISTS {quoted(trigger)} */;\n"
            f"DELIMITER ;;\n/*!50003 {body} */;;\nDELIMITER ;\n{after}-- end {full}\n"
        )
    return text + "\n"


_ATTRIBUTES = "SELECT user, host, CAST(attribute AS CHAR) FROM information_schema.user_attributes"


def users(connection: Connection, header: Header, accounts: list[tuple[str, str]]) -> str:
    """Return the content of ``@.users.sql``, which creates accounts and roles and then grants their privileges."""
    query(connection, "SET SESSION print_identified_with_as_hex = ON")
    text = f"{header.of()}--\n-- Dumping user accounts\n--\n"
    grants = ""
    attributes = {(_text(user), _text(host)): _text(value) for user, host, value in query(connection, _ATTRIBUTES)}
    for account in accounts:
        account_sql, label = sql_account(account), account_literal(account)
        created = next(iter(_show_create(connection, f"SHOW CREATE USER {account_sql}").values()))
        created = created.replace("CREATE USER", "CREATE USER IF NOT EXISTS", 1)
        created = _with_attribute(created, attributes.get(account, ""))
        default = ""
        # Set the default roles after all accounts exist, because a role may be created after an account that uses it.
        if " DEFAULT ROLE " in created:
            created, _, rest = created.partition(" DEFAULT ROLE ")
            roles, _, tail = rest.partition(" REQUIRE ")
            created, default = f"{created} REQUIRE {tail}", f"SET DEFAULT ROLE {roles} TO {account_sql};\n"
        text += f"\n-- begin user {label}\n{created};\n-- end user {label}\n"
        statements = "".join(f"{_text(row[0])};\n" for row in query(connection, f"SHOW GRANTS FOR {account_sql}"))
        grants += f"\n-- begin grants {label}\n{statements}{default}-- end grants {label}\n"
    log("accounts-dumped", accounts=len(accounts))
    return f"{text}{grants}\n-- End of dumping user accounts\n\n"


def _with_attribute(created: str, attribute: str) -> str:
    """Return a CREATE USER statement with the account's ATTRIBUTE clause corrected.

    SHOW CREATE USER replaces emoji in that clause with question marks.
    """
    if all(ord(character) <= 0xFFFF for character in attribute):
        return created
    literal = attribute.replace("\\", "\\\\").replace("'", "''")
    return f"{created.rpartition(' ATTRIBUTE ')[0]} ATTRIBUTE '{literal}'"


def account_literal(account: tuple[str, str]) -> str:
    """Format an account as in ``@.json``."""
    return "@".join("'" + part.replace("\\", "\\\\").replace("'", "\\'") + "'" for part in account)


def sql_account(account: tuple[str, str]) -> str:
    """Format an account for use in SQL."""
    return "@".join(quoted(part) for part in account)
