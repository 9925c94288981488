"""Tests of pure functions that format runs, steps and log lines."""

import base64
import gzip
import io
import json
from datetime import UTC, datetime
from typing import Any

import pytest
import yaml
from rich.console import Console

from steps.clients.kube.workflows import nodes_of
from steps.core.parameters import CLUSTER_NAME, Parameter
from tests.help import PROJECT
from tests.help.tiphys.run_nodes import STEPS, run
from tiphys.argo.arguments import parameter_errors
from tiphys.argo.nodes import compact_duration, pod_name, rows, waits_for
from tiphys.argo.rules import rules_by_parameter, value_error
from tiphys.runs.following import summary, tree
from tiphys.runs.listing import ABOUT, in_width, purpose, run_rows, table, template_page
from tiphys.runs.log_lines import error_in, readable
from tiphys.runs.logs import steps_with_pods

MANIFESTS = PROJECT / "manifests/base/workflows"
NOW = datetime(2026, 11, 21, 12, 0, 30, tzinfo=UTC)


FORM = {
    "inputs": {"parameters": [{"name": "approve", "enum": ["YES", "NO"], "value": "NO"}]},
    "outputs": {"parameters": [{"name": "approve", "valueFrom": {"supplied": {}}}]},
}


def test_steps_are_nested_under_their_parent_in_start_order() -> None:
    workflow = run(
        STEPS,
        {"id": "g0", "type": "StepGroup", "boundaryID": "wf"},
        {"id": "preflight", "boundaryID": "wf"},
        {"id": "drill", "type": "Steps", "phase": "Running", "boundaryID": "wf"},
        {"id": "measure", "phase": "Running", "boundaryID": "drill"},
        {"id": "late", "phase": "Pending", "boundaryID": "wf", "startedAt": None},
        {"id": "exit", "displayName": "wf.onExit", "phase": "Running"},
    )
    got = [(row.depth, row.name) for row in rows(workflow, NOW)]
    assert got == [(0, "wf"), (1, "preflight"), (1, "drill"), (2, "measure"), (1, "late"), (0, "onExit")]


def test_retried_step_is_one_row_with_its_last_attempt() -> None:
    workflow = run(
        STEPS,
        {"id": "m", "type": "Retry", "phase": "Running", "boundaryID": "wf", "children": ["wf-m-1", "wf-m-2"]},
        {"id": "wf-m-1", "phase": "Failed", "boundaryID": "wf", "templateName": "t", "message": "first"},
        {"id": "wf-m-2", "phase": "Running", "boundaryID": "wf", "templateName": "t", "message": "second"},
    )
    (_, row) = rows(workflow, NOW)
    assert (row.name, row.tries, row.pod, row.message) == ("m", 2, "wf-t-2", "second")


def test_tree_shows_a_resume_hint_and_fits_the_terminal() -> None:
    workflow = run(
        STEPS,
        {"id": "form", "type": "Suspend", "phase": "Running", "boundaryID": "wf", **FORM},
        {"id": "work", "phase": "Running", "boundaryID": "wf"},
    )
    _, form, work = rows(workflow, NOW)
    assert form.phase == "Suspended" and work.seconds == 28.0
    console = Console(width=80, record=True, file=io.StringIO())
    console.print(tree(workflow, {"work": "x" * 300}, 80, messages={}, verbose=True))
    text = console.export_text()
    assert "waits for input: tiphys resume wf -p approve=YES|NO" in text
    assert max(map(len, text.splitlines())) <= 80


def test_resume_hint_appears_only_for_a_suspended_run() -> None:
    form = {"id": "form", "type": "Suspend", "phase": "Running", **FORM}
    assert waits_for(run(form)) == "waits for input: tiphys resume wf -p approve=YES|NO"
    assert waits_for(run({"id": "form", "type": "Suspend", "phase": "Running"})).endswith("tiphys resume wf")
    assert waits_for({**run(), "spec": {"suspend": True}}).endswith("tiphys resume wf")
    assert waits_for(run({**form, "phase": "Succeeded"})) == ""
    assert waits_for(run(form, phase="Failed")) == ""


def test_argo_internal_messages_are_replaced() -> None:
    workflow = run(
        {**STEPS, "phase": "Failed", "message": "child 'wf-1' failed"},
        {
            "id": "wf-0",
            "type": "Skipped",
            "phase": "Skipped",
            "boundaryID": "wf",
            "message": "when 'a == b' evaluated false",
        },
        {
            "id": "wf-1",
            "type": "Retry",
            "phase": "Failed",
            "boundaryID": "wf",
            "displayName": "measure",
            "children": ["wf-2"],
            "message": "retryStrategy.expression evaluated to false",
        },
        {"id": "wf-2", "phase": "Failed", "boundaryID": "wf", "message": "main: Error (exit code 10)"},
        phase="Failed",
    )
    assert [row.message for row in rows(workflow, NOW)] == [
        "measure failed",
        "not needed",
        "main: Error (exit code 10)",
    ]
    console = Console(width=80, record=True, file=io.StringIO())
    console.print(tree(workflow, {}, 80, {"wf-1": "no quorum; wait"}, verbose=True))
    text = console.export_text()
    assert "measure: no quorum; wait" in text.splitlines()[0] and "evaluated" not in text


