"""Access to the runs, pods and processes of a running local platform, through the CLI, API server and files."""

import asyncio
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound, Unreachable
from steps.clients.kube.workflows import OVER
from steps.cluster.model.client import Kube, connect
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import Topology, read_topology
from steps.core.polling import poll
from tiphys.local.api import client
from tiphys.local.api.registry import KINDS
from tiphys.local.process.settings import NAMESPACE

TIPHYS = str(Path(sys.executable).parent / "tiphys")
WORKFLOW_LABEL = "workflows.argoproj.io/workflow"
PATIENCE_SECONDS = 300.0
UNLISTED = ("selfsubjectaccessreviews",)
"""Resource kinds that cannot be listed, because the API server does not store their objects."""


class Stuck(Exception):
    """An operation failed or timed out. The message says what was expected and what was observed."""


class Platform:
    """A client for the local platform running in `home` and for the existing cluster that the drills target."""

    def __init__(self, home: Path, cluster: str) -> None:
        self.home, self.cluster = home.resolve(), cluster
        os.environ["KUBECONFIG"] = str(self.home / "kubeconfig")
        self.kube: Kube = connect(NAMESPACE)

    def tiphys(self, *words: str) -> str:
        """Run the `tiphys` command and return its output. Raise Stuck if the command fails."""
        environment = {**os.environ, "TIPHYS_HOME": str(self.home)}
        done = subprocess.run([TIPHYS, *words], capture_output=True, text=True, timeout=120, env=environment)
        if done.returncode:
            raise Stuck(f"tiphys {' '.join(words)} failed with exit code {done.returncode}: {done.stderr.strip()}")
        return done.stdout

    def submit(self, template: str, parameters: Mapping[str, object]) -> str:
        """Submit a template and return the run's name."""
        options = [argument for key, value in parameters.items() for argument in ("-p", f"{key}={value}")]
        return self.tiphys("submit", template, *options, "-o", "name").strip()

    def reap(self) -> str:
        """Start a run of the `reap` CronWorkflow immediately, and return its name."""
        cron = self.kube.get("cronworkflows", "reap")
        body = {
            "apiVersion": "argoproj.io/v1alpha1",
            "kind": "Workflow",
            "metadata": {"generateName": "reap-now-"},
            "spec": cron["spec"]["workflowSpec"],
        }
        return str(self.kube.create("workflows", body)["metadata"]["name"])

    def workflow(self, name: str) -> Object:
        """Return a run's Workflow object, retrying while the API server is briefly unreachable."""
        for _ in range(100):
            try:
                return self.kube.get("workflows", name)
            except Unreachable:
                time.sleep(0.2)
        return self.kube.get("workflows", name)

    def phase(self, name: str) -> str:
        """Return a run's phase, or `Gone` if the run does not exist."""
        try:
            return str((self.workflow(name).get("status") or {}).get("phase") or "")
        except NotFound:
            return "Gone"

    def over(self, name: str) -> bool:
        return self.phase(name) in (*OVER, "Gone")

    def outputs(self, name: str) -> dict[str, str]:
        """Return a run's outputs, which are empty if the run does not exist."""
        try:
            found = (self.workflow(name)["status"].get("outputs") or {}).get("parameters") or []
        except NotFound:
            return {}
        return {item["name"]: str(item.get("value", "")) for item in found}

    def pods(self, name: str) -> list[Object]:
        return self.kube.all("pods", f"{WORKFLOW_LABEL}={name}")

    def topology(self) -> Topology:
        """Return the group's topology as its members report it."""
        return read_topology(ClusterHandle(self.kube, self.cluster))

    def until(self, what: str, check: Callable[[], Any], seconds: float = PATIENCE_SECONDS, pause: float = 0.3) -> Any:
        """Wait until `check` returns a truthy value, and return that value. Raise Stuck on timeout."""
        for _ in poll(seconds, pause):
            if found := check():
                return found
        raise Stuck(f"timed out after {seconds:.0f} s waiting for: {what}")

    def objects(self, *, without: tuple[str, ...] = ()) -> dict[str, list[Object]]:
        """Return all objects in the API server, keyed by plural resource name."""

        async def read() -> dict[str, list[Object]]:
            async with client.Kube.from_home(self.home) as kube:
                plurals = [kind.plural for kind in KINDS if kind.plural not in (*UNLISTED, *without)]
                return dict(zip(plurals, await asyncio.gather(*(kube.list(p) for p in plurals)), strict=True))

        return asyncio.run(read())

    def last_event(self, pod: Object) -> str:
        """Return the last event that a step has logged, which shows its progress."""
        path = self.home / "pods" / str(pod["metadata"]["uid"]) / "main.log"
        try:
            lines = path.read_text(errors="replace").splitlines()
        except OSError:
            return ""
        for line in reversed(lines):
            try:
                return str(json.loads(line)["event"])
            except ValueError, KeyError, TypeError:
                continue
        return ""
