"""Keeps a run of mirror-backups for each declared mirror, and collects the mirrors' metrics."""

from contextlib import closing
from dataclasses import dataclass, field
from datetime import datetime

from steps.backups.mirror.checks import declared_name, judge_mirrors
from steps.backups.mirror.status import MirrorStatus, read_statuses
from steps.clients.kube.metadata import Meta
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.finding import OK, health
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.policy.mirror import MIRROR
from steps.core.errors import StepError
from steps.orchestration.manifest import CLUSTER_LABEL, TEMPLATE_LABEL
from steps.orchestration.schedules.mirrors import absent_cluster, with_mirror
from steps.runbooks.schedule_binlogs.runs import ClusterRuns, live_runs


@dataclass
class Supervised:
    """The result of reconciling the mirrors or the followers. The error of one does not affect any other run."""

    failing: int = 0
    lag_seconds: float = 0
    started: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)


def reconcile_mirrors(kube: Kube, now: datetime) -> Supervised:
    declarations, result = read_declarations(kube), Supervised()
    declared = with_mirror(declarations, kube.clusters(), kube.namespace)
    live = live_runs(kube, f"{TEMPLATE_LABEL}={MIRROR},{TRIGGER_LABEL}=schedule")
    for name in {Meta(run).labels.get(CLUSTER_LABEL, "") for run in live} - {each.name for each in declared}:
        if not declarations.problem(name):
            ClusterRuns(kube, absent_cluster(declarations, kube.namespace, name), live, now).remove_mirror()
    for cluster in declared:
        runs = ClusterRuns(kube, cluster, live, now)
        try:
            status = _supervise(kube, runs)
        except StepError as error:
            result.problems.append(f"The mirror of {cluster.name}: {str(error).rstrip('.')}.")
            status = None
        result.started += runs.started
        if status is None or health(judge_mirrors({status.name: status}, status.name, now)) != OK:
            result.failing += 1
        if status and status.until:
            result.lag_seconds = max(result.lag_seconds, round((now - status.until).total_seconds()))
    return result


def _supervise(kube: Kube, runs: ClusterRuns) -> MirrorStatus | None:
    runs.ensure_running(kube.get("workflowtemplates", MIRROR))
    with closing(Bucket.from_environment()) as own:
        status = read_statuses(own, kube.namespace, runs.name).get(declared_name(runs.cluster))
    runs.remove_silent(MIRROR, status.written if status else None)
    return status
