"""Tests of calendar events with a real gateway and API server. Each event fires once, even across restarts."""

import functools
import json
import os
import re
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from sensors.calendar import sensor
from tests.help.local.apiserver import ApiServer
from tests.help.local.gateway import create, in_kube, unhurried, with_webhook_port, workflows
from tests.help.local.platform import NO_PUBLIC_CAS
from tests.help.waiting import eventually
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.events.calendar import parse_go_time
from tiphys.local.process.settings import Settings

pytestmark = pytest.mark.variation

PERSISTENCE = {"catchup": {"enabled": True}, "configMap": {"name": "last-events", "createIfNotExist": True}}
STARTS = {"often": "do-often", "seldom": "do-seldom"}

wait_until = functools.partial(eventually, interval=0.25)
"""Events fire once per second, so more frequent polling would only use CPU."""


def source(**events: dict[str, Any]) -> dict[str, Any]:
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "EventSource",
        "metadata": {"name": "calendar"},
        "spec": {"calendar": events},
    }


def by_the_second() -> dict[str, Any]:
    """Return a Sensor that passes the event time, in whole seconds, as the only argument of each run."""
    manifest = unhurried(sensor(STARTS))
    for trigger in manifest["spec"]["triggers"]:
        k8s, event = trigger["template"]["k8s"], trigger["template"]["name"]
        resource = k8s["source"]["resource"]
        resource["metadata"] = {"generateName": resource["metadata"]["name"]}
        resource["spec"]["arguments"] = {"parameters": [{"name": "time"}]}
        k8s["parameters"] = [
            {"src": {"dependencyName": event, "dataKey": "eventTime"}, "dest": "spec.arguments.parameters.0.value"}
        ]
    return manifest


@pytest.fixture
def platform(own_api: ApiServer) -> Settings:
    return with_webhook_port(own_api)


@contextmanager
def gateway(settings: Settings) -> Iterator[subprocess.Popen[bytes]]:
    """Run a gateway, and stop it with SIGKILL when the block ends."""
    with (settings.home / "gateway.log").open("ab") as output:
        command = [sys.executable, "-m", "tiphys.local.events", "--home", str(settings.home)]
        process = subprocess.Popen(command, stdout=output, stderr=output, env=os.environ | NO_PUBLIC_CAS)
    try:
        yield process
    finally:
        os.kill(process.pid, signal.SIGKILL)
        process.wait(60)


def times(home: Path) -> list[datetime]:
    """Return the sorted event times of the runs that have one."""
    arguments = [item["spec"].get("arguments", {}).get("parameters") for item in workflows(home).values()]
    return sorted(parse_go_time(each[0]["value"]) for each in arguments if each)


def gaps(found: list[datetime]) -> set[timedelta]:
    return {after - before for before, after in zip(found, found[1:], strict=False)}


def warnings(home: Path) -> list[str]:
    async def read(kube: Kube) -> Any:
        return await kube.list("events", "tiphys")

    return [f"{item['reason']}: {item['message']}" for item in in_kube(home, read)]


def saved_state(home: Path, name: str = "last-events") -> dict[str, Any]:
    async def read(kube: Kube) -> Any:
        try:
            return (await kube.get("configmaps", name, "tiphys")).get("data") or {}
        except ApiError:
            return {}

    found: dict[str, Any] = in_kube(home, read)
    return found


@pytest.mark.soak
def test_each_event_fires_once_across_repeated_sigkills(platform: Settings) -> None:
    home = platform.home
    create(home, {"eventsources": [source(often={"interval": "1s", "persistence": PERSISTENCE})]})
    create(home, {"sensors": [by_the_second()]})
    for rounds in range(1, 4):
        with gateway(platform):
            wait_until(lambda least=rounds: len(times(home)) > least)  # type: ignore[misc]
    with gateway(platform):
        before = len(times(home))
        # Wait for two more events. By then, the gateway has fired the events that it missed during the restart.
        wait_until(lambda: len(times(home)) >= before + 2)
    found = times(home)
    assert gaps(found) == {timedelta(seconds=1)}, found
    saved = json.loads(saved_state(home)["calendar.often"])
    assert parse_go_time(saved["eventTime"]) >= found[0]


def test_without_catchup_no_state_is_saved_and_no_event_repeats(platform: Settings) -> None:
    home = platform.home
    create(home, {"eventsources": [source(often={"interval": "1s", "metadata": {"why": "test"}})]})
    create(home, {"sensors": [by_the_second()]})
    for rounds in (1, 2):
        with gateway(platform):
            wait_until(lambda least=rounds: len(times(home)) > least)  # type: ignore[misc]
    found = times(home)
    assert len(set(found)) == len(found), found
    assert saved_state(home) == {}


