"""Loads the YAML of user-defined queries without losing the spelling of unquoted values.

YAML 1.1 reads ``NO`` as false, ``01234`` as 668 and ``12:30:00`` as 45000. Whether the user meant that conversion is
not known until the query has returned a result. The document is therefore loaded twice: once with YAML's type
conversion, and once with the values as written.
"""

import re
from typing import Any

import yaml

from steps.core.errors import BadParameters
from steps.core.yaml_mistakes import yaml_mistake

_TAG = "tag:yaml.org,2002:"
_EXPECT = re.compile(r"\bexpect\s*:")
_QUOTE_ADVICE = 'Put the value of expect in quotes, for example expect: ">= 100".'


class _TypedLoader(yaml.SafeLoader):
    """A safe loader that keeps a value as text if it only resembles a YAML type, such as the date 0000-00-00."""

    def construct_typed(self, node: yaml.ScalarNode) -> Any:
        try:
            return yaml.SafeLoader.yaml_constructors[node.tag](self, node)
        except ValueError, KeyError:
            return node.value


class _TextLoader(yaml.SafeLoader):
    """A safe loader that keeps every scalar except null as written, and rejects an `expect` without a value."""

    def __init__(self, stream: str) -> None:
        super().__init__(stream)
        self._source = stream

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:
        for key, value in node.value:
            if key.value != "expect" or value.value != "":
                continue
            line = key.start_mark.line + 1
            if value.tag == f"{_TAG}null":
                raise BadParameters(
                    f'line {line}: the value of expect is missing. Write null for NULL, "" for an empty string '
                    "or [] for no rows. Quote a value that starts with #."
                )
            if re.match(r">[-+]?\d", self._source[value.start_mark.index :]):
                raise BadParameters(f"line {line}: YAML reads > as the start of a text block. {_QUOTE_ADVICE}")
        return super().construct_mapping(node, deep)


for _type in ("bool", "int", "float", "timestamp", "value", "merge"):
    _TypedLoader.add_constructor(_TAG + _type, _TypedLoader.construct_typed)
    _TextLoader.add_constructor(_TAG + _type, lambda _, node: node.value)


def load_both_ways(text: str, location: str) -> tuple[Any, Any]:
    """Parse a YAML document twice: once with YAML's type conversion, and once with scalars kept as strings.

    Raises:
        BadParameters: The text is not valid YAML, or an `expect` has no value. The message starts with `location`.
    """
    if mistake := yaml_mistake(text):
        raise BadParameters(f"{location} is not valid YAML: {mistake}.")
    try:
        return _TypedLoader(text).get_single_data(), _TextLoader(text).get_single_data()
    except BadParameters as error:
        raise BadParameters(f"{location}, {error}") from error
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        if mark and _EXPECT.search(line := text.split("\n")[min(mark.line, text.count("\n"))]):
            raise BadParameters(
                f"{location} is not valid YAML at line {mark.line + 1} ({line.strip():.80}). {_QUOTE_ADVICE}"
            ) from error
        raise BadParameters(f"{location} is not valid YAML: {' '.join(str(error).split())}") from error
