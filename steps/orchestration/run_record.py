"""The record of a run that changes a cluster. It is built from the Workflow, and outlives it in the bucket."""

import re
from dataclasses import dataclass, fields
from datetime import datetime

from steps.backups.loading.row_values import without_row_values
from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.workflows import shutdown_of
from steps.cluster.model.origin import trigger_of
from steps.cluster.model.people import Person, people_of
from steps.cluster.model.policy.approved_plan import REQUESTED
from steps.cluster.model.spec.secrets import without_secrets
from steps.core.documents import lookup
from steps.core.outputs import PLAN
from steps.core.registry import steps_of
from steps.core.runbook import declarations
from steps.orchestration.manifest import is_dry_run
from steps.orchestration.notify.run import Run, valid_name

FOLDER = "history/.runs"

_MAX_TEXT = 8000
_REMOVED = "[removed]"
_URL_QUERY = re.compile(r"(https?://[^\s?]*\?)\S+")
_SHUTDOWNS = {"Stop": "Stopped", "Terminate": "Terminated"}


@dataclass(frozen=True, kw_only=True)
class RunRecord:
    """One attempt of a run. docs/formats.md describes the fields."""

    run: str
    attempt: str
    runbook: str
    namespace: str
    cluster: str
    parameters: dict[str, str]
    plan: str
    submitter: Person | None
    trigger: str
    approver: Person | None
    started_at: str
    approved_at: str
    finished_at: str
    result: str
    verdict: str
    exit_code: int | None

    @property
    def key(self) -> str:
        time = f"{datetime.fromisoformat(self.started_at):%Y%m%dT%H%M%SZ}"
        return f"{FOLDER}/{self.namespace}/{self.cluster}/{time}.{self.attempt}.json"

    @classmethod
    def parse(cls, document: Object) -> RunRecord:
        values = {field.name: document[field.name] for field in fields(cls)}
        people = {role: Person(**values[role]) for role in ("submitter", "approver") if values[role]}
        values.update(people)
        return cls(**values)


def is_change(run: Run) -> bool:
    """Return whether a run was meant to change or disrupt a cluster, whatever its result."""
    runbook = declarations().get(run.template)
    if not (runbook and runbook.needs_approval and valid_name(run.cluster)):
        return False
    # Argo accepts any parameter, but a runbook without a dry run ignores this one.
    return not (runbook.dry_run and _is_dry(run))


def record_of(run: Run) -> RunRecord:
    """Build the record of a change. It has no error messages or summaries, because those can quote rows."""
    people = people_of(run.workflow)
    parameters = {name: value for name, value in run.parameters.items() if value}
    removed = {name: _REMOVED for name, value in parameters.items() if _has_secret(name, value)}
    return RunRecord(
        run=run.name,
        attempt=run.id,
        runbook=run.template,
        namespace=Meta(run.workflow).namespace,
        cluster=run.cluster,
        parameters={name: _storable(value) for name, value in parameters.items()} | removed,
        plan=_REMOVED if removed else _storable(without_row_values(_first_plan(run))),  # Plans quote parameters.
        submitter=people.submitter,
        trigger=trigger_of(run.workflow),
        approver=people.approver,
        started_at=run.status.get("startedAt") or run.created,
        approved_at=run.outputs.get("approved-at", ""),
        finished_at=run.finished,
        result=_result(run),
        verdict=run.outputs.get("verdict", ""),
        exit_code=run.failures[0].code if run.failures else None,
    )


def _is_dry(run: Run) -> bool:
    if run.parameters.get("dry-run", "").strip():
        return is_dry_run(run.parameters)
    # A step replaces an empty value with its default, which is true for some runbooks.
    return is_dry_run({each.name: each.default for step in steps_of(run.template) for each in step.parameters})


def _result(run: Run) -> str:
    if run.finished and run.phase != "Succeeded":
        return _SHUTDOWNS.get(shutdown_of(run.workflow), run.phase)
    return run.phase or "Pending"


def _first_plan(run: Run) -> str:
    """Read the plan from the steps' own outputs, because later steps overwrite those of the run."""
    for node in run.nodes:
        outputs = {each["name"]: each.get("value") for each in lookup(node, "outputs", "parameters") or []}
        plan = outputs.get(PLAN)
        if not plan and node.get("phase") == "Succeeded":
            plan = outputs.get("plan") or (outputs.get(REQUESTED) and outputs.get("summary"))
        if plan:
            return str(plan)
    return ""


def _has_secret(name: str, value: str) -> bool:
    is_option_file = name in ("mycnf", "settings")
    spec = {"mycnf": re.sub("[;,#]", "\n", value)} if is_option_file else {"text": _URL_QUERY.sub("", value)}
    _, withheld = without_secrets(spec)
    return bool(withheld)


def _storable(text: str) -> str:
    text = _URL_QUERY.sub(rf"\1{_REMOVED}", text)
    return text if len(text) <= _MAX_TEXT else f"{text[:_MAX_TEXT]}..."
