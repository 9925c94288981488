"""Applies the rules to the plan of a restore. It refuses a column without a rule, and masks that would break a key."""

import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

lazy import yaml

from steps.backups.binlogs.statements.columns import Column
from steps.backups.binlogs.statements.definition import create_definition
from steps.backups.binlogs.statements.statement import parse
from steps.backups.dump_format.ddl_reader import create_table
from steps.backups.dump_format.metadata import RestorePlan, TablePlan, with_locked_definers
from steps.backups.masking.expressions import JSON, TEXT, Mask, group_of, mask_of, width_of
from steps.backups.masking.rules import (
    CLEAR,
    EMAIL,
    FILE,
    HASH,
    KEEP,
    NO_ROWS,
    SQL,
    TYPE_GROUPS,
    Entry,
    Rule,
    Rules,
    rule_for,
)
from steps.clients.mysql.name_pattern import quote_if_needed
from steps.clients.mysql.tokens import tokenize
from steps.core.advice import manual
from steps.core.errors import Refused
from steps.core.log import log
from steps.core.text import counted, join_names

_MAX_COLLISION_RISK = 0.001
_MOST_SHOWN = 50
"""Limit on the tables or problems in a refusal. The log has all missing rules."""


@dataclass(frozen=True)
class MaskedPlan:
    """A plan without `mask_key`, and the columns that only `keep-types` lets through."""

    plan: RestorePlan
    kept_by_type: Sequence[str]


class _Table:
    """A table of the dump with its rules. The mappings are keyed by the column's name in lowercase."""

    def __init__(self, plan: TablePlan, rules: Rules) -> None:
        self.plan = plan
        self.name = quote_if_needed(plan.meta.schema, plan.meta.table)
        definition = create_definition(parse(create_table(plan.ddl) or "", plan.meta.schema))
        self.columns = {each.name: each for each in definition.columns} if definition else {}
        if definition is None or not self.columns.keys() >= {name.lower() for name in plan.meta.columns}:
            raise Refused.because([f"the columns of {self.name} cannot be read, so it cannot be masked"])
        self.definition = definition
        self.entries = rules.entries_for(plan.meta.schema, plan.meta.table)
        self.has_rows = not any(each.whole == NO_ROWS for each in self.entries)
        self.widths = {name: width_of(column) for name, column in self.columns.items()}
        self.rules: dict[str, Rule] = {}
        self.kept_by_type: list[Column] = []
        self.missing: list[Column] = []
        for column in self.columns.values():
            if self.has_rows and not column.generated:
                self._decide(column, rules)

    def _decide(self, column: Column, rules: Rules) -> None:
        if rule := rule_for(self.entries, column.name):
            self.rules[column.name] = rule
        elif group_of(column) in rules.keep_types:
            self.rules[column.name] = Rule(KEEP)
            self.kept_by_type.append(column)
        else:
            self.missing.append(column)

    def names_of(self, ids: Sequence[str]) -> list[str]:
        names = {column.id: name for name, column in self.columns.items()}
        return [names[each] for each in ids]

    def place(self, column: str) -> str:
        return f"{self.name}.{self.columns[column].written_name}"

    def masks(self) -> dict[str, Mask | None]:
        """Return the masks in the order of evaluation. Those of `sql` are last, so they read the others' results."""
        masked = sorted((name for name, rule in self.rules.items() if rule.kind != KEEP), key=self.is_sql)
        return {name: mask_of(self.columns[name], self.rules[name], self.widths[name]) for name in masked}

    def is_sql(self, column: str) -> bool:
        return column in self.rules and self.rules[column].kind == SQL


type _Reference = tuple[_Table, str, _Table, str]
"""A column of a foreign key with its table, and the column that it refers to with its table."""


