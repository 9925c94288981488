"""Payloads, pods and a real Alertmanager for the tests of alerts."""

import functools
import json
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from sensors import alerts as sensor
from tests.help.local.platform import free_port
from tests.help.programs.needed_programs import require
from tests.help.waiting import eventually
from tiphys.local.events.resource_source import resource_event
from tiphys.local.events.triggers import EventIgnored, trigger_workflows

Object = dict[str, Any]
GATES = ("mysql.oracle.com/configured", "mysql.oracle.com/ready")


def stamp(seconds: float = 0) -> str:
    """Return the time `seconds` from now."""
    return f"{datetime.now(UTC) + timedelta(seconds=seconds):%Y-%m-%dT%H:%M:%SZ}"


def alert(name: str = "MysqlDown", *, status: str = "firing", start: str = "", **labels: Any) -> Object:
    return {
        "status": status,
        "labels": {"alertname": name, "namespace": "tiphys", "severity": "critical", **labels},
        "annotations": {"summary": "MySQL is down", "description": "The server does not answer. " * 10},
        "startsAt": start or stamp(-5),
        "endsAt": "0001-01-01T00:00:00Z",
        "generatorURL": "http://prometheus.invalid/graph?g0.expr=" + "mysql_up" * 40,
        "fingerprint": "c6eadffa33fcdf37",
    }


def payload(*alerts: Object) -> Object:
    return {"version": "4", "receiver": "tiphys", "status": "firing", "truncatedAlerts": 0, "alerts": list(alerts)}


def grafana_payload(*alerts: Object) -> Object:
    """Return an alert payload with Grafana's extra fields, including `message`, which repeats all alerts as text."""
    links = dict.fromkeys(("silenceURL", "dashboardURL", "panelURL"), "http://grafana.invalid/" + "x" * 150)
    extended = [{**each, **links, "values": {"B": 0.5, "C": None}, "valueString": "[ var='B' ]"} for each in alerts]
    message = "\n".join(json.dumps(each) for each in extended)
    return {**payload(*extended), "version": "1", "orgId": 1, "state": "alerting", "title": "x", "message": message}


@functools.cache
def _sensor() -> Object:
    manifest = sensor.build()
    manifest["metadata"]["namespace"] = "tiphys"
    return manifest


def _triggered(source: str, name: str, event: Object) -> Object | None:
    try:
        (triggered,) = trigger_workflows([_sensor()], source, name, event)
    except EventIgnored:
        return None
    return triggered.workflow


def run_for_payload(body: Object) -> Object | None:
    """Return the Workflow that the Sensor creates for a request, or None."""
    return _triggered("runbooks", "alertmanager", {"header": {}, "body": body})


def run_for_change(old: Object | None, new: Object) -> Object | None:
    """Return the Workflow that the Sensor creates when a pod is updated. If `old` is None, simulate a deletion."""
    return _triggered("watch", "servers", resource_event("UPDATE" if old else "DELETE", new, old))


def server_pod(name: str, since: str) -> Object:
    """Return the pod of a healthy member that became ready at the time `since`."""
    conditions = [
        {"type": each, "status": "True", "lastTransitionTime": since} for each in ("Ready", "ContainersReady", *GATES)
    ]
    labels = {"component": "mysqld", "mysql.oracle.com/cluster": name.rpartition("-")[0]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "uid": "first", "labels": labels},
        "spec": {
            "containers": [{"name": "mysql", "image": "mysql"}],
            "readinessGates": [{"conditionType": gate} for gate in GATES],
        },
        "status": {
            "conditions": conditions,
            "containerStatuses": [{"name": "mysql", "restartCount": 0, "state": {"running": {"startedAt": since}}}],
        },
    }


@contextmanager
def alertmanager(folder: Path, webhook_port: int, token: str) -> Iterator[Callable[[list[Object]], None]]:
    """Run an Alertmanager that sends every alert to the gateway. See `alertmanager_with`."""
    webhook = {
        "url": f"http://127.0.0.1:{webhook_port}/alertmanager",
        "http_config": {"authorization": {"credentials": token}},
    }
    times = {"group_wait": "1s", "group_interval": "1s", "repeat_interval": "2s"}
    config = {
        "route": {"receiver": "tiphys", "group_by": ["namespace"], **times},
        "receivers": [{"name": "tiphys", "webhook_configs": [webhook]}],
    }
    with alertmanager_with(folder, config) as post:
        yield post


@contextmanager
def alertmanager_with(folder: Path, config: Object) -> Iterator[Callable[[list[Object]], None]]:
    """Run Alertmanager on loopback without clustering, and yield a function that posts alerts to it."""
    program = require("prometheus-alertmanager")
    (folder / "alertmanager.yml").write_text(json.dumps(config))
    address = f"127.0.0.1:{free_port()}"
    options = [f"--config.file={folder}/alertmanager.yml", f"--storage.path={folder}/alertmanager"]
    options += [f"--web.listen-address={address}", "--cluster.listen-address="]

    def post(alerts: list[Object]) -> None:
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(f"http://{address}/api/v2/alerts", json.dumps(alerts).encode(), headers)
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60).close()

    def is_up() -> bool:
        assert process.poll() is None, (folder / "alertmanager.log").read_text()
        try:
            post([])
        except OSError:
            return False
        return True

    with (folder / "alertmanager.log").open("wb") as log:
        process = subprocess.Popen([program, *options], stdout=log, stderr=log)
    try:
        eventually(is_up, "Alertmanager to start", interval=0.2)
        yield post
    finally:
        process.terminate()
        process.wait(60)
