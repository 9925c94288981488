"""Tests that an event which has waited for more than an hour starts no disruptive run."""

from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest
import yaml

from steps.runbooks.reap.dead_letters import matches_run, read
from tests.help import PROJECT
from tests.help.orchestration.alerts import alert, payload
from tests.help.workflows.github import DELIVERY, dispatch
from tiphys.local.events.calendar import go_time
from tiphys.local.events.triggers import EventExpired, trigger_workflows
from tiphys.runs.undelivered import lines

MANIFESTS = PROJECT / "manifests"
FILES = [f"base/sensors/{name}.yaml" for name in ("runbooks", "alerts", "calendar")]
SENSORS = [
    yaml.load((MANIFESTS / file).read_text(), yaml.CSafeLoader) | {"metadata": {"name": "s", "namespace": "tiphys"}}
    for file in [*FILES, "overlays/github/component/sensors.yaml"]
]
IN_TIME, LATE = 3000, 3601


def deliver(origin: str, runbook: str, age: float) -> dict[str, Any]:
    """Return the Workflow for an event that is `age` seconds old."""
    parameters = {"cluster": "shop"}
    delivery = dispatch(runbook, parameters, "your-organization/your-repository")
    delivery |= {"X-GitHub-Event": "repository_dispatch", "X-GitHub-Delivery": DELIVERY}
    event_time = go_time(datetime.now(ZoneInfo("Asia/Kolkata")) - timedelta(seconds=age))
    arguments = {
        "webhook": ("runbooks", runbook, {"header": {"Idempotency-Key": ["k"]}, "body": parameters}, age),
        "github": ("github", "dispatch", {"body": delivery}, age),
        "alertmanager": ("runbooks", "alertmanager", {"header": {}, "body": payload(alert(pod="shop-0"))}, age),
        "calendar": ("calendar", "weekly-game-day", {"eventTime": event_time}),
    }
    [triggered] = trigger_workflows(SENSORS, *arguments[origin])
    return triggered.workflow


@pytest.mark.parametrize(
    ("origin", "runbook"),
    [
        *(("webhook", name) for name in ("node-drain-drill", "game-day", "rolling-restart", "scale-cluster")),
        ("github", "switch-primary"),
        ("alertmanager", "dispatch-alerts"),
        ("calendar", "start-game-days"),
    ],
)
def test_late_event_becomes_a_dead_letter_with_the_command_to_resend_it(origin: str, runbook: str) -> None:
    run = deliver(origin, runbook, IN_TIME)
    assert (run["kind"], run["spec"]["workflowTemplateRef"]["name"]) == ("Workflow", runbook)
    with pytest.raises(EventExpired) as expired:
        deliver(origin, runbook, LATE)
    config_map = expired.value.letter.workflow
    letter = read(config_map | {"metadata": config_map["metadata"] | {"name": "x"}})
    assert (letter.origin, letter.template) == (origin, runbook)
    listing = " ".join(lines([letter]))
    assert "more than an hour old" in listing and f"tiphys submit {runbook}" in listing
    if origin in ("webhook", "github"):
        assert matches_run(letter, run), "a late retry of a request that has run is only a duplicate"


@pytest.mark.parametrize("origin", ["webhook", "github"])
@pytest.mark.parametrize("runbook", ["backup", "check-cluster"])
def test_late_backup_or_check_still_starts(origin: str, runbook: str) -> None:
    assert deliver(origin, runbook, LATE)["spec"]["workflowTemplateRef"]["name"] == runbook


@pytest.mark.parametrize("folder", ["base", "overlays/production/component", "overlays/single-node/component"])
def test_bus_sets_the_limits_in_the_manual(folder: str) -> None:
    bus = yaml.safe_load((MANIFESTS / folder / "eventbus.yaml").read_text())
    limits = yaml.safe_load(bus["spec"]["jetstream"]["streamConfig"])
    assert (limits["maxAge"], limits["maxMsgs"], limits["maxBytes"]) == (f"{7 * 24}h", 50_000, 128 * 2**20)
