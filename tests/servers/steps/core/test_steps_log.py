"""Tests of the steps' structured log: event names, levels and concurrent writers."""

import ast
import json
import re
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

import pytest

import steps
from steps.core.log import events, log

STEPS = Path(steps.__file__).parent

WRITERS = """
import sys, threading
from steps.core.log import log
sys.setswitchinterval(1e-5)
def write(number):
    for turn in range(1000):
        log("written", number=number, turn=turn, text="x" * 200)
threads = [threading.Thread(target=write, args=(number,)) for number in range(4)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
"""


def test_concurrent_log_lines_do_not_interleave() -> None:
    done = subprocess.run([sys.executable, "-c", WRITERS], stderr=subprocess.PIPE, text=True, timeout=60, check=True)
    lines = [json.loads(line) for line in done.stderr.splitlines()]
    assert {(line["number"], line["turn"]) for line in lines} == {(n, t) for n in range(4) for t in range(1000)}


def logged_events(modules: Iterable[Path]) -> set[str]:
    """Return the first argument of every `log()` call: its value if it is a literal, otherwise its source code."""
    found = set()
    for source in (text for path in modules if "log(" in (text := path.read_text())):
        for call in ast.walk(ast.parse(source)):
            if isinstance(call, ast.Call) and isinstance(call.func, ast.Name) and call.func.id == "log":
                event = call.args[0]
                either = [event.body, event.orelse] if isinstance(event, ast.IfExp) else [event]
                found |= {item.value if isinstance(item, ast.Constant) else ast.unparse(item) for item in either}
    return found


def test_event_list_matches_the_logged_events() -> None:
    modules = list(STEPS.rglob("*.py"))
    assert logged_events(modules) == set(events())


def test_events_are_sorted_and_follow_the_naming_convention() -> None:
    lists = [[line.split()[0] for line in file.read_text().splitlines()[1:]] for file in STEPS.rglob("events.txt")]
    assert all(names == sorted(names) for names in lists)
    assert sorted(name for names in lists for name in names) == list(events())
    for name, event in events().items():
        assert re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)+", name), f"{name}: name it noun-verb, as in member-restarted"
        assert event.level in ("info", "warning", "error") and event.meaning.endswith("."), name


@pytest.mark.parametrize(
    ("event", "level"), [("step-started", "info"), ("step-failed", "error"), ("of-others", "info")]
)
def test_a_line_has_the_level_of_its_event(capsys, event, level) -> None:
    log(event, **{"level": "an option of that name"})
    line = json.loads(capsys.readouterr().err)
    assert (line["event"], line["level"]) == (event, level)


def test_terminal_output_shows_the_error_level_but_not_info(capsys, monkeypatch) -> None:
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    log("step-started")
    log("step-failed", message="no quorum")
    started, failed = capsys.readouterr().err.splitlines()
    assert "INFO" not in started and " ERROR step-failed  " in failed
