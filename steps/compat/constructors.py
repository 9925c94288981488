"""Adapters for constructors whose parameters had different types at commit 777ac35."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any


def kube(current: Callable[..., None], self: Any, connection: Any, namespace: str) -> None:
    """Accept an `ApiClient` of the official Kubernetes client in place of a `Connection`."""
    from steps.clients.kube.connection import Connection

    # Avoid importing the official Kubernetes client, because the import is slow.
    # If that client has not been imported yet, `connection` cannot be an `ApiClient`.
    official = sys.modules.get("kubernetes.client.api_client")
    if official and isinstance(connection, official.ApiClient):
        api, connection = connection, Connection.__new__(Connection)
        connection._api = api
    current(self, connection, namespace)


def schema_plan(
    current: Callable[..., None], self: Any, name: str, files: Any, tables: Any, views: Any, partial: bool = False
) -> None:
    """Accept a single SQL string for `files`, and convert it to a mapping with one file."""
    current(self, name, {f"{name}.sql": files} if isinstance(files, str) else files, tables, views, partial)