def test_api_server_outage_loses_no_event(tmp_path: Path) -> None:
    server = ApiServer(tmp_path)
    settings = with_webhook_port(server)
    with server:
        create(settings.home, {"eventsources": [source(often={"interval": "1s", "persistence": PERSISTENCE})]})
        create(settings.home, {"sensors": [by_the_second()]})
        with gateway(settings):
            wait_until(lambda: times(settings.home))
    # The first gateway saved its last event time on disk. Start a second gateway before the API server is up.
    with gateway(settings), server:
        before = len(times(settings.home))
        wait_until(lambda: len(times(settings.home)) > before + 2)
        assert gaps(times(settings.home)) == {timedelta(seconds=1)}


def test_events_in_the_same_minute_create_one_run(platform: Settings) -> None:
    home = platform.home
    create(home, {"eventsources": [source(often={"interval": "1s"}, seldom={"schedule": "0 6 * * *"})]})
    create(home, {"sensors": [sensor(STARTS)]})
    log = home / "gateway.log"
    with gateway(platform):
        wait_until(lambda: len(re.findall(r'"workflow-accepted".*do-often', log.read_text())) > 2)
        # Wait until every accepted event has its Workflow, because the latest event may not have been delivered yet.
        name = r'"workflow": "(do-often-\d{8}-\d{4})"'
        wait_until(lambda: workflows(home).keys() == set(re.findall(name, log.read_text())))
    manifest = workflows(home)
    for item in manifest.values():
        assert item["metadata"]["labels"]["tiphys.dev/trigger"] == "calendar"
        assert item["spec"]["workflowTemplateRef"] == {"name": "do-often"}


def test_catchup_reads_a_config_map_written_by_argo_events(platform: Settings) -> None:
    home = platform.home
    long_ago = (datetime.now().astimezone() - timedelta(days=30)).strftime("%Y-%m-%d %H:%M:%S.25 %z XYZ m=+683.5")
    data = {"calendar.often": json.dumps({"eventTime": long_ago})}
    create(home, {"configmaps": [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m"}, "data": data}]})
    persistence = {"configMap": {"name": "m"}, "catchup": {"enabled": True, "maxDuration": "240h"}}
    create(home, {"eventsources": [source(often={"interval": "24h", "persistence": persistence})]})
    create(home, {"sensors": [by_the_second()]})
    with gateway(platform):
        # `maxDuration` limits the catch-up to the last 10 of the 30 missed days.
        # Expect only 9 of the 10 daily events, because the oldest is exactly `maxDuration` old and may be skipped.
        wait_until(lambda: len(times(home)) >= 9)
        wait_until(lambda: json.loads(saved_state(home, "m")["calendar.often"])["eventTime"] != long_ago)
        assert gaps(times(home)) == {timedelta(days=1)}


def test_changed_schedule_does_not_catch_up(platform: Settings) -> None:
    home = platform.home
    create(home, {"eventsources": [source(often={"schedule": "0 0 29 2 *", "persistence": PERSISTENCE})]})
    create(home, {"sensors": [by_the_second()]})
    log = home / "gateway.log"
    with gateway(platform):
        wait_until(lambda: "calendar-started" in log.read_text())
    with closing(sqlite3.connect(home / "events.sqlite")) as database, database:
        database.execute("UPDATE calendars SET last = last - 86400")

    async def change(kube: Kube) -> None:
        calendar = {"often": {"schedule": None, "interval": "1s"}}
        await kube.patch("eventsources", "calendar", {"spec": {"calendar": calendar}}, "tiphys")

    changed = datetime.now(UTC)
    in_kube(home, change)
    with gateway(platform):
        wait_until(lambda: len(times(home)) > 1)
    assert min(times(home)) > changed and gaps(times(home)) == {timedelta(seconds=1)}


def test_calendar_problems_are_reported_as_kubernetes_events(platform: Settings) -> None:
    home = platform.home
    missing = {"configMap": {"name": "none"}, "catchup": {"enabled": True}}
    create(
        home, {"eventsources": [source(often={"interval": "1s", "persistence": missing}, seldom={"interval": "1s"})]}
    )

    async def change(kube: Kube, calendar: dict[str, Any]) -> None:
        await kube.patch("eventsources", "calendar", {"spec": {"calendar": calendar}}, "tiphys")

    with gateway(platform):
        wait_until(lambda: any(warning.startswith("ConfigMapMissing: ConfigMap none, ") for warning in warnings(home)))
        wait_until(lambda: any(re.match("NotTaken.* no Sensor listens", warning) for warning in warnings(home)))
        create(home, {"sensors": [by_the_second()]})
        wait_until(lambda: times(home))
        in_kube(home, lambda kube: change(kube, {"often": None, "seldom": {"interval": None, "schedule": "@daily"}}))
        wait_until(lambda: any("spec.calendar.seldom.schedule: '@daily'" in warning for warning in warnings(home)))
        in_kube(home, lambda kube: change(kube, {"seldom": {"schedule": None, "interval": "1s"}}))
        stopped = len(times(home))
        wait_until(lambda: len(times(home)) > stopped)
