"""Adapts the definitions of views and stored programs."""

from itertools import pairwise

from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Cursor, Name
from steps.sql_import.reading.model import BadFile, FileContents, Options, key_of
from steps.sql_import.reading.text import Text

PROGRAMS = ("TRIGGER", "PROCEDURE", "FUNCTION", "EVENT")
_AFTER_DEFINER = ("SQL", "VIEW", *PROGRAMS)
_BLOCKS = ("IF", "CASE", "LOOP", "WHILE", "REPEAT")
_CHARACTERISTICS = {"DETERMINISTIC": 1, "NOT": 2, "NO": 2, "CONTAINS": 2, "COMMENT": 2, "LANGUAGE": 2}
_CHARACTERISTICS |= {"READS": 3, "MODIFIES": 3, "SQL": 3}
"""The number of tokens in each characteristic of a routine, by its first word."""


def read_definer(cursor: Cursor) -> tuple[str, ...]:
    """Read a DEFINER clause, and return its user and host if it has them."""
    if not (cursor.accept("DEFINER") and cursor.accept("=")):
        return ()
    if cursor.accept("CURRENT_USER"):
        cursor.group()
        return ()
    user, host = cursor.take().value, "%"
    if cursor.accept("@"):
        host = cursor.take().value
        while cursor.peek().word in (".", "-"):
            host += cursor.take().value + cursor.take().value
    return user, host.lower()


def adapt_definer(text: Text, options: Options) -> str:
    """Read the DEFINER clause at the cursor, if any. If it is replaced, return a description of the change."""
    cursor = text.cursor
    first = cursor.peek()
    named = read_definer(cursor)
    account = options.definer_for(named)
    if account == named or cursor.peek().word not in _AFTER_DEFINER:
        return ""
    if first.word == "DEFINER":
        text.replace(first, cursor.peek(-1), definer_clause(account))
    else:
        text.insert(first.start, f"{definer_clause(account)} ")
    return describe_new_definer(named, options)


def definer_clause(account: tuple[str, ...]) -> str:
    return "DEFINER=" + "@".join(map(quoted, account)) if account else ""


def describe_new_definer(named: tuple[str, ...], options: Options) -> str:
    new = "@".join(map(quoted, options.definer or ())) or "a locked account"
    if named and named not in (options.accounts or ()):
        return f"definer {'@'.join(named)} does not exist and is changed to {new}"
    return f"definer is {new} instead of {named[0] if named else 'root'}"


def record_definer(text: Text, kind: str, name: Name, found: FileContents) -> None:
    """Record which definer a CREATE statement gives to its object, if that is a view or a stored program."""
    if kind.upper() in ("VIEW", *PROGRAMS):
        start = next(at for at, word in enumerate(text.words) if word in ("DEFINER", *_AFTER_DEFINER))
        named = read_definer(Cursor(text.tokens[start:], name.schema))
        found.definers[key_of(kind, name)] = found.options.definer_for(named)
        found.qualifiers_of[key_of(kind, name)] = qualifiers(text)


def qualifiers(text: Text) -> set[str]:
    """Return the names before a period, in lowercase. Each could be a schema."""
    return {token.value.lower() for token, dot in pairwise(text.tokens) if dot.word == "."}


def adapt_quotes(text: Text) -> None:
    """Put the names of a trigger and its table, or of an event, in backticks. The cursor is before the first name.

    `mysqldump --compatible=ansi` writes them in double quotes even if the object's SQL mode lacks ANSI_QUOTES.
    """
    cursor = text.cursor.rest()
    while cursor and cursor.peek().word not in ("FOR", "SCHEDULE"):
        if text.sql[(token := cursor.take()).start] == '"':
            text.replace(token, token, quoted(token.value))


def adapt_function(text: Text, survey: FileContents) -> None:
    """Declare READS SQL DATA if a server with a binary log would reject the function. MySQL does not enforce it."""
    cursor = text.cursor.rest()
    if cursor.peek().word != "(":
        raise BadFile("a loadable function needs a library on the server. Remove the statement")
    if cursor.skip_to(*_CHARACTERISTICS, "BEGIN", "RETURN", "IF", "CASE", ":") == ":":
        cursor.at -= 1  # The body begins with a label.
    cursor.at -= 1
    declared = set()
    while size := _CHARACTERISTICS.get(cursor.peek().word):
        declared.add(cursor.peek().word)
        cursor.at += size
    if not declared & {"DETERMINISTIC", "NO", "READS"}:
        text.insert(cursor.peek().start, "READS SQL DATA ")
        survey.adapt("function declared as READS SQL DATA")


def disable_event(text: Text) -> bool:
    """Make the event disabled, and return whether the file enables it."""
    cursor = text.cursor.rest()
    word = cursor.skip_to("ENABLE", "DISABLE", "COMMENT", "DO")
    if not word:
        raise BadFile("the event has no DO clause. Correct the statement")
    if word == "ENABLE":
        text.replace(cursor.peek(-1), cursor.peek(-1), "DISABLE")
    elif word != "DISABLE":
        text.insert(cursor.peek(-1).start, "DISABLE ")
    return word != "DISABLE"


def has_second_statement(words: list[str]) -> bool:
    """Return whether text follows a semicolon that is not inside the body of a stored program."""
    is_program = words[:1] == ["CREATE"] and any(word in words for word in PROGRAMS)
    if is_program and any(word == "END" and kind in _BLOCKS for word, kind in pairwise(words[-4:])):
        return False
    depth = 0
    for before, word, after in zip(words, words[1:], words[2:], strict=False):
        depth += is_program and word == "BEGIN"
        depth -= word == "END" and before in (";", "BEGIN") and after not in _BLOCKS
        if word == ";" and depth <= 0:
            return True
    return False
