from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from steps.core.timestamps import format_time
from tiphys.local.engine.cron import LAST_SCHEDULE, Plan, plan, workflow_for

NOON = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)


def cron(last: datetime | None = None, active: list[str] | None = None, **spec: Any) -> dict[str, Any]:
    ref = {"workflowTemplateRef": {"name": "t"}}
    status: dict[str, Any] = {"active": [{"name": name, "uid": f"uid-{name}"} for name in active or []]}
    if last:
        status["lastScheduledTime"] = format_time(last)
    created = format_time(NOON - timedelta(days=3))
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "CronWorkflow",
        "metadata": {"name": "c", "namespace": "tiphys", "uid": "u", "creationTimestamp": created},
        "spec": {"schedules": ["0 * * * *"], "workflowSpec": ref, **spec},
        "status": status,
    }


def child(name: str, phase: str = "Running", ended: datetime | None = None) -> dict[str, Any]:
    status = {"phase": phase, **({"finishedAt": format_time(ended)} if ended else {})}
    return {"metadata": {"name": name, "namespace": "tiphys", "uid": f"uid-{name}"}, "status": status}


def due(manifest: dict[str, Any], now: datetime, *children: dict[str, Any], considered: datetime | None = None) -> Plan:
    return plan(manifest, list(children), now, considered)


def test_run_is_due_once_at_its_scheduled_time() -> None:
    last = NOON - timedelta(hours=1)
    assert due(cron(last), NOON - timedelta(seconds=1)).run is None
    assert due(cron(last), NOON - timedelta(seconds=1)).next == NOON
    assert due(cron(last), NOON + timedelta(seconds=1)).run == NOON
    assert due(cron(NOON), NOON + timedelta(seconds=1)).run is None
    assert due(cron(last), NOON + timedelta(seconds=1), considered=NOON).run is None


@pytest.mark.parametrize(("late", "runs"), [(5, True), (299, True), (301, False)])
def test_missed_run_starts_only_within_the_starting_deadline(late: int, runs: bool) -> None:
    found = due(cron(NOON - timedelta(hours=5), startingDeadlineSeconds=300), NOON + timedelta(seconds=late))
    assert (found.run is not None) is runs, "only the latest missed time may run"


def test_missed_run_is_skipped_without_a_starting_deadline() -> None:
    assert due(cron(NOON - timedelta(hours=5)), NOON + timedelta(seconds=60)).run is None


def test_changed_schedule_does_not_catch_up() -> None:
    manifest = cron(NOON - timedelta(hours=5), startingDeadlineSeconds=3000)
    manifest["metadata"]["annotations"] = {LAST_SCHEDULE: "5 5 * * *"}
    assert due(manifest, NOON + timedelta(seconds=60)).run is None
    manifest["metadata"]["annotations"] = {LAST_SCHEDULE: "0 * * * *"}
    assert due(manifest, NOON + timedelta(seconds=60)).run == NOON


@pytest.mark.parametrize(
    ("policy", "runs", "ended"), [("Allow", True, []), ("Forbid", False, []), ("Replace", True, ["old"])]
)
def test_concurrency_policy_decides_about_overlapping_runs(policy: str, runs: bool, ended: list[str]) -> None:
    manifest = cron(NOON - timedelta(hours=1), active=["old"], concurrencyPolicy=policy)
    found = due(manifest, NOON, child("old"))
    assert ((found.run is not None), found.terminate, found.considered) == (runs, ended, NOON)


def test_suspended_cron_workflow_starts_nothing() -> None:
    assert due(cron(NOON - timedelta(hours=1), suspend=True), NOON).run is None


def test_multiple_schedules_are_evaluated_in_the_time_zone() -> None:
    manifest = cron(schedules=["30 13 * * *", "0 3 * * *"], timezone="Europe/Berlin")
    assert due(manifest, NOON + timedelta(minutes=30)).run == NOON + timedelta(minutes=30)
    assert due(manifest, NOON).next == NOON + timedelta(minutes=30)


def test_runs_are_counted_when_they_end() -> None:
    manifest = cron(NOON, active=["good", "bad", "lost", "on"])
    status = due(
        manifest,
        NOON,
        child("good", "Succeeded", NOON),
        child("bad", "Error", NOON),
        child("on"),
        child("unseen"),
    ).status
    assert (status["succeeded"], status["failed"]) == (1, 1)
    assert [entry["name"] for entry in status["active"]] == ["on", "unseen"]


def test_history_limits_keep_the_newest() -> None:
    runs = [child(f"s{n}", "Succeeded", NOON - timedelta(hours=n)) for n in range(5)]
    runs += [child(f"f{n}", "Failed", NOON - timedelta(hours=n)) for n in range(3)]
    assert sorted(due(cron(NOON), NOON, *runs).delete) == ["f1", "f2", "s3", "s4"]
    limits = {"successfulJobsHistoryLimit": 0, "failedJobsHistoryLimit": 5}
    assert sorted(due(cron(NOON, **limits), NOON, *runs).delete) == ["s0", "s1", "s2", "s3", "s4"]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"schedules": ["every day"]}, "spec.schedules[0]"),
        ({"timezone": "Mars/Base"}, "spec.timezone"),
        ({"schedules": []}, "spec.schedules"),
        ({"stopStrategy": {"expression": "x"}}, "spec.stopStrategy: not supported"),
        ({"startingDeadlineSeconds": "60"}, "spec.startingDeadlineSeconds: expected an integer"),
    ],
)
def test_invalid_spec_is_reported_in_the_status(spec: dict[str, Any], expected: str) -> None:
    found = due(cron(NOON - timedelta(hours=1), **spec), NOON)
    assert found.run is None
    assert expected in found.status["conditions"][0]["message"]


def test_scheduled_workflow_has_argos_name_labels_and_annotations() -> None:
    workflow = workflow_for(cron(workflowMetadata={"labels": {"a": "b"}}), NOON)
    assert workflow["metadata"]["name"] == f"c-{int(NOON.timestamp())}"
    assert workflow["metadata"]["labels"] == {"a": "b", "workflows.argoproj.io/cron-workflow": "c"}
    assert workflow["metadata"]["annotations"] == {"workflows.argoproj.io/scheduled-time": "2026-11-21T12:00:00Z"}
    assert workflow["spec"] == {"workflowTemplateRef": {"name": "t"}}
