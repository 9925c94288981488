"""Tests of what `--wait` shows without `--verbose`."""

from types import SimpleNamespace

import pytest
from rich.console import Console

from steps.clients.kube.failures import next_of
from steps.core import advice
from steps.core.advice import CORRECT_THE_REQUEST
from tests.help.tiphys.runs_cli import node
from tiphys.commands.runs import _print_summary
from tiphys.runs.following import ChangeLines, summary, tree
from tiphys.runs.results import result
from tiphys.runs.step_messages import StepMessages
from tiphys.runs.wrapping import fitted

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


def test_refusal_is_repeated_only_as_a_reason_and_idle_steps_are_hidden(capsys):
    workflow = refused()
    ChangeLines(verbose=False).show(workflow, StepMessages(SimpleNamespace()))
    lines = capsys.readouterr().err
    assert [line.split()[1] for line in lines.splitlines() if line[0] != " "] == ["change", "wf"]
    Console(width=80).print(tree(workflow, {}, verbose=False, width=80, messages={}))
    drawn = capsys.readouterr().out
    assert len(drawn.splitlines()) == 2
    for progress, ending in ((lines, summary(workflow, verbose=False)), (drawn, result(workflow))):
        text = " ".join((progress + "\n".join(map(str, ending))).split())
        assert text.count(REFUSAL) == 2 and "tiphys submit check-cluster" in text and "Correct" not in text
        assert f"1. {REFUSAL} tiphys submit" in text


def test_generic_advice_is_recognized_by_its_field():
    entries = [
        advice.Advice(reason="It failed.", manual="Try again.", generic=True),
        advice.Advice(reason="It failed. Details.", runbook="check-cluster", generic=True),
        advice.Advice(reason="It failed. Details.", runbook="backup"),
    ]
    outputs = {"parameters": [{"name": "next", "value": advice.dumps(entries)}]}
    failed = node("change", phase="Failed", message="Error (exit code 1): It failed. Details.", outputs=outputs)
    reasons = [str(line).strip() for line in result(run("Failed", [failed])) if "It failed" in str(line)]
    assert reasons == ["1. It failed.", "2. It failed. Details."]


def test_advice_after_a_killed_step_gives_the_cause():
    workflow = run("Failed", [node("change", phase="Failed", message="OOMKilled (exit code 137)")])
    [entry] = next_of(workflow)
    assert "memory" in entry.reason


def test_terminal_gets_the_result_first_and_figures_with_units():
    workflow = run(
        "Succeeded", bytes="2919", downtime_seconds="75.2", seconds="1.5", summary="It worked. " * 9, verdict="PASS"
    )
    lines = [str(line) for line in result(workflow)]
    assert lines[1] == "Verdict: PASS" and lines[2].startswith("It worked.") and max(map(len, lines)) <= 80
    assert lines[-3:] == ["downtime  1m15s", "duration  1.5 s", "size      2.9 kB"]
    assert "bytes             2919" in map(str, summary(workflow, verbose=False))


def of_runbook(runbook, arguments, **outputs):
    workflow = run("Succeeded", **outputs)
    parameters = [{"name": name, "value": value} for name, value in {"cluster": "db", **arguments}.items()]
    workflow["spec"] = {"workflowTemplateRef": {"name": runbook}, "arguments": {"parameters": parameters}}
    return workflow


def test_result_is_said_in_words_unless_the_run_only_planned():
    sizes = {"servers_before": "3", "servers_after": "5", "routers_before": "1", "routers_after": "1"}
    real, dry = (of_runbook("scale-cluster", {"dry-run": each}, plan="add 2", **sizes) for each in ("false", "Yes"))
    assert list(map(str, result(real))) == ["", "db now has 5 servers and 1 Router. It had 3 servers and 1 Router."]
    assert list(map(str, result(dry))) == ["", "add 2"]
    copy = of_runbook(
        "restore", {"create": "true"}, verdict="complete", rows="2002", backup="b", summary="Complete: restored b."
    )
    assert list(map(str, result(copy)))[1:3] == [
        "Verdict: complete",
        "Complete: restored b.",
    ]


@pytest.mark.parametrize(
    ("dry_run", "exit_code", "shows_plan"), [("false", 1, False), ("false", 10, True), ("true", 1, True)]
)
def test_plan_of_a_failed_run_is_shown_only_after_a_refusal_or_a_dry_run(dry_run, exit_code, shows_plan):
    workflow = of_runbook("scale-cluster", {"dry-run": dry_run}, plan="add 2")
    failed = node("change", phase="Failed", message=f"Error (exit code {exit_code}): It failed.")
    workflow["status"] |= {"phase": "Failed", "nodes": {"change": failed}}
    assert ("add 2" in map(str, result(workflow))) == shows_plan
    assert "plan  add 2" in map(str, summary(workflow))


@pytest.mark.parametrize("own", ["Writes stopped for 2.0 s.", ""])
def test_pipe_states_the_result_once_and_keeps_all_outputs(capsys, own):
    drill = of_runbook("failover-drill", {}, write_downtime_seconds="2", lost_writes="0", plan="kill db-0", summary=own)
    _print_summary(drill, verbose=False)
    printed = capsys.readouterr()
    assert (printed.out + printed.err).count("2.0 s") == 1
    assert own in printed.out and "kill db-0" in printed.out


def test_long_lines_are_wrapped_and_commands_stay_whole():
    command = "tiphys submit check-cluster -n tiphys -p cluster=demo --wait"
    lines = fitted(f"No check of this cluster has finished so far, so run `{command}` first.\n{command} {command}")
    assert lines[1] == f"  `{command}` first." and lines[2] == f"{command} {command}"


def test_refusal_that_the_plan_lists_is_not_repeated_in_the_steps(capsys):
    workflow = refused()
    workflow["status"]["outputs"]["parameters"] = [
        {"name": "plan", "value": "Refused:\n  1. the group has no\n majority"}
    ]
    Console(width=80).print(tree(workflow, {}, messages={"change": REFUSAL}, verbose=False, width=80))
    assert "majority" not in capsys.readouterr().out
