"""Tests of a game day with two drills on the local platform."""

import json
from pathlib import Path

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from tests.help.scenarios.platform_run import Platform
from tests.help.scenarios.run_steps import step_phases

QUICK = "steady-seconds=1;settle-seconds=1;max-write-downtime-seconds=120"


@pytest.mark.slow
def test_game_day_runs_drills_in_order_and_writes_a_combined_report(
    platform: Platform, demo: str, tmp_path: Path
) -> None:
    done = platform.succeeds("game-day", cluster=demo, drills=f"switchover:{QUICK}, router-kill:{QUICK}")
    assert done.outputs["verdict"] == "PASS" and done.outputs["score"] == "100"
    assert done.outputs["drills-passed"] == "2 of 2"
    runs = [f"{done.name}-01-switchover", f"{done.name}-02-router-kill"]
    first, second = (platform.kube.get("workflows", run) for run in runs)
    switch = {each["name"]: each["value"] for each in first["status"]["outputs"]["parameters"]}
    assert f" to {switch['new-primary']}; no server stops" in switch["plan"] and switch["summary"]
    assert first["status"]["finishedAt"] <= second["status"]["startedAt"]
    assert first["metadata"]["ownerReferences"][0]["uid"] == done.workflow["metadata"]["uid"]
    # Check that a drill runs only these pods.
    # On a real cluster, each extra pod would add 8 to 10 s because of Argo's 10 s requeue interval.
    assert set(step_phases(first)) == {"drill-preflight", "drill-measure", "drill-report", "drill-undo"}

    assert platform.tiphys("report", done.name, "--out", str(tmp_path)).returncode == 0
    page, report = (tmp_path / "report.html").read_text(), json.loads((tmp_path / "report.json").read_text())
    assert [drill["run"] for drill in report["drills"]] == runs
    assert all(drill["numbers"]["lost_writes"] == 0 and drill["steady_after"] for drill in report["drills"])
    for file in ("drills/01-switchover.html", "drills/02-router-kill.html"):
        assert f'href="{file}"' in page and "acknowledged" in (tmp_path / file).read_text()
    assert [trend["runs"][-1]["run"] for trend in report["trends"]] == runs
    assert read_topology(ClusterHandle(platform.kube, demo)).is_whole
