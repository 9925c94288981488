"""Reads the first words of a script's statements, and leaves out those that are never imported."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import NamedTuple

from steps.clients.mysql.tokens import Name
from steps.sql_import.reading import interpreter
from steps.sql_import.reading.model import MAX_DEFINITION_BYTES, BadFile, FileContents, RawStatement
from steps.sql_import.reading.rows import INSERT_HEAD
from steps.sql_import.reading.text import Text, resolved
from steps.sql_import.reading.variables import Variables

_WRITES = ("INSERT", "REPLACE", "UPDATE", "DELETE", "TRUNCATE", "LOCK")


class Head(NamedTuple):
    """A statement with the objects that it names first. `text` has only the start of an INSERT or a long statement."""

    raw: RawStatement
    text: Text
    verb: str
    kind: str
    names: list[Name]
    conditional: bool


def heads(statements: Iterable[RawStatement], found: FileContents) -> Iterator[Head]:  # noqa: C901
    """Yield the statements to run. Raise BadFile for a client command."""
    variables = Variables(FileContents(found.options))
    variables.session = replace(variables.session, schema=found.options.default_schema)
    previous = None
    for raw in statements:
        found.line, session = raw.line, variables.session
        if raw.client_command:
            command = raw.sql.split()[0][:20].decode(errors="replace")
            raise BadFile(f"the client command {command} is not run. Remove it, or put the SQL in its place", raw.line)
        try:
            if insert := INSERT_HEAD.match(raw.sql):
                sql = insert[0]
            elif len(raw.sql) > MAX_DEFINITION_BYTES:
                sql = raw.sql[:200]
            else:
                sql = resolved(raw.sql, session.quoting, found.options.server_version, keep_comments=True)
            if not insert or sql != previous:
                head, previous = _head(raw, Text.decode(sql, session, found.options.fold_case)), sql
                words = " ".join(head.text.words[:3]) + " "
                skipped = [reason for reason, pattern in interpreter.NEVER_RUN.items() if pattern.match(words)]
            if head.verb == "SET":
                variables.follow(head.text)
            if skipped and ";" in head.text.words[:-1]:
                raise BadFile("several statements share one delimiter. End each with the current delimiter")
        except BadFile as error:
            raise BadFile(error.reason, raw.line) from error
        if head.verb == "USE":
            variables.session = replace(session, schema=head.names[0].schema)
        if interpreter.ROCKSDB_PROBE.match(raw.sql):
            found.skip("settings for RocksDB")
        elif skipped or (head.names and all(map(interpreter.is_system, head.names))):
            found.skip(skipped[0] if skipped else "system schemas")
        elif head.text.words:
            yield head._replace(raw=raw)


def _head(raw: RawStatement, text: Text) -> Head:
    cursor = text.cursor
    verb = cursor.take().word
    kind = "schema" if verb == "USE" else "table" if verb in _WRITES else ""
    if verb in ("CREATE", "ALTER", "DROP"):
        kind = interpreter.KINDS.get(cursor.skip_to(*interpreter.KINDS, "TEMPORARY", "INDEX"), "")
    while verb in _WRITES and cursor.accept("IGNORE", "INTO", "FROM", "TABLE", "TABLES", "LOW_PRIORITY", "DELAYED"):
        pass
    conditional = bool(cursor.accept("IF") and cursor.skip_to("EXISTS"))
    names: list[Name] = []
    while kind and (not names or (verb == "DROP" and cursor.accept(","))):
        names.append(Name(cursor.identifier()) if kind == "schema" else cursor.name())
    return Head(raw, text, verb, kind, names, conditional)