def mask_plan(plan: RestorePlan, rules: Rules) -> MaskedPlan:
    """Return the plan of a masked copy. It has no histograms, and its only accounts are locked definers.

    Raises:
        Refused: The rules are incomplete, or do not fit the tables.
    """
    tables = {(each.meta.schema, each.meta.table): _Table(each, rules) for each in plan.tables}
    _require_rules(list(tables.values()), rules)
    references = list(_references(tables))
    _share_widths(references)
    problems = [*_misspellings(list(tables.values()), rules, plan)]
    problems += filter(None, (_reference_problem(*each) for each in references))
    problems += [problem for table in tables.values() for problem in _column_problems(table)]
    if problems:
        advice = manual(f"Correct {FILE} in ConfigMap {rules.config_map}.", "The rules do not fit the backup.")
        raise Refused.because(problems[:_MOST_SHOWN], advice=[advice])
    schemas = tuple(
        replace(schema, tables=tuple(_masked(tables[schema.name, each.meta.table]) for each in schema.tables))
        for schema in plan.schemas
    )
    masked = replace(with_locked_definers(plan, plan.users), schemas=schemas, is_masked=True)
    # An unfinished restore must not continue with other masks, or with none.
    decisions = json.dumps([plan.fingerprint, [(each.masks, bool(each.chunks)) for each in masked.tables]])
    kept = [table.place(column.name) for table in tables.values() for column in table.kept_by_type]
    return MaskedPlan(replace(masked, fingerprint=hashlib.sha256(decisions.encode()).hexdigest()), kept)


def _masked(table: _Table) -> TablePlan:
    plan = replace(table.plan, meta=replace(table.plan.meta, histograms=[]))
    if not table.has_rows:
        return replace(plan, chunks=(), rows=0)
    masks = table.masks()
    if any(group_of(table.columns[name]) == JSON for name in masks):
        # Restoring the types in documents would write originals to a temporary table.
        plan = replace(plan, chunks=tuple(replace(chunk, types=None) for chunk in plan.chunks))
    return replace(plan, masks={table.columns[name].written_name: mask.sql for name, mask in masks.items() if mask})


def _require_rules(tables: Sequence[_Table], rules: Rules) -> None:
    if not (lacking := [table for table in tables if table.missing]):
        return
    lines = [_suggested_entry(table) for table in lacking]
    log("mask-rules-missing", rules=lines)
    columns = [table.place(column.name) for table in lacking for column in table.missing]
    reason = f"ConfigMap {rules.config_map} has no rule for {counted(len(columns), 'column')}: {join_names(columns, 3)}"
    action = f"Review these rules, and put them into {FILE} in place of any entries with the same names:"
    why = "Every column needs a rule." if len(lines) <= _MOST_SHOWN else "The log has the rules for the other tables."
    raise Refused.because([reason], advice=[manual("\n".join([action, *lines[:_MOST_SHOWN]]), why)])


def _suggested_entry(table: _Table) -> str:
    """Return one line of YAML with the table's own rules and a suggestion for each missing one."""
    own = next((each.columns for each in table.entries if each.name == table.name), {})
    entry = {name: rule.as_yaml for name, rule in own.items()}
    entry |= {column.written_name: _suggested_rule(column) for column in table.missing}
    line = yaml.safe_dump(
        {table.name: entry}, default_flow_style=True, sort_keys=False, allow_unicode=True, width=2**30
    )
    return line.strip()[1:-1]


def _suggested_rule(column: Column) -> str:
    group = group_of(column)
    if group in TYPE_GROUPS:
        return KEEP
    if group == TEXT and "mail" in column.name and mask_of(column, Rule(EMAIL), width_of(column)):
        return EMAIL
    return HASH if group in (TEXT, "binary") else CLEAR


