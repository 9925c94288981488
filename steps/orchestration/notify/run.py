"""Extracts the information that notifications need from a Workflow."""

import hashlib
import json
import re
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.failures import NOTIFY, Failure, failures_of
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import CRON_LABEL, FAILED, is_over, nodes_of, outputs_of, phase_of, template_of
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.core.parameters.spelling import normalize

TEST_TEMPLATE, INCIDENT_TEMPLATE = "notify-test", "incident-report"
INCIDENT_TRIGGERS = ("alertmanager", "watch", "check")
"""Values of the trigger label on incident reports that were started automatically."""

_NAME = re.compile(r"[a-z0-9][a-z0-9.-]{0,62}")


def valid_name(text: str) -> str:
    """Return `text` if it is a valid Kubernetes name, or else an empty string. Use this for untrusted parameters."""
    return text if _NAME.fullmatch(text) else ""


@dataclass(frozen=True)
class Run:
    """The properties of a Workflow that notifications use.

    Attributes:
        result: The phase in which the run is about to end. Argo passes it to a hook while the run is still Running.
    """

    workflow: Object
    result: str = ""

    @property
    def name(self) -> str:
        return name_of(self.workflow)

    @property
    def labels(self) -> dict[str, str]:
        return Meta(self.workflow).labels

    @property
    def status(self) -> Object:
        return self.workflow.get("status") or {}

    @property
    def spec(self) -> Object:
        return self.workflow.get("spec") or {}

    @cached_property
    def id(self) -> str:
        """An ID for this attempt of the run. It includes the start time, because `argo retry` keeps the UID."""
        attempt = f"{self.workflow['metadata'].get('uid')} {self.status.get('startedAt')}"
        return hashlib.sha256(attempt.encode()).hexdigest()[:12]

    @property
    def phase(self) -> str:
        return phase_of(self.workflow) if is_over(self.workflow) else self.result or phase_of(self.workflow)

    @property
    def created(self) -> str:
        return str(self.workflow["metadata"].get("creationTimestamp") or "")

    @property
    def finished(self) -> str:
        """Time at which the run ended, or an empty string if it has not."""
        return str(self.status.get("finishedAt") or self.created) if is_over(self.workflow) else ""

    @property
    def template(self) -> str:
        return template_of(self.workflow)

    @property
    def schedule(self) -> str:
        """Name of the CronWorkflow that created the run, or an empty string."""
        return self.labels.get(CRON_LABEL, "")

    @property
    def is_scheduled(self) -> bool:
        return bool(self.schedule) or self.labels.get(TRIGGER_LABEL) in ("schedule", "calendar")

    @property
    def game_day(self) -> str:
        """Name of the game day that started this drill, or an empty string."""
        return self.labels.get("tiphys.dev/game-day", "") if self.labels.get(TRIGGER_LABEL) == "game-day" else ""

    @cached_property
    def parameters(self) -> dict[str, str]:
        specs = (self.status.get("storedWorkflowTemplateSpec") or {}, self.spec)
        listed = [item for spec in specs for item in (spec.get("arguments") or {}).get("parameters") or []]
        return {item["name"]: str(item.get("value") or "") for item in listed}

    @property
    def cluster(self) -> str:
        return self.parameters.get("cluster", "")

    @property
    def runbook(self) -> str:
        """Name of the runbook, as shown in messages.

        Scheduled and manual runs of a template get the same name. The exception is `start-for-clusters`, which several
        CronWorkflows share. Its runs are named after the template that they start.
        """
        if self.template == "start-for-clusters":
            return f"schedule for {valid_name(self.parameters.get('template', ''))}".strip()
        name = self.template.removesuffix("-once") or self.schedule or str(self.spec.get("entrypoint") or "")
        return valid_name(name) or "workflow"

    @property
    def subject(self) -> str:
        """The run's subject: the runbook's name, followed by the drill's fault and "dry run" where applicable.

        A successful run resolves only the earlier failures that have the same subject.
        """
        is_dry = normalize("boolean", self.parameters.get("dry-run", "")) == "true"
        details = ", ".join(filter(None, [valid_name(self.parameters.get("fault", "")), "dry run" if is_dry else ""]))
        return f"{self.runbook} ({details})" if details else self.runbook

    @property
    def title(self) -> str:
        return f"{self.subject} on {self.cluster}" if valid_name(self.cluster) else self.subject

    def key(self, kind: str) -> str:
        """Return the key that identifies a problem in the notification state.

        Runs with the same `subject` and cluster get the same key. Scheduled runs have a separate key, because a manual
        run has its own parameters and must neither hide nor resolve their problems.
        """
        return self.manual_key(kind) + ("/scheduled" if self.is_scheduled else "")

    def manual_key(self, kind: str) -> str:
        """Return the key of a manual run with the same `subject` and cluster. Older releases used it for all runs."""
        return "/".join(filter(None, [kind, valid_name(self.cluster), "-".join(re.findall(r"[\w.]+", self.subject))]))

    @cached_property
    def nodes(self) -> list[Object]:
        """The Workflow's nodes, sorted by start time, without the nodes that send notifications."""
        nodes = [node for node in nodes_of(self.workflow).values() if NOTIFY not in str(node.get("templateName"))]
        return sorted(nodes, key=lambda node: (str(node.get("startedAt") or ""), str(node.get("name"))))

    @cached_property
    def outputs(self) -> dict[str, str]:
        return outputs_of(self.workflow)

    @cached_property
    def failures(self) -> list[Failure]:
        """The steps whose last attempt failed."""
        return failures_of(self.nodes)

    @property
    def has_failed(self) -> bool:
        return self.phase in FAILED or self.outputs.get("verdict") == "FAIL"

    @property
    def report_node(self) -> str:
        """ID of the newest node that uploaded the HTML report, or an empty string."""
        found = [
            str(node["id"])
            for node in self.nodes
            for artifact in (node.get("outputs") or {}).get("artifacts") or []
            if node["type"] == "Pod" and artifact.get("name") == "report-html"
        ]
        return found[-1] if found else ""

    @cached_property
    def critical_findings(self) -> list[dict[str, Any]] | None:
        """The critical findings of a health check, or None if this run has no such result."""
        try:
            findings = json.loads(self.outputs.get("critical-findings", ""))
        except ValueError:
            return None
        return [item for item in findings if isinstance(item, dict)] if isinstance(findings, list) else None

    @property
    def checked_clusters(self) -> dict[str, str]:
        """The health of each cluster that a health check examined."""
        steps = [item for node in self.nodes for item in (node.get("outputs") or {}).get("parameters") or []]
        listed = self.outputs.get("clusters") or " ".join(i.get("value", "") for i in steps if i["name"] == "clusters")
        return dict(re.findall(r"(\S+)=(\S+)", listed))
