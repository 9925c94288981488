"""Tracks statements that create, rename and drop tables and views."""

from dataclasses import replace

from steps.backups.binlogs.impact.catalog import Catalog, Step, Table
from steps.backups.binlogs.impact.differences import RowDifferences
from steps.backups.binlogs.impact.script import OMIT, Rewrite
from steps.backups.binlogs.statements.definition import Definition, create_definition
from steps.backups.binlogs.statements.statement import Statement
from steps.clients.mysql.tokens import Name, Token, replace_tokens
from steps.cluster.model.operator.names import METADATA

_FUNCTIONS_WITH_FROM = ("EXTRACT", "TRIM", "SUBSTRING", "SUBSTR")
"""Functions whose argument list can contain the keyword FROM."""
_NAME_IN_USE = "the copy still has another table with this name"


def create_table(catalog: Catalog, step: Step, statement: Statement) -> Rewrite | None:
    """Analyze CREATE TABLE. Return None if the statement is sent unchanged."""
    name, body = statement.names[0], statement.body.rest()
    if "IF" in statement.modifiers and (name in catalog.source or (name not in catalog.gone and catalog.find(name))):
        # The table exists, or may exist as an excluded table, so assume that CREATE TABLE IF NOT EXISTS did nothing.
        return None if name in catalog.copy else OMIT
    table = Table(step.position, absence="it was created under an excluded name")
    wanted = catalog.wants(name) or table.origin in catalog.hints.needed
    body.accept("(")
    if body.accept("LIKE"):
        problem = _copy_definition(catalog, table, body.name(), wanted)
    else:
        table.source = table.copy = create_definition(statement, catalog.schemas.get(name.schema, ""))
        if charset := catalog.source_charsets.get(name.schema):
            table.source = create_definition(statement, charset)
        known = catalog.wants(Name(name.schema)) or (table.source and table.source.charset)
        problem = "" if known else "the default character set of its excluded schema is unknown"
    kept = catalog.copy.get(name)
    if kept and not kept.is_view and (step.skipped or "IF" in statement.modifiers) and _is_dropped(catalog, kept):
        _continue_table(catalog, name, kept, table.source)
        return OMIT
    return _add_table(catalog, step, name, table, wanted, problem)


def create_view(catalog: Catalog, step: Step, statement: Statement) -> Rewrite | None:
    """Analyze CREATE VIEW or ALTER VIEW. Return None if the statement is sent unchanged."""
    name, replaces = statement.names[0], statement.verb == "ALTER" or "REPLACE" in statement.modifiers
    if "IF" in statement.modifiers and name in catalog.source:
        return None if name in catalog.copy else OMIT
    missing = next((table for table in _tables_in(statement, catalog) if table not in catalog.copy), None)
    problem = f"it selects from {missing}, which is not in the copy" if missing else ""
    old = catalog.copy.get(name)
    if replaces and old and old.is_view:
        catalog.source[name] = old
        if problem and not step.skipped:
            old.conflict(step.gtid, f"replaces it, but {problem}")
            return OMIT
        return None
    view = Table(step.position, is_view=True, absence="it was created under an excluded name")
    wanted = catalog.wants(name) or view.origin in catalog.hints.needed
    if (result := _add_table(catalog, step, name, view, wanted, problem)) or statement.verb != "ALTER":
        return result
    # Backups omit broken views, so the restored copy may lack this view. Replace ALTER with CREATE.
    return Rewrite(replace_tokens(statement.sql, {statement.body.tokens[0]: "CREATE"}))


