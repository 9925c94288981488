"""A local HTTP receiver for notifications, and builders of sample Workflows with an Argo status."""

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.core.timestamps import format_time
from tests.help.http_server import Quiet, serving

START = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)


@dataclass
class Receiver:
    """An HTTP receiver that records notifications. It responds with 503 to requests for the paths in `down`."""

    port: int = 0
    down: set[str] = field(default_factory=set)
    accepted: list[tuple[str, Any]] = field(default_factory=list)
    rejected: int = 0

    def url(self, path: str, scheme: str = "json") -> str:
        return f"{scheme}://127.0.0.1:{self.port}{path}"

    def at(self, path: str) -> list[Any]:
        return [document for where, document in self.accepted if where == path]

    def titles(self, path: str) -> list[str]:
        return [document["title"].removeprefix("Tiphys: ") for document in self.at(path)]


@contextmanager
def receiving() -> Iterator[Receiver]:
    receiver = Receiver()

    class Handler(Quiet):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            if is_down := self.path in receiver.down:
                receiver.rejected += 1
            else:
                receiver.accepted.append((self.path, json.loads(body or "null")))
            self.send_response(503 if is_down else 200)
            self.send_header("Content-Length", "0")
            self.end_headers()

        do_GET = do_POST

    with serving(Handler) as receiver.port:
        yield receiver


def secret(urls: str | bytes, heartbeat: str = "", name: str = "tiphys-notify") -> dict[str, Any]:
    values = {"urls": urls.encode() if isinstance(urls, str) else urls, "heartbeat-url": heartbeat.encode()}
    data = {key: base64.b64encode(value).decode() for key, value in values.items()}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}


def workflow(
    name: str,
    phase: str = "Failed",
    minute: float = 0,
    *,
    template: str = "backup",
    message: str = "main: Error (exit code 75): S3 is not responding.",
    labels: dict[str, str] | None = None,
    outputs: dict[str, str] | None = None,
    node: dict[str, Any] | None = None,
    start: datetime = START,
    **parameters: str,
) -> dict[str, Any]:
    """Return a single-step Workflow that reached `phase` at `minute`. Pass `node={}` for a Workflow without nodes."""
    at = format_time(start + timedelta(minutes=minute))
    step = {"id": name, "name": name, "type": "Pod", "templateName": template, "phase": phase, "startedAt": at}
    values = [
        {"name": key.replace("_", "-"), "value": value} for key, value in {"cluster": "demo", **parameters}.items()
    ]
    status = {
        "phase": phase,
        "startedAt": at,
        "message": message,
        "nodes": {} if node == {} else {name: {**step, "message": message, **(node or {})}},
        "outputs": {"parameters": [{"name": key, "value": value} for key, value in (outputs or {}).items()]},
    }
    labels = {"tiphys.dev/trigger": "submit"} if labels is None else labels
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {"name": name, "uid": name, "creationTimestamp": at, "labels": labels},
        "spec": {"workflowTemplateRef": {"name": template}, "arguments": {"parameters": values}},
        "status": status | ({"finishedAt": at} if phase in ("Succeeded", "Failed", "Error") else {}),
    }
