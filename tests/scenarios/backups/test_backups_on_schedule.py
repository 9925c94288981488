"""Tests of scheduled backups and pruning on the local platform."""

import json
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

import pytest

from tests.help.scenarios.platform_run import FINAL_PHASES, Finished, Platform, wait_for
from tiphys.local.engine.cron import workflow_for

pytestmark = pytest.mark.soak

CLUSTER = "nightly"
NOON = datetime.now(UTC).replace(hour=12, minute=0, second=0, microsecond=0)
"""Scheduled time of the runs. It is fixed so that the date in their names does not change at midnight."""


def until(platform: Platform, name: str, predicate: Callable[[dict[str, Any]], bool]) -> Finished:
    """Wait until a run's status satisfies `predicate`, and return the run."""

    def matching() -> Finished | None:
        found = platform.kube.find("workflows", name)
        return Finished(found) if found and predicate(found.get("status") or {}) else None

    return wait_for(matching, f"run {name} to reach the expected status")


def ended(status: dict[str, Any]) -> bool:
    return status.get("phase") in FINAL_PHASES


def run_scheduled(platform: Platform, schedule: str) -> Finished:
    """Start a scheduled run as the cron controller would, and wait for it to finish."""
    run = workflow_for(platform.kube.get("cronworkflows", schedule), NOON)
    delete_runs(platform, run["metadata"]["name"])
    platform.kube.create("workflows", run)
    return until(platform, run["metadata"]["name"], ended)


def listed(platform: Platform) -> list[dict[str, Any]]:
    done = platform.tiphys("backups", "list", "--cluster", CLUSTER, "-o", "json")
    assert done.returncode == 0, done.stderr
    found: list[dict[str, Any]] = json.loads(done.stdout)["backups"]
    return found


def delete_runs(platform: Platform, *names: str) -> None:
    """Delete the runs left by an earlier attempt of the test, because the new runs would get the same names."""
    for name in names:
        if platform.kube.find("workflows", name):
            platform.kube.delete("workflows", name)


def test_scheduled_backup_waits_for_the_mutex_and_is_pruned(platform: Platform) -> None:
    backup, prune = f"backup-{CLUSTER}-{NOON:%Y%m%d}", f"prune-backups-{CLUSTER}-{NOON:%Y%m%d}"
    delete_runs(platform, backup, prune, "holder")
    platform.succeeds("deploy-cluster", cluster=CLUSTER, servers=1, routers=0, backups="on")
    platform.succeeds("backup", cluster=CLUSTER)
    # Hold the cluster's mutex, as a drill or a restore would.
    holder = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {"name": "holder"},
        "spec": {
            "entrypoint": "hold",
            "synchronization": {"mutexes": [{"name": f"cluster-{CLUSTER}"}]},
            "templates": [{"name": "hold", "suspend": {}}],
        },
    }
    platform.kube.create("workflows", holder)
    until(platform, "holder", lambda status: status.get("phase") == "Running")
    assert run_scheduled(platform, "nightly-backup").phase == "Succeeded", (
        "the schedule must not wait for the runs that it starts"
    )
    waiting = until(platform, backup, lambda status: "message" in status)
    assert waiting.phase == "Pending" and f"cluster-{CLUSTER}" in waiting.workflow["status"]["message"]
    before = len(listed(platform))
    platform.kube.delete("workflows", "holder")
    done = until(platform, backup, ended)
    assert done.phase == "Succeeded", platform.logs(done)
    assert run_scheduled(platform, "nightly-backup").phase == "Succeeded", (
        "a second run for the same scheduled time must find the existing backup run"
    )
    names = [item["name"] for item in listed(platform)]
    assert len(names) == before + 1 and names[0] == done.outputs["backup"]

    platform.kube.annotate("innodbclusters", CLUSTER, {"tiphys.dev/prune-backups": "keep-last=1 keep-daily=0"})
    assert [item["kept"] for item in listed(platform)][0]
    assert run_scheduled(platform, "daily-prune-backups").phase == "Succeeded"
    pruned = until(platform, prune, ended)
    assert pruned.phase == "Succeeded" and pruned.outputs["plan"].startswith("removed "), platform.logs(pruned)
    assert int(pruned.outputs["removed"]) >= 1 and names[0] in [item["name"] for item in listed(platform)]
    assert all(item["kept"] for item in listed(platform)), "backups listed as not kept must have been pruned"

    checked = platform.run("check-cluster", cluster=CLUSTER)
    assert "backups" in platform.logs(checked) and names[0] in platform.logs(checked)
