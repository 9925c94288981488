"""Tests of generating a template's form, arguments and outputs from a step command's declaration."""

import json
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any

import click
import pytest
import yaml
from hera.workflows import Steps

from steps.backups.dumping.memory import FIXED_MIB, MEMORY_MIB, MIB, PART_COPIES, READER_MIB, plan_memory
from steps.clients.s3 import settings as s3_settings
from steps.core.declare import (
    SCRATCH_VOLUME,
    StepCommand,
    artifact,
    input_file,
    option,
    parameter,
    step,
    target_options,
)
from steps.drills.options import DrillParameters
from tests.help import PROJECT
from tests.help.workflows.rendered_templates import built, manifests
from workflows.building.containers import IMAGE, call, container, verbatim
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import ATTEMPT_BYTES, EXECUTOR_MIB, MOVING, RUN_KIB

MANIFESTS = PROJECT / "manifests"


@dataclass(frozen=True)
class Sung:
    loudness: float = parameter("How loud.", is_global=True)
    notes: int = parameter("How many.")
    score: Path | None = artifact("The score.", "score.json")


@step("sing")
@target_options
@option("--workflow", required=True, help="Filled in.")
@option("--verses", type=click.IntRange(1, 9), default=2, help="How many verses.")
@option("--voice", type=click.Choice(["alto", "bass"]), default="alto", help="Voice that sings the song.")
@option("--aloud", type=click.BOOL, default=True, help="Or not.")
@input_file("--text", "text.txt", help="What.")
def sing(namespace: str, cluster: str, workflow: str, verses: int, voice: str, aloud: bool, text: Path) -> Sung:
    """Sing a song."""
    return Sung(1.0, 2, None)


def other(default: int) -> StepCommand:
    @step("other")
    @option("--verses", type=click.IntRange(1, 9), default=default, help="How many verses.")
    def command(verses: int) -> None:
        """Do something else."""

    return command


@pytest.fixture
def template() -> dict[str, Any]:
    with runbook(
        "song", title="A song", summary="Sings.", description="Sings.", parameters=workflow_parameters([sing])
    ) as workflow:
        inner = container(sing, s3=True)
        with Steps(name="song"):
            call(sing, inner, artifacts={"text.txt": "{{workflow.outputs.artifacts.x}}"})
    return dict(workflow.to_dict())


def test_step_pod_meets_the_restricted_pod_security_level(template: dict[str, Any]) -> None:
    spec = template["spec"]
    assert spec["securityContext"]["runAsNonRoot"] and spec["securityContext"]["runAsUser"] > 0
    assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    main = spec["templates"][0]["container"]
    patch = json.loads(spec["podSpecPatch"])
    argo = {item["name"]: item for item in [*patch["initContainers"], *patch["containers"]]}
    assert set(argo) == {"init", "wait"}
    for item in (main, *argo.values()):
        assert item["securityContext"] == {
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": True,
            "runAsNonRoot": True,
        }
    assert main["volumeMounts"] == [{"name": SCRATCH_VOLUME, "mountPath": "/tmp"}]
    assert spec["volumes"] == [{"name": SCRATCH_VOLUME, "emptyDir": {}}]


def mib(quantity: str) -> int:
    return int(quantity[:-2]) * {"Mi": 1, "Gi": 1024}[quantity[-2:]]


