"""The cause of a failed run appears in `wait`, `runs` and notifications. The nodes have the shapes of real Argo."""

from types import SimpleNamespace

import pytest
from rich.console import Console

from steps.orchestration.notify.run import Run
from steps.orchestration.notify.wording import Wording
from tests.help.orchestration.notify import workflow
from tiphys.argo.nodes import phase_of, rows
from tiphys.runs import step_messages
from tiphys.runs.following import ChangeLines, tree
from tiphys.runs.listing import run_rows
from tiphys.runs.step_messages import StepMessages

QUOTA = 'pods "wf-1" is forbidden: failed quota: team: must specify requests.cpu for: init,wait'
PULL = 'ImagePullBackOff: Back-off pulling image "step:9"'
CAUSES = {
    "main: Error (exit code 75): S3 is not responding.": "S3 is not responding.",
    QUOTA: QUOTA,
    'admission webhook "policy" denied the request: no owner label': "no owner label",
    "main: OOMKilled (exit code 137)": "ran out of memory",
    "wait: Error (exit code 64): failed to put file": "failed to put file",
    f"Pod failed before main container starts due to {PULL}": PULL,
    "Pod was active on the node longer than the specified deadline": "deadline. If the step has no log",
    "The node was low on resource: memory.": "low on resource",
}


def node(name, kind, message, *children, template="backup", phase="Error", **more):
    shown = name if name == "wf" else name.rpartition("].")[2]
    values = {"id": name, "name": name, "displayName": shown, "type": kind, "templateName": template, "phase": phase}
    return {**values, "message": message, "children": list(children), "startedAt": "2026-11-21T12:00:00Z", **more}


def failed_run(*nodes):
    """Return a run whose root has the notification hook as its last child, and whose notification was rejected."""
    hook, step = "wf.hooks.notify", "wf.hooks.notify[0].tiphys-notify"
    nodes[0]["children"].append(hook)
    notification = [
        node(hook, "Steps", "", step, template="tiphys-notify-hook", phase="Succeeded", nodeFlag={"hooked": True}),
        node(step, "Pod", "the notification was rejected", template="tiphys-notify", boundaryID=hook),
    ]
    run = workflow("wf", "Error", message=nodes[0]["message"])
    run["status"]["nodes"] = {item["id"]: item for item in (*nodes, *notification)}
    return run


def single_step(message):
    attempts = [node("wf(0)", "Pod", "pod deleted"), node("wf(1)", "Pod", message)]
    return failed_run(node("wf", "Retry", "No more retries left", "wf(0)", "wf(1)"), *attempts)


def nested_step(message):
    step, generic = "wf(0)[0].dump", "child 'wf(0)[0].dump' failed"
    return failed_run(
        node("wf", "Retry", generic, "wf(0)"),
        node("wf(0)", "Steps", generic, "wf(0)[0]"),
        node("wf(0)[0]", "StepGroup", generic, step, boundaryID="wf(0)"),
        node(step, "Retry", "No more retries left", f"{step}(0)", template="dump", boundaryID="wf(0)"),
        node(f"{step}(0)", "Pod", message, template="dump", boundaryID="wf(0)"),
    )


def views(run, capsys, log=()):
    messages = StepMessages(SimpleNamespace(pod_log=lambda pod, tail: log))
    messages.poll(run)
    ChangeLines(verbose=True).show(run, messages)
    lines = capsys.readouterr().err
    Console(width=400).print(tree(run, {}, 400, messages.errors, verbose=True))
    return {
        "lines": lines,
        "tree": capsys.readouterr().out.splitlines()[0],
        "runs": run_rows([run], 1, waits={})[0]["note"],
        "notification": Wording("tiphys", "", "").failure(Run(run)).why,
    }


@pytest.mark.parametrize("shape", [single_step, nested_step])
@pytest.mark.parametrize("message", CAUSES)
def test_every_view_shows_the_cause(shape, message, capsys):
    for view, text in views(shape(message), capsys).items():
        assert CAUSES[message] in text and "No more retries" not in text, view


