"""Writes Kubernetes objects as deterministic YAML."""

import re
from typing import Any

import yaml

_FIRST_KEYS = ("apiVersion", "kind", "metadata", "name", "spec")
_AMBIGUOUS = re.compile(r"[-+.\d].*|~|=|<<|null|true|false|yes|no|on|off|y|n", re.IGNORECASE)
"""Strings that a YAML parser might read as a number, date, boolean or null. Go's parser reads `y` as true."""
_WRITTEN: dict[str, str] = {}
"""Results of `as_yaml`, by the `repr` of the value.

`tiphys render` renders the project twice if a file changes, and PyYAML's fast C emitter cannot indent lists.
"""


class _Dumper(yaml.SafeDumper):
    """Writes block-style YAML, quotes ambiguous strings, and uses literal blocks for multi-line strings such as Lua."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        """Indent lists within mappings, as Kubernetes' own examples do."""
        super().increase_indent(flow, False)

    def ignore_aliases(self, data: Any) -> bool:
        """Repeat shared values instead of writing YAML aliases."""
        return True


def _represent_string(dumper: yaml.SafeDumper, value: str) -> yaml.ScalarNode:
    style = "|" if "\n" in value else '"' if _AMBIGUOUS.fullmatch(value) else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", value, style=style)


_Dumper.add_representer(str, _represent_string)


def ordered(value: Any) -> Any:
    """Return `value` with the keys of every mapping sorted, and identifying keys such as `kind` first."""
    if isinstance(value, dict):
        rank = {key: index for index, key in enumerate(_FIRST_KEYS)}
        keys = sorted(value, key=lambda key: (rank.get(key, len(rank)), key))
        return {key: ordered(value[key]) for key in keys}
    if isinstance(value, list):
        return [ordered(item) for item in value]
    return value


def as_yaml(value: Any) -> str:
    """Return `value` as deterministic YAML."""
    value = ordered(value)
    if (key := repr(value)) not in _WRITTEN:
        _WRITTEN[key] = yaml.dump(value, Dumper=_Dumper, sort_keys=False, width=1000, allow_unicode=True)
    return _WRITTEN[key]
