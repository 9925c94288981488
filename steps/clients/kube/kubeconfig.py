"""Reads kubeconfig files as kubectl does.

The official client takes the current context from the last file instead of the first, and ignores impersonation.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote

import yaml

from steps.clients.kube.connection import Connection


class Kubeconfig:
    """The merged files of a value of KUBECONFIG. Invalid settings raise the official client's ``ConfigException``."""

    def __init__(self, paths: str) -> None:
        from kubernetes.config import kube_config

        client: Any = kube_config  # The official Kubernetes client has no type hints for this module.
        files = [Path(entry).expanduser() for entry in paths.split(os.pathsep) if entry]
        documents = {str(file): yaml.safe_load(file.read_bytes()) for file in files if file.exists()}
        documents = {file: document for file, document in documents.items() if document}
        contexts = [document["current-context"] for document in documents.values() if document.get("current-context")]
        if not contexts:
            raise client.ConfigException("found no file that sets current-context")
        merger = client.KubeConfigMerger(os.pathsep.join(documents))
        self._loader = client.KubeConfigLoader(
            merger.config, contexts[0], config_base_path=None, config_persister=merger.save_changes
        )
        context = self._loader.current_context["context"]
        self.context: str = contexts[0]
        self.namespace: str = context.get("namespace") or ""
        user = merger.config["users"].get_with_name(context.get("user"), safe=True)
        try:
            self._impersonation = _impersonation_headers(user["user"].value) if user else []
        except ValueError as error:
            raise client.ConfigException(f"user {context['user']}: {error}") from error

    def connect(self) -> Connection:
        """Load the credentials, which may run a plugin."""
        from kubernetes.client.configuration import Configuration

        settings = Configuration()
        self._loader.load_and_set(settings)
        return Connection(settings, self._impersonation)


def _impersonation_headers(user: Mapping[str, Any]) -> list[tuple[str, str]]:
    values = {
        "User": [user["as"]] if user.get("as") else [],
        "Uid": [user["as-uid"]] if user.get("as-uid") else [],
        "Group": user.get("as-groups") or [],
    }
    for key, extra in (user.get("as-user-extra") or {}).items():
        values[f"Extra-{quote(key, safe='')}"] = extra
    if not all(isinstance(each, list) for each in values.values()):
        raise ValueError("as-groups and the values of as-user-extra must be lists")
    headers = [(f"Impersonate-{name}", str(value)) for name, each in values.items() for value in each]
    if headers and not user.get("as"):
        raise ValueError("as-uid, as-groups and as-user-extra require `as`")
    if not all(value.isprintable() for _, value in headers):
        raise ValueError("as, as-uid, as-groups and as-user-extra must not contain control characters")
    return headers
