"""The dispatch-failure step, which decides whether a failed server is a new incident and starts its report."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import click

from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.declared import may_be_on
from steps.cluster.model.resource import Cluster
from steps.core.declare import option_field, parameter, step
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME, OBJECT_NAME, Text
from steps.orchestration.incidents import own_runs
from steps.orchestration.incidents.start import QUIET, Incident, Request, parse_event_time, start_once
from steps.orchestration.incidents.targets import INCIDENTS_LABEL, cluster_of, why_excluded

NAME = "dispatch-failure"
TRIGGER = "watch"
CHANGES = {
    "stopped": "The MySQL server in pod {pod} stopped",
    "deleted": "Pod {pod} was deleted",
    "evicted": "Pod {pod} was evicted",
    "node-lost": "Kubernetes lost contact with the node of pod {pod}",
}
"""The opening words of an incident report's `reason`, keyed by the pod change that sensors/failure.lua detected."""

TOGETHER = timedelta(seconds=60)
"""Time after the start of an incident report during which further server failures belong to the same incident."""
STABLE = timedelta(seconds=60)
"""How long a server must stay ready to be considered recovered. A failure after that is a new incident."""

TIMESTAMP = Text("a timestamp", "0-9TZ:.+-", 40, example="2026-12-18T10:00:00Z")


@dataclass(frozen=True)
class DispatchFailureOutputs:
    run: str = parameter("Name of the report's run, or empty if none was started.", is_global=True)
    skipped: str = parameter("Reason why no report was started.", is_global=True)


@dataclass(frozen=True)
class Failure:
    """A change in a server pod's state that may indicate a failure.

    Attributes:
        change: A key of `CHANGES`.
        ready_since: Time since which the pod had been ready, or None if it was not ready.
    """

    pod: str
    change: str
    at: datetime
    ready_since: datetime | None

    def is_separate_from(self, incident: Incident) -> bool:
        """Return whether this failure starts a new incident.

        Servers that fail at about the same time belong to one incident, as do the repeated failures of a crash loop.
        """
        if self.at <= incident.started + TOGETHER or self.at <= incident.latest:
            return False
        had_recovered = self.ready_since is not None and self.at - self.ready_since >= STABLE
        return had_recovered or self.at > incident.latest + QUIET


@dataclass(frozen=True, kw_only=True)
class DispatchFailureOptions:
    namespace: str = option_field(required=True, type=NAMESPACE_NAME, help="Namespace of the pod.")
    pod: str = option_field(required=True, type=OBJECT_NAME, help="Name of the server's pod.")
    change: str = option_field(
        required=True, type=click.Choice(list(CHANGES)), help="Observed change in the pod's state."
    )
    at: str | None = option_field(
        type=TIMESTAMP, help="Time of the pod's state change, or its deletionTimestamp. The default is now."
    )
    grace_seconds: int = option_field(
        type=click.IntRange(0),
        default=0,
        help="Grace period of a deleted pod, in seconds. It is subtracted from `at` to get the time of the deletion.",
    )
    ready_since: str | None = option_field(
        type=TIMESTAMP, help="Time when the pod last became ready. Empty if the pod was not ready before the change."
    )


@step(NAME)
def dispatch_failure(options: DispatchFailureOptions) -> DispatchFailureOutputs:
    """Start an incident report for a failed server, if its cluster has the label tiphys.dev/incidents: "on".

    Nothing is started if a Tiphys run caused the failure, or if the incident already has a report.
    """
    pod, change = options.pod, options.change
    kube, now = client.connect(options.namespace), datetime.now(UTC)
    stamp = parse_event_time(options.at or "")
    time = min(stamp - timedelta(seconds=options.grace_seconds), now) if stamp else now
    failure = Failure(pod, change, time, parse_event_time(options.ready_since or ""))
    cluster = cluster_of(kube.clusters(), pod)
    skipped = _why_skipped(kube, cluster, failure) if cluster else "the pod belongs to no existing cluster"
    if skipped or cluster is None:
        log("failure-ignored", pod=pod, why=skipped)
        return DispatchFailureOutputs("", skipped)
    reason = f"{CHANGES[change].format(pod=pod)} at {time:%Y-%m-%d %H:%M:%S} UTC."
    run = start_once(kube, Request(cluster, TRIGGER, time, {"reason": reason}), failure.is_separate_from, extend=True)
    return DispatchFailureOutputs(run, "" if run else "the incident already has a report")


def _why_skipped(kube: Kube, cluster: Cluster, failure: Failure) -> str:
    if reason := why_excluded(cluster):
        return reason
    if not may_be_on(kube, cluster, INCIDENTS_LABEL):
        return f'the cluster does not have the label {INCIDENTS_LABEL}: "on"'
    if failure.at + own_runs.MARGIN < cluster.created_at:
        return "the pod belonged to a deleted cluster of the same name"
    ordinal = failure.pod.rpartition("-")[2]
    if failure.change == "deleted" and ordinal.isdecimal() and int(ordinal) >= cluster.server_count:
        return "the cluster was scaled down"
    runs, at = kube.all("workflows"), failure.at
    run = own_runs.lock_holder(cluster, runs, at)
    run = run or own_runs.active_run(runs, cluster.name, own_runs.RESTARTING_STEPS, at, at)
    if not run and failure.change == "evicted":
        # Also check the drain drills of other clusters, because a drain evicts every pod on the node.
        run = own_runs.active_run(runs, None, {own_runs.DRAIN}, at, at)
    return f"the run {run} was changing the cluster" if run else ""
