"""Reports a failed backup before the previous one has become too old."""

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.failures import describe, failures_of, next_of
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import FAILED, OVER, arguments_of, nodes_of, phase_of, shutdown_of
from steps.cluster.health.finding import WARNING, Finding, unknown
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import BACKUPS_LABEL
from steps.cluster.model.resource import Cluster
from steps.core.documents import lookup
from steps.core.errors import BadParameters, Refused
from steps.core.submission import submit

_CHECK = "last backup"
_RUNS = "workflows.argoproj.io/workflow-template=backup"
_NOT_TRIED = (BadParameters.exit_code, Refused.exit_code)
"""A refused request, like a stopped run, says nothing about the cluster."""


def last_backup_runs(kube: Kube) -> dict[str, Object]:
    """Return the backup run of each cluster that has ended last, without having been stopped."""
    ended = [run for run in kube.all("workflows", _RUNS) if phase_of(run) in OVER and not shutdown_of(run)]
    ended.sort(key=lambda run: str(lookup(run, "status", "finishedAt") or ""), reverse=True)
    return {arguments_of(run).get("cluster", ""): run for run in reversed(ended)}


def check_last_backup(kube: Kube, cluster: Cluster, last_runs: dict[str, Object] | None) -> list[Finding]:
    """Return a warning if the latest backup run of a cluster with scheduled backups has failed."""
    if cluster.labels.get(BACKUPS_LABEL) != "on":
        return []
    try:
        last = (last_backup_runs(kube) if last_runs is None else last_runs).get(cluster.name)
    except Forbidden as error:
        return [unknown(_CHECK, str(error), "apply the Tiphys roles again")]
    if last is None or phase_of(last) not in FAILED:
        return []
    if not (cause := _cause(last)):
        return []
    seen = f"the last backup, {name_of(last)}, failed: {cause.rstrip('.'):.300}"
    cures = [each for each in next_of(last) if each.runbook != "check-cluster"]
    again = submit("backup", f"The backup {name_of(last)} failed.", cluster=cluster.name)
    return [Finding(_CHECK, WARNING, seen, "newer data is in no backup", advice=[*cures, again])]


def _cause(run: Object) -> str:
    """Return why a backup has failed, or an empty string if it was not tried."""
    if not (nodes := nodes_of(run)):  # Argo has offloaded them, or the run has ended in a queue.
        return str(run["status"].get("message") or "Argo gives no reason")
    return describe([each for each in failures_of(nodes.values()) if each.code not in _NOT_TRIED], "backup")
