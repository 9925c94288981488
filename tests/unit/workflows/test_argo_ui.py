"""What the Argo UI shows for every runbook: its title, its required fields and its result."""

import pytest

from steps.core.runbook import declarations
from steps.runbooks.game_day.page import FOLDER
from tests.help.workflows.rendered_templates import manifests
from tiphys.local.engine.substitute import substitute

TEMPLATES = manifests("WorkflowTemplate")
PUBLIC = [name for name, each in TEMPLATES.items() if "tiphys.dev/public" in each["metadata"]["labels"]]


def form(name):
    return {each["name"]: each for each in TEMPLATES[name]["spec"].get("arguments", {}).get("parameters", [])}


@pytest.mark.parametrize("name", [name for name in PUBLIC if "dry-run" in form(name)])
def test_only_a_dry_run_is_titled_as_one(name):
    title = TEMPLATES[name]["spec"]["workflowMetadata"]["annotations"]["workflows.argoproj.io/title"]
    cases = {"true": True, " Yes": True, "false": False, "": form(name)["dry-run"]["value"] == "true"}
    for value, is_dry in cases.items():
        values = {"cluster": "shop", "fault": "crash", "dry-run": value}
        shown = substitute(title, {f"workflow.parameters.{key}": each for key, each in values.items()})
        assert shown.startswith("(Dry run) ") == is_dry and "{{" not in shown


@pytest.mark.parametrize("name", PUBLIC)
def test_only_required_fields_say_so(name):
    for key, field in form(name).items():
        assert field["description"].startswith("Required. ") == ("value" not in field), key


@pytest.mark.parametrize("name", [name for name in PUBLIC if name in declarations() and name != "notify-test"])
def test_every_step_that_can_end_the_run_exports_the_summary(name):
    steps = [each for each in TEMPLATES[name]["spec"]["templates"] if "container" in each]
    exports = {
        step["name"]: {each.get("globalName") for each in step.get("outputs", {}).get("parameters", [])}
        for step in steps
    }
    ending = {step for step, names in exports.items() if "next" in names} - {"tiphys-notify"}
    assert ending and all("summary" in exports[step] for step in ending)
    assert "summary" not in exports.get("tiphys-notify", ())


def test_links_of_a_game_day_name_an_artifact_of_its_report_step():
    templates = {each["name"]: each for each in TEMPLATES["game-day"]["spec"]["templates"]}
    for step in ("game-day-report", "game-day-late-report"):
        keys = {each["name"]: each["s3"]["key"] for each in templates[step]["outputs"]["artifacts"]}
        assert keys[FOLDER] == keys["report-html"].replace("report.html", FOLDER)
