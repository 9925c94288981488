"""Tests of what `--wait` shows without `--verbose`."""

from types import SimpleNamespace

from rich.console import Console

from steps.core import advice
from steps.core.declare import CORRECT_THE_REQUEST
from tests.help.tiphys.runs_cli import node
from tiphys.runs.following import ChangeLines, summary, tree
from tiphys.runs.results import result
from tiphys.runs.step_messages import StepMessages

REFUSAL = "Refused: the group has no majority"


def run(phase, nodes=(), **outputs):
    parameters = [{"name": name.replace("_", "-"), "value": value} for name, value in outputs.items()]
    status = {"phase": phase, "nodes": {each["id"]: each for each in nodes}, "outputs": {"parameters": parameters}}
    return {"metadata": {"name": "wf", "namespace": "shop"}, "spec": {}, "status": status}


def refused():
    entries = [advice.manual(CORRECT_THE_REQUEST, REFUSAL), advice.check_cluster("db", REFUSAL)]
    outputs = {"parameters": [{"name": "next", "value": advice.dumps(entries)}]}
    nodes = [
        node("wf", "Steps", "Failed"),
        node("change", phase="Failed", parent="wf", message=f"Error (exit code 10): {REFUSAL}", outputs=outputs),
        node("approval", "Skipped", "Skipped", "wf", message="when 'false' evaluated false"),
        node("wf.onExit", "Steps"),
        node("roll-back", "Skipped", "Skipped", "wf.onExit"),
        node("tiphys-notify", parent="wf.onExit"),
    ]
    return run("Failed", nodes)


def test_refusal_is_shown_once_and_idle_steps_are_hidden(capsys):
    workflow = refused()
    ChangeLines(verbose=False).show(workflow, StepMessages(SimpleNamespace()))
    lines = capsys.readouterr().err
    assert [line.split()[1] for line in lines.splitlines()] == ["change", "wf"]
    Console(width=80).print(tree(workflow, {}, verbose=False))
    drawn = capsys.readouterr().out
    assert len(drawn.splitlines()) == 2
    for progress, ending in ((lines, summary(workflow, verbose=False)), (drawn, result(workflow))):
        text = progress + "\n".join(map(str, ending))
        assert text.count(REFUSAL) == 1 and "tiphys submit check-cluster" in text and "Correct" not in text


def test_terminal_gets_the_result_first_and_figures_with_units():
    workflow = run(
        "Succeeded", bytes="2919", downtime_seconds="75.2", seconds="1.5", summary="It worked. " * 9, verdict="PASS"
    )
    lines = [str(line) for line in result(workflow)]
    assert lines[1] == "Verdict: PASS" and lines[2].startswith("It worked.") and max(map(len, lines)) <= 80
    assert lines[-3:] == ["downtime  1m15s", "duration  1.5 s", "size      2.9 kB"]
    assert "bytes             2919" in map(str, summary(workflow, verbose=False))