def drop_tables(catalog: Catalog, step: Step, statement: Statement) -> Rewrite | None:
    """Analyze DROP TABLE or DROP VIEW. Return None if the statement is sent unchanged."""
    dropped = []
    for name in statement.names:
        if (
            name in catalog.source
            and catalog.source[name].is_view != (statement.kind == "VIEW")
            and name in catalog.copy
        ):
            # DROP TABLE IF EXISTS on a view, or DROP VIEW IF EXISTS on a table, causes only a warning.
            dropped.append(name)
            continue
        table, in_copy = catalog.remove(step, name), catalog.copy.get(name)
        if step.skipped and in_copy:
            # The replay skips this DROP, so the restored copy keeps rows that the source no longer has.
            # Record these extra rows, because they may reference rows in other tables.
            in_copy.rows.unknown_extra = True
        if step.skipped or (in_copy is None and (table or not catalog.wants(name))):
            continue
        # `in_copy is table` is also true if neither the source nor the copy has the table, because both are None.
        if in_copy is table:
            catalog.copy.pop(name, None)
            dropped.append(name)
        elif in_copy:
            in_copy.conflict(step.gtid, "drops another table that has this name at the source; the copy keeps its own")
    if dropped == statement.names:
        # Backups omit broken views, so the restored copy may lack this view. Add IF EXISTS to DROP VIEW.
        return Rewrite(statement.if_exists) if statement.kind == "VIEW" else None
    return Rewrite(f"DROP {statement.kind} IF EXISTS {', '.join(map(statement.written, dropped))}") if dropped else OMIT


def rename_tables(catalog: Catalog, step: Step, statement: Statement) -> Rewrite | None:
    """Analyze RENAME TABLE. Return None if the statement is sent unchanged."""
    pairs = statement.renames
    tables = [catalog.source.get(old) for old, _ in pairs]
    done = [(old, new) for old, new in pairs if rename(catalog, step, old, new)]
    if done == pairs:
        return None
    if any(table and table.cause for table in tables):
        for table in filter(None, (catalog.copy.get(new) for _, new in done)):
            table.conflict(step.gtid, "renames it together with tables that the copy cannot rename")
    return rewritten_rename(statement, done)


def rewritten_rename(statement: Statement, pairs: list[tuple[Name, Name]]) -> Rewrite:
    """Return a RENAME TABLE statement with only some of its pairs of old and new names."""
    renames = (" TO ".join(map(statement.written, pair)) for pair in pairs)
    return Rewrite(f"RENAME TABLE {', '.join(renames)}") if pairs else OMIT


def rename(catalog: Catalog, step: Step, old: Name, new: Name, *, possible: bool = True) -> bool:
    """Rename a table on the source and, if possible, in the restored copy. Return whether the copy was changed."""
    if old.schema == "mysql" and old not in catalog.source:
        catalog.source[old] = catalog.copy[old] = Table(old)
    table = catalog.source[new] = catalog.remove(step, old) or Table(old)
    if step.skipped or catalog.copy.get(new) is table:
        return False
    present = catalog.copy.get(old) is table
    if not present and (kept := catalog.copy.get(old)):
        kept.conflict(step.gtid, "renames another table that has this name at the source; the copy keeps its own")
    if possible and present and new not in catalog.copy and catalog.provide_schema(new.schema):
        catalog.copy[new] = catalog.copy.pop(old)
        for child, _ in catalog.children(old):
            _rename_parent(child, old, new)
        catalog.check_successor(step, new, table)
        catalog.version += 1
        return True
    for child, _ in catalog.children(old) if not present else ():
        child.conflict(step.gtid, f"renames its parent {old} to {new}, which the foreign key in the copy cannot follow")
    if present or catalog.wants(new):
        if catalog.wants(new):
            catalog.hints.needed.add(table.origin)
        problem = _NAME_IN_USE if new in catalog.copy else catalog.why_not_followed(new)
        table.conflict(step.gtid, f"renames {old} to {new}, but {problem}")
        if other := catalog.copy.get(new):
            other.conflict(step.gtid, f"renames {old} to this table's name, which is not possible in the copy")
    return False


def forget_rows(catalog: Catalog, table: Table) -> None:
    """Record that a table was emptied only on the source. The restored copy keeps its rows and AUTO_INCREMENT value."""
    catalog.hints.counted.update([table.origin] if table.copy and table.copy.counter else [])
    table.rows = RowDifferences(unknown_extra=True, reserved=table.next_id)


