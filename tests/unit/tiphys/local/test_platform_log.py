"""Tests of event names in the logs of the local platform's processes."""

import ast
import re
from pathlib import Path

import tiphys.local

LEVELS = {"debug", "info", "warning", "error", "exception"}
PROGRESS = "%s: %s%s"  # The human-readable progress line of a download.


def test_events_are_named_noun_verb() -> None:
    names = [
        ast.literal_eval(call.args[0])
        for path in Path(tiphys.local.__file__).parent.rglob("*.py")
        if "log." in (source := path.read_text())
        for call in ast.walk(ast.parse(source))
        if isinstance(call, ast.Call)
        and isinstance(call.func, ast.Attribute)
        and call.func.attr in LEVELS
        and ast.unparse(call.func.value) == "log"
    ]
    assert len(names) > 50
    assert [name for name in names if name != PROGRESS and not re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)+", name)] == []