def test_steps_started_in_the_same_second_keep_their_definition_order() -> None:
    at = "2026-11-21T12:00:00Z"
    workflow = run(
        {"id": "a-exit", "displayName": "wf.onExit", "startedAt": at},
        {"id": "b-last", "boundaryID": "wf", "startedAt": at},
        {"id": "c-group", "type": "StepGroup", "boundaryID": "wf", "startedAt": at, "children": ["b-last"]},
        {"id": "d-first", "boundaryID": "wf", "startedAt": at, "children": ["c-group"]},
        {"id": "e-group", "type": "StepGroup", "boundaryID": "wf", "startedAt": at, "children": ["d-first"]},
        {**STEPS, "startedAt": at, "children": ["e-group"]},
    )
    assert [row.name for row in rows(workflow, NOW)] == ["wf", "d-first", "b-last", "onExit"]
    assert [name for name, _, _ in steps_with_pods(workflow, None)] == ["d-first", "b-last", "onExit"]


def test_compressed_nodes_are_decompressed() -> None:
    packed = base64.b64encode(gzip.compress(json.dumps({"a": {"id": "a"}}).encode())).decode()
    assert nodes_of({"status": {"compressedNodes": packed}}) == {"a": {"id": "a"}}


def test_pod_names_match_argo() -> None:
    workflow = {"metadata": {"name": "wf-1"}}
    assert pod_name(workflow, {"type": "Pod", "id": "wf-1-123", "templateName": "measure"}) == "wf-1-measure-123"
    assert pod_name(workflow, {"type": "Pod", "id": "wf-1", "templateName": "measure"}) == "wf-1"
    called = {"type": "Pod", "id": "wf-1-7", "templateRef": {"name": "backup", "template": "call"}}
    assert pod_name(workflow, called) == "wf-1-call-7"
    assert pod_name(workflow, {"type": "Steps", "id": "wf-1-5", "templateName": "x"}) == ""


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(None, ""), (0.4, "0s"), (59.9, "59s"), (60, "1m00s"), (3725, "1h02m"), (172800, "2d"), (-1, "0s")],
)
def test_durations_are_formatted_compactly(seconds: float | None, text: str) -> None:
    assert compact_duration(seconds) == text


def test_json_log_lines_are_formatted_and_other_lines_are_unchanged() -> None:
    line = {
        "time": "2026-11-21T12:00:00.000+00:00",
        "event": "elected",
        "step": "s",
        "workflow": "w",
        "member": "demo-1",
    }
    assert readable(json.dumps(line)).endswith("elected  member=demo-1")
    assert " WARNING elected  " in readable(json.dumps({**line, "level": "warning"}))
    assert "  elected" not in readable(json.dumps({**line, "level": "info"}))
    for odd in ("plain", "[1]", "5", '{"a": 1}', "", '{"event"'):
        assert readable(odd) == odd
    assert "50%" in readable(
        json.dumps({"event": "progress-reported", "what": "rows", "percent": 50, "eta_seconds": None})
    )


@pytest.mark.parametrize("event", ["step-failed", "step-crashed"])
def test_failure_message_is_extracted_from_the_log(event: str) -> None:
    failed = json.dumps({"event": event, "message": "no quorum; wait"})
    assert error_in(["x", failed, "Error: no quorum; wait"]) == "no quorum; wait"
    assert error_in([failed, "bye"]) == "no quorum; wait"
    assert error_in(["nothing", "{"]) == ""


def test_invalid_parameters_produce_one_error_each() -> None:
    parameters = [{"name": "cluster"}, {"name": "fault", "value": "crash", "enum": ["crash", "none"]}]
    template = {"metadata": {"name": "t"}, "spec": {"arguments": {"parameters": parameters}}}
    assert parameter_errors(template, {"cluster": "demo"}) == []
    assert len(parameter_errors(template, {"fault": "x", "other": "y"})) == 3
    assert parameter_errors({"metadata": {"name": "t"}, "spec": {}}, {"a": "b"}) == [
        "t has no parameter 'a'; it has: none"
    ]


@pytest.mark.parametrize(
    ("rule", "good", "bad"),
    [
        (Parameter("a", "", "", (), "text"), ["", "x", "a\nb=é"], ["{{x}}", "a\x00"]),
        (Parameter("a", "", None, (), "text"), ["x"], [""]),
        (
            Parameter("a", "", "5", (), "integer", 1, 10),
            ["1", "10", "5"],
            ["0", "11", "1.5", "", "٣", "1e0", " 2", "2\n"],
        ),
        (Parameter("a", "", "5", (), "number", 0.5, None), ["0.5", "1", "7.25"], ["0.4", "nan", "inf", "-1", "x"]),
        (Parameter("a", "", "false", ("true", "false"), "boolean"), ["true"], ["yes", "TRUE", ""]),
        (Parameter("a", "", None, (), "text", text=CLUSTER_NAME), ["demo", "a-1"], ["1a", "a-", "a\n", "a" * 29]),
    ],
)
def test_value_is_validated_against_its_parameter(rule: Parameter, good: list[str], bad: list[str]) -> None:
    assert [value_error(rule, value) for value in good] == [""] * len(good)
    assert all(value_error(rule, value) for value in bad)


