"""Suggests rules for the columns that need one."""

from collections.abc import Mapping, Sequence

lazy import yaml

from steps.backups.binlogs.statements.columns import Column
from steps.backups.masking.expressions import TEXT, group_of, mask_of, width_of
from steps.backups.masking.rules import CLEAR, EMAIL, FILE, HASH, KEEP, TYPE_GROUPS, Rule
from steps.backups.masking.table import RuledTable
from steps.core.advice import Advice, manual
from steps.core.log import log

MOST_SHOWN = 50
"""Limit on the tables or problems in a refusal. The log has all missing rules."""


def ask_for_rules(suggested: Mapping[RuledTable, Mapping[str, str]], why: str) -> Advice:
    """Return the advice to add rules, which are given by table and column, and log all of them."""
    lines = [_entry(table, rules) for table, rules in suggested.items()]
    log("mask-rules-missing", rules=lines)
    action = f"Review these rules, and put them into {FILE} in place of any entries with the same names:"
    if len(lines) > MOST_SHOWN:
        why += " The log has the rules for the other tables."
    return manual("\n".join([action, *lines[:MOST_SHOWN]]), why)


def usual_rules(columns: Sequence[Column]) -> dict[str, str]:
    return {column.written_name: _usual_rule(column) for column in columns}


def hiding_rules(columns: Sequence[Column]) -> dict[str, str]:
    """Return rules that keep nothing, for columns of the types that `keep-types` accepts."""
    return {each.written_name: HASH if mask_of(each, Rule(HASH), width_of(each)) else CLEAR for each in columns}


def _usual_rule(column: Column) -> str:
    group = group_of(column)
    if group in TYPE_GROUPS:
        return KEEP
    if group == TEXT and "mail" in column.name and mask_of(column, Rule(EMAIL), width_of(column)):
        return EMAIL
    return HASH if group in (TEXT, "binary") else CLEAR


def _entry(table: RuledTable, suggested: Mapping[str, str]) -> str:
    """Return one line of YAML with the table's own rules and the suggested ones."""
    own = table.own_entries[0].columns if table.own_entries else {}
    entry = {**{name: rule.as_yaml for name, rule in own.items()}, **suggested}
    line = yaml.safe_dump(
        {table.name: entry}, default_flow_style=True, sort_keys=False, allow_unicode=True, width=2**30
    )
    return line.strip()[1:-1]
