"""Administrator access to a real cluster."""

import functools
import json
import os
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from tests.help import PROJECT, waiting
from tiphys.install import pack

Object = dict[str, Any]
RecordDrain = Callable[..., None]
"""Type of the `record_drain` fixture."""

BASE = PROJECT / "manifests" / "base"
NAMESPACE = "tiphys"
"""Namespace of the Tiphys service accounts and their Roles."""
IMAGE = os.environ.get("TIPHYS_E2E_IMAGE", "docker.io/library/busybox:1.38")
"""Image for the test pods. Any image that has `sh` and `sleep` works."""
HOSTNAME = "kubernetes.io/hostname"
RUN_LABEL = "tiphys.dev/e2e"
"""Label of the nodes on which a test's pods may run."""
LIMIT_SECONDS = 240.0
"""Default timeout for waiting."""


class CommandFailed(Exception):
    """kubectl exited with an error."""


@functools.cache
def base() -> tuple[Object, ...]:
    """Return the objects in manifests/base and the node permissions, except Argo's custom resources."""
    rendered = subprocess.run(["kubectl", "kustomize", str(BASE)], capture_output=True, text=True, check=True)
    objects = [*yaml.safe_load_all(rendered.stdout), *pack.node_objects()]
    return tuple(item for item in objects if "argoproj.io" not in item["apiVersion"])


@dataclass(frozen=True)
class Real:
    """A cluster that is accessed through kubectl.

    Attributes:
        kubeconfig: An administrator's kubeconfig.
        folder: Directory for the kubeconfigs of service accounts.
    """

    kubeconfig: Path
    folder: Path

    def kubectl(self, *arguments: str, stdin: str | None = None) -> str:
        command = ["kubectl", f"--kubeconfig={self.kubeconfig}", "--request-timeout=60s", *arguments]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True)
        if done.returncode:
            raise CommandFailed(f"kubectl {' '.join(arguments)}: {done.stderr.strip()}")
        return done.stdout

    def apply(self, *objects: Object) -> None:
        listed = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
        self.kubectl("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=json.dumps(listed))

    def get(self, resource: str, name: str, namespace: str = NAMESPACE) -> Object:
        found: Object = json.loads(self.kubectl("get", resource, name, "-n", namespace, "-o", "json"))
        return found

    def all(self, resource: str, *arguments: str) -> list[Object]:
        items: list[Object] = json.loads(self.kubectl("get", resource, *arguments, "-o", "json"))["items"]
        return items

    def pods(self, namespace: str, app: str = "") -> list[Object]:
        return self.all("pods", "-n", namespace, *(["-l", f"app={app}"] if app else []))

    def account(self, name: str) -> Path:
        """Return a kubeconfig with a one-hour token for a service account."""
        token = self.kubectl("create", "token", name, "-n", NAMESPACE, "--duration=1h").strip()
        shown: Object = json.loads(self.kubectl("config", "view", "--raw", "--minify", "--flatten", "-o", "json"))
        user, context = {"name": name, "user": {"token": token}}, shown["contexts"][0]
        context["context"].update(user=name, namespace=NAMESPACE)
        path = self.folder / f"{name}.json"
        path.touch(mode=0o600)
        path.write_text(json.dumps({**shown, "users": [user], "contexts": [context]}))
        return path

    def install(self) -> None:
        """Apply manifests/base without Argo's custom resources, to create the service accounts and RBAC rules."""
        self.kubectl("apply", "-f", str(BASE.parent / "namespace.yaml"))
        self.apply(*base())

    def uninstall(self) -> None:
        cluster_scoped = [item for item in base() if item["kind"].startswith("ClusterRole")]
        listed = {"apiVersion": "v1", "kind": "List", "items": cluster_scoped}
        self.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=json.dumps(listed))
        self.kubectl("delete", "--ignore-not-found", "namespace", NAMESPACE)

    def running(self, namespace: str, app: str, count: int, seconds: float = LIMIT_SECONDS) -> list[Object]:
        """Wait until an application has exactly `count` pods and all are ready, and return them."""

        def ready_pods() -> list[Object]:
            pods = [pod for pod in self.pods(namespace, app) if not finished(pod)]
            return pods if len(pods) == count and all(map(ready, pods)) else []

        found: list[Object] = wait_for(ready_pods, f"{count} ready pods of {namespace}/{app}", seconds)
        return found

    @contextmanager
    def allow_nodes(self, nodes: Sequence[str], run: str) -> Iterator[None]:
        """Label more nodes for the duration of the block, so that the test's pods can be scheduled on them."""
        self.kubectl("label", "nodes", *nodes, f"{RUN_LABEL}={run}")
        try:
            yield
        finally:
            self.kubectl("label", "nodes", *nodes, f"{RUN_LABEL}-")


def wait_for(check: Callable[[], object], what: str, seconds: float = LIMIT_SECONDS) -> Any:
    """Call `waiting.eventually` with a longer timeout and interval, because each check runs kubectl."""
    return waiting.eventually(check, what, seconds, interval=0.3)


def ready(pod: Object) -> bool:
    conditions = (pod.get("status") or {}).get("conditions") or []
    terminating = pod["metadata"].get("deletionTimestamp")
    return not terminating and any(
        condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions
    )


def finished(pod: Object) -> bool:
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")


def uids(pods: Sequence[Object]) -> set[str]:
    return {str(pod["metadata"]["uid"]) for pod in pods}
