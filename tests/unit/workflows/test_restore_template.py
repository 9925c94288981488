"""Tests of the `restore` template: its parameters, its steps and their arguments."""

from typing import Any

import click
import pytest

from eventsources.triggerable import runbook_of
from steps.core.errors import BadParameters
from steps.core.outputs import INTERNAL_PREFIX
from steps.runbooks.deploy_cluster.step import deploy_cluster
from steps.runbooks.restore.step import restore
from tests.help.workflows.rendered_templates import built
from tiphys.rendering import not_honoured


def test_only_cluster_and_backup_are_required() -> None:
    form = {item["name"]: item for item in built("restore")["spec"]["arguments"]["parameters"]}
    assert [name for name, item in form.items() if "value" not in item] == ["cluster", "backup"]
    assert all(item["description"].endswith(".") and item["description"][0].isupper() for item in form.values())
    values = {"cluster": "demo", "backup": "latest"} | {name: i["value"] for name, i in form.items() if "value" in i}
    for command in (restore, deploy_cluster):
        known = [each.name for each in command.parameters]
        arguments = [f"--{name}={value}" for name, value in values.items() if name in known]
        with command.make_context("restore", [*arguments, "--namespace=tiphys"]) as context:
            assert context.params["cluster"] == "demo"
            if command is restore:
                chosen = {name: context.params[name] for name in ("schemas", "tables", "replace", "create")}
                assert chosen == {"schemas": None, "tables": None, "replace": False, "create": False}
    assert {each.name for each in deploy_cluster.parameters} <= set(form), (
        "all options of deploy-cluster must be offered"
    )


def test_webhook_cannot_replace_data_or_set_server_options() -> None:
    allowed = {parameter.name for parameter in runbook_of(built("restore")).parameters}
    assert {"cluster", "backup", "schemas", "tables", "create", "servers"} <= allowed
    assert not {"replace", "abandon", "mycnf", "environment", "drills"} & allowed


def steps_of(template: str) -> dict[str, dict[str, Any]]:
    """Return a template's steps by name, without those that only wait for repairs or for an approval."""
    groups = next(each for each in built("restore")["spec"]["templates"] if each["name"] == template)["steps"]
    return {step["name"]: step for (step,) in groups if step["name"] not in ("wait-for-repairs", "approval")}


def test_cluster_is_deployed_only_with_create_and_without_dry_run() -> None:
    assert [(name, step["when"]) for name, step in steps_of("restore").items()] == [
        ("into-new-cluster", "{{workflow.parameters.create}} == true"),
        ("into-existing-cluster", "{{workflow.parameters.create}} != true"),
    ]
    goes_on = "{{steps.find-backup.outputs.parameters.goes-on}} == true"
    allowed = "{{steps.find-backup.outputs.parameters.asks-approval}} != true"
    assert [(name, step.get("when")) for name, step in steps_of("create-and-restore-steps").items()] == [
        ("find-backup", None),
        (
            "clone-backup",
            f"{allowed} && ({goes_on}" + " && '{{steps.find-backup.outputs.parameters.kind}}' == 'physical')",
        ),
        ("create-copy", f"{allowed} && ({goes_on}" + " && '{{steps.find-backup.outputs.parameters.like}}' != '')"),
        ("deploy-cluster", f"{allowed} && ({goes_on})"),
        ("restore", allowed),
    ]
    assert "{{steps." not in str(steps_of("restore"))


def test_new_cluster_gets_version_and_settings_from_find_backup() -> None:
    steps = steps_of("create-and-restore-steps")
    finding, deploying = (
        {given["name"]: given["value"] for given in steps[name]["arguments"]["parameters"]}
        for name in ("find-backup", "deploy-cluster")
    )
    assert finding["version"] == "{{workflow.parameters.version}}"
    assert deploying["version"] == "{{steps.find-backup.outputs.parameters.version}}"
    assert deploying["mycnf"] == "{{steps.find-backup.outputs.parameters.mycnf}}"


@pytest.mark.parametrize("value", ["--backup=../x", "--backup=A", "--schemas=a;b", "--tables=a`.b", "--parallel=0"])
def test_step_rejects_invalid_parameters(value: str) -> None:
    arguments = ["--cluster=demo", "--backup=x", "--namespace=tiphys", value]
    with pytest.raises(click.BadParameter):
        restore.make_context("restore", arguments)


def test_schemas_and_tables_may_have_a_dollar_in_their_names() -> None:
    arguments = ["--cluster=demo", "--backup=x", "--namespace=tiphys", "--schemas=a$b", "--tables=a$b.c"]
    assert restore.make_context("restore", arguments).params["schemas"] == "a$b"


def test_template_has_s3_settings_and_global_outputs() -> None:
    spec = built("restore")["spec"]
    template = next(each for each in spec["templates"] if each["name"] == "restore-backup")
    variables = {variable["name"] for variable in template["container"]["env"]}
    assert {"S3_ENDPOINT", "S3_BUCKET", "AWS_SECRET_ACCESS_KEY", "TIPHYS_WORKFLOW"} <= variables
    outputs = [each for each in template["outputs"]["parameters"] if not each["name"].startswith(INTERNAL_PREFIX)]
    published = {each["globalName"] for each in outputs if each["name"] != "asks-approval"}
    assert published == {
        *("backup", "rows", "seconds", "seconds-applied", "gtid", "gtids-taken", "aside", "checked"),
        *("verdict", "missing-objects", "members-online", "left-out", "next", "summary"),
        *("transactions", "last-gtid", "last-committed", "next-gtid", "next-committed", "disabled-events"),
        *("prepared-xa", "old-rows", "plan", "accounts-created", "accounts-skipped", "rejected-secrets"),
    }
    assert not_honoured({"restore.yaml": built("restore")}) == []


def test_from_cluster_requires_backup_latest() -> None:
    with pytest.raises(BadParameters, match="can only be used with backup=latest"):
        arguments = ["--cluster=new", "--backup=demo-1", "--from-cluster=demo", "--namespace=tiphys"]
        with restore.make_context("restore", arguments) as context:
            restore.call(**context.params)