def test_backup_memory_limit_covers_the_largest_settings() -> None:
    most, size = plan_memory(1_000_000, 32), MOVING.model_dump()
    used = FIXED_MIB + most.readers * (READER_MIB + PART_COPIES * most.part_bytes // MIB)
    assert most.readers == 32 and used + EXECUTOR_MIB <= mib(size["limits"]["memory"])
    assert mib(size["requests"]["memory"]) >= MEMORY_MIB + EXECUTOR_MIB


@pytest.mark.parametrize(
    "name",
    [
        "failover-drill/drill-measure",
        "failover-drill/drill-report",
        "failover-drill/drill-late-report",
        "node-drain-drill/drain-measure",
        "node-drain-drill/drill-report",
        "rolling-restart/rolling-restart",
        "switch-primary/switch-primary",
        "upgrade-cluster/upgrade-cluster",
    ],
)
def test_memory_limit_covers_one_hour_of_the_default_drill_workload(name: str) -> None:
    usual = {field.name: field.default for field in fields(DrillParameters)}
    attempts = (usual["writers"] + usual["readers"]) * 3600 * 1000 // usual["write_interval_ms"]
    runbook, step = name.split("/")
    spec = yaml.load((MANIFESTS / f"base/workflows/{runbook}.yaml").read_text(), yaml.CSafeLoader)["spec"]
    limit = next(each for each in spec["templates"] if each["name"] == step)["container"]["resources"]["limits"]
    assert mib(limit["memory"]) >= FIXED_MIB + EXECUTOR_MIB + attempts * ATTEMPT_BYTES // MIB


def test_reap_memory_limit_covers_a_year_of_runs() -> None:
    spec = built("reap-once")["spec"]
    limit = next(each for each in spec["templates"] if each["name"] == "reap")["container"]["resources"]["limits"]
    assert mib(limit["memory"]) >= FIXED_MIB + EXECUTOR_MIB + 5000 * RUN_KIB // 1024


@pytest.mark.parametrize("name", manifests("WorkflowTemplate", "CronWorkflow"))
def test_every_template_of_the_pack_is_confined(name: str, template: dict[str, Any]) -> None:
    spec = built(name)["spec"]
    if "workflowSpec" in spec:
        spec = built(spec["workflowSpec"]["workflowTemplateRef"]["name"])["spec"]
    for key in ("securityContext", "podSpecPatch", "volumes"):
        assert spec[key] == template["spec"][key]
    for each in spec["templates"]:
        if "container" in each:
            for key in ("securityContext", "volumeMounts"):
                assert each["container"][key] == template["spec"]["templates"][0]["container"][key]


def test_the_form_comes_from_the_options(template: dict[str, Any]) -> None:
    form = {p["name"]: p for p in template["spec"]["arguments"]["parameters"]}
    assert list(form) == ["cluster", "verses", "voice", "aloud"]
    assert "value" not in form["cluster"], (
        "a target must have no default, or an event that omits it would use the default"
    )
    assert form["verses"]["value"] == "2"
    assert form["voice"]["enum"] == ["alto", "bass"]
    assert (form["aloud"]["value"], form["aloud"]["enum"]) == ("true", ["true", "false"])
    assert form["voice"]["description"] == "Voice that sings the song."


def test_container_receives_every_option_as_an_argument(template: dict[str, Any]) -> None:
    manifest = template["spec"]["templates"][0]
    assert manifest["container"]["command"] == ["step", "sing"]
    assert manifest["container"]["image"] == IMAGE
    assert not IMAGE.endswith("latest")
    assert set(manifest["container"]["args"]) == {
        *(verbatim(f"--{name}={{{{inputs.parameters.{name}}}}}") for name in ("cluster", "verses", "voice", "aloud")),
        "--namespace={{workflow.namespace}}",
        "--workflow={{workflow.name}}",
    }


def test_credentials_come_from_secret_references(template: dict[str, Any]) -> None:
    env = {e["name"]: e for e in template["spec"]["templates"][0]["container"]["env"]}
    assert env["AWS_SECRET_ACCESS_KEY"] == {
        "name": "AWS_SECRET_ACCESS_KEY",
        "valueFrom": {"secretKeyRef": {"name": "tiphys-s3", "key": "secretKey", "optional": True}},
    }
    assert env["S3_BUCKET"]["valueFrom"]["secretKeyRef"] == {"name": "tiphys-s3", "key": "bucket"}, (
        "the bucket is required"
    )
    settings = yaml.load((MANIFESTS / "base" / "settings.yaml").read_text(), yaml.CSafeLoader)
    for variable in s3_settings.VARIABLES:
        (kind,) = env[variable.name]["valueFrom"]
        assert (kind == "configMapKeyRef") == (variable.key in {*settings["data"], "s3-prefix"}), variable


def test_backup_key_is_passed_only_to_steps_that_need_it(template: dict[str, Any]) -> None:
    assert "TIPHYS_BACKUP_KEY" not in {e["name"] for e in template["spec"]["templates"][0]["container"]["env"]}
    for name in ("backup", "restore"):
        manifest = yaml.load((MANIFESTS / "base" / "workflows" / f"{name}.yaml").read_text(), yaml.CSafeLoader)
        containers = [item["container"] for item in manifest["spec"]["templates"] if "container" in item]
        (step,) = [container for container in containers if container["command"] == ["step", name]]
        env = {e["name"]: e.get("valueFrom") for e in step["env"]}
        assert env["TIPHYS_BACKUP_KEY"] == {
            "secretKeyRef": {"name": "tiphys-backup-key", "key": "key", "optional": True}
        }


def test_outputs_and_artifacts_come_from_the_return_type(template: dict[str, Any]) -> None:
    manifest = template["spec"]["templates"][0]
    loudness, notes, advice = manifest["outputs"]["parameters"]
    assert advice["globalName"] == "next"
    assert (loudness["globalName"], loudness["valueFrom"]["path"]) == ("loudness", "/tmp/outputs/loudness")
    assert "globalName" not in notes
    (score,) = manifest["outputs"]["artifacts"]
    assert (score["path"], score["archive"], score["optional"]) == ("/tmp/outputs/score.json", {"none": {}}, True)
    assert score["s3"]["key"].endswith("}}runs/{{workflow.name}}/{{workflow.uid}}/score.json")
    (text,) = manifest["inputs"]["artifacts"]
    assert text == {"name": "text-txt", "path": "/tmp/inputs/text.txt"}


def test_runs_on_one_cluster_exclude_each_other(template: dict[str, Any]) -> None:
    locks = template["spec"]["synchronization"]
    assert locks["mutexes"] == [{"name": "cluster-{{workflow.parameters.cluster}}"}]
    slot, *others = (each["synchronization"] for each in template["spec"]["templates"] if "semaphores" in str(each))
    assert slot["semaphores"][0]["configMapKeyRef"]["key"] == "max-concurrent-runs" and not others


def test_conflicting_definitions_of_a_parameter_are_rejected() -> None:
    assert [p.name for p in workflow_parameters([sing, other(2)])].count("verses") == 1
    with pytest.raises(ValueError, match="'verses'"):
        workflow_parameters([sing, other(3)])


def test_option_without_a_default_is_empty_in_the_form_and_none_in_the_step() -> None:
    @step("hum")
    @option("--verses", type=click.IntRange(1, 9), help="How many verses.")
    @option("--voice", type=click.Choice(["alto", "bass"]), help="Voice that sings the song.")
    @option("--title", help="Any text.")
    def hum(verses: int | None, voice: str | None, title: str | None) -> None:
        """Hum a song."""

    assert [(each.default, each.enum) for each in hum.parameters] == [("", ()), ("", ("", "alto", "bass")), ("", ())]
    for arguments in ([], ["--verses=", "--voice=", "--title="]):
        assert hum.make_context("hum", arguments).params == {"verses": None, "voice": None, "title": None}
