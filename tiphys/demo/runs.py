"""Starts the demo's runs on the local platform and waits for them quietly."""

import json
import math
import secrets
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from urllib3.exceptions import HTTPError

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound, Unreachable
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import OVER, outputs_of
from steps.core.errors import StepError
from steps.core.polling import poll
from tiphys.argo.arguments import workflow
from tiphys.argo.nodes import phase_of, rows, waits_for
from tiphys.clients.user import Address, UserClient
from tiphys.errors import ToolError
from tiphys.local.platform.access import WEBHOOK_KEY, WEBHOOK_SECRET
from tiphys.local.process.settings import Settings
from tiphys.runs.following import FAILED, OUTAGE_SECONDS
from tiphys.runs.reports import PAGE, artifacts, fetch
from tiphys.runs.resuming import stop
from tiphys.runs.step_messages import StepMessages
from tiphys.runs.webhook import post

POLL_SECONDS = 0.25


class Runs:
    """Starts runs on the local platform, regardless of KUBECONFIG."""

    def __init__(self, settings: Settings):
        self._cluster = UserClient(Address(settings.kubeconfig, settings, None))
        self._webhooks = f"http://127.0.0.1:{settings.webhook_port}"

    def submit(self, template: str, values: dict[str, str]) -> dict[str, str]:
        """Run a template and return its outputs. Raise ToolError if the run fails."""
        manifest = workflow(template, values, name=None, labels={"tiphys.dev/trigger": "submit"})
        run = self._wait(name_of(self._cluster.create_workflow(manifest)))
        if phase_of(run) != "Succeeded":
            raise self._failure(run)
        return outputs_of(run)

    def drill(self, values: dict[str, str], on_event: Callable[[str], None]) -> tuple[dict[str, Any], Path]:
        """Run a failover drill through its webhook, and return its JSON report and the path of its HTML report.

        Args:
            on_event: Called once for each distinct event name that the drill logs.

        Raises:
            ToolError: The run has no report, or it failed although its verdict is PASS.
        """
        seen: set[str] = set()

        def watch(run: Object) -> None:
            for event in self._events(run):
                if event not in seen:
                    seen.add(event)
                    on_event(event)

        token = self._cluster.secret(WEBHOOK_SECRET)[WEBHOOK_KEY]
        name = post(self._webhooks, "failover-drill", values, token=token, key=secrets.token_hex(4)).workflow
        run = self._wait(name, watch)
        if not {PAGE, "report.json"} <= {artifact.file for artifact in artifacts(run)}:
            raise self._failure(run)
        folder = Path("out") / name
        fetch(self._cluster, run, folder)
        report = json.loads((folder / "report.json").read_text())
        if report["verdict"] == "PASS" and phase_of(run) != "Succeeded":
            raise self._failure(run)
        return report, folder / PAGE

    def _wait(self, name: str, watch: Callable[[Object], None] | None = None) -> Object:
        """Wait for a run to end. If interrupted, stop the run, so that its lock does not block the next demo."""
        try:
            return self._poll(name, watch)
        except KeyboardInterrupt, SystemExit:
            with suppress(StepError):
                stop(self._cluster, name, "Stop")
                self._poll(name, None)
            raise

    def _poll(self, name: str, watch: Callable[[Object], None] | None) -> Object:
        for _ in poll(math.inf, interval=POLL_SECONDS):
            run = self._read(name)
            if phase_of(run) in OVER:
                break
            if watch:
                if action := waits_for(run):
                    raise ToolError(f"run {name} {action}")
                watch(run)
        return run

    def _read(self, name: str) -> Object:
        """Return a run, retrying for up to `OUTAGE_SECONDS` if it is missing or the API server is unreachable.

        The run can be missing at first, because the webhook responds before the run is created.
        """
        for _ in poll(OUTAGE_SECONDS, interval=POLL_SECONDS):
            with suppress(NotFound, Unreachable):
                return self._cluster.workflow(name)
        return self._cluster.workflow(name)

    def _events(self, run: Object) -> list[str]:
        events = []
        for row in rows(run):
            if row.pod and row.phase == "Running":
                with suppress(StepError, HTTPError, OSError):  # A starting or deleted pod has no log to read.
                    for line in self._cluster.pod_log(row.pod, tail=20):
                        with suppress(ValueError, KeyError, TypeError):
                            events.append(json.loads(line)["event"])
        return events

    def _failure(self, run: Object) -> ToolError:
        messages = StepMessages(self._cluster)
        messages.poll(run)
        causes = [messages.errors.get(row.id) or row.message for row in rows(run) if row.pod and row.phase in FAILED]
        cause = next(filter(None, causes), run["status"].get("message") or "it produced no report")
        return ToolError(f"run {name_of(run)} failed: {' '.join(cause.split())}")
