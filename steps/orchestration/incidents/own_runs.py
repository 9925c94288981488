"""Recognizes disruptions that were caused by Tiphys runs."""

from collections.abc import Collection, Sequence
from datetime import UTC, datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import arguments_of, is_offloaded, is_over, phase_of
from steps.cluster.locks import cluster_lock
from steps.cluster.model.resource import Cluster
from steps.core.runbook import Disruption, declarations, effect_of
from steps.orchestration.incidents.start import parse_event_time
from steps.orchestration.manifest import is_dry_run, step_nodes

DRAIN = "drain-measure"
_STEPS = {step: effect for each in declarations().values() for step, effect in each.disruptions.items()}
RESTARTING_STEPS = frozenset(step for step, effect in _STEPS.items() if effect is not Disruption.SWITCH)
"""Names of the steps that stop servers.

These steps are recognized by name, because checking the cluster lock is not enough. Some of them take no lock, and the
others may have released it by the time an event is handled.
"""

ELECTING_STEPS = frozenset(_STEPS)
"""Steps that can change the primary."""

MARGIN = timedelta(seconds=2)
"""Tolerance for comparing timestamps, which may be rounded to seconds or come from different nodes."""


def lock_holder(cluster: Cluster, runs: Sequence[Object], at: datetime) -> str:
    """Return the name of the run that acquired the cluster lock before `at` and still holds it, or an empty string.

    A run that is not known to stop servers is ignored, so that it cannot hide a failure.
    """
    lock = cluster_lock.read_annotation(cluster)
    if lock is None or not effect_of(lock.operation).stops_servers:
        return ""
    since = parse_event_time(lock.since)
    phases = {name_of(run): phase_of(run) for run in runs}
    if since is None or since > at + MARGIN or cluster_lock.is_stale(lock, phases, datetime.now(UTC)):
        return ""
    return lock.workflow


def active_run(
    runs: Sequence[Object], cluster: str | None, steps: Collection[str], start: datetime, end: datetime
) -> str:
    """Return the name of a run that executed one of `steps` between `start` and `end`, or an empty string.

    Dry runs are ignored, as is any time that a run spent waiting for a mutex or an approval.

    Args:
        cluster: Name of the run's cluster, or None for any cluster.
    """
    for run in runs:
        arguments = arguments_of(run)
        if is_dry_run(arguments) or cluster not in (None, arguments.get("cluster")):
            continue
        for node in _assumed_nodes(run) if is_offloaded(run) else step_nodes(run):
            if node.get("templateName") not in steps:
                continue
            started, finished = (parse_event_time(node.get(key) or "") for key in ("startedAt", "finishedAt"))
            if finished is None and is_over(run):
                finished = parse_event_time(run["status"].get("finishedAt") or "") or started
            # `MARGIN` is not added to the step's finish time, because a step that stops a server waits for its return.
            if started and started - MARGIN <= end and (finished is None or start < finished):
                return name_of(run)
    return ""


def _assumed_nodes(run: Object) -> list[Object]:
    """Return nodes as if each step of a run had lasted as long as the run."""
    status = run["status"]
    templates = (status.get("storedWorkflowTemplateSpec") or run["spec"]).get("templates") or []
    times = {key: status.get(key) for key in ("startedAt", "finishedAt")}
    return [{"templateName": each["name"], **times} for each in templates]
