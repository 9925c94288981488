"""Cuts off a node of a Kubernetes cluster, with the commands that `make e2e` was given."""

import shlex
from contextlib import contextmanager
from datetime import UTC, datetime

from steps.clients.kube.pods import has_condition, name_of
from steps.clients.kube.workflows import WORKFLOW_LABEL
from steps.core.timestamps import require_time
from tests.help.waiting import eventually

CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
PATIENCE_SECONDS = 1200


def patiently(check, what):
    return eventually(check, what, PATIENCE_SECONDS, interval=1)


class NodeLoss:
    """The loss of the last worker by name. `figures` is a list that gets pairs of an event and its seconds."""

    def __init__(self, platform, figures):
        self._platform = platform
        self._kube = platform.kube
        self._figures = figures
        self._cut_at = None
        self.node = max(map(name_of, self._kube.all("nodes", f"!{CONTROL_PLANE}")))

    @contextmanager
    def attracting_pods(self):
        """Cordon the other nodes during a block. One that was cordoned before stays so."""
        schedulable = {name_of(node) for node in self._kube.all("nodes") if not node["spec"].get("unschedulable")}
        others = schedulable - {self.node}
        try:
            self._platform.kubectl("cordon", *others)
            yield
        finally:
            self._platform.kubectl("uncordon", *others)

    @contextmanager
    def repelling_pods(self):
        """Cordon the node during a block."""
        try:
            self._platform.kubectl("cordon", self.node)
            yield
        finally:
            self._platform.kubectl("uncordon", self.node)

    def hosts(self, pod):
        return pod["spec"].get("nodeName") == self.node

    def steps(self, run, template=""):
        pods = self._kube.all("pods", f"{WORKFLOW_LABEL}={run}")
        return [pod for pod in pods if name_of(pod).startswith(f"{run}-{template}")]

    def wait_for_step(self, run, template=""):
        """Wait until a step is bound to the node, and return the name of its pod."""
        pods = eventually(lambda: list(filter(self.hosts, self.steps(run, template))), f"a step of {run}", 300, 0.5)
        return name_of(pods[0])

    def wait_for_event(self, pod, event):
        patiently(lambda: self._kube.get("pods", pod)["status"]["phase"] != "Pending", f"{pod} to start")
        eventually(lambda: event in self._kube.log(pod, "main", lines=1000), f"{event} in {pod}", 300, 0.5)

    def cut(self):
        self._cut_at = datetime.now(UTC)
        self._platform.call(*shlex.split(self._platform.options.lose_node), self.node)
        print(f"\n{self.node} was cut off at {self._cut_at:%T} UTC.")

    def reconnect(self):
        if self._cut_at:
            self._platform.call(*shlex.split(self._platform.options.return_node), self.node)
            patiently(self.is_ready, f"{self.node} to be Ready")

    def is_ready(self):
        node = self._kube.find("nodes", self.node)
        return bool(node) and has_condition(node, "Ready")

    def record(self, event, at=None):
        seconds = round(((at or datetime.now(UTC)) - self._cut_at).total_seconds())
        self._figures.append((event, seconds))
        print(f"\n{seconds} s after the cut: {event}")

    def record_next_step(self, event, run, template=""):
        """Wait for a run's first step on another node since the cut, and record its start."""

        def starts():
            times = [pod["status"].get("startTime") for pod in self.steps(run, template) if not self.hosts(pod)]
            return [at for at in map(require_time, filter(None, times)) if at > self._cut_at]

        self.record(event, min(patiently(starts, f"a step of {run} on another node")))
