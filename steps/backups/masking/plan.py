"""Applies the rules to the plan of a restore. It refuses a column without a rule, and masks that would break a key."""

import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from steps.backups.dump_format.metadata import RestorePlan, TablePlan, with_locked_definers
from steps.backups.masking.expressions import JSON, group_of
from steps.backups.masking.misspellings import misspellings
from steps.backups.masking.rules import CLEAR, FILE, NO_ROWS, Rule, Rules
from steps.backups.masking.suggestions import MOST_SHOWN, ask_for_rules, usual_rules
from steps.backups.masking.table import RuledTable
from steps.clients.mysql.tokens import tokenize
from steps.core.advice import manual
from steps.core.errors import Refused
from steps.core.text import counted, join_names

_MAX_COLLISION_RISK = 0.001


@dataclass(frozen=True)
class MaskedPlan:
    """The result of applying the rules to a restore.

    Attributes:
        plan: The plan, without `mask_key`.
        tables: The tables that are restored.
        all_tables: All tables of the backup.
    """

    plan: RestorePlan
    rules: Rules
    tables: Sequence[RuledTable]
    all_tables: Sequence[RuledTable]

    @property
    def kept_by_type(self) -> list[str]:
        """The restored columns that only `keep-types` lets through."""
        return [table.place(column.name) for table in self.tables for column in table.kept_by_type]

    @property
    def empty(self) -> list[str]:
        """The restored tables that get no rows because of `no-rows`."""
        return [table.name for table in self.tables if not table.has_rows]


type _Reference = tuple[RuledTable, str, RuledTable, str]
"""A column of a foreign key with its table, and the column that it refers to with its table."""


def mask_plan(plan: RestorePlan, rules: Rules, whole: RestorePlan) -> MaskedPlan:
    """Return the plan of a masked copy. It has no histograms, and its only accounts are locked definers.

    Args:
        whole: The plan of the entire backup, of which `plan` may be a selection.

    Raises:
        Refused: The rules are incomplete, or do not fit the tables.
    """
    all_tables = {_key(each): RuledTable(each, rules) for each in whole.tables}
    tables = {key: all_tables[key] for key in map(_key, plan.tables)}
    _require_rules(list(tables.values()), rules)
    references = list(_references(tables))
    _share_widths(references)
    problems = misspellings(list(all_tables.values()), rules)
    problems += filter(None, (_reference_problem(*each) for each in references))
    problems += [problem for table in tables.values() for problem in _column_problems(table)]
    if problems:
        advice = manual(f"Correct {FILE} in ConfigMap {rules.config_map}.", "The rules do not fit the backup.")
        raise Refused.because(problems[:MOST_SHOWN], advice=[advice])
    schemas = tuple(
        replace(schema, tables=tuple(_masked(tables[_key(each)]) for each in schema.tables)) for schema in plan.schemas
    )
    masked = replace(with_locked_definers(plan, plan.users), schemas=schemas, is_masked=True)
    # An unfinished restore must not continue with other masks, or with none.
    decisions = json.dumps([plan.fingerprint, [(each.masks, bool(each.chunks)) for each in masked.tables]])
    masked = replace(masked, fingerprint=hashlib.sha256(decisions.encode()).hexdigest())
    return MaskedPlan(masked, rules, list(tables.values()), list(all_tables.values()))


def _key(table: TablePlan) -> tuple[str, str]:
    return table.meta.schema, table.meta.table


def _masked(table: RuledTable) -> TablePlan:
    plan = replace(table.plan, meta=replace(table.plan.meta, histograms=[]))
    if not table.has_rows:
        return replace(plan, chunks=(), rows=0)
    masks = table.masks()
    if any(group_of(table.columns[name]) == JSON for name in masks):
        # Restoring the types in documents would write originals to a temporary table.
        plan = replace(plan, chunks=tuple(replace(chunk, types=None) for chunk in plan.chunks))
    return replace(plan, masks={table.columns[name].written_name: mask.sql for name, mask in masks.items() if mask})


def _require_rules(tables: Sequence[RuledTable], rules: Rules) -> None:
    if not (lacking := [table for table in tables if table.missing]):
        return
    columns = [table.place(column.name) for table in lacking for column in table.missing]
    reason = f"ConfigMap {rules.config_map} has no rule for {counted(len(columns), 'column')}: {join_names(columns, 3)}"
    advice = ask_for_rules({table: usual_rules(table.missing) for table in lacking}, "Every column needs a rule.")
    raise Refused.because([reason], advice=[advice])


def _references(tables: Mapping[tuple[str, str], RuledTable]) -> Iterator[_Reference]:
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


def _reference_problem(child: RuledTable, column: str, parent: RuledTable, referenced: str) -> str:
    rule, parent_rule = child.rules.get(column), parent.rules.get(referenced)
    seen = f"{child.place(column)} refers to {parent.place(referenced)}"
    if rule == Rule(CLEAR) and child.columns[column].nullable:
        return ""
    if not parent.has_rows:
        return f"{seen}, whose table has {NO_ROWS}: give {child.name} that rule too, or clear a nullable column"
    if rule and parent_rule and rule.kind != parent_rule.kind:
        return f"{seen}, but has the rule {rule.kind} instead of {parent_rule.kind}"
    return ""


def _column_problems(table: RuledTable) -> Iterator[str]:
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
    for entry in table.own_entries:
        generated = [name for name in entry.masked if name in table.columns and table.columns[name].generated]
        yield from (
            f"{table.place(name)} is generated: mask the columns that it is computed from" for name in generated
        )


def _unready_columns(table: RuledTable, column: str) -> list[str]:
    """Return the other columns in an expression that could still have their original values when it is evaluated."""
    expression = table.rules[column].expression
    names = [each.value.lower() for each in tokenize(expression) if each.word or expression[each.start] == "`"]
    others = (name for name in names if name != column and name in table.columns)
    return [name for name in others if table.is_sql(name) or table.columns[name].generated]
