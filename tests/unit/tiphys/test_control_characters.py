"""Control characters in names, outputs and logs do not reach the terminal."""

import json
import sys

import click
import pytest

from steps.core.errors import Refused
from steps.core.step_result import exit_with_error
from steps.core.terminal import escape_controls
from tiphys import cli
from tiphys.commands import runs
from tiphys.runs.following import LiveTree, StepMessages

NAME = "view\x1b]0;title\x9b2J"
SHOWN = r"view\u001b]0;title\u009b2J"
STATUS = {"phase": "Failed", "message": NAME, "outputs": {"parameters": [{"name": "summary", "value": NAME}]}}
RUN = {"metadata": {"name": "a", "namespace": "b"}, "spec": {}, "status": STATUS}


def fail():
    raise click.ClickException(NAME)


def show_tree():
    display = LiveTree(verbose=True)
    display.show(RUN, StepMessages(None))
    display.close()


@pytest.mark.parametrize(
    ("write", "has_colors"),
    [
        pytest.param(lambda: click.echo(NAME), False, id="list"),
        pytest.param(lambda: print(NAME, file=sys.stderr), False, id="notice"),
        pytest.param(fail, False, id="error"),
        pytest.param(lambda: runs._print_summary(RUN), True, id="summary"),
        pytest.param(show_tree, True, id="tree"),
    ],
)
def test_command_escapes_text_but_not_its_own_colors(monkeypatch, capsys, write, has_colors):
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(cli, "skip_collection_at_exit", lambda: None)
    monkeypatch.setattr(cli.cli, "get_command", lambda *_: click.Command("runs", callback=write))
    with pytest.raises(SystemExit):
        cli.main(["runs"])
    printed = "".join(capsys.readouterr())
    assert SHOWN in printed and "\x9b" not in printed and r"\u001b[" not in printed
    assert ("\x1b[" in printed) == has_colors


def test_step_escapes_its_error(capsys):
    with pytest.raises(SystemExit):
        exit_with_error(Refused(NAME))
    assert f"Error: {SHOWN}" in capsys.readouterr().err


def test_json_keeps_its_meaning():
    assert json.loads(escape_controls(json.dumps([NAME], ensure_ascii=False, indent=1))) == [NAME]