def test_hook_is_not_counted_as_an_attempt():
    assert rows(single_step(QUOTA))[0].tries == 2


@pytest.mark.parametrize("message", list(CAUSES)[3:])
def test_error_in_the_log_does_not_hide_why_the_pod_was_ended(message, capsys):
    assert CAUSES[message] in views(nested_step(message), capsys, ["Error: interrupted"])["lines"]


def test_error_without_a_pod_is_shown(capsys):
    error = "Invalid 'when' expression"
    run = failed_run(
        node("wf", "Retry", "No more retries left", "wf(0)"),
        node("wf(0)", "Steps", "child 'wf(0)[0].dump' failed"),
        node("wf(0)[0].dump", "Skipped", error, template="dump", boundaryID="wf(0)"),
    )
    for view, text in views(run, capsys).items():
        assert error in text, view


def test_list_shows_why_a_pod_does_not_start():
    run = workflow("wf", "Running", message=PULL, node={"phase": "Pending"})
    assert run_rows([run], 1, waits={})[0]["note"] == PULL


@pytest.mark.parametrize("root", ["Failed", "Succeeded"])
def test_run_that_was_terminated_in_a_queue_has_failed_although_argo_3_7_reports_success(root):
    run = workflow("wf", "Succeeded")
    run["spec"]["shutdown"] = "Terminate"
    run["status"]["nodes"] = {"wf": node("wf", "Retry", "Stopped with strategy 'Terminate'", phase=root)}
    assert phase_of(run) == Run(run).phase == root


def test_warnings_and_the_plan_of_an_approval_are_printed_once(capsys):
    log = ['{"event": "warning-given", "message": "Mind [this]."}', '{"event": "step-started"}']
    messages, display = StepMessages(SimpleNamespace(pod_log=lambda pod, tail: log)), ChangeLines(verbose=True)
    run = workflow("wf", "Running")
    run["status"]["outputs"] = {"parameters": [{"name": "summary", "value": "This would restart demo-1."}]}

    def printed(kind):
        run["status"]["nodes"] = {"wf": node("wf", kind, "", phase="Running")}
        for _ in range(2):
            messages.poll(run)
            display.show(run, messages)
        text = capsys.readouterr().err
        return text.count("Warning: Mind [this].\n"), text.count("This would restart demo-1.\n")

    assert [printed("Pod"), printed("Suspend")] == [(1, 0), (0, 1)]


@pytest.mark.parametrize(("phase", "times"), [("Running", 1), ("Succeeded", 0)])
def test_result_of_a_step_is_printed_early_if_argo_is_late(capsys, monkeypatch, phase, times):
    executor = ['time=2027-01-10T06:00:00Z level=INFO msg="saving parameter" argo=true'] * 40
    log = ['{"event": "step-finished", "summary": "Backed up shop."}', *executor]
    messages, display = StepMessages(SimpleNamespace(pod_log=lambda pod, tail: log[-tail:])), ChangeLines(verbose=False)
    run = workflow("wf", "Running")
    for seconds, state in ((0, "Running"), (0.4, "Running"), (1.2, phase), (5, phase)):
        monkeypatch.setattr(step_messages, "time", SimpleNamespace(monotonic=lambda at=seconds: at))
        run["status"]["nodes"] = {"wf": node("wf", "Pod", "", phase=state)}
        messages.poll(run)
        display.show(run, messages)
    assert capsys.readouterr().err.count("wf has finished, and the run waits for Argo:\n  Backed up shop.\n") == times


def test_step_that_had_to_wait_for_a_lock_is_shown_as_running():
    retry = {"id": "r", "displayName": "restore", "type": "Retry", "phase": "Pending", "children": ["a"]}
    attempt = {"id": "a", "name": "run.restore(0)", "displayName": "restore(0)", "type": "Pod", "phase": "Running"}
    run = {"metadata": {"name": "run"}, "spec": {}, "status": {"nodes": {"r": retry, "a": attempt}}}
    assert [(row.name, row.phase) for row in rows(run)] == [("restore", "Running")]
