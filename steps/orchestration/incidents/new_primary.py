"""Detects failovers that no EventSource reported, as part of the hourly health check.

Each check compares the primary with the one that the previous check stored in an annotation on the InnoDBCluster. Any
run that locks the cluster removes the annotation. A primary change made by such a run is therefore never reported as a
failover, even if the run has since been deleted.
"""

import json
from datetime import UTC, datetime, timedelta

from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.record import SEEN_PRIMARY
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.policy.declared import may_be_on
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import Topology
from steps.core.errors import StepError
from steps.core.log import log
from steps.orchestration.incidents import own_runs
from steps.orchestration.incidents.start import Request, parse_event_time, read_incident, start_once
from steps.orchestration.incidents.targets import INCIDENTS_LABEL, why_excluded

TRIGGER = "check"


def notice_new_primary(kube: Kube, topology: Topology) -> str:
    """Start an incident report if the primary has changed and the cluster has the label `tiphys.dev/incidents: "on"`.

    Return the name of the report's run, or an empty string if none was started.

    Errors are only logged, so that they do not hide the check's findings. The next check then tries again.
    """
    if topology.primary is None or not topology.primary.pod:
        return ""
    name, primary = topology.cluster, topology.primary.pod
    try:
        cluster = kube.find_cluster(name)
        if cluster is None or why_excluded(cluster):
            return ""
        if not may_be_on(kube, cluster, INCIDENTS_LABEL) or cluster_lock.read(cluster):
            if SEEN_PRIMARY in cluster.annotations:
                kube.annotate(CLUSTERS, name, {SEEN_PRIMARY: None})
            return ""
        run = _report_change(kube, cluster, primary)
        retry_on_conflict(lambda: _record(kube, name, primary), f"The primary of {name} could not be recorded")
    except StepError as error:
        log("warning-given", message=f"A failover of {name} may go unreported: {error}")
        return ""
    return run


def _report_change(kube: Kube, cluster: Cluster, primary: str) -> str:
    try:
        seen = json.loads(cluster.annotations[SEEN_PRIMARY])
        previous, at, uid, report = str(seen["pod"]), parse_event_time(seen["at"]), seen["uid"], seen["report"]
    except KeyError, TypeError, ValueError:
        return ""
    # Ignore a `SEEN_PRIMARY` annotation that was copied from another cluster. Such a copy has a different UID.
    if previous == primary or at is None or uid != cluster.uid:
        return ""
    name, now = cluster.name, datetime.now(UTC)
    if run := own_runs.active_run(kube.all("workflows"), name, own_runs.ELECTING_STEPS, at, now):
        log("failure-ignored", pod=previous, why=f"the run {run} was changing the cluster")
        return ""
    previous = previous if previous.removeprefix(f"{name}-").isdecimal() else "another member"
    values = {
        "reason": f"The primary changed from {previous} to {primary} after the check at {at:%Y-%m-%d %H:%M} UTC.",
        "since": f"{min(max(now - at, timedelta()) // timedelta(hours=1) + 1, 24)}h",
    }
    # Do not start an incident report if an alert or a pod failure has started one since the last health check.
    return start_once(kube, Request(cluster, TRIGGER, now, values), lambda incident: incident.run in ("", report))


def _record(kube: Kube, name: str, primary: str) -> None:
    cluster = Cluster(kube.get(CLUSTERS, name))
    if cluster_lock.read(cluster) is None:
        seen = {"pod": primary, "at": cluster_lock.now(), "uid": cluster.uid, "report": read_incident(kube, name).run}
        patch = {"metadata": {"annotations": {SEEN_PRIMARY: json.dumps(seen)}}}
        kube.patch_cluster(name, patch, resource_version=cluster.resource_version)
