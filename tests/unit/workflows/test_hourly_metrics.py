"""Tests that the hourly check emits metrics for every cluster while starting only one pod."""

import json
import re

import pytest
import yaml

from steps.clients.kube.workflows import outputs_of
from steps.cluster.health.finding import CRITICAL, Finding
from steps.orchestration.inspection.outputs import cluster_metrics
from tests.help import PROJECT
from tests.help.local.engine_simulation import End, Play, World
from tiphys.argo.nodes import rows
from tiphys.local.engine.supported import check
from tiphys.runs.following import summary

WORKFLOWS = PROJECT / "manifests" / "base" / "workflows"
TEMPLATE = (WORKFLOWS / "check-all-clusters-once.yaml").read_text()
TWO = cluster_metrics([], [(name, Finding("declaration", CRITICAL, "missing")) for name in ("orders", "shop")], {})


def run(end: End) -> Play:
    workflow = {"spec": {"workflowTemplateRef": {"name": "check-all-clusters-once"}}}
    return Play(World(TEMPLATE), workflow, lambda *_: end).go()


def recorded(play: Play) -> list[dict[str, str]]:
    nodes = [node for node in play.status["nodes"].values() if node["type"] == "Suspend"]
    assert all(node["phase"] == "Succeeded" for node in nodes)
    return [{item["name"]: item["value"] for item in node["inputs"]["parameters"]} for node in nodes]


@pytest.mark.parametrize(("code", "phase"), [(0, "Succeeded"), (31, "Failed")])
def test_every_cluster_is_recorded_with_one_pod_whatever_the_result(code: int, phase: str) -> None:
    play = run(End(code, {"cluster-metrics": TWO, "checked-at": "1798275600", "health": "critical", "next": "[]"}))
    assert (play.phase, play.created[:1]) == (phase, ["wf(0)"])
    assert ["notify" in name for name in play.created[1:]] == [True] * bool(code)
    assert recorded(play) == [{**entry, "checked-at": "1798275600"} for entry in json.loads(TWO)]
    assert outputs_of(play.workflow)["health"] == "critical"
    assert [line.plain for line in summary(play.workflow)][:2] == ["health  critical", *["Next:"] * bool(code)]
    check_row, handler_row = (row for row in rows(play.workflow) if "notify" not in row.name)
    assert ("exit code 31" in check_row.message) == bool(code)
    assert (handler_row.name, handler_row.phase) == ("onExit", "Succeeded")


@pytest.mark.parametrize(
    ("end", "phase"), [(End(0, {"cluster-metrics": "[]", "checked-at": "1"}), "Succeeded"), (End(1), "Failed")]
)
def test_nothing_is_recorded_without_clusters_or_after_a_crash(end: End, phase: str) -> None:
    play = run(end)
    (handler,) = (row for row in rows(play.workflow) if row.name == "onExit")
    assert (play.phase, recorded(play), handler.phase) == (phase, [], "Succeeded")


def test_loop_over_a_value_that_is_not_a_list_fails_the_run() -> None:
    play = run(End(0, {"cluster-metrics": "{}"}))
    assert play.phase == "Failed" and "withParam value could not be parsed as a JSON list" in play.status["message"]


def test_local_engine_rejects_a_loop_with_a_condition() -> None:
    template = yaml.safe_load(TEMPLATE)
    (handler,) = (item for item in template["spec"]["templates"] if item["name"] == template["spec"]["onExit"])
    handler["steps"][0][0]["when"] = "true"
    assert "together with withParam" in "".join(check(template))


def test_hourly_check_emits_the_series_of_check_cluster_from_its_inputs() -> None:
    (record,) = (item for item in yaml.safe_load(TEMPLATE)["spec"]["templates"] if "suspend" in item)
    single = yaml.safe_load((WORKFLOWS / "check-cluster.yaml").read_text())["spec"]

    def series(part: dict) -> list[tuple[str, str, list[str]]]:
        metrics = [each for each in part["metrics"]["prometheus"] if each["name"].startswith("tiphys_cluster_")]
        labels = [[re.sub("inputs|workflow", "", label["value"]) for label in each["labels"]] for each in metrics]
        return [(each["name"], each["help"], values) for each, values in zip(metrics, labels, strict=True)]

    assert series(record) == series(single) != []
    used = set(re.findall(r"inputs\.parameters\.([\w-]+)", json.dumps(record["metrics"])))
    assert used == {item["name"] for item in record["inputs"]["parameters"]}
    conditional = {each["name"] for each in record["metrics"]["prometheus"] if "when" in each}
    assert conditional == {"tiphys_cluster_health", "tiphys_cluster_findings", "tiphys_cluster_members_online"}
