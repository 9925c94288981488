"""Tests of the routes in docs/alerts.md with a real Alertmanager, added to several ordinary configurations."""

import re

import pytest
import yaml

from steps.clients.kube.workflows import arguments_of
from steps.runbooks.dispatch_alerts.payload import parse_alerts
from tests.help import PROJECT
from tests.help.orchestration.alerts import alertmanager_with, run_for_payload
from tests.help.orchestration.notify import receiving
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation

OURS = {"namespace": "tiphys", "severity": "critical"}
ALERTS = {
    "MysqlDown": {**OURS, "pod": "db-0"},
    "KubePodCrashLooping": {**OURS, "severity": "warning", "pod": "db-1"},
    "KubePersistentVolumeFillingUp": {**OURS, "persistentvolumeclaim": "datadir-db-2"},
    "CPUThrottlingHigh": {**OURS, "severity": "info", "pod": "db-3"},
    "Elsewhere": {**OURS, "namespace": "web", "pod": "web-0"},
    "Watchdog": {"severity": "none"},
}
CRITICAL = {"matchers": ["severity = critical"], "receiver": "pager"}
ROUTES = {
    "root only": [],
    "kube-prometheus": [
        {"matchers": ["alertname = Watchdog"], "receiver": "watchdog"},
        {"matchers": ["alertname = InfoInhibitor"], "receiver": "null"},
        CRITICAL,
    ],
    "team": [{"matchers": ["namespace = tiphys"], "receiver": "team", "routes": [CRITICAL]}],
    "catch-all": [{**CRITICAL, "continue": True}, {"receiver": "team"}],
    "continue": [{**CRITICAL, "continue": True}],
}


def documented(own_routes):
    """Return the manual's routes, with `own_routes` in the place of its comment."""
    text = re.search(r"```yaml\n(.*?)```", (PROJECT / "docs/alerts.md").read_text(), re.DOTALL)[1]
    first, own, last = yaml.safe_load(text.replace("# Your own routes go here.", "- own"))["route"]["routes"]
    assert own == "own"
    return [first, *own_routes, last]


def deliveries(folder, routes, until):
    """Return the (receiver, alert) pairs once `until` accepts them, and the payloads that Tiphys received."""
    folder.mkdir()
    with receiving() as server:
        names = ("default", "pager", "team", "watchdog", "null", "tiphys")
        receivers = [{"name": name, "webhook_configs": [{"url": server.url(f"/{name}", "http")}]} for name in names]
        times = {"group_wait": "0s", "group_interval": "200ms", "repeat_interval": "200ms"}
        route = {"receiver": "default", "group_by": ["alertname"], **times, "routes": routes}

        def pairs():
            return [
                (path[1:], each["labels"]["alertname"]) for path, body in server.accepted for each in body["alerts"]
            ]

        def is_complete():
            # All groups start together, so each has been sent by the time that all known ones have been repeated.
            seen = pairs()
            return until(set(seen)) and all(seen.count(pair) > 1 for pair in seen)

        with alertmanager_with(folder, {"route": route, "receivers": receivers}) as post:
            post([{"labels": {"alertname": name, **labels}} for name, labels in ALERTS.items()])
            eventually(is_complete, "every alert to reach its receivers")
            # Read the results now, because stopping Alertmanager can cut off a request.
            return set(pairs()), server.at("/tiphys")


@pytest.mark.parametrize("name", ROUTES)
def test_routes_take_no_alert_from_another_receiver(tmp_path, name):
    before, _ = deliveries(tmp_path / "before", ROUTES[name], lambda seen: {each for _, each in seen} == set(ALERTS))
    added = {("tiphys", each) for each in list(ALERTS)[:3]}
    if name == "continue":
        added |= {("default", "MysqlDown"), ("default", "KubePersistentVolumeFillingUp")}
    after, payloads = deliveries(tmp_path / "after", documented(ROUTES[name]), lambda seen: seen >= before | added)
    assert after == before | added
    alerts = [each for body in payloads for each in parse_alerts(arguments_of(run_for_payload(body))["alerts"])]
    assert {each.pod for each in alerts} == {"db-0", "db-1", "db-2"}
