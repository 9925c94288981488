"""No template may read an output that can be missing.

Argo Workflows 3.7.11 to 3.7.15 and 4.0.2 to 4.0.6 wait forever for such an output, while the run keeps its locks
(`resolveReferences` in workflow/controller/steps.go). A `??` fallback does not help there. A missing global output does
not block a run, but without a fallback the step receives the unresolved reference as text.
"""

import re
from collections.abc import Iterator
from typing import Any

import pytest

from tests.help.workflows.rendered_templates import built, manifests

OUTPUT = re.compile(r"""\b(?:steps|tasks)\??(?:\.([\w-]+)|\.?\[['"]([\w-]+)['"]\])\??\.(?:outputs|exitCode)\b""")
GLOBAL_OUTPUT = re.compile(r"workflow\.outputs(?!\?\.parameters\?\.(?:\['[\w-]+'\]|\w+) \?\? )")


def texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            yield from texts(item)


def unsafe_reads(spec: dict[str, Any]) -> list[str]:
    found = [f"a global output in {text}" for text in texts(spec) if GLOBAL_OUTPUT.search(text)]
    for template in spec.get("templates") or []:
        steps = [step for group in template.get("steps") or [] for step in group]
        tasks = (template.get("dag") or {}).get("tasks") or []
        # A loop may be empty, and a step that is allowed to fail may never get a pod.
        optional = {step["name"] for step in steps + tasks if {"when", "withParam", "continueOn"} & set(step)}
        # Argo omits a task if its `depends` condition is false.
        optional |= {task["name"] for task in tasks if re.search(r"[.!|]", task.get("depends", ""))}
        read = {dotted or indexed for text in texts(template) for dotted, indexed in OUTPUT.findall(text)}
        found += [f"{name} in {template['name']}" for name in sorted(read & optional)]
    return found


@pytest.mark.parametrize("name", manifests("WorkflowTemplate", "CronWorkflow"))
def test_no_template_reads_an_output_that_can_be_missing(name: str) -> None:
    spec = built(name)["spec"]
    assert unsafe_reads(spec.get("workflowSpec", spec)) == []


@pytest.mark.parametrize("optional", [{"when": "a == b"}, {"withParam": "[]"}, {"continueOn": {"error": True}}])
@pytest.mark.parametrize(
    "reader",
    [
        {"when": "{{steps.find-it.outputs.parameters.kind}} == dump"},
        {"arguments": {"artifacts": [{"from": "{{steps.find-it.outputs.artifacts.plan}}"}]}},
        {"arguments": {"parameters": [{"value": "{{=steps['find-it']?.outputs?.result ?? ''}}"}]}},
        {"hooks": {"failed": {"expression": 'steps["find-it"].exitCode == "1"'}}},
    ],
)
def test_read_of_an_optional_step_is_found(optional: dict[str, Any], reader: dict[str, Any]) -> None:
    def spec(first: dict[str, Any]) -> dict[str, Any]:
        return {"templates": [{"name": "main", "steps": [[{"name": "find-it", **first}], [{"name": "b", **reader}]]}]}

    assert unsafe_reads(spec(optional)) == ["find-it in main"]
    assert unsafe_reads(spec({})) == []


def test_omitted_task_and_global_output_without_a_fallback_are_found() -> None:
    template = {
        "name": "main",
        "dag": {"tasks": [{"name": "a"}, {"name": "b", "depends": "a.Failed"}]},
        "outputs": {"parameters": [{"valueFrom": {"parameter": "{{tasks.b.outputs.result}}"}}]},
    }
    assert unsafe_reads({"templates": [template]}) == ["b in main"]
    assert len(unsafe_reads({"metrics": [{"value": "{{workflow.outputs.parameters.verdict}}"}]})) == 1
