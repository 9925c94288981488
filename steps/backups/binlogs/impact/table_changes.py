"""Tracks statements that change an existing table: ALTER TABLE, CREATE INDEX, DROP INDEX and TRUNCATE."""

from steps.backups.binlogs.impact.catalog import Catalog, Step, Table
from steps.backups.binlogs.impact.differences import RowDifferences
from steps.backups.binlogs.impact.script import OMIT, Rewrite
from steps.backups.binlogs.impact.table_names import forget_rows, rename
from steps.backups.binlogs.statements.definition import Definition, alter_definition
from steps.backups.binlogs.statements.statement import Statement, parse
from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Name, replace_tokens

_BEFORE_A_NAME = ("ADD", "DROP", "MODIFY", "CHANGE", "ALTER", "COLUMN", "INDEX", "KEY", "CONSTRAINT", "PARTITION", "TO")
_NOT_A_NAME = frozenset({*_BEFORE_A_NAME, "UNIQUE", "FOREIGN", "FULLTEXT", "SPATIAL", "CHECK", "BY", "(", ""})


def truncate(catalog: Catalog, step: Step, statement: Statement) -> Rewrite | None:
    """Analyze TRUNCATE. Return None if the statement is sent unchanged."""
    name = statement.names[0]
    if (table := catalog.find(name)) is None:
        return None
    if step.skipped:
        forget_rows(catalog, table)
    elif not catalog.follows(name):
        return _omit(catalog, step, name, "truncates it")
    else:
        table.diverged |= bool(table.rows)
        table.rows, table.next_id, table.ordered = RowDifferences(), 1, True
    return None


def as_alter_table(index: Statement, sql_mode: int) -> Statement:
    """Convert CREATE INDEX or DROP INDEX to the equivalent ALTER TABLE statement."""
    name, table, rest = quoted(index.names[0].table), index.table or Name(), index.body.rest()
    if index.verb == "DROP":
        return parse(f"ALTER TABLE {table.sql} DROP INDEX {name}", table.schema, sql_mode)
    start = rest.peek().start
    end = rest.peek(-1).start if rest.skip_to("ALGORITHM", "LOCK") else len(index.sql)
    kind = " ".join(index.modifiers & {"UNIQUE", "FULLTEXT", "SPATIAL"})
    return parse(f"ALTER TABLE {table.sql} ADD {kind} INDEX {name} {index.sql[start:end]}", table.schema, sql_mode)


def alter_table(catalog: Catalog, step: Step, statement: Statement) -> Rewrite | None:
    """Analyze ALTER TABLE. Return None if the statement is sent unchanged."""
    name, new_name = statement.names[0], statement.new_name
    if (table := catalog.find(name)) is None:
        return None
    if other := statement.exchanged:
        return _exchange(catalog, step, name, other)
    before, kept = table.source, table.copy
    table.source = alter_definition(before, statement, str(step.position))
    copy = table.source if before is kept else alter_definition(kept, statement, str(step.position))
    old_keys, new_keys = _keys(before), _keys(table.source)
    if old_keys[:1] != new_keys[:1]:
        table.rows.lose_keys()
    elif old_keys != new_keys:
        # A unique or foreign key changed. Its values are unknown in rows that differ between the source and the copy.
        # Assume that the restored copy has key values that the source lacks.
        table.rows.unknown_extra |= table.rows.has_extra or bool(table.rows.changed)
    if _only_renames(statement):
        table.source = before
        return None if new_name == name or rename(catalog, step, name, new_name or name) else OMIT
    applied = False
    if step.skipped:
        _skip(table, statement, before)
    elif not catalog.follows(name):
        _omit(catalog, step, name, "alters it")
    elif problem := _blocking_reason(table, statement, before, copy):
        table.freeze(step.gtid, f"alters it, but {problem}")
    else:
        table.copy, applied = copy, True
    if new_name and new_name != name and not rename(catalog, step, name, new_name, possible=applied):
        table.copy, table.frozen, applied = kept, table.frozen or not step.skipped, False
    return _drop_added_key(step, table, statement) if applied else OMIT


def _omit(catalog: Catalog, step: Step, name: Name, action: str) -> Rewrite:
    table, other = catalog.source[name], catalog.copy.get(name)
    if not table.replaces:
        table.freeze(step.gtid, f"{action}, but {catalog.why_not_followed(name)}")
        if other and other is not table:
            other.conflict(step.gtid, "changes another table that has this name at the source")
    return OMIT


def _skip(table: Table, statement: Statement, before: Definition | None) -> None:
    """Record the differences that a skipped ALTER TABLE causes."""
    table.skipped_names |= _names_in(statement) or {""}
    # If the skipped statement changes a column's type, assume that the column's values now differ from the source.
    # The conversion can lose data, even if a later statement changes the type back.
    if before and table.source:
        old = {column.id: column.storage for column in before.columns}
        table.rows.changed_anywhere |= {
            column.id for column in table.source.columns if old.get(column.id) not in (None, column.storage)
        }
    fewer_keys = before and table.source and len(table.source.foreign) < len(before.foreign)
    if fewer_keys or _has_clause(statement, ("DROP", "TRUNCATE"), "PARTITION"):
        table.rows.unknown_extra = True
    if _has_clause(statement, ("IMPORT",), "TABLESPACE"):
        table.rows.unknown_missing = True


