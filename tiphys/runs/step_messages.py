"""Reads status messages from the logs of a run's steps. Argo itself records only their phase and exit status."""

import time
from dataclasses import dataclass, field
from textwrap import fill

from urllib3.exceptions import HTTPError

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Unreachable
from steps.clients.kube.pods import backoff_reason
from steps.clients.kube.workflows import outputs_of
from steps.core.errors import StepError
from steps.core.text import WIDTH
from tiphys.argo.nodes import Row, rows, waits_for
from tiphys.clients.user import UserClient
from tiphys.runs.log_lines import StepMessage, error_in, newest, result_in, warnings_in
from tiphys.runs.waits import read_waits
from tiphys.runs.wrapping import fitted

ASK_SECONDS = 2.0
"""Minimum interval between two reads of the same pod's log or status."""
WAIT_SECONDS = 10.0
"""Interval at which the pods and runs of the namespace are listed to explain a wait."""
UNREACHABLE_SECONDS = 30.0
"""Time for which a log is not read again after its node has not responded."""
LAST_LINES = 100
"""Number of lines to read from the end of a step's log.

The number is large because Argo's executor appends one line per step output after the step's last message.
"""
LATE_SECONDS = 1.0
"""Time after which the result of a finished step is shown, if Argo has not noticed its end. That can take 10 s."""
UNINFORMATIVE = ("", "PodInitializing")
"""Argo's generic messages for a starting pod. Argo keeps showing them even if the first container cannot start."""


@dataclass(eq=False)
class StepMessages:
    """The latest messages of a run's steps, by node ID.

    Attributes:
        latest: The latest log message of each running step.
        errors: The error message of each step that has failed or whose pod cannot start.
    """

    cluster: UserClient
    latest: dict[str, StepMessage] = field(default_factory=dict)
    errors: dict[str, str] = field(default_factory=dict)
    _notices: dict[str, bool] = field(default_factory=dict, init=False)
    _ended: set[str] = field(default_factory=set, init=False)
    _results: dict[str, tuple[float, str]] = field(default_factory=dict, init=False)
    _last_read: dict[str, float] = field(default_factory=dict, init=False)

    def poll(self, workflow: Object) -> None:
        """Update the messages from the pods that may have changed.

        Raises:
            Unreachable: The API server does not respond.
        """
        pods = {row.id: row for row in rows(workflow) if row.pod}
        running = {key for key, row in pods.items() if row.phase == "Running"}
        self.latest = {key: message for key, message in self.latest.items() if key in running}
        for key, row in pods.items():
            if row.phase in ("Failed", "Error") and key not in self._ended:
                self._ended.add(key)
                self.errors[key] = "" if row.is_external else error_in(self._log(row))
            elif row.phase == "Running" and self._is_due(key, ASK_SECONDS):
                self._read_running(row)
            elif row.phase == "Pending" and row.message in UNINFORMATIVE and self._is_due(key, ASK_SECONDS):
                self.errors[key] = self._start_problem(row)
        self._results = {key: result for key, result in self._results.items() if key in running}
        for seen_at, result in self._results.values():
            if time.monotonic() - seen_at >= LATE_SECONDS:
                self._notices.setdefault(result, False)
        outputs = outputs_of(workflow)
        if waits_for(workflow) and (plan := outputs.get("plan") or outputs.get("summary")):
            self._notices.setdefault(plan, False)

    def explain_wait(self, workflow: Object) -> None:
        """Add a notice about the run or the lost node for which a run waits."""
        if self._is_due("wait", WAIT_SECONDS):
            for name, reason in read_waits(self.cluster, [workflow]).items():
                notice = fill(f"{name} {reason}.", WIDTH, break_long_words=False, break_on_hyphens=False)
                self._notices.setdefault(notice, False)

    def new_notices(self) -> list[str]:
        """Return the warnings and results of running steps, and the plan that waits for an approval, each only once."""
        notices = [text for text, is_returned in self._notices.items() if not is_returned]
        self._notices = dict.fromkeys(self._notices, True)
        return notices

    def _read_running(self, row: Row) -> None:
        self.errors.pop(row.id, None)
        lines = self._log(row)
        if message := newest(lines):
            self.latest[row.id] = message
        for warning in warnings_in(lines):
            self._notices.setdefault(fill(f"Warning: {warning}", WIDTH, break_long_words=False), False)
        if result := result_in(lines):
            notice = "\n".join([f"{row.name} has finished, and the run waits for Argo:", *fitted(result, "  ")])
            self._results.setdefault(row.id, (time.monotonic(), notice))

    def _is_due(self, key: str, interval: float) -> bool:
        now = time.monotonic()
        if now - self._last_read.get(key, -interval) < interval:
            return False
        self._last_read[key] = now
        return True

    def _log(self, row: Row) -> list[str]:
        """Return the last lines of a step's log, or an empty list if its pod is starting, deleted or lost."""
        try:
            return list(self.cluster.pod_log(row.pod, tail=LAST_LINES))
        except Unreachable:
            # The API server asks the pod's node for the log, so this is also the slow answer for a lost node.
            self._last_read[row.id] = time.monotonic() + UNREACHABLE_SECONDS
            return []
        except StepError, HTTPError, OSError:
            return []

    def _start_problem(self, row: Row) -> str:
        try:
            return backoff_reason(
                self.cluster.call("GET", f"/api/v1/namespaces/{self.cluster.namespace}/pods/{row.pod}")
            )
        except Unreachable:
            raise
        except StepError:
            return ""
