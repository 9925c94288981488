"""Tests of version skew between the step image and the WorkflowTemplate that runs it.

A step must fail with a clear error if the template is newer than the image, and still run if the template is older.
"""

import json
from importlib.metadata import version
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from steps.cli import main
from steps.core import step_result, template_version
from steps.core.template_version import VARIABLE
from tests.help.workflows.rendered_templates import manifests
from tiphys.runs.log_lines import error_in


@pytest.fixture(autouse=True)
def termination_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    file = tmp_path / "termination-log"
    file.touch()
    monkeypatch.setattr(step_result, "TERMINATION_LOG", file)
    monkeypatch.setattr(template_version, "version", lambda _package: "0.9.1")
    return file


def run_step(template: str | None, *arguments: str) -> Result:
    return CliRunner().invoke(main, arguments, env={VARIABLE: template}, prog_name="step")


@pytest.mark.parametrize("template", ["0.9.2", "0.10.0", "1.0.0.dev1"])
@pytest.mark.parametrize("arguments", [["reap", "--help"], ["reap", "--new-option=1"], ["new-command"]])
def test_newer_template_fails_before_its_arguments_are_parsed(
    template: str, arguments: list[str], termination_log: Path
) -> None:
    result = run_step(template, *arguments)
    message = error_in(result.stderr.splitlines())
    assert (result.exit_code, result.stdout) == (2, "")
    assert f"from Tiphys {template}, but the step image contains Tiphys 0.9.1" in message
    assert f"Use step image {template}" in message
    assert termination_log.read_text() == message


@pytest.mark.parametrize("template", [None, "", "0.9.1", "0.9.1+local"])
def test_missing_or_equal_template_version_logs_nothing(template: str | None) -> None:
    result = run_step(template, "reap", "--help")
    assert (result.exit_code, result.stderr) == (0, "")


def test_older_template_runs_and_logs_both_versions() -> None:
    result = run_step("0.2.0", "reap", "--help")
    line = json.loads(result.stderr)
    assert result.exit_code == 0
    assert (line["event"], line["template_version"], line["image_version"]) == ("template-outdated", "0.2.0", "0.9.1")


def test_malformed_template_version_names_the_variable() -> None:
    result = run_step("latest", "reap", "--help")
    assert result.exit_code == 2
    assert f"'latest' is not a Tiphys version of the form X.Y.Z. Check {VARIABLE}" in result.stderr


def test_every_step_container_passes_the_template_version() -> None:
    templates = [each for manifest in manifests("WorkflowTemplate").values() for each in manifest["spec"]["templates"]]
    containers = [template["container"] for template in templates if "container" in template]
    assert containers
    for container in containers:
        assert {"name": VARIABLE, "value": version("tiphys")} in container["env"], container["command"]
