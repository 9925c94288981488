"""Attributes a sign of failure to a Tiphys run, if the run can cause that kind of failure."""

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import OVER, phase_of
from steps.cluster.locks.record import read_annotation
from steps.core.documents import lookup
from steps.core.runbook import Disruption, effects
from steps.core.timestamps import parse_time
from steps.orchestration.incident_analysis.evidence import Evidence
from steps.orchestration.incident_analysis.signs import Kind, Sign, within
from steps.orchestration.manifest import is_dry_run, step_nodes

_SWITCH = {Kind.PRIMARY_SWITCHED}
_RESTART = _SWITCH | {Kind.SHUT_DOWN, Kind.POD_DELETED, Kind.EVICTED}
_SIGNS = {
    Disruption.SWITCH: _SWITCH,
    Disruption.RESTART: _RESTART,
    Disruption.KILL: {Kind.CRASHED, Kind.KILLED, Kind.QUORUM_LOST},
    Disruption.ISOLATE: {Kind.EXPELLED, Kind.QUORUM_LOST, Kind.PROBE_KILLED},
}
EFFECTS = {name: _SIGNS[effect] for name, effect in effects().items() if effect in _SIGNS}
"""The kinds of disruption that each drill fault and runbook step can cause.

Any other kind, such as an OOM kill during a rolling restart, is not attributed to the run.
"""


def of_cluster(workflows: Sequence[Object], cluster: str) -> list[Object]:
    """Return a summary of each workflow run for a cluster. Parameters are omitted, because they may contain secrets."""
    records = []
    for workflow in workflows:
        specs = (lookup(workflow, "status", "storedWorkflowTemplateSpec"), workflow.get("spec"))
        values = {p["name"]: p.get("value") for spec in specs for p in lookup(spec, "arguments", "parameters") or []}
        if is_dry_run(values) or values.get("cluster") != cluster:
            continue
        steps = [
            {"name": node.get("templateName"), "startedAt": node.get("startedAt"), "finishedAt": node.get("finishedAt")}
            for node in step_nodes(workflow)
        ]
        records.append(
            {
                "metadata": {"name": name_of(workflow)},
                "template": lookup(workflow, "spec", "workflowTemplateRef", "name") or "",
                "fault": values.get("fault"),
                "phase": phase_of(workflow),
                "startedAt": lookup(workflow, "status", "startedAt"),
                "finishedAt": lookup(workflow, "status", "finishedAt"),
                "steps": steps,
            }
        )
    return sorted(records, key=lambda record: record["startedAt"] or "")[-200:]


def responsible(evidence: Evidence, sign: Sign) -> tuple[str, str] | None:
    """Return the name of the Tiphys run that caused a disruption, together with a sentence of evidence.

    Return None if no run caused it. Runs that are still waiting for approval are ignored.
    """
    for run in evidence.runs or ():
        for step in run["steps"]:
            action = run["fault"] if step["name"] == "drill-measure" else step["name"]
            started, ended = parse_time(step["startedAt"]), parse_time(step["finishedAt"]) or evidence.at
            is_during = started and within(sign.at, started, 0, (ended - started).total_seconds() + 1)
            if is_during and sign.kind in EFFECTS.get(action, ()):
                return name_of(run), f"Run {name_of(run)} ({action}) was in its step {step['name']} at that time."
    lock = read_annotation(evidence.resource) if evidence.resource else None
    if lock is None or sign.kind not in EFFECTS.get(lock.operation, ()):
        return None
    since, expires = parse_time(lock.since), parse_time(lock.expires)
    if expires:
        is_held = sign.at <= expires
    else:
        is_held = evidence.runs is None or any(
            name_of(run) == lock.workflow and run["phase"] not in OVER for run in evidence.runs
        )
    if is_held and since and since <= sign.at:
        return (
            lock.workflow,
            f"Run {lock.workflow} ({lock.operation}) has held the cluster's lock since {since:%H:%M:%S}.",
        )
    return None
