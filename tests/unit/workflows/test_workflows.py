"""Tests of the forms, targets, locks and schedules of the deploy, scale, load and check templates."""

import importlib
import re
from typing import Any

import click
import pytest

from steps.core.declare import StepCommand
from steps.core.outputs import INTERNAL_PREFIX
from steps.core.registry import COMMANDS
from tests.help.workflows.rendered_templates import built, manifests
from tiphys.rendering import built as rendered_manifests
from tiphys.rendering import not_honoured

TEMPLATES = ["deploy-cluster", "scale-cluster", "load-sample-data", "check-cluster"]
FORMS = sorted(manifests("WorkflowTemplate"))
REQUIRED_VALUES = {"cluster": "demo"}


def command(name: str) -> StepCommand:
    module, attribute = COMMANDS[name][0].split(":")
    found = getattr(importlib.import_module(module), attribute)
    assert isinstance(found, StepCommand)
    return found


def form(name: str) -> dict[str, dict[str, Any]]:
    return {item["name"]: item for item in built(name)["spec"].get("arguments", {}).get("parameters", [])}


@pytest.mark.parametrize("name", TEMPLATES)
def test_cluster_is_the_only_required_parameter(name: str) -> None:
    assert built(name)["metadata"]["name"] == name
    assert [key for key, item in form(name).items() if "value" not in item] == ["cluster"]
    assert "namespace" not in form(name)
    assert "json" not in form(name), "workflow.parameters.json is reserved by Argo"


@pytest.mark.parametrize("name", FORMS)
def test_form_has_a_title_and_well_formed_descriptions(name: str) -> None:
    template = built(name)
    notes = template["metadata"]["annotations"]
    title = notes["workflows.argoproj.io/title"]
    # Argo's list view truncates longer descriptions at a width of 1400 pixels.
    assert re.fullmatch(r"[A-Z][^\n]{15,58}\.", notes["workflows.argoproj.io/description"])
    assert len(notes["tiphys.dev/about"]) > len(notes["workflows.argoproj.io/description"])
    if "cluster" in form(name):
        runs = template["spec"]["workflowMetadata"]["annotations"]["workflows.argoproj.io/title"]
        assert f"{title}: {{{{workflow.parameters.cluster}}}}" in runs
    for key, item in form(name).items():
        assert item["description"].endswith("."), key
        assert item["description"][0].isupper(), key


@pytest.mark.parametrize("name", TEMPLATES)
def test_step_accepts_the_defaults_of_its_form(name: str) -> None:
    """The step accepts the arguments that Argo passes if the caller sets only the target."""
    values = {key: str(item.get("value", REQUIRED_VALUES.get(key))) for key, item in form(name).items()}
    arguments = [f"--{key}={value}" for key, value in values.items()] + ["--namespace=tiphys"]
    with command(name).make_context(name, arguments) as context:
        assert context.params["cluster"] == "demo"
        assert all(value != "" for value in context.params.values()), "an empty string must be treated as omitted"


@pytest.mark.parametrize("name", [*TEMPLATES, "check-all-clusters"])
def test_local_platform_supports_every_field(name: str) -> None:
    assert not_honoured({f"{name}.yaml": built(name)}) == []


def test_the_schedule_names_no_cluster_and_never_overlaps() -> None:
    spec = built("check-all-clusters")["spec"]
    assert (
        spec["concurrencyPolicy"] == "Forbid" and spec["timezone"] == "UTC" and spec["startingDeadlineSeconds"] == 600
    )
    assert not spec["workflowSpec"].get("arguments")
    assert command("check-all-clusters").parameters == []


def test_schedules_delete_successful_pods_unless_their_logs_are_needed() -> None:
    policies = {name: each["spec"]["workflowSpec"].get("podGC") for name, each in manifests("CronWorkflow").items()}
    assert policies.pop("check-all-clusters") is None
    assert policies.pop("schedule-binlogs") is None
    assert policies["reap"] == {"strategy": "OnWorkflowSuccess"}
    assert all(each == policies["reap"] for each in policies.values())
    assert not any("podGC" in each["spec"] for each in manifests("WorkflowTemplate").values())


@pytest.mark.parametrize(
    ("name", "results"),
    [
        (
            "deploy-cluster",
            {"primary", "members-online", "drills", "router-address", "seconds", "change", "summary", "git-change"}
            | {"size", "manifest"},
        ),
        (
            "scale-cluster",
            {
                "summary",
                "servers-before",
                "servers-after",
                "routers-before",
                "routers-after",
                "primary",
                "plan",
                "git-change",
            },
        ),
        ("load-sample-data", {"rows", "rows-per-second", "seconds", "seconds-applied", "change", "aside", "summary"}),
        (
            "check-cluster",
            {
                "health",
                "health-level",
                "findings",
                "critical",
                "warnings",
                "unknown",
                "members-online",
                "summary",
                "clusters",
                "critical-findings",
                "cluster-metrics",
                "checked-at",
            },
        ),
    ],
)
def test_results_are_global_outputs(name: str, results: set[str]) -> None:
    outputs = [
        item for each in built(name)["spec"]["templates"] for item in each.get("outputs", {}).get("parameters", [])
    ]
    names = {item["globalName"] for item in outputs if "globalName" in item}
    assert {each for each in names if not each.startswith(INTERNAL_PREFIX)} - {"approved-at"} == {*results, "next"}


@pytest.mark.parametrize("value", ["{{workflow.name}}", "Demo", "demo; rm -rf /", "a" * 29, "demo\n", ""])
@pytest.mark.parametrize("name", TEMPLATES)
def test_steps_reject_an_invalid_cluster_name(name: str, value: str) -> None:
    with pytest.raises(click.UsageError):
        command(name).make_context(name, [f"--cluster={value}", "--namespace=tiphys"])


def test_no_rendered_manifest_contains_clicks_marker_for_a_missing_default() -> None:
    assert [each["metadata"]["name"] for _, _, each in rendered_manifests() if "Sentinel." in str(each)] == []
