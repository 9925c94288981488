"""The ``schema`` and ``schema.table`` names and patterns in parameters such as `tables`, `include` and `exclude`."""

import glob
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from fnmatch import fnmatchcase

from steps.core.parameters import Text

_LIKE_WILDCARDS = {"%": ".*", "_": "."}
_LIST = re.compile(r"(?:`[^`]*`|[^,`])+")
_QUOTED = re.compile(r"(?P<schema>(?:`[^`]*`)+|[^.`]+)(?:\.(?P<table>.+))?", re.DOTALL)
_NON_ASCII = r"\u00a1-\ud7ff\ue000-\uffff"
_PLAIN_NAME = re.compile(rf"(?! )[ A-Za-z0-9_${_NON_ASCII}-]*")
_NEVER_ALLOWED = re.compile(r"[\x00-\x1f\ud800-\udfff\U00010000-\U0010ffff]|\{\{")
"""Control characters, characters that MySQL rejects in names, and text that Argo would expand."""


class NameList(Text):
    """A list of MySQL names. It extends `alphabet` by spaces, non-ASCII letters, and any text in backticks."""

    punctuation_hint = "Separate names with commas, as in a,`b#1`"

    @property
    def for_webhooks(self) -> Text:
        """The same type, limited to `alphabet`."""
        return Text(self.name, self.alphabet, self.max_length, form=self.form)

    @property
    def expected(self) -> str:
        return f"{self.name}; put a name that contains punctuation in backticks"

    def problem(self, text: str) -> str:
        if found := _NEVER_ALLOWED.search(text):
            return f"it cannot contain {found[0]!r}"
        if text.count("`") % 2:
            return "a backtick is not closed. Inside backticks, write a backtick twice"
        if found := re.search(f"[^ {_NON_ASCII}{self.alphabet}]", re.sub(r"`[^`]*`", "", text)):
            return f"it cannot contain {found[0]!r} outside backticks. {self.punctuation_hint}"
        return super().problem("x" * len(text))


PATTERNS = NameList("patterns of schemas and tables, separated by commas", "A-Za-z0-9_.,*?$`-", 1000, form="patterns")
SCHEMA_LIST = NameList("names of schemas, separated by commas", "A-Za-z0-9_,$-", 2000, form="names")
TABLE_LIST = NameList("schema.table, several separated by commas", "A-Za-z0-9_,.$-", 2000, form="names")


def split_patterns(text: str | None) -> tuple[str, ...]:
    """Split a comma-separated list of patterns, ignoring commas inside backticks."""
    return tuple(_LIST.findall(text or ""))


class NamePattern:
    """A pattern in which ``*`` and ``?`` are wildcards and names in backticks are literal.

    An unquoted dot can be part of a schema name or separate the schema from the table, so both are tried.
    """

    def __init__(self, text: str) -> None:
        self.text = text
        self.readings: list[tuple[str, str | None]] = [(text, None)]
        self.readings += [(text[: dot.start()], text[dot.end() :]) for dot in re.finditer(r"\.", text)]
        if "`" in text and (match := _QUOTED.fullmatch(text)):
            table = match["table"]
            self.readings = [(_literal(match["schema"]), None if table is None else _literal(table))]

    @property
    def is_name(self) -> bool:
        """Whether the pattern has no wildcards."""
        return not self.wildcards

    @property
    def wildcards(self) -> set[str]:
        """The wildcard characters outside backticks."""
        return set("*?[") & set(re.sub(r"`[^`]*`", "", self.text))

    @property
    def fragments(self) -> list[str]:
        """Literal texts that occur in ``schema.table`` for every table that the pattern matches."""
        before_brackets = self.text.partition("[")[0]
        return re.split(r"[*?`]", before_brackets)

    def has_schema(self, schema: str) -> bool:
        """Return whether the pattern matches a whole schema."""
        return any(table is None and fnmatchcase(schema, pattern) for pattern, table in self.readings)

    def may_have_table_of(self, schema: str) -> bool:
        """Return whether the pattern matches a whole schema or could match a table in it."""
        return any(fnmatchcase(schema, pattern) for pattern, _ in self.readings)

    def has_table(self, schema: str, table: str) -> bool:
        """Return whether the pattern matches a table or view, either directly or through its schema."""
        # Let `*` match the dot between schema and table too, so that `*_log` matches every table that ends in `_log`.
        return (
            self.has_schema(schema)
            or fnmatchcase(f"{schema}.{table}", self.text)
            or any(
                table_pattern is not None and fnmatchcase(schema, pattern) and fnmatchcase(table, table_pattern)
                for pattern, table_pattern in self.readings
            )
        )


class PatternIndex:
    """Finds the patterns that match a table, without trying each of thousands.

    Each pattern is filed under the fragment that the fewest others share.
    """

    def __init__(self, patterns: Sequence[NamePattern]) -> None:
        self._patterns = patterns
        self._by_fragment: dict[str, list[int]] = {}
        uses = Counter(fragment for pattern in patterns for fragment in pattern.fragments)
        for position, pattern in enumerate(patterns):
            rarest = min(filter(None, pattern.fragments), key=lambda each: (uses[each], -len(each)), default="")
            self._by_fragment.setdefault(rarest, []).append(position)
        self._lengths = set(map(len, self._by_fragment))

    def matching(self, schema: str, table: str) -> list[int]:
        """Return the positions of the patterns that match a table, in ascending order."""
        name = f"{schema}.{table}"
        fragments = {name[at : at + length] for length in self._lengths for at in range(len(name) - length + 1)}
        candidates = [position for each in fragments for position in self._by_fragment.get(each, ())]
        return sorted(position for position in candidates if self._patterns[position].has_table(schema, table))


def like_pattern(pattern: str) -> re.Pattern[str]:
    """Translate a pattern of LIKE, as in an account's host or the schema of a grant. Use it with `fullmatch`."""
    parts = re.findall(r"\\?.", pattern, re.DOTALL)
    return re.compile("".join(_LIKE_WILDCARDS.get(part) or re.escape(part[-1]) for part in parts), re.DOTALL)


def split_name(name: str) -> tuple[str, str]:
    """Split a name into an unquoted schema and table. The table is empty if the name refers to a schema."""
    match = _QUOTED.fullmatch(name)
    return (_unquoted(match["schema"]), _unquoted(match["table"] or "")) if match else (name, "")


def _literal(part: str) -> str:
    return glob.escape(_unquoted(part)) if part != _unquoted(part) else part


def _unquoted(part: str) -> str:
    return part[1:-1].replace("``", "`") if len(part) > 2 and part[0] == part[-1] == "`" else part


def quote_if_needed(*names: str) -> str:
    """Return a pattern that matches exactly this schema, or this schema and table."""
    return ".".join(name if _PLAIN_NAME.fullmatch(name) else f"`{name.replace('`', '``')}`" for name in names)


def suggestion(wanted: Iterable[str], known: Iterable[str]) -> str:
    """Return a "Did you mean" hint with the closest known names, or an empty string if none is close."""
    by_text = {name.replace("`", "").lower(): name for name in known}
    close = [get_close_matches(text.replace("`", "").lower(), by_text, 1) for text in wanted]
    names = dict.fromkeys(by_text[matches[0]] for matches in close if matches)
    return f" Did you mean {', '.join(names)}?" if names else ""