def _misspellings(tables: Sequence[_Table], rules: Rules, plan: RestorePlan) -> Iterator[str]:
    """Find the masks that apply to nothing. The column that was meant may be kept by a broader rule."""
    columns: dict[str, set[str]] = {}
    for table in tables:
        for entry in table.entries:
            columns.setdefault(entry.name, set()).update(table.columns)
    has_broad_keep = any(map(_is_kept_by_broad_rule, tables))
    for entry in rules.entries:
        if entry.name in columns:
            unknown = [name for name, rule in entry.columns.items() if rule.kind != KEEP]
            yield from (f"{entry.name} has no column {name}" for name in unknown if name not in columns[entry.name])
        elif has_broad_keep and entry.whole != KEEP and _is_selected(entry, plan):
            yield f"the backup has no table {entry.name}, and a pattern or keep-types may keep the table that was meant"


def _is_kept_by_broad_rule(table: _Table) -> bool:
    is_named = any(each.name == table.name for each in table.entries)
    by_pattern = any(each.whole == KEEP and each.name != table.name for each in table.entries)
    return by_pattern or bool(table.kept_by_type and not is_named)


def _is_selected(entry: Entry, plan: RestorePlan) -> bool:
    """Return whether the restore would load an entry's tables if the backup had them."""
    whole_schemas = (schema.name for schema in plan.schemas if not schema.partial)
    return plan.whole or (entry.pattern.is_name and any(map(entry.pattern.may_have_table_of, whole_schemas)))


def _references(tables: Mapping[tuple[str, str], _Table]) -> Iterator[_Reference]:
    for child in tables.values():
        for key in child.definition.foreign.values():
            parent = tables.get(key.parent)
            if parent and child.has_rows and parent.columns.keys() >= set(key.referenced):
                for column, referenced in zip(child.names_of(key.columns), key.referenced, strict=True):
                    yield child, column, parent, referenced


def _share_widths(references: Sequence[_Reference]) -> None:
    """Give all columns that foreign keys connect the width of the narrowest one."""
    while unequal := [each for each in references if each[0].widths[each[1]] != each[2].widths[each[3]]]:
        for child, column, parent, referenced in unequal:
            child.widths[column] = parent.widths[referenced] = min(child.widths[column], parent.widths[referenced])


def _reference_problem(child: _Table, column: str, parent: _Table, referenced: str) -> str:
    rule, parent_rule = child.rules.get(column), parent.rules.get(referenced)
    seen = f"{child.place(column)} refers to {parent.place(referenced)}"
    if rule == Rule(CLEAR) and child.columns[column].nullable:
        return ""
    if not parent.has_rows:
        return f"{seen}, whose table has {NO_ROWS}: give {child.name} that rule too, or clear a nullable column"
    if rule and parent_rule and rule.kind != parent_rule.kind:
        return f"{seen}, but has the rule {rule.kind} instead of {parent_rule.kind}"
    return ""


def _column_problems(table: _Table) -> Iterator[str]:
    unique = {name for key in table.definition.unique.values() for name in table.names_of(key)}
    rows = table.plan.data_bytes if table.plan.rows is None else table.plan.rows
    for name, mask in table.masks().items():
        place, rule = table.place(name), table.rules[name]
        if mask is None:
            yield f"the rule {rule.kind} does not fit the type or length of {place}"
        elif name in unique and mask.values and rows * (rows - 1) / 2 > _MAX_COLLISION_RISK * mask.values:
            yield f"{place} is in a unique key, for which {rule.kind} has too few values: use sql"
        if unready := _unready_columns(table, name):
            yield f"the expression for {place} cannot use {unready[0]}, which is generated or also has sql"
    for entry in table.entries:
        masked = (name for name, rule in entry.columns.items() if rule.kind != KEEP and name in table.columns)
        generated = [name for name in masked if table.columns[name].generated and entry.pattern.is_name]
        yield from (
            f"{table.place(name)} is generated: mask the columns that it is computed from" for name in generated
        )


def _unready_columns(table: _Table, column: str) -> list[str]:
    """Return the other columns in an expression that could still have their original values when it is evaluated."""
    expression = table.rules[column].expression
    names = [each.value.lower() for each in tokenize(expression) if each.word or expression[each.start] == "`"]
    others = (name for name in names if name != column and name in table.columns)
    return [name for name in others if table.is_sql(name) or table.columns[name].generated]
