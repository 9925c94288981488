"""Runs the `exec` plugin of a kubeconfig's user.

If a plugin fails, the official client only logs that, and sends its requests without the plugin's identity.
"""

import base64
import json
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

_EXTENSION = "client.authentication.k8s.io/exec"
_SHARED_FIELDS = ("server", "tls-server-name", "insecure-skip-tls-verify", "certificate-authority-data", "proxy-url")
_PEM_FIELDS = {"clientCertificateData": "client-certificate-data", "clientKeyData": "client-key-data"}


def run_plugin(plugin: Mapping[str, Any], folder: Path, cluster: Mapping[str, Any]) -> dict[str, str]:
    """Return the credentials as fields of a kubeconfig's user. Raise ValueError if the plugin gives none.

    Args:
        folder: The folder of the kubeconfig, against which a relative command is resolved.
    """
    command = plugin["command"]
    is_interactive = plugin.get("interactiveMode") != "Never" and bool(sys.stdin) and sys.stdin.isatty()
    spec: dict[str, Any] = {"interactive": is_interactive}
    if plugin.get("provideClusterInfo"):
        spec["cluster"] = _cluster_info(cluster)
    request = {"apiVersion": plugin["apiVersion"], "kind": "ExecCredential", "spec": spec}
    variables = {each["name"]: each.get("value", "") for each in plugin.get("env") or []}
    try:
        done = subprocess.run(
            [folder / command if os.sep in command else command, *(plugin.get("args") or [])],
            stdin=None if is_interactive else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            env=os.environ | variables | {"KUBERNETES_EXEC_INFO": json.dumps(request)},
            check=False,
        )
    except OSError as error:
        hint = plugin.get("installHint") or ""
        raise ValueError(f"the exec plugin {command} cannot be started: {error.strerror}. {hint}".strip()) from error
    if done.returncode:
        raise ValueError(f"the exec plugin {command} failed with exit code {done.returncode}")
    if not (credentials := _credentials(done.stdout)):
        raise ValueError(f"the exec plugin {command} printed neither a token nor a certificate with its key")
    return credentials


def _cluster_info(cluster: Mapping[str, Any]) -> dict[str, Any]:
    shared = {name: cluster[name] for name in _SHARED_FIELDS if name in cluster}
    extensions = {each["name"]: each["extension"] for each in cluster.get("extensions", [])}
    return shared | {"config": extensions.get(_EXTENSION)}


def _credentials(output: bytes) -> dict[str, str]:
    try:
        status = json.loads(output)["status"]
    except ValueError, LookupError, TypeError:
        return {}
    token = {"token": status["token"]} if status.get("token") else {}
    if not all(status.get(name) for name in _PEM_FIELDS):
        return token
    return token | {field: base64.b64encode(status[name].encode()).decode() for name, field in _PEM_FIELDS.items()}
