"""What the steps of a run say themselves while it is followed; Argo notes only that they run, or how they ended."""

from __future__ import annotations

import time

from urllib3.exceptions import HTTPError

from steps.kube.pods import backoff_reason
from tiphys.runs.api import Cluster, Object
from tiphys.runs.errors import ToolError, Unreachable
from tiphys.runs.log_lines import StepMessage, error_in, newest
from tiphys.runs.nodes import Row, rows

ASK_SECONDS = 2.0
"""From one look at a pod to the next."""
LAST_LINES = 100
"""Of a step that failed: Argo's executor writes a line for each output behind the step's own last word."""
UNINFORMATIVE = ("", "PodInitializing")
"""Argo's words for a pod that starts, also where its first container never will."""


class StepMessages:
    """The words of a run's steps, by node.

    Attributes:
        going: what each step that runs said last.
        why: why a step failed, or why its pod does not start.
    """

    def __init__(self, cluster: Cluster):
        self.going: dict[str, StepMessage] = {}
        self.why: dict[str, str] = {}
        self._cluster = cluster
        self._ended: set[str] = set()
        self._last_read: dict[str, float] = {}

    def poll(self, workflow: Object) -> None:
        """Ask the pods of a run that may have something new to say.

        Raises:
            Unreachable: the API server does not answer.
        """
        pods = {row.id: row for row in rows(workflow) if row.pod}
        running = {key for key, row in pods.items() if row.phase == "Running"}
        self.going = {key: message for key, message in self.going.items() if key in running}
        for key, row in pods.items():
            if row.phase in ("Failed", "Error") and key not in self._ended:
                self._ended.add(key)
                self.why[key] = error_in(self._log(row, LAST_LINES))
            elif row.phase == "Running" and self._is_time(key):
                self.why.pop(key, None)
                if message := newest(self._log(row, 5)):
                    self.going[key] = message
            elif row.phase == "Pending" and row.message in UNINFORMATIVE and self._is_time(key):
                self.why[key] = self._start_problem(row)

    def _is_time(self, key: str) -> bool:
        now = time.monotonic()
        if now - self._last_read.get(key, -ASK_SECONDS) < ASK_SECONDS:
            return False
        self._last_read[key] = now
        return True

    def _log(self, row: Row, last: int) -> list[str]:
        """Return the last lines of a step's log; none where its pod is starting or gone."""
        try:
            return list(self._cluster.pod_log(row.pod, tail=last))
        except Unreachable:
            raise
        except (ToolError, HTTPError, OSError):
            return []

    def _start_problem(self, row: Row) -> str:
        try:
            return backoff_reason(
                self._cluster.call("GET", f"/api/v1/namespaces/{self._cluster.namespace}/pods/{row.pod}")
            )
        except Unreachable:
            raise
        except ToolError:
            return ""
