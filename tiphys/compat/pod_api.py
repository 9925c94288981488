"""Adapters for the Kubernetes client API that the stand-in operator's pods used as of commit 777ac35."""

from __future__ import annotations

import io
import json
from email.message import Message
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

from steps.clients.kube.api import Object
from steps.clients.kube.connection import NoAnswer, read_body
from steps.core.polling import poll
from tiphys.local.containers.helper import RETRY_SECONDS, PodsKube, connect


class Api(PodsKube):
    """The current Kubernetes client, extended with the methods that the client had as of commit 777ac35.

    These methods raise `HTTPError` if the API server rejects a request.
    """

    def __init__(self, home: Path | None, namespace: str) -> None:
        super().__init__(connect(home, namespace)._connection, namespace)

    def call(self, method: str, path: str, body: Any = None, content_type: str = "application/json") -> Object:
        """Send a request. Raise `OSError` if the API server stays unreachable for a minute."""
        for _ in poll(RETRY_SECONDS, interval=0.2):
            try:
                response = self._connection.request(method, path, body=body, content_type=content_type)
                content = read_body(response)
            except NoAnswer as error:
                reason = str(error)
                continue
            if response.status >= 300:
                raise HTTPError(path, response.status, response.reason, Message(), io.BytesIO(content))
            result: Object = json.loads(content)
            return result
        raise OSError(f"The API server is unreachable: {reason}")

    def get(self, prefix: str, plural: str, name: str | None = None) -> Object:  # type: ignore[override]
        """Return a Kubernetes object. Both `get(prefix, plural, name)` and the newer `get(resource, name)` work."""
        if name is None:
            return super().get(prefix, plural)
        return self.call("GET", f"{prefix}/namespaces/{self.namespace}/{plural}/{name}")

    def pod(self, name: str) -> Object:
        return self.get("/api/v1", "pods", name)

    def pods(self, labels: str) -> list[Object]:
        return self.all("pods", labels)

    def event(self, about: Object, reason: str, message: str) -> None:
        super().event(about, reason, message)
