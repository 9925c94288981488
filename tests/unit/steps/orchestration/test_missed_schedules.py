"""Tests that a CronWorkflow which Argo silently ignores is found by its missed run."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.orchestration.schedules.status import missed_run, stopped_schedules

SUNDAY_NOON = datetime(2026, 12, 27, 12, tzinfo=UTC)
EARLIER, LATER = "2026-12-01T00:00:00Z", "2026-12-27T03:00:00Z"


def schedule(expression="0 3 * * 7", metadata=(), status=(), **spec):
    return {
        "metadata": {"name": "nightly-backup", "namespace": "a", "creationTimestamp": EARLIER, **dict(metadata)},
        "spec": {"schedules": [expression], "timezone": "UTC", **spec},
        "status": dict(status),
    }


def changed(field):
    return {"managedFields": [{"time": LATER, "fieldsV1": {field: {}}}]}


@pytest.mark.parametrize(
    ("found", "expected"),
    [
        (schedule(), "did not run at 2026-12-27 03:00 UTC"),
        (schedule(timezone="Europe/Berlin"), "did not run at 2026-12-27 02:00 UTC"),
        (schedule(metadata=changed("f:status")), "did not run"),
        (schedule("at night"), "invalid schedule"),
    ],
)
def test_missed_run_is_reported(found, expected):
    assert expected in missed_run(found, SUNDAY_NOON).seen
    assert [each.name for each in stopped_schedules([found])] == ["nightly-backup"]


@pytest.mark.parametrize(
    "found",
    [
        schedule(status={"lastScheduledTime": LATER}),
        schedule(status={"active": [{"name": "run"}], "lastScheduledTime": LATER}, concurrencyPolicy="Forbid"),
        schedule(metadata={"creationTimestamp": LATER}),
        schedule(metadata=changed("f:spec")),
        schedule("* * * * *", status={"lastScheduledTime": "2026-12-27T11:29:00Z"}),
        schedule("@every 90m"),
        schedule(when="false"),
    ],
)
def test_run_that_was_not_due_is_not_reported(found):
    assert missed_run(found, SUNDAY_NOON) is None


@pytest.mark.parametrize(
    ("policy", "cause", "command"),
    [("Forbid", "its run old has not ended", "tiphys stop old -n a"), ("Allow", "Argo was down", "kubectl get")],
)
def test_unfinished_run_does_not_hide_a_missed_one(policy, cause, command):
    found = schedule(status={"active": [{"name": "old"}], "lastScheduledTime": EARLIER}, concurrencyPolicy=policy)
    (stopped,) = stopped_schedules([found])
    assert cause in stopped.seen
    assert stopped.command.startswith(command)


@pytest.mark.parametrize(("status", "is_late"), [({}, True), ({"lastScheduledTime": "2026-12-27T11:50:00Z"}, False)])
def test_only_the_first_run_has_the_short_grace(status, is_late):
    found = schedule("*/5 * * * *", metadata={"creationTimestamp": "2026-12-27T11:49:00Z"}, status=status)
    assert bool(missed_run(found, SUNDAY_NOON, timedelta(minutes=2))) is is_late
