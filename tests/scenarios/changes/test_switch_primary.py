"""Tests of the switch-primary webhook and the calendar trigger on the local platform."""

import asyncio
import json
from typing import Any

import pytest

from tests.help.application.clients import ALL_HABITS, Habit
from tests.help.scenarios.busy_cluster import application_on
from tests.help.scenarios.cluster_health import ledgers, lock_of, topology, wait_until_healthy
from tests.help.scenarios.operator_changes import Changes
from tests.help.scenarios.platform_run import Finished, Platform, wait_for
from tests.help.scenarios.run_steps import phase, step_phases
from tiphys.local.api.client import Kube
from tiphys.local.process.settings import NAMESPACE


def test_webhook_switches_to_the_requested_primary_without_losing_writes(
    platform: Platform, demo: str, changes: Changes
) -> None:
    wait_until_healthy(platform, demo)
    before = topology(platform, demo)
    assert before.primary is not None
    new = before.secondaries[-1].pod
    since = len(changes.lines)
    options = ("-p", f"cluster={demo}", "-p", f"to={new}")
    # DDL is left out, because it would make the run refuse.
    with application_on(platform, demo, ALL_HABITS - {Habit.DDL}, hold_seconds=1):
        sent = platform.tiphys("trigger", "switch-primary", *options, "--wait", "-o", "json")
        assert sent.returncode == 0, sent.stdout + sent.stderr
    done = Finished(platform.kube.get("workflows", json.loads(sent.stdout)["metadata"]["name"]))

    assert done.phase == "Succeeded", platform.logs(done)
    changes.assert_matches("switch", since, new)
    assert (done.outputs["old-primary"], done.outputs["new-primary"]) == (before.primary.pod, new)
    assert done.outputs["lost-writes"] == "0" and float(done.outputs["write-downtime-seconds"]) > 0
    assert list(step_phases(done.workflow)) == ["switch-primary"], "a successful switch needs no exit handler pod"
    after = topology(platform, demo)
    assert after.is_whole and after.primary is not None and after.primary.pod == new
    assert lock_of(platform, demo) is None and ledgers(platform, demo) == []


@pytest.mark.soak
def test_switch_to_an_unknown_pod_is_refused(platform: Platform, demo: str) -> None:
    wrong = platform.run("switch-primary", cluster=demo, to="demo-7")
    assert wrong.phase == "Failed" and "No member of demo runs in pod 'demo-7'" in platform.logs(wrong)


@pytest.mark.soak
def test_calendar_event_starts_a_run_that_succeeds(platform: Platform) -> None:
    async def patch_calendar(values: dict[str, Any]) -> dict[str, Any]:
        """Patch the calendar event `weekly-game-day`, and return its previous settings."""
        async with Kube.from_home(platform.home) as kube:
            before = await kube.get("eventsources", "calendar", NAMESPACE)
            patch = {"spec": {"calendar": {"weekly-game-day": values}}}
            await kube.patch("eventsources", "calendar", patch, NAMESPACE)
        found: dict[str, Any] = before["spec"]["calendar"]["weekly-game-day"]
        return found

    def started() -> list[dict[str, Any]]:
        return platform.kube.all("workflows", "tiphys.dev/trigger=calendar")

    calendar = asyncio.run(patch_calendar({"schedule": None, "interval": "1s"}))
    try:
        wait_for(started, "a run to start")
    finally:
        asyncio.run(patch_calendar({"schedule": calendar["schedule"], "interval": None}))
    first = min(started(), key=lambda run: str(run["metadata"]["name"]))
    name = str(first["metadata"]["name"])
    wait_for(lambda: phase(platform, name) == "Succeeded", f"{name} to succeed")
