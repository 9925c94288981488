"""Tests of the `verify-backup` template: its parameters, mutex, steps and exit handler."""

from typing import Any

import click
import pytest
import yaml

from steps.core.outputs import digest_output
from steps.runbooks.verify_backup.report import JSON, RECORDS
from steps.runbooks.verify_backup.step import verify_prepare
from tiphys.rendering import not_honoured
from workflows.verify_backup import build


@pytest.fixture(scope="module")
def spec() -> dict[str, Any]:
    return dict(build().to_dict()["spec"])


def templates(spec: dict[str, Any]) -> dict[str, dict[str, Any]]:
    return {template["name"]: template for template in spec["templates"]}


def test_only_cluster_is_required(spec: dict[str, Any]) -> None:
    form = {item["name"]: item for item in spec["arguments"]["parameters"]}
    assert [name for name, item in form.items() if "value" not in item] == ["cluster"]
    assert (form["backup"]["value"], form["mode"]["value"], form["servers"]["value"]) == ("latest", "full", "1")
    assert all(item["description"].endswith(".") and item["description"][0].isupper() for item in form.values())
    arguments = [f"--{name}={item.get('value', 'demo')}" for name, item in form.items()]
    with verify_prepare.make_context("verify-prepare", [*arguments, "--namespace=tiphys"]) as context:
        assert context.params["queries"] is None and context.params["max_rto"] is None


@pytest.mark.parametrize("value", ["--backup=../x", "--mode=half", "--servers=0", "--max-rto=soon", "--queries=A b"])
def test_step_rejects_invalid_parameters(value: str) -> None:
    with pytest.raises(click.BadParameter):
        verify_prepare.make_context("verify-prepare", ["--cluster=demo", "--namespace=tiphys", value])


def test_verification_does_not_take_the_cluster_mutex(spec: dict[str, Any]) -> None:
    assert spec["synchronization"]["mutexes"] == [{"name": "verify-{{workflow.parameters.cluster}}"}]


def test_exit_handler_removes_scratch_cluster_and_reports_failed_runs(spec: dict[str, Any]) -> None:
    found = templates(spec)
    (remove, late), _notify = found[spec["onExit"]]["steps"]
    assert (remove["template"], late["template"]) == ("verify-remove", "verify-late-report")
    assert remove["when"] == late["when"] == "{{workflow.status}} != Succeeded"


def test_success_takes_three_pods_in_a_row_and_needs_the_removal(spec: dict[str, Any]) -> None:
    (prepare,), (data,), (report, remove) = templates(spec)["verify-backup"]["steps"]
    names = [step["name"] for step in (prepare, data, report, remove)]
    assert names == ["verify-prepare", "verify-data", "verify-report", "verify-remove"]
    assert remove["when"] == "{{steps.verify-prepare.outputs.parameters.full}} == true"
    assert "continueOn" not in remove and "when" not in report


def test_outputs_are_global_and_steps_get_only_the_secrets_they_need(spec: dict[str, Any]) -> None:
    found = templates(spec)
    outputs = [o for t in found.values() for o in (t.get("outputs") or {}).get("parameters", []) if o.get("globalName")]
    names = {
        "verdict",
        "backup",
        "report",
        "rto-seconds",
        "rpo-seconds",
        "comparison",
        "comparison-detail",
        "next",
        "summary",
    }
    assert {o["globalName"] for o in outputs} == names | {digest_output(file) for file in (*RECORDS, JSON)}
    variables = {
        name: {variable["name"] for variable in template["container"]["env"]}
        for name, template in found.items()
        if "container" in template
    }
    with_s3 = {name for name, env in variables.items() if "S3_BUCKET" in env}
    assert with_s3 == set(variables) - {"verify-remove", "tiphys-notify", "call"}
    with_key = {name for name, env in variables.items() if "TIPHYS_BACKUP_KEY" in env}
    assert with_key == {"verify-prepare", "verify-data"}


def test_the_local_platform_honours_every_field(spec: dict[str, Any]) -> None:
    assert not_honoured({"verify-backup.yaml": yaml.safe_load(yaml.safe_dump(build().to_dict()))}) == []
