"""Tests of how the `s3-prefix` setting affects the steps and the keys of Argo's artifacts."""

import json

import pytest
import yaml

from steps.clients.s3.settings import Settings
from steps.cluster.operations.mysqlbackup import new_mysqlbackup
from steps.core.errors import BadParameters
from tests.help import PROJECT
from tests.help.local.engine_simulation import Play, World
from tiphys.local.engine.model import OUTPUTS
from workflows import failover_drill, game_day, prune_backups, verify_backup
from workflows.building.containers import REPORT_FOLDER, verbatim

VALID = {
    "team-a": "team-a/",
    "/team-a/": "team-a/",
    " //prod/Team_a.1//\n": "prod/Team_a.1/",
    "company/backups": "company/backups/",
    "/": "",
    "": "",
}


def settings(prefix):
    return Settings.read({"S3_BUCKET": "shared", "S3_PREFIX": prefix})


@pytest.mark.parametrize("typed", VALID)
def test_prefix_is_normalized(typed):
    assert settings(typed).prefix == VALID[typed]


@pytest.mark.parametrize(
    "typed",
    ["..", "a/../b", "./a", "a//b", "a b", "/ a", "a*", "a\\b", "{{x}}", "s3://b/a", "backups", "/runs/a", "a" * 201],
)
def test_dangerous_prefix_is_refused(typed):
    with pytest.raises(BadParameters, match=r"tiphys-settings, key s3-prefix\); expected"):
        settings(typed)


def test_mysqlbackup_writes_under_the_prefix():
    backup = new_mysqlbackup("demo-1", "demo", settings("/team-a"), {}, "", "root")
    assert backup["spec"]["backupProfile"]["dumpInstance"]["storage"]["s3"]["prefix"] == "team-a/backups"


@pytest.mark.parametrize("typed", [*VALID, None])
def test_report_key_has_the_same_prefix_as_the_steps(typed):
    data = {} if typed is None else {"s3-prefix": typed}
    config_map = json.dumps({"kind": "ConfigMap", "metadata": {"name": "tiphys-settings"}, "data": data})
    limits = {"tiphys/ConfigMap/tiphys-settings/max-concurrent-runs": 1}
    world = World(json.dumps(prune_backups.build().to_dict()), config_map, limits=limits)
    arguments = {"parameters": [{"name": "cluster", "value": "demo"}]}
    play = Play(world, {"spec": {"workflowTemplateRef": {"name": "prune-backups"}, "arguments": arguments}}).go()
    assert play.phase == "Succeeded", play.status.get("message")
    outputs = [json.loads(view.pod["metadata"]["annotations"][OUTPUTS]) for view in play.pods.values()]
    keys = [artifact["s3"]["key"] for output in outputs for artifact in output["artifacts"]]
    assert keys == [f"{settings(typed or '').prefix}runs/wf/uid-wf/report.json"]


@pytest.mark.parametrize("runbook", [failover_drill, game_day, verify_backup])
def test_templates_that_use_the_report_folder_declare_its_input_once(runbook):
    templates = [item for item in runbook.build().to_dict()["spec"]["templates"] if "runs/{{" in json.dumps(item)]
    assert templates
    for template in templates:
        text = json.dumps(template)
        assert text.count("runs/{{") == text.count(REPORT_FOLDER) + text.count(verbatim(REPORT_FOLDER))
        assert [item["name"] for item in template["inputs"]["parameters"]].count("s3-prefix") == 1


def test_settings_have_the_label_that_lets_argo_read_them():
    manifest = yaml.safe_load((PROJECT / "manifests/base/settings.yaml").read_text())
    assert manifest["metadata"]["labels"]["workflows.argoproj.io/configmap-type"] == "Parameter"
