"""References to a step, in the spellings and fields that a custom runbook can use."""

from typing import Any

import pytest
from hera.workflows.models import Template

from workflows.building.graph import steps_of
from workflows.building.references import references_to, rename_step

TAG = "{{steps.a.outputs.parameters.x}}"


def parent_of(**fields: Any) -> Template:
    return Template.model_validate({"steps": [[{"name": "a"}], [{"name": "b", **fields}]]})


@pytest.mark.parametrize(
    ("text", "outputs"),
    [
        (TAG, {("parameters", "x")}),
        ("{{tasks.a.outputs.artifacts.x-y}}", {("artifacts", "x-y")}),
        ("{{=steps['a'].outputs.parameters[\"x-y\"]}}", {("parameters", "x-y")}),
        ("{{=steps?.a?.outputs?.parameters?.x ?? ''}}", {("parameters", "x")}),
        ("{{inputs.parameters.steps}} " + TAG, {("parameters", "x")}),
        ("{{steps.a.status}}", {("", "")}),
        ("{{steps.a-b.outputs.parameters.x}}", set()),
    ],
)
def test_reference_is_parsed(text: str, outputs: set[tuple[str, str]]) -> None:
    assert {(each.kind, each.name) for each in references_to(parent_of(when=text), "a")} == outputs


@pytest.mark.parametrize(
    "fields",
    [
        {"arguments": {"parameters": [{"name": "p", "value": TAG}]}},
        {"arguments": {"artifacts": [{"name": "f", "s3": {"key": TAG}}]}},
        {"hooks": {"exit": {"arguments": {"parameters": [{"name": "p", "value": TAG}]}}}},
        {"inline": {"container": {"image": "i", "args": [TAG]}}},
        {"templateRef": {"name": TAG}},
        {"withItems": [{"key": [TAG]}]},
        {"withParam": TAG},
        {"withSequence": {"count": TAG}},
    ],
)
def test_reference_follows_a_renamed_step(fields: dict[str, Any]) -> None:
    parent = parent_of(**fields)
    expected = parent.model_dump_json().replace("steps.a.", "steps.queue.").replace('"a"', '"queue"')
    rename_step(parent, steps_of(parent)[0], "queue")
    assert parent.model_dump_json() == expected


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ("{{steps.a.status}} == {{steps.a-b.status}}", ("queue", "{{steps.queue.status}} == {{steps.a-b.status}}")),
        ("{{=steps['a'].status}} == x", ("a", "{{=steps['a'].status}} == x")),
        ("{{=steps.a.status}} == x", ("a", "{{=steps.a.status}} == x")),
        ("{{ steps.a.status }} == x", ("a", "{{ steps.a.status }} == x")),
    ],
)
def test_step_is_renamed_only_if_its_references_can_follow(condition: str, expected: tuple[str, str]) -> None:
    parent = parent_of(when=condition)
    first, second = steps_of(parent)
    rename_step(parent, first, "queue")
    assert (first.name, second.when) == expected


def test_step_keeps_its_name_if_the_new_one_is_taken() -> None:
    parent = parent_of()
    rename_step(parent, steps_of(parent)[0], "b")
    assert [each.name for each in steps_of(parent)] == ["a", "b"]