def test_rules_come_from_the_steps_and_the_template_overrides_them() -> None:
    parameters = [{"name": "cluster"}, {"name": "writers", "value": "9", "description": "Mine."}, {"name": "other"}]
    steps = [{"container": {"command": ["step", name]}} for name in ("drill-measure", "of-another-version")]
    rules = rules_by_parameter(
        {"spec": {"arguments": {"parameters": parameters}, "templates": [*steps, {"steps": []}]}}
    )
    assert rules["cluster"].text is CLUSTER_NAME and rules["cluster"].default is None
    writers = rules["writers"]
    assert (writers.default, writers.help, writers.kind, writers.minimum) == ("9", "Mine.", "integer", 1)
    assert rules["other"] == Parameter("other", "", None, (), "text")


def test_runs_are_sorted_newest_first() -> None:
    def created_run(name: str, at: str, **extra: Any) -> dict[str, Any]:
        return {**run(**extra), "metadata": {"name": name, "creationTimestamp": at}, "spec": {}}

    waiting = created_run("b", "2026-11-21T12:00:20Z")
    waiting["status"]["nodes"] = {"form": {"id": "form", "type": "Suspend", "phase": "Running", **FORM}}
    found = run_rows(
        [created_run("a", "2026-11-21T12:00:10Z"), waiting, created_run("c", "2026-11-20T12:00:00Z")],
        2,
        now=NOW,
        waits={},
    )
    assert [(row["name"], row["phase"], row["age"]) for row in found] == [
        ("b", "Suspended", "10s"),
        ("a", "Running", "20s"),
    ]
    scheduled = created_run("r", "2026-11-21T12:00:10Z")
    scheduled["metadata"]["labels"] = {"workflows.argoproj.io/cron-workflow": "reap"}
    assert run_rows([scheduled], 1, now=NOW, waits={})[0]["template"] == "reap"
    assert table(found, ("name", "phase", ""))[1] == f"b     Suspended  {found[0]['note']}"


def test_template_page_fits_80_columns() -> None:
    pages = 0
    for file in sorted(MANIFESTS.glob("*.yaml")):
        template = yaml.load(file.read_text(), yaml.CSafeLoader)
        if template["kind"] == "WorkflowTemplate":
            pages += 1
            page = template_page(template)
            assert [line for line in page if len(line) > 80] == [], file.name
            description = template["metadata"]["annotations"][ABOUT]
            assert " ".join(" ".join(page).split()).startswith(" ".join(description.split())), (
                "wrapping must keep every word"
            )
    assert pages > 10


def test_wrapping_preserves_lists_tables_and_choices() -> None:
    text = f"One\ntwo.\n\n- {'item ' * 20}\n- other\n  of two lines\n\n| a | b |\n    tiphys submit\nend"
    lines = in_width(text)
    assert lines[:2] == ["One two.", ""] and lines[3].startswith("  item") and "- other of two lines" in lines
    assert lines[-3:] == ["| a | b |", "    tiphys submit", "end"]
    choices = [f"choice-{number}" for number in range(12)]
    parameters = [{"name": "fault", "enum": choices}]
    page = template_page({"metadata": {"name": "t"}, "spec": {"arguments": {"parameters": parameters}}})
    shown = "".join(line.strip() for line in page[1:-2])
    assert "|".join(choices) in shown and max(map(len, page)) <= 80


def test_template_purpose_is_the_first_sentence_of_its_description() -> None:
    def annotated(**notes: str) -> dict[str, Any]:
        return {"metadata": {"annotations": {f"workflows.argoproj.io/{key}": text for key, text in notes.items()}}}

    assert purpose(annotated(description="Does this.\nMore.", title="T")) == "Does this"
    assert purpose(annotated(title="T")) == "T"
    assert purpose({"metadata": {}}) == ""


def test_one_line_plan_is_wrapped_and_a_formatted_plan_is_kept() -> None:
    def shown(plan: str) -> list[str]:
        run = {"status": {"outputs": {"parameters": [{"name": "plan", "value": plan}]}}}
        return summary(run)[0].plain.splitlines()

    plan = "Plan for cluster demo: " + "kill mysqld in orders-eu-0; " * 9 + "done."
    name, *lines = shown(plan)
    assert name == "plan" and max(map(len, lines)) <= 80 and " ".join(lines) == plan
    assert shown("Plan:\n  1. cordon") == ["plan", "Plan:", "  1. cordon"]
