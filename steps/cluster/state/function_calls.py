"""Finds calls of functions that a server lacks. MySQL accepts a program with such a call, and fails to run it."""

from collections.abc import Callable, Collection, Iterable, Iterator
from functools import cache
from typing import NamedTuple

import mysql.connector
from mysql.connector import errorcode

from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.clients.mysql.tokens import Cursor, tokenize
from steps.cluster.model.operator.names import SYSTEM_SCHEMAS
from steps.core.text import join_names

_SOURCES = {
    "views": ("'view'", "table_schema", "table_name", "view_definition"),
    "routines": ("LOWER(routine_type)", "routine_schema", "routine_name", "routine_definition"),
    "triggers": ("'trigger'", "trigger_schema", "trigger_name", "action_statement"),
    "events": ("'event'", "event_schema", "event_name", "event_definition"),
}
_ROUTINES = "SELECT LOWER(routine_schema), LOWER(routine_name) FROM information_schema.routines"
_BEFORE_EXPRESSION = frozenset(
    [
        "",
        *"(,=+-*/%<>&|^!~",
        *("SELECT", "DISTINCT", "WHERE", "HAVING", "ON", "BY", "DO", "RETURN", "DEFAULT", "INTERVAL", "BINARY", "CALL"),
        *("IF", "ELSEIF", "WHILE", "UNTIL", "CASE", "WHEN", "THEN", "ELSE"),
        *("AND", "OR", "XOR", "NOT", "DIV", "MOD", "LIKE", "RLIKE", "REGEXP", "BETWEEN"),
    ]
)
"""The tokens after which a name and a parenthesis are a call, and not a table with its columns."""
_UNKNOWN = (errorcode.ER_SP_DOES_NOT_EXIST, errorcode.ER_NO_DB_ERROR)


class Call(NamedTuple):
    """The lowercase name of a function or procedure. `schema` is empty if the call does not name one."""

    schema: str
    name: str

    def __str__(self) -> str:
        return f"{self.schema}.{self.name}()" if self.schema else f"{self.name.upper()}()"


class Program(NamedTuple):
    """A view, routine, trigger or event. `label` has its kind and its name."""

    label: str
    schema: str
    text: str


def calls_in(text: str) -> Iterator[Call]:
    """Yield what SQL text appears to call. That includes keywords such as IF, which a server then recognizes."""
    cursor = Cursor(tokenize(text))
    is_definition = False  # In CREATE and ALTER, a column with a prefix length looks like a call.
    while cursor:
        previous = cursor.peek(-1)
        token = cursor.take()
        if token.word in ("CREATE", "ALTER", "SELECT", ";"):
            is_definition = token.word in ("CREATE", "ALTER")
        is_name = text[token.start] == "`" or token.word.replace("$", "_").isidentifier()
        follows_quoted = previous.end > 0 and not previous.word
        if is_definition or not is_name or follows_quoted or previous.word not in _BEFORE_EXPRESSION:
            continue
        ahead = Cursor(cursor.tokens)
        ahead.at = cursor.at
        call = Call("", token.value.lower())
        if ahead.accept("."):
            call = Call(call.name, ahead.take().value.lower())
        if ahead.peek().word == "(" or previous.word == "CALL":
            ahead.group()
            is_common_table_expression = (ahead.peek().word, ahead.peek(1).word) == ("AS", "(")
            if not is_common_table_expression:
                yield call


def read_programs(connection: Connection) -> list[Program]:
    programs = []
    for table, (kind, schema, name, text) in _SOURCES.items():
        rows = f"FROM information_schema.{table} WHERE {schema} NOT IN {SYSTEM_SCHEMAS}"
        for label, owner, body in query(
            connection, f"SELECT CONCAT({kind}, ' ', {schema}, '.', {name}), {schema}, {text} {rows}"
        ):
            programs.append(Program(str(label), str(owner), str(body or "")))
    return programs


def read_routines(connection: Connection) -> set[Call]:
    return {Call(str(schema), str(name)) for schema, name in query(connection, _ROUTINES)}


def missing_calls(
    connection: Connection, programs: Iterable[Program], added: Collection[Call] = ()
) -> dict[Call, list[str]]:
    """Return the labels of the programs that make each call which a server cannot resolve.

    Args:
        added: Routines that the server will have by the time that the programs run.
    """
    routines = read_routines(connection).union(added)
    is_built_in = cache(lambda name: _is_built_in(connection, name))
    missing: dict[Call, list[str]] = {}
    for program in programs:
        for call in set(calls_in(program.text)):
            is_stored = Call(call.schema or program.schema.lower(), call.name) in routines
            if not is_stored and (call.schema or not is_built_in(call.name)):
                missing.setdefault(call, []).append(program.label)
    return dict(sorted(missing.items()))


def missing_call_warnings(connection: Connection, is_selected: Callable[[str], bool] = bool) -> list[str]:
    """Return a sentence for each missing function that the programs in the selected schemas of a server call."""
    programs = [each for each in read_programs(connection) if is_selected(each.schema)]
    return [
        f"The server lacks {call}, so these fail when they run: {join_names(sorted(callers))}."
        for call, callers in missing_calls(connection, programs).items()
    ]


def _is_built_in(connection: Connection, name: str) -> bool:
    """Ask the server, without running anything. For a name that it knows, it complains about the arguments instead."""
    # A keyword is recognized only without quotes.
    written = name if name.isascii() and name.isidentifier() else quoted(name)
    try:
        query(connection, "PREPARE tiphys_probe FROM %s", [f"DO {written}()"])
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        return error.errno not in _UNKNOWN
    return True
