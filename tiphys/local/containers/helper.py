"""Argument parsing, logging and Kubernetes API access shared by the programs that run inside pods."""

import argparse
import json
import os
import time
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

lazy import urllib3
lazy from kubernetes.client.configuration import Configuration

from steps.clients.kube.api import Object
from steps.clients.kube.connection import CONNECT_SECONDS, Connection
from steps.clients.kube.errors import Unreachable
from steps.clients.kube.retry import retry_temporary
from steps.cluster.model.client import Kube
from tiphys.local.api.access import Access, access
from tiphys.local.api.timestamps import now
from tiphys.local.innodbcluster.names import COMPONENT

RETRY_SECONDS = 60.0
"""Time limit for retrying API calls while the API server is restarting."""


def options(program: str, argv: Sequence[str] | None, *positional: str) -> argparse.Namespace:
    """Parse `--home` (omitted on a real cluster), `--namespace`, `--pod` and the `positional` arguments."""
    parser = argparse.ArgumentParser(prog=f"python -m tiphys.local.containers.{program}")
    parser.add_argument("--home", type=Path)
    parser.add_argument("--namespace", required=True)
    parser.add_argument("--pod", required=True)
    for name in positional:
        parser.add_argument(name)
    return parser.parse_args(argv)


def log_event(event: str, **fields: Any) -> None:
    """Write one JSON line to the container's log."""
    print(json.dumps({"event": event, **fields}), flush=True)


class _PodConnection(Connection):
    """A connection that uses urllib3 directly.

    Programs in pods need only a token and a CA. Importing the official client would double their start time.
    """

    def __init__(self, api: Access) -> None:

        self._access = api
        self._pool = urllib3.PoolManager(ssl_context=api.tls(), retries=False)

    @property
    def settings(self) -> Any:
        """The same settings for the official client, which `Kube.execute` uses."""
        authority = self._access.authority
        return Configuration(host=self.host, ssl_ca_cert=str(authority) if authority else None)

    @property
    def host(self) -> str:
        return self._access.url

    def close(self) -> None:
        self._pool.clear()

    def headers(self) -> dict[str, str]:
        # The official client's WebSocket code looks for the header name in lowercase.
        return {name.lower(): value for name, value in self._access.headers().items()}

    def _send(self, method: str, url: str, headers: dict[str, str], body: Any, seconds: float | None) -> Any:

        timeout = urllib3.Timeout(connect=CONNECT_SECONDS, read=seconds)
        return self._pool.request(method, url, headers=headers, json=body, timeout=timeout, preload_content=False)


class PodsKube(Kube):
    """A Kubernetes client for programs inside a pod. It retries while the API server is unreachable."""

    def _answer(self, *request: Any, **fields: Any) -> bytes:
        send = partial(super()._answer, *request, **fields)
        return retry_temporary(send, RETRY_SECONDS, pause=0.2, on=Unreachable)

    def event(self, involved_object: Object, reason: str, message: str) -> None:
        """Record a Warning Event for an object."""
        keys = ("namespace", "name", "uid")
        reference = {"apiVersion": involved_object["apiVersion"], "kind": involved_object["kind"]}
        timestamp = now()
        event = {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {
                "name": f"{involved_object['metadata']['name']}.{time.time_ns():x}",
                "namespace": self.namespace,
            },
            "involvedObject": {**reference, **{key: involved_object["metadata"][key] for key in keys}},
            "type": "Warning",
            "reason": reason,
            "message": message[:1000],
            "count": 1,
            "firstTimestamp": timestamp,
            "lastTimestamp": timestamp,
            "source": {"component": COMPONENT},
        }
        self.create("events", event)

    def set_condition(self, pod: str, kind: str, value: bool, reason: str) -> None:
        """Set one condition in a pod's status without changing the others."""
        condition = {"type": kind, "status": str(value), "reason": reason, "lastTransitionTime": now()}
        self._call(
            "PATCH",
            self.path("pods", pod, "status"),
            f"set condition {kind} of pod {pod}",
            body={"status": {"conditions": [condition]}},
            content_type="application/strategic-merge-patch+json",
        )


def connect(home: Path | None, namespace: str) -> PodsKube:
    """Connect to the API server of the platform in `home`, or to the in-cluster API server if `home` is None.

    Raises:
        ApiServerUnknown: `home` is None and the process is not running in a pod.
    """
    return PodsKube(_PodConnection(access(home)), namespace)


def sleep_forever() -> None:
    """Replace this process with ``sleep infinity``, which uses almost no resources and exits on SIGTERM."""
    os.execvp("sleep", ["sleep", "infinity"])
