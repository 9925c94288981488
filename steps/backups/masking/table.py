"""Decides which rule applies to each column of a table."""

from collections.abc import Sequence

from steps.backups.binlogs.statements.columns import Column
from steps.backups.binlogs.statements.definition import create_definition
from steps.backups.binlogs.statements.statement import parse
from steps.backups.dump_format.ddl_reader import create_table
from steps.backups.dump_format.metadata import TablePlan
from steps.backups.masking.expressions import Mask, group_of, mask_of, width_of
from steps.backups.masking.rules import KEEP, SQL, Rule, Rules, has_rows, rule_for
from steps.clients.mysql.name_pattern import quote_if_needed
from steps.core.errors import Refused


class RuledTable:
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
        self.own_entries = [each for each in self.entries if each.names_table]
        self.has_rows = has_rows(self.entries)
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

    @property
    def kept(self) -> list[str]:
        """The columns whose originals are copied."""
        return [name for name, rule in self.rules.items() if rule.kind == KEEP]

    @property
    def broadly_kept(self) -> list[str]:
        """The kept columns that no entry names together with their table."""
        return [name for name in self.kept if not any(name in entry.columns for entry in self.own_entries)]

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
