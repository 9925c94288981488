"""Submits Workflows, approves them, and follows them and the runs that they start until all have ended."""

import json
import os
import signal
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from tests.scenarios.histories.kubernetes_api import labels_of, name_of, uid_of
from tests.scenarios.histories.site import PATIENCE_SECONDS

RUN_LABEL = "workflows.argoproj.io/workflow"
UNFINISHED = "workflows.argoproj.io/completed!=true"
HISTORY_LABEL = "example.invalid/history"


@dataclass(frozen=True)
class Result:
    template: str
    phase: str
    outputs: dict[str, str]
    crashes: list[str]
    """The log lines of unexpected exceptions. They break none of the promises, but each is a bug."""

    @property
    def has_succeeded(self):
        return self.phase == "Succeeded"


def _parameters(run):
    return run["spec"].get("arguments", {}).get("parameters", [])


def _is_suspended(run):
    nodes = run.get("status", {}).get("nodes", {}).values()
    return any(node["type"] == "Suspend" and node.get("phase") == "Running" for node in nodes)


class Runs:
    def __init__(self, site):
        self._site = site
        self._api = site.api
        self.results = []
        self.abandoned = []
        """The runs that the user gave up waiting for."""

    def own(self, selector=""):
        """Return the runs of this history, with those that the product has started for its clusters."""

        def is_own(run):
            is_submitted = labels_of(run).get(HISTORY_LABEL) == self._site.full("user")
            return is_submitted or self._site.prefix in json.dumps(_parameters(run))

        return list(filter(is_own, self._api.all("workflows", selector)))

    def run(self, template, parameters, watcher=None):
        """Run a template without its empty parameters, and return the `Result`. Call `watcher` while it runs."""
        given = [{"name": name, "value": str(value)} for name, value in parameters.items() if value != ""]
        manifest = {
            "apiVersion": "argoproj.io/v1alpha1",
            "kind": "Workflow",
            "metadata": {"generateName": f"{template}-", "labels": {HISTORY_LABEL: self._site.full("user")}},
            "spec": {"workflowTemplateRef": {"name": template}, "arguments": {"parameters": given}},
        }
        name = name_of(self._api.create("workflows", manifest))
        self._follow(watcher)
        status = self._api.find("workflows", name)["status"]
        outputs = {each["name"]: each.get("value", "") for each in status.get("outputs", {}).get("parameters", [])}
        self.results.append(Result(template, status["phase"], outputs, self._crashes(name)))
        return self.results[-1]

    def _crashes(self, run):
        pods = self._api.all("pods", f"{RUN_LABEL}={run}")
        failed = [name_of(pod) for pod in pods if pod.get("status", {}).get("phase") == "Failed"]
        return [line for pod in failed for line in self._api.log_lines(pod) if '"step-crashed"' in line]

    def _follow(self, watcher):
        deadline = time.monotonic() + PATIENCE_SECONDS
        while unfinished := self.own(UNFINISHED):
            for run in unfinished:
                if _is_suspended(run) and "shutdown" not in run["spec"]:
                    self._site.tiphys("resume", name_of(run), "-p", "approve=YES")
            if time.monotonic() > deadline:
                self._abandon(unfinished)
                deadline = time.monotonic() + PATIENCE_SECONDS
            if watcher:
                watcher(unfinished)
            time.sleep(0.05 if watcher else 0.3)

    def _abandon(self, runs):
        for name in map(name_of, runs):
            assert name not in self.abandoned, f"{name} was terminated, but does not end"
            self.abandoned.append(name)
            self._api.patch("workflows", name, {"spec": {"shutdown": "Terminate"}})


class Progress:
    """Counts the steps of a move's runs, and the events of one step: its log lines and changes of the site."""

    def __init__(self, site, step, event):
        self._site = site
        self._step = step
        self._event = event
        self._pods = {}
        self._states = set()

    @property
    def pod(self):
        """The newest step."""
        return list(self._pods.values())[-1]

    def has_arrived(self, runs):
        """Return whether the runs have reached the point. A step with fewer events reaches it when it ends."""
        pods = self._site.api.all("pods", f"{RUN_LABEL} in ({','.join(map(name_of, runs))})")
        self._pods |= {uid_of(pod): pod for pod in sorted(pods, key=lambda pod: pod["metadata"]["creationTimestamp"])}
        if len(self._pods) != self._step:
            return len(self._pods) > self._step
        if self.pod.get("status", {}).get("phase") in ("Succeeded", "Failed"):
            return True
        objects = self._site.own("innodbclusters") + self._site.own("persistentvolumeclaims")
        self._states.add(tuple(each["metadata"]["resourceVersion"] for each in objects))
        changes = len(self._states) - 1
        return changes + len(self._site.api.log_lines(name_of(self.pod))) >= self._event


def shut_down(site, pod, strategy):
    """Stop or terminate the run of a step, as `argo` does."""
    site.api.patch("workflows", labels_of(pod)[RUN_LABEL], {"spec": {"shutdown": strategy}})


def kill(site, pod):
    """Send SIGKILL to a step's process if it is still running, as a node without memory does."""
    variable = f"TIPHYS_WORKFLOW={labels_of(pod)[RUN_LABEL]}".encode()
    with suppress(OSError, ValueError):
        pid = int((site.home / "pods" / uid_of(pod) / "main.pid").read_text())
        if variable in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0"):
            os.kill(pid, signal.SIGKILL)
