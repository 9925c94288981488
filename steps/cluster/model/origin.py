"""Describes who or what started a run, and who approved it, for lists, reports and notifications."""

import os
from contextlib import closing, suppress

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.workflows import CRON_LABEL
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.people import Person, people_of
from steps.core.errors import StepError
lazy from steps.cluster.model import client


def trigger_of(run: Object) -> str:
    """Return what started a run, such as `webhook`. It is empty for a run that was submitted by hand."""
    labels = Meta(run).labels
    trigger = str(labels.get(TRIGGER_LABEL) or ("schedule" if CRON_LABEL in labels else ""))
    return "" if trigger == "submit" else trigger


def describe_person(person: Person | None) -> str:
    return f"{person.name} ({'enforced' if person.enforced else 'claimed'})" if person else ""


def describe_origin(submitter: Person | None, trigger: str, approver: Person | None) -> str:
    """Return one sentence for each part that is known."""
    parts = {"Submitted": describe_person(submitter), "Triggered": trigger, "Approved": describe_person(approver)}
    return " ".join(f"{verb} by {name}." for verb, name in parts.items() if name)


def origin_of(run: Object) -> str:
    people = people_of(run)
    return describe_origin(people.submitter, trigger_of(run), people.approver)


def own_origin(namespace: str) -> str:
    """Describe the run of this step. The text is empty if the step cannot read its Workflow."""
    with suppress(StepError, KeyError), closing(client.connect(namespace)) as kube:
        return origin_of(kube.get("workflows", os.environ["TIPHYS_WORKFLOW"]))
    return ""
