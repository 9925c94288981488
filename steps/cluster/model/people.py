"""Reads who submitted a run and who approved it."""

import re
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.workflows import nodes_of
from steps.core.documents import lookup

SUBMITTED_BY = "tiphys.dev/submitted-by"
APPROVED_BY = "tiphys.dev/approved-by"
DELEGATION = "tiphys.dev/delegation"
"""Annotation that the templates give their runs while the admission policy is installed."""
CREATOR = "workflows.argoproj.io/creator"
ACTOR = "workflows.argoproj.io/actor"
RESUBMITTED = "workflows.argoproj.io/resubmitted-from-workflow"
SERVICE_ACCOUNT = "system[:-]serviceaccount[:-]"
"""Pattern for the start of a ServiceAccount's name. Any other name from Argo may be an SSO user's, and is unchecked."""

_RESUMED_BY = re.compile(r"Resumed by: map\[(?:Email:(?P<email>\S+) )?.*?User:(?P<user>.+)\]")
"""The message of `ResumeWorkflow` in Argo's workflow/util/util.go. Unlike `ACTOR`, it survives a later stop."""


@dataclass(frozen=True, kw_only=True)
class Person:
    """A user's name, and whether the admission policy enforced it. Otherwise, it is only claimed."""

    name: str
    enforced: bool


@dataclass(frozen=True, kw_only=True)
class People:
    """The people of a run. Each is None if there was none, or if the client recorded no name."""

    submitter: Person | None
    approver: Person | None


def people_of(run: Object) -> People:
    """Return the submitter of a Workflow, and the last person who answered its form with YES."""
    return People(submitter=_submitter(run), approver=_approver(run))


def _submitter(run: Object) -> Person | None:
    annotated = None if _label(run, RESUBMITTED) else _from_annotation(run, SUBMITTED_BY)
    return annotated or _from_argo(run, _label(run, CREATOR), _label(run, f"{CREATOR}-email"))


def _approver(run: Object) -> Person | None:
    forms = [node for node in nodes_of(run).values() if _is_approved_form(node)]
    if not forms:
        return None
    last = max(forms, key=lambda node: str(node.get("finishedAt")))
    if resumed := _RESUMED_BY.search(last.get("message") or ""):
        return _from_argo(run, resumed["user"], resumed["email"])
    # After `argo node set` alone, the form times out with that answer, and without a message.
    actor = Person(name=_label(run, ACTOR), enforced=False) if _label(run, ACTOR) else None
    return _from_annotation(run, APPROVED_BY) or actor


def _is_approved_form(node: Object) -> bool:
    answers = {each["name"]: each.get("value") for each in lookup(node, "outputs", "parameters") or []}
    return node.get("type") == "Suspend" and node.get("phase") == "Succeeded" and answers.get("approve") == "YES"


def _from_annotation(run: Object, key: str) -> Person | None:
    name = lookup(run, "metadata", "annotations", key)
    may_be_copied = bool(_label(run, RESUBMITTED))
    return Person(name=name, enforced=_has_policy(run) and not may_be_copied) if name else None


def _from_argo(run: Object, subject: str, email: str | None) -> Person | None:
    if re.match(SERVICE_ACCOUNT, subject):
        return Person(name=subject, enforced=_has_policy(run))
    return Person(name=email or subject, enforced=False) if subject else None


def _has_policy(run: Object) -> bool:
    return bool(lookup(run, "status", "storedWorkflowTemplateSpec", "workflowMetadata", "annotations", DELEGATION))


def _label(run: Object, key: str) -> str:
    return str(lookup(run, "metadata", "labels", key) or "")