def _add_table(catalog: Catalog, step: Step, name: Name, table: Table, wanted: bool, problem: str) -> Rewrite | None:
    """Add a new table to the source's catalog and, if possible, to the catalog of the restored copy."""
    catalog.source[name] = table
    if step.skipped:
        table.absence = f"{step.gtid}, which creates it, is skipped"
        table.rows.unknown_missing = True
    if step.skipped or not wanted:
        return OMIT
    if kept := catalog.copy.get(name):
        problem, table.replaces = "it already exists in the copy", True
        kept.conflict(step.gtid, f"creates it, but {problem}; its later changes are left out")
    elif not problem and not catalog.provide_schema(name.schema):
        problem = "its schema is not in the copy"
    if problem:
        table.absence = problem
        table.freeze(step.gtid, f"creates it, but {problem}")
        return OMIT
    catalog.copy[name] = table
    catalog.check_successor(step, name, table)
    return None


def _copy_definition(catalog: Catalog, table: Table, like: Name, wanted: bool) -> str:
    """Analyze CREATE TABLE ... LIKE. Return the reason why the restored copy cannot run it, or an empty string."""
    if (model := catalog.find(like)) is None or _is_system(like):
        return "" if like.schema == "mysql" or _is_system(like) else f"its LIKE table {like} is not in the copy"
    table.source = model.source and replace(model.source, foreign={})
    table.copy = table.source if model.copy is model.source else model.copy and replace(model.copy, foreign={})
    table.added_key, table.skipped_names = model.added_key, set(model.skipped_names)
    if catalog.follows(like):
        return ""
    catalog.hints.needed.update([model.origin] if wanted else [])
    return f"its LIKE table {like} cannot be used: {catalog.why_not_followed(like)}"


def _is_dropped(catalog: Catalog, table: Table) -> bool:
    return all(other is not table for other in catalog.source.values())


def _continue_table(catalog: Catalog, name: Name, table: Table, definition: Definition | None) -> None:
    """Treat a recreated table as a continuation of the original table, which was dropped only on the source.

    The columns of the two tables are matched by name.
    """
    known = {column.name: column.id for column in table.copy.columns} if table.copy else {}
    if definition is not None:
        ids = {column.id: known.get(column.name, f"new{column.id}") for column in definition.columns}
        definition = replace(
            definition,
            columns=tuple(replace(column, id=ids[column.id]) for column in definition.columns),
            unique={key: tuple(map(ids.__getitem__, parts)) for key, parts in definition.unique.items()},
            foreign=table.copy.foreign if table.copy else {},
        )
    catalog.source[name], table.source = table, definition
    forget_rows(catalog, table)


def _rename_parent(child: Table, old: Name, new: Name) -> None:
    def renamed(definition: Definition | None) -> Definition | None:
        keys = definition.foreign.items() if definition else ()
        foreign = {name: replace(key, parent=new) if key.parent == old else key for name, key in keys}
        return definition and replace(definition, foreign=foreign)

    copy = renamed(child.copy)
    child.source, child.copy = copy if child.source is child.copy else renamed(child.source), copy


def _tables_in(view: Statement, catalog: Catalog) -> list[Name]:
    """Return the tables that a view may select from. Only known tables and excluded tables are returned."""
    body, found = view.body.rest(), []
    tokens = body.tokens
    cte_names = {
        token.value
        for token, *after in zip(tokens, tokens[1:], tokens[2:], strict=False)
        if _words(after) == ["AS", "("]
    }
    while body:
        if (word := body.take().word) not in ("FROM", "JOIN", ",") or body.peek(-4).word in _FUNCTIONS_WITH_FROM:
            continue
        while body.accept("("):
            pass
        name = body.rest().name()
        if name.schema and name.table not in cte_names and not _is_system(name) and body.peek().word != "SELECT":
            found += [name] if (catalog.source.get(name) if word == "," else catalog.find(name)) else []
    return found


def _words(tokens: list[Token]) -> list[str]:
    return [token.word for token in tokens]


def _is_system(name: Name) -> bool:
    return name.schema.lower() in ("information_schema", "performance_schema", "sys", METADATA)
