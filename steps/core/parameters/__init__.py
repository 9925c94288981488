"""Step options as data, from which the Argo UI form, the Sensor checks and the docs are generated.

Each click option is converted to a :class:`Parameter`. The templates, the webhook filter and the docs tables are all
built from these, so they always agree with what the step accepts.
"""

import re
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from steps.core.parameters import spelling

REQUIRED = "Required. "
"""The start of a required parameter's description, because the form of the Argo UI has no other mark for it."""

_NUMBER_TYPES = {"integer": int, "number": float}
_RANGES = {"A-Za-z": "letters", "a-z": "lowercase letters", "A-Z": "uppercase letters", "0-9": "digits"}


def describe_characters(alphabet: str) -> str:
    """Describe a regex character class in words, such as "lowercase letters, digits and '-'"."""
    groups, singles = [], []
    for item in re.findall(r"A-Za-z|\w-\w|.", alphabet):
        if len(item) > 1:
            groups.append(_RANGES.get(item, item.replace("-", " to ")))
        elif item == " ":
            groups.append("spaces")
        else:
            singles.append(f"'{item}'")
    *others, last = [*groups, " ".join(singles)] if singles else groups
    return f"{', '.join(others)} and {last}" if others else last


class Text(click.ParamType[str]):
    r"""A string parameter with a restricted alphabet, which both a regular expression and a Lua pattern can check.

    Args:
        name: Noun phrase for error messages, such as "a cluster name".
        alphabet: Allowed characters, written as the inside of a character class without ``\``, ``]`` or ``^``. A
            literal hyphen must come last.
        first: Characters allowed in the first position. Defaults to `alphabet`.
        last: Characters allowed in the last position. Defaults to `alphabet`.
        form: Name of the normalization to apply (see :mod:`steps.core.parameters.spelling`).
        example: A valid value, shown in error messages. It defaults to the example of the form, if there is one.
    """

    def __init__(
        self,
        name: str,
        alphabet: str,
        max_length: int,
        first: str | None = None,
        last: str | None = None,
        form: str = "",
        example: str = "",
    ) -> None:
        self.name, self.form = name, form
        self.example = example or spelling.EXAMPLES.get(form, "")
        self.alphabet, self.max_length = alphabet, max_length
        self.first, self.last = first or alphabet, last or alphabet

    @property
    def regex(self) -> str:
        """The anchored regular expression that matches valid values."""
        return f"^(?=.{{1,{self.max_length}}}$)[{self.first}]([{self.alphabet}]*[{self.last}])?$"

    @property
    def expected(self) -> str:
        """A description of the accepted values, with an example if there is one."""
        example = f", for example {self.example}" if self.example else ""
        return f"at most {self.max_length} characters ({describe_characters(self.alphabet)}){example}"

    def problem(self, text: str) -> str:
        """Return why a normalized value is invalid, or an empty string if it is valid."""
        if len(text) > self.max_length and not re.search(f"[^{self.alphabet}]", text):
            return f"it has {len(text)} characters; at most {self.max_length} characters are allowed"
        if reason := spelling.problem(self.form, text):
            return reason
        if re.fullmatch(self.regex[1:-1], text, re.DOTALL):
            return ""
        for verb, part, allowed in (
            ("contain", text, self.alphabet),
            ("start with", text[:1], self.first),
            ("end with", text[-1:], self.last),
        ):
            if found := re.search(f"[^{allowed}]", part):
                character = "a space" if found[0] == " " else repr(found[0])
                example = f". Example: {self.example}" if self.example else ""
                return f"it cannot {verb} {character} (allowed: {describe_characters(allowed)}){example}"
        return "it is empty"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Return the normalized value, or fail with the reason why it is invalid."""
        text = spelling.normalize(self.form, str(value))
        if reason := self.problem(text):
            self.fail(f"{text[:60]!r} is not {self.name}: {reason}", param, ctx)
        return text


CLUSTER_NAME = Text("a cluster name", "a-z0-9-", 28, first="a-z", last="a-z0-9", example="orders-db")
"""Name of an InnoDBCluster. The operator accepts at most 28 characters."""
OBJECT_NAME = Text("a Kubernetes name", "a-z0-9.-", 63, first="a-z0-9", last="a-z0-9", example="orders-db-0")
"""Name of a Kubernetes object, such as a pod, a node or a backup."""
NAMESPACE_NAME = Text("a namespace name", "a-z0-9-", 63, first="a-z0-9", last="a-z0-9", example="team-a")


class InputFile(click.ParamType[Path]):
    """A file from an earlier step, passed as an input artifact in a workflow or as a path on the command line."""

    name = "file"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Return the path of the file, which must exist."""
        path = Path(value)
        if not path.is_file():
            self.fail(
                f"{path} is not a file. Run the step that creates it first, or specify an existing file.", param, ctx
            )
        return path


