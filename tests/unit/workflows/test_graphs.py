"""The graph of a run in the Argo UI, whose nodes have the names of the steps."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from steps.clients.kube.workflows import nodes_of, outputs_of, resume_patch, suspended_nodes
from steps.core.runbook import declarations
from tests.help import PROJECT
from tests.help.local.engine_simulation import End, Play
from tests.help.workflows.rendered_templates import manifests, play
from tiphys.argo.nodes import rows, working_steps
from tiphys.merge_patch import merge
from tiphys.runs.logs import steps_with_pods

ASKS = End(outputs={"asks-approval": "true", "plan": "add demo-3; add demo-4"})


def paths(templates: dict[str, Any], name: str, above: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    """Yield each step below a template, preceded by the steps that contain it. A recursion is not followed."""
    for group in templates[name].get("steps", []):
        for step in group:
            yield (*above, step)
            if step["template"] not in [each["template"] for each in above]:
                yield from paths(templates, step["template"], (*above, step))


def passes_on(step: dict[str, Any], name: str) -> bool:
    return {"name": name, "value": "true"} in step.get("arguments", {}).get("parameters", [])


@pytest.mark.parametrize("name", manifests("WorkflowTemplate"))
def test_nodes_are_named_after_what_happens_there(name: str) -> None:
    spec = manifests("WorkflowTemplate")[name]["spec"]
    templates = {each["name"]: each for each in spec["templates"]}
    for *above, step in paths(templates, spec["entrypoint"]):
        called = templates[step["template"]]
        outer_names = [each["name"] for each in above]
        if "renew-approval" in outer_names:
            continue
        assert step["name"] not in outer_names, "the step is nested in one of the same name"
        is_level = (
            "steps" in called and "synchronization" in called and called["name"].endswith(("-run", "-slot", "-lock"))
        )
        if is_level:
            assert step["name"].startswith(("queue", "wait-for-"))
        elif "steps" in called and len(called["steps"]) == 1:
            assert len(called["steps"][0]) > 1, "the template only wraps another"
        may_ask = any(passes_on(each, "can-ask") for each in (*above, step))
        if "container" in called and may_ask and "approval" not in outer_names:
            is_change = step["template"] in declarations() or step["template"] == "restore-backup"
            assert step["name"].startswith("plan-or-") or not is_change, "a plan would look like a finished change"


@pytest.mark.parametrize(("name", "nodes"), [("backup", 5), ("deploy-cluster", 11), ("scale-cluster", 14)])
def test_number_of_nodes_of_a_run_with_one_pod(name: str, nodes: int) -> None:
    run = play(name, {})
    shown = [node for node in nodes_of(run.workflow).values() if node["type"] != "StepGroup"]
    assert (run.phase, len(shown)) == ("Succeeded", nodes)


def test_lock_on_a_container_is_held_between_its_attempts() -> None:
    run = play("switch-primary", {"switch-primary": End(75)})
    assert len(run.pods) == 1 and all(view.finished for view in run.pods.values())
    assert run.world.locks.holders_and_waiters()
    for _ in range(5):
        run.wait(60)
    assert run.phase == "Failed" and not run.world.locks.holders_and_waiters()


@pytest.mark.parametrize(
    ("outputs", "shown"),
    [
        ({"plan": "add demo-3", "summary": "other"}, "add demo-3"),
        ({"summary": "drop a.* and ![b](c)"}, "drop a.&#42; and !&#91;b](c)"),
    ],
)
def test_form_shows_the_plan_below_its_question(outputs: dict[str, str], shown: str) -> None:
    run = play("scale-cluster", {"scale-cluster": End(outputs={"asks-approval": "true", **outputs})})
    [form] = suspended_nodes(run.workflow).values()
    [approve] = form["inputs"]["parameters"]
    assert form["displayName"] == "form"
    assert approve["description"].endswith(f"?\n\n{shown}")


def run_of_the_last_release() -> Play:
    """Return a run that the local engine started from the template of 0.8.0, in an upgraded installation."""
    world = play("backup", {}).world
    return Play(world, json.loads((PROJECT / "tests/data/scale-cluster-awaiting-approval.json").read_text()))


@pytest.mark.parametrize("start", [run_of_the_last_release, lambda: play("scale-cluster", {"scale-cluster": ASKS})])
def test_run_is_shown_and_approved_whichever_release_started_it(start: Any) -> None:
    run = start()
    waiting = [(row.name, row.phase) for row in working_steps(run.workflow, rows(run.workflow))]
    assert waiting == [("scale-cluster", "Succeeded"), ("form", "Suspended")]
    assert [row.name for row in rows(run.workflow)][:3] == ["wf", "scale-cluster", "approval"]

    run.script = lambda node, pod: End()
    run.workflow = merge(run.workflow, resume_patch(run.workflow, {"approve": "YES"}))
    assert run.go().phase == "Succeeded" and outputs_of(run.workflow)["approved-at"]
    assert len(steps_with_pods(run.workflow, "scale-cluster")) == 2
