"""Helpers for gateway and CLI tests, including a runbook with every kind of parameter."""

import asyncio
import base64
import http.client
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from eventsources.runbooks import event_source
from eventsources.triggerable import Runbook
from sensors.runbooks import sensor
from steps.core.parameters import CLUSTER_NAME, Parameter
from tests.help.local.apiserver import ApiServer
from tests.help.local.platform import NO_PUBLIC_CAS, free_port
from tests.help.waiting import eventually
from tiphys.local.api.client import Kube
from tiphys.local.process.settings import Settings

TOKEN = "secret-of-the-test"
DRILL = Runbook(
    "test-drill",
    (
        Parameter("cluster", "", None, (), "text", text=CLUSTER_NAME),
        Parameter("fault", "", "crash", ("crash", "delete-pod", "switchover"), "enum"),
        Parameter("max-lost-writes", "", "0", (), "integer", 0, 1000),
        Parameter("budget", "", "30", (), "number", 0, 600),
        Parameter("dry-run", "", "false", ("true", "false"), "boolean"),
        Parameter("note", "", "", (), "text"),
    ),
)
GHOST = Runbook("no-template", (Parameter("cluster", "", None, (), "text", text=CLUSTER_NAME),))


def template(runbook: Runbook) -> dict[str, Any]:
    parameters = []
    for parameter in runbook.parameters:
        enum = {"enum": list(parameter.enum)} if parameter.enum else {}
        value = {} if parameter.default is None else {"value": parameter.default}
        parameters.append({"name": parameter.name, **enum, **value})
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "WorkflowTemplate",
        "metadata": {"name": runbook.name},
        "spec": {
            "entrypoint": "run",
            "arguments": {"parameters": parameters},
            "templates": [{"name": "run", "container": {"image": "localhost/host:1", "command": ["true"]}}],
        },
    }


def secret(token: str = TOKEN) -> dict[str, Any]:
    data = {"token": base64.b64encode(token.encode()).decode()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "tiphys-webhook"}, "data": data}


def objects() -> dict[str, list[dict[str, Any]]]:
    return {
        "secrets": [secret()],
        "workflowtemplates": [template(DRILL)],
        "eventsources": [event_source([DRILL, GHOST])],
        "sensors": [unhurried(sensor([DRILL, GHOST]))],
    }


def unhurried(wanted: dict[str, Any]) -> dict[str, Any]:
    """Remove a Sensor's rate limits, so that tests do not wait for them."""
    for trigger in wanted["spec"]["triggers"]:
        del trigger["rateLimit"]
    return wanted


def in_kube(home: Path, what: Any) -> Any:
    """Connect to the platform in `home`, and return the result of `await what(client)`."""

    async def run() -> Any:
        async with Kube.from_home(home) as kube:
            await kube.wait_ready(20)
            return await what(kube)

    return asyncio.run(run())


def create(home: Path, wanted: dict[str, list[dict[str, Any]]]) -> None:
    async def create_all(kube: Kube) -> None:
        for resource, items in wanted.items():
            for item in items:
                item["metadata"]["namespace"] = "tiphys"
                await kube.create(resource, item)

    in_kube(home, create_all)


def workflows(home: Path) -> dict[str, dict[str, Any]]:
    """Return the Workflows by name."""

    async def list_workflows(kube: Kube) -> Any:
        return await kube.list("workflows", "tiphys")

    return {item["metadata"]["name"]: item for item in in_kube(home, list_workflows)}


class Answer:
    def __init__(self, status: int, headers: dict[str, str], body: bytes):
        self.status, self.headers, self.body = status, headers, body

    @property
    def json(self) -> Any:
        return json.loads(self.body)

    @property
    def error(self) -> str:
        text: str = self.json["error"]
        return text


def call(
    port: int,
    path: str,
    body: Any = None,
    *,
    method: str = "POST",
    token: str | None = TOKEN,
    key: str | None = None,
    **headers: str,
) -> Answer:
    """Send one request. A body that is not a string, bytes or an iterator is encoded as JSON."""
    sent = {"Content-Type": "application/x-www-form-urlencoded", **headers}
    if token is not None:
        sent["Authorization"] = f"Bearer {token}"
    if key is not None:
        sent["Idempotency-Key"] = key
    raw = body if isinstance(body, bytes | str) or body is None or hasattr(body, "__next__") else json.dumps(body)
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        connection.request(method, path, raw, sent, encode_chunked=hasattr(body, "__next__"))
        response = connection.getresponse()
        return Answer(response.status, dict(response.getheaders()), response.read())
    finally:
        connection.close()


def with_webhook_port(api: ApiServer) -> Settings:
    """Assign a free webhook port to the platform that `api` belongs to, and return the new settings."""
    api.settings = replace(api.settings, webhook_port=free_port())
    api.settings.save()
    return api.settings


def start_gateway(settings: Settings) -> subprocess.Popen[bytes]:
    """Start the gateway and wait until it serves its endpoints.

    `platform_help.running` is not suitable here, because on exit it also stops the platform's other processes.
    """
    with (settings.home / "gateway.log").open("ab") as output:
        command = [sys.executable, "-m", "tiphys.local.events", "--home", str(settings.home)]
        process = subprocess.Popen(command, stdout=output, stderr=output, env=os.environ | NO_PUBLIC_CAS)
    eventually(lambda: _serves_endpoints(settings), "the gateway to start", interval=0.1)
    return process


def _serves_endpoints(settings: Settings) -> bool:
    try:
        return call(settings.webhook_port, "/test-drill", method="GET").status == 405
    except OSError:
        return False


@contextmanager
def running_gateway(settings: Settings) -> Iterator[None]:
    process = start_gateway(settings)
    try:
        yield
    finally:
        process.terminate()
        process.wait(60)