def _blocking_reason(table: Table, statement: Statement, before: Definition | None, copy: Definition | None) -> str:
    """Return the reason why ALTER TABLE would have a different effect in the restored copy, or an empty string."""
    if _has_clause(statement, ("DISCARD", "IMPORT"), "TABLESPACE") or _has_clause(statement, ("DISCARD",), "PARTITION"):
        return "the rows of a transportable tablespace are not in the binary log"
    if names := sorted(table.skipped_names & (_names_in(statement) | _names_used(statement)) - {""}):
        return f"it refers to {', '.join(names)}, which a skipped statement has changed"
    if before is not table.copy and copy is None:
        return "it does not match the table's definition in the copy"
    if table.rows and before and table.source and table.source.counter not in ("", before.counter):
        return "it assigns AUTO_INCREMENT values, and the copy's rows differ from the source's"
    return ""


def _drop_added_key(step: Step, table: Table, statement: Statement) -> Rewrite | None:
    """Make an ALTER TABLE statement that adds a key also drop the invisible primary key that the restore added."""
    definition, body = table.source, statement.body.rest()
    if not table.added_key or definition is None:
        return None
    has_two_counters = table.added_key == "my_row_id" and definition.counter
    if not (definition.key or has_two_counters):
        return None
    first = body.peek()
    drop = f"DROP PRIMARY KEY, DROP COLUMN {quoted(table.added_key)}, "
    replacements = {first: drop + statement.sql[first.start : first.end]}
    for clause in body.split():
        # Reset ALGORITHM and LOCK to DEFAULT, because dropping a primary key can require a table copy.
        if clause.accept("ALGORITHM", "LOCK"):
            clause.accept("=")
            replacements[clause.peek()] = "DEFAULT"
    if not table.ordered and definition.counter:
        table.freeze(step.gtid, "assigns AUTO_INCREMENT values to rows whose order the restore may have changed")
    table.added_key = ""
    return Rewrite(replace_tokens(statement.sql, replacements))


def _exchange(catalog: Catalog, step: Step, name: Name, other: Name) -> Rewrite | None:
    """Analyze EXCHANGE PARTITION, which moves rows between two tables without row events."""
    tables = {table_name: table for table_name in (name, other) if (table := catalog.find(table_name))}
    if step.skipped:
        for table in tables.values():
            table.rows.unknown_missing = table.rows.unknown_extra = True
        return OMIT
    if all(
        catalog.follows(table_name) and not table.rows and not table.skipped_names
        for table_name, table in tables.items()
    ):
        return None
    for table in tables.values():
        if any(catalog.wants(table_name) or tables[table_name].origin in catalog.hints.needed for table_name in tables):
            catalog.hints.needed.add(table.origin)
        table.freeze(step.gtid, f"exchanges a partition of {name} with {other}, and one of them differs in the copy")
    return OMIT


def _keys(definition: Definition | None) -> list[object]:
    """Return the columns and storage formats of each unique and foreign key.

    The list starts with `definition.key`, which is the key that identifies a row.
    """
    if definition is None:
        return []
    keys = [definition.key, *definition.unique.values(), *(foreign.columns for foreign in definition.foreign.values())]
    storage = {column.id: column.storage for column in definition.columns}
    return [[(part, storage.get(part)) for part in key] for key in keys]


def _only_renames(statement: Statement) -> bool:
    clauses = list(statement.body.rest().split())
    return len(clauses) == 1 and clauses[0].peek().word == "RENAME" and statement.new_name is not None


def _has_clause(statement: Statement, verbs: tuple[str, ...], noun: str) -> bool:
    return any(clause.accept(*verbs) and clause.accept(noun) for clause in statement.body.rest().split())


def _names_in(statement: Statement) -> set[str]:
    """Return the names of the columns, indexes, constraints and partitions that ALTER TABLE changes."""
    tokens = statement.body.rest().tokens
    names = {
        token.value.lower()
        for previous, token in zip(tokens, tokens[1:], strict=False)
        if previous.word in _BEFORE_A_NAME and (not token.word or token.word not in _NOT_A_NAME)
    }
    return names - {"default"}


def _names_used(statement: Statement) -> set[str]:
    """Return the words of an ALTER TABLE statement that may be column names.

    These are the words inside parentheses, and those that follow a comma or the keyword AFTER.
    """
    names, depth, body = set(), 0, statement.body.rest()
    while body:
        previous, token = body.peek(-1), body.take()
        depth += (token.word == "(") - (token.word == ")")
        if depth or previous.word in ("AFTER", ","):
            names.add(token.value.lower())
    return names
