"""Generates the Lua scripts that normalize and validate a webhook body against a runbook's parameters.

Argo Events' built-in filters match single values and cannot reject unknown keys. The scripts run under both gopher-lua
(Argo Events) and Lua 5.1 (the local gateway).

The size of a Sensor is limited (:mod:`sensors.size`), so the code and the rules are stored once, in environment
variables.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path

from eventsources.triggerable import Runbook
from sensors.expiry import expires
from steps.core.parameters import Parameter, Text
from steps.core.parameters.spelling import RELEASES
from steps.core.runbook import priority_of

VARIABLE = "TIPHYS_FILTER"
"""Name of the environment variable that passes filter.lua to the Sensor pod."""
NORMALIZE = "TIPHYS_NORMALIZE"
"""Name of the environment variable that passes normalize.lua to the Sensor pod."""
EVENT, RULES = "TIPHYS_EVENT", "TIPHYS_RULES"
"""Names of the environment variables with event.lua and with the rules of the runbooks' parameters."""


class _Code(str):
    """A Lua expression, as opposed to a string value."""


def transform(runbook: str = "") -> str:
    """Return the script that runs event.lua for a runbook's route, or else for GitHub."""
    return f"return loadstring(os.getenv'{EVENT}')({repr(runbook) if runbook else ''})"


def shared_environment(runbooks: Sequence[Runbook], everything: Sequence[Runbook] = ()) -> dict[str, str]:
    """Return the variables that `transform` needs.

    Args:
        everything: The runbooks of all Sensors that receive the same events. The first Sensor rejects unknown ones.
    """
    texts: dict[str, int] = {}
    rules: dict[str, int] = {}
    lists = []
    for runbook in runbooks:
        items = []
        for parameter in runbook.parameters:
            rule = _rule(replace(parameter, text=None))
            if parameter.default is not None:
                rule["default"] = parameter.default
            if parameter.form:
                rule["spelling"] = parameter.form
            if parameter.text and not parameter.enum:
                rule["text"] = _Code(f"t[{texts.setdefault(_table(_text_rule(parameter.text)), len(texts) + 1)}]")
            items.append(f"r[{rules.setdefault(_table(rule), len(rules) + 1)}]")
        items += [f"{key}={value}" for key, value in priority_of(runbook.name).items()]
        items += ["expires=true"] if expires(runbook.name) else []
        lists.append(f"[{_value(runbook.name)}]={{{','.join(items)}}}")
    tables = {"t": list(texts), "r": list(rules), "own": lists}
    code = "".join(f"local {name} = {{\n" + ",\n".join(items) + "}\n" for name, items in tables.items())
    others = _table({f"[{_value(each.name)}]": True for each in everything if each not in runbooks})
    is_elsewhere = "not own[name]" if everything and everything[0] not in runbooks else f"({others})[name]"
    code += f"return own, function(name) return {is_elsewhere} end\n"
    return environment() | {EVENT: _source("event.lua"), RULES: code}


@cache
def _source(file: str) -> str:
    """Return a script without its comments and indentation."""
    lines = [line.strip() for line in Path(__file__).with_name(file).read_text().splitlines()]
    return "".join(f"{line}\n" for line in lines if line and not line.startswith("--"))


def environment() -> dict[str, str]:
    """Return the environment variables that the generated scripts need."""
    files = {VARIABLE: "filter.lua", NORMALIZE: "normalize.lua"}
    return {variable: _source(file) for variable, file in files.items()}


def _rule(parameter: Parameter) -> dict[str, object]:
    rule: dict[str, object] = {"name": parameter.name, "kind": parameter.kind}
    if parameter.default is None:
        rule["required"] = True
    if parameter.default == "":
        rule["may_be_empty"] = True
    if parameter.enum:
        rule["allowed"] = parameter.enum
    if parameter.minimum is not None:
        rule["least"] = parameter.minimum
    if parameter.maximum is not None:
        rule["most"] = parameter.maximum
    if parameter.text and not parameter.enum:
        rule |= _text_rule(parameter.text)
    return rule


def _text_rule(text: Text) -> dict[str, object]:
    rule: dict[str, object] = {part: lua_class(getattr(text, part)) for part in ("alphabet", "first", "last")}
    if text.form:
        rule["form"] = text.form
    if text.form == "version":
        rule["series"] = tuple(RELEASES)
    return rule | {"longest": text.max_length, "pattern": text.expected}


def lua_class(characters: str) -> str:
    """Convert the contents of a regular expression character class to the contents of a Lua set.

    A hyphen between two letters or digits is a range in both. All other non-alphanumeric characters are escaped with
    ``%``.
    """
    escaped = []
    for position, character in enumerate(characters):
        before, after = characters[position - 1 : position], characters[position + 1 : position + 2]
        is_range = character == "-" and before.isalnum() and after.isalnum()
        escaped.append(character if character.isalnum() or is_range else f"%{character}")
    return "".join(escaped)


def _table(values: dict[str, object]) -> str:
    return "{" + ",".join(f"{key}={_value(value)}" for key, value in values.items()) + "}"


def _value(value: object) -> str:
    if isinstance(value, _Code):
        return value
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int | float):
        return repr(value)
    if isinstance(value, tuple):
        return "{" + ",".join(_value(item) for item in value) + "}"
    text = str(value).replace("\\", "\\\\").replace("'", "\\'").replace("\n", "\\n")
    return f"'{text}'"  # JSON would escape double quotes.
