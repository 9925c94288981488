"""Locks and approvals in graphs that only a custom runbook has."""

from typing import Any

from hera.workflows.models import WorkflowSpec

from steps.core.runbook import Declaration
from workflows.building.graph import Templates, calls_of, in_call_order, templates_of
from workflows.building.locks import add_locks
from workflows.building.protection import add_protection

WORK = {"name": "work", "inputs": {}, "container": {"image": "i", "args": ["--namespace=n", "--cluster=c"]}}
PAUSE = {"name": "pause", "suspend": {}}


def steps(name: str, *calls: str | dict[str, Any]) -> dict[str, Any]:
    groups = [[{"name": each, "template": each} if isinstance(each, str) else each] for each in calls]
    return {"name": name, "steps": groups}


APPROVAL = steps("approval", "pause")


def build(*templates: dict[str, Any], changes: tuple[str, ...] = (), **fields: Any) -> Templates:
    spec = WorkflowSpec.model_validate({"entrypoint": "main", "templates": templates, **fields})
    declaration = Declaration(name="custom", changes=changes)
    add_protection(declaration, spec)
    add_locks(declaration, spec)
    return templates_of(spec)


def nodes(templates: Templates, name: str) -> list[str | None]:
    return [call.name for each in in_call_order(templates, templates[name]) for call in calls_of(each)]


def test_innermost_lock_is_on_the_work() -> None:
    templates = build(steps("main", "pause", "work"), PAUSE, WORK)
    assert templates["work"].synchronization and "wait-for-changes" not in nodes(templates, "main")


def test_exit_handler_does_not_get_the_lock_of_the_work() -> None:
    templates = build(steps("main", "pause", "work"), PAUSE, WORK, onExit="work")
    assert not templates["work"].synchronization and "wait-for-changes" in nodes(templates, "main")


def test_level_passes_on_an_output_that_an_expression_reads() -> None:
    reader = {"name": "later", "template": "pause", "when": "{{=tasks['first'].outputs.parameters['a-b']}}"}
    templates = build({"name": "main", "dag": {"tasks": [{"name": "first", "template": "work"}, reader]}}, PAUSE, WORK)
    first, _ = calls_of(templates["main"])
    [output] = templates[first.template].outputs.parameters
    assert (first.name, output.name) == ("first", "a-b")
    assert output.value_from.parameter == "{{steps.first.outputs.parameters.a-b}}"


def test_work_beside_a_pause_is_locked_once_if_two_parts_reach_it() -> None:
    main = steps("main", "part", "approval", {"name": "again", "template": "part"})
    templates = build(main, steps("part", "pause", "work"), APPROVAL, PAUSE, WORK)
    assert nodes(templates, "part") == ["pause", "wait-for-slot", "work"]


def test_template_that_runs_before_and_after_the_approval_is_checked() -> None:
    main = steps(
        "main", "work", {"name": "plan", "template": "work"}, "approval", {"name": "apply", "template": "work"}
    )
    outputs = [each.name for each in build(main, APPROVAL, PAUSE, WORK, changes=("data",))["work"].outputs.parameters]
    assert "asks-approval" in outputs and len(outputs) == len(set(outputs))


def test_conditional_first_step_keeps_its_artifacts() -> None:
    arguments = {"artifacts": [{"name": "file", "raw": {"data": "x"}}]}
    main = steps("main", {"name": "work", "template": "work", "when": "a == a", "arguments": arguments})
    templates = build(main, WORK, changes=("data",))
    calls = [call for each in templates.values() for call in calls_of(each) if call.template == "work"]
    assert calls and all(call.arguments.artifacts for call in calls)
