"""Functions with which earlier releases interpreted the ALTER TABLE statements of a SQL file."""

import re
from itertools import pairwise

from steps.runbooks.import_sql.reading.model import BadFile, Survey
from steps.runbooks.import_sql.reading.tables import KEYS, NOT_A_COLUMN, adapt_options
from steps.runbooks.import_sql.reading.text import Text

NEXT_VALUE = re.compile(r"AUTO_INCREMENT\b[\s=]*\d+", re.IGNORECASE)


def adapt_alter(text: Text, survey: Survey) -> None:
    """Adapt an ALTER TABLE statement whose cursor is after the name."""
    for word, following in pairwise([*text.words, ""]):
        renames = word == "RENAME" and following not in ("COLUMN", "INDEX", "KEY")
        if renames or word == "TABLESPACE" or text.words.count("TABLE") > 1:
            raise BadFile("ALTER TABLE renames the table or moves its data. Create the table in its final form")
    for clause in text.cursor.rest().split():
        if clause.peek().word not in ("ADD", "MODIFY", "CHANGE", "DROP", "ALTER", "RENAME"):
            adapt_options(text, clause, survey)


def late_clauses(text: Text) -> list[str]:
    """Return the clauses of an ALTER TABLE statement if it only adds keys and AUTO_INCREMENT, as phpMyAdmin's do."""
    clauses = []
    for clause in text.cursor.rest().split():
        words = [token.word for token in clause.tokens] + [""] * 4
        adds_key = words[0] == "ADD" and (words[1] in KEYS or (words[1] == "CONSTRAINT" and words[3] in KEYS))
        adds_counter = words[0] == "MODIFY" and "AUTO_INCREMENT" in words
        if (
            not (adds_key or adds_counter or NEXT_VALUE.fullmatch(text.of(clause)))
            or "FIRST" in words
            or "AFTER" in words
        ):
            return []
        clauses.append(text.of(clause))
    return clauses


def with_clauses(create: Text, clauses: list[str]) -> Text:
    """Return a CREATE TABLE statement that includes the result of `late_clauses`."""
    text = _after_name(create.sql, create)
    body = text.cursor.rest()
    items = list(body.group().split())
    columns = {item.peek().value.lower(): item for item in items if item.peek().word not in NOT_A_COLUMN}
    end = body.peek(-1)
    changed: dict[str, str] = {}
    keys = counter = ""
    for sql in clauses:
        clause = Text(sql, create.session).cursor
        verb = clause.take().word
        clause.accept("COLUMN")
        if verb == "ADD":
            keys += ",\n  " + sql[clause.peek().start :]
        elif verb == "AUTO_INCREMENT":
            counter = " " + sql
        else:
            changed[clause.peek().value.lower()] = sql[clause.peek().start :]
    for name, sql in changed.items():
        if name not in columns:
            raise BadFile(f"ALTER TABLE modifies the unknown column {name}. Correct the statement")
        text.replace(columns[name].tokens[0], columns[name].tokens[-1], sql)
    text.replace(end, end, f"{keys}){counter}")
    return _after_name(str(text), create)


def _after_name(sql: str, original: Text) -> Text:
    text = Text(sql, original.session, original.cursor.fold_case)
    text.cursor.at = original.cursor.at
    return text