@dataclass(frozen=True)
class Parameter:
    """The description of one step option, independent of click.

    Attributes:
        name: Name as used in ``-p name=value`` and in a webhook body.
        default: Default value as a string, or None if the parameter is required.
        enum: The allowed values. Empty if the parameter is not an enumeration.
        kind: "integer", "number", "boolean", "enum" or "text".
        text: Constraints on a string value, or None if any string is accepted.
    """

    name: str
    help: str
    default: str | None
    enum: tuple[str, ...]
    kind: str
    minimum: float | None = None
    maximum: float | None = None
    text: Text | None = None

    @property
    def form(self) -> str:
        """Name of the normalization that applies to values (see :mod:`steps.core.parameters.spelling`)."""
        if self.kind == "boolean":
            return "boolean"
        if self.enum:
            return "choice" if all(value == value.lower() for value in self.enum) else ""
        if self.kind in ("integer", "number"):
            unit = self.name.rpartition("-")[2]
            return unit if unit in spelling.NUMBER_UNITS else "number"
        return self.text.form if self.text else ""

    def normalize(self, value: str) -> str:
        """Return a value in its standard spelling."""
        return spelling.normalize(self.form, value)

    def number_problem(self, value: str) -> str:
        """Return how to correct a value that is not a number, or an empty string if it is one or need not be one."""
        if self.kind not in _NUMBER_TYPES:
            return ""
        with suppress(ValueError):
            _NUMBER_TYPES[self.kind](value)
            return ""
        expected = "a whole number" if self.kind == "integer" else "a number"
        if self.minimum is not None and self.maximum is not None:
            expected += f" from {as_text(self.minimum)} to {as_text(self.maximum)}"
        if "," in value:
            expected += ", without a comma"
        return f"{value[:60]!r} is not a valid {self.kind}: write {expected}."


def as_text(value: Any) -> str:
    """Format a value as an Argo parameter. Booleans become true or false, and None becomes an empty string."""
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return f"{value:.6f}".rstrip("0").rstrip(".")
    return str(value)


def declared_default(option: click.Option) -> Any:
    """Return an option's default, or None if it has none. In that case, `option.default` is a marker of click's."""
    return option.to_info_dict()["default"]


def describe(option: click.Option) -> Parameter:
    """Build the `Parameter` that describes a click option."""
    kind, text = "text", None
    enum: tuple[str, ...] = ()
    minimum = maximum = None
    match option.type:
        case click.Choice(choices=choices):
            kind, enum = "enum", tuple(str(choice) for choice in choices)
        case click.IntRange(min=low, max=high) | click.FloatRange(min=low, max=high):
            kind = "integer" if isinstance(option.type, click.IntRange) else "number"
            minimum, maximum = low, high
        case Text():
            text = option.type
        case other if other is click.BOOL:
            kind, enum = "boolean", ("true", "false")
        case other if other is click.INT:
            kind = "integer"
        case other if other is click.FLOAT:
            kind = "number"
    declared = declared_default(option)
    if enum and not option.required and declared is None:
        # Add the empty string to the enum, because Argo rejects a default that is not one of the enum's values.
        enum = ("", *enum)
    name = max(option.opts, key=len).removeprefix("--")
    default = None if option.required else as_text(declared)
    return Parameter(name, option.help or "", default, enum, kind, minimum, maximum, text)
