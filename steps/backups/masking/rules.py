"""Reads the rules of a masked restore, and finds the rule for a column."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import NoReturn

lazy import yaml

from steps.clients.kube.config_maps import config_map_data
from steps.clients.mysql.name_pattern import NamePattern, PatternIndex, split_name
from steps.clients.mysql.tokens import tokenize
from steps.cluster.model.client import Kube
from steps.core.errors import BadParameters
from steps.core.yaml_mistakes import yaml_mistake

FILE = "rules.yaml"
KEEP, CLEAR, HASH, EMAIL, SQL, NO_ROWS = "keep", "clear", "hash", "email", "sql", "no-rows"
KEEP_TYPES = "keep-types"
TYPE_GROUPS = ("number", "time", "enum")
"""The groups of types that `keep-types` accepts. A column that can hold arbitrary text always needs a rule."""

_BEYOND_THE_ROW = frozenset({"@", ";", "SELECT", "TABLE", "LOAD_FILE"})
_QUOTES = frozenset("'\"`")


@dataclass(frozen=True)
class Rule:
    """The rule for one column. Only the kind `sql` has an `expression`."""

    kind: str
    expression: str = ""

    @property
    def as_yaml(self) -> object:
        return {SQL: self.expression} if self.kind == SQL else self.kind


@dataclass(frozen=True)
class Entry:
    """The rules for the tables that match a name or a pattern.

    Attributes:
        whole: `keep` or `no-rows`, or empty if the entry has rules for columns.
        columns: The rules by the column's name in lowercase.
    """

    name: str
    whole: str
    columns: Mapping[str, Rule]

    @cached_property
    def pattern(self) -> NamePattern:
        return NamePattern(self.name)

    @cached_property
    def names_table(self) -> bool:
        """Whether the entry is for exactly one table. A schema's name counts as a pattern for its tables."""
        return self.pattern.is_name and bool(split_name(self.name)[1])

    @cached_property
    def masked(self) -> list[str]:
        """The columns with any rule but `keep`."""
        return [name for name, rule in self.columns.items() if rule.kind != KEEP]


class Rules:
    """The content of `FILE`. The entries are indexed, because thousands of tables may each have one."""

    def __init__(self, config_map: str, entries: Sequence[Entry], keep_types: frozenset[str]) -> None:
        self.config_map = config_map
        self.entries = entries
        self.keep_types = keep_types
        self._patterns = [each for each in entries if not each.pattern.is_name]
        self._index = PatternIndex([each.pattern for each in self._patterns])
        self._named: dict[tuple[str, str], list[Entry]] = {}
        for entry in entries:
            if entry.pattern.is_name:
                self._named.setdefault(split_name(entry.name), []).append(entry)

    def entries_for(self, schema: str, table: str) -> list[Entry]:
        named = [*self._named.get((schema, table), ()), *self._named.get((schema, ""), ())]
        return named + [self._patterns[position] for position in self._index.matching(schema, table)]


def rule_for(entries: Sequence[Entry], column: str) -> Rule | None:
    """Return a column's rule. A name overrides a pattern, and among patterns a mask overrides `keep`."""
    named = [each for each in entries if column in each.columns]
    if named:
        return max(named, key=lambda each: (each.names_table, each.columns[column].kind != KEEP)).columns[column]
    return Rule(KEEP) if any(each.whole == KEEP for each in entries) else None


def has_rows(entries: Sequence[Entry]) -> bool:
    """Return whether a table gets rows. A name overrides a pattern, and among patterns `no-rows` overrides the rest."""
    deciding = [each for each in entries if each.names_table] or entries
    return all(each.whole != NO_ROWS for each in deciding)


def read_rules(kube: Kube, name: str) -> Rules:
    """Return the rules in a ConfigMap. Raise BadParameters if it is missing or invalid."""
    data = config_map_data(kube.find("configmaps", name), [FILE])
    if FILE not in data:
        raise BadParameters(
            f"mask: there is no ConfigMap {name} with the key {FILE}. Create it with `kubectl create configmap {name} "
            f"--from-literal={FILE}= -n {kube.namespace}`. A dry run then lists the rules that it needs."
        )
    return parse_rules(name, data[FILE])


def parse_rules(config_map: str, text: str) -> Rules:
    try:
        document = _load(text)
        keep_types = _keep_types(document.pop(KEEP_TYPES, []))
        return Rules(config_map, [_entry(name, value) for name, value in document.items()], keep_types)
    except ValueError as error:
        raise BadParameters(f"Correct {FILE} in ConfigMap {config_map}: {error}. Nothing was changed.") from error


def _load(text: str) -> dict[str, object]:
    if mistake := yaml_mistake(text):
        raise ValueError(mistake)
    try:
        # With this loader, a column named `on` or `null` stays text.
        document = yaml.load(text, yaml.BaseLoader) or {}
    except yaml.YAMLError as error:
        raise ValueError(f"{' '.join(str(error).split())}. A pattern that starts with * needs quotes") from error
    if not isinstance(document, dict):
        _reject("the file", "a rule for each table, such as shop.customers: {mail: email}")
    return document


def _keep_types(value: object) -> frozenset[str]:
    groups = value if isinstance(value, list) else [value]
    if any(group not in TYPE_GROUPS for group in groups):
        _reject(KEEP_TYPES, f"a list of {', '.join(TYPE_GROUPS)}")
    return frozenset(map(str, groups))


def _entry(name: str, value: object) -> Entry:
    if value in (KEEP, NO_ROWS):
        return Entry(name, str(value), {})
    if not isinstance(value, dict):
        _reject(name, f"{KEEP}, {NO_ROWS} or a rule for each column")
    columns = {column.lower(): _rule(f"{name}.{column}", rule) for column, rule in value.items()}
    if len(columns) < len(value):
        _reject(name, "one rule for each column, in any letter case")
    return Entry(name, "", columns)


def _rule(place: str, value: object) -> Rule:
    match value:
        case str(kind) if kind in (KEEP, CLEAR, HASH, EMAIL):
            return Rule(kind)
        case {"sql": str(expression), **others} if not others:
            if not _is_expression_of_row(expression):
                _reject(place, "one complete expression without variables, subqueries or files")
            return Rule(SQL, expression)
    _reject(place, f"{KEEP}, {CLEAR}, {HASH}, {EMAIL} or {{{SQL}: EXPRESSION}}")


def _is_expression_of_row(expression: str) -> bool:
    """The server evaluates the expression as root, in a session whose variables hold the key and original values."""
    depth = 0
    tokens = tokenize(expression)
    for token in tokens:
        depth += (token.word == "(") - (token.word == ")")
        if depth < 0 or token.word in _BEYOND_THE_ROW or token.word in _QUOTES:
            return False
    return bool(tokens) and depth == 0


def _reject(place: str, expected: str) -> NoReturn:
    raise ValueError(f"{place} must have {expected}")
