"""Step `schedule-binlogs`: one pass over the clusters that have opted in to a binlog archive."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime

from steps.declare import option, parameter, step
from steps.dumps.catalog import finished_backups
from steps.errors import StepError
from steps.health.binlog_status import BinlogStatus, read_binlog_status
from steps.kube import client
from steps.kube.client import Kube
from steps.log import log
from steps.mysql.innodbcluster import BINLOGS_LABEL
from steps.parameters import NAMESPACE_NAME
from steps.s3.bucket import Bucket
from steps.schedule_binlogs.runs import ClusterRuns, live_runs
from steps.schedules.start_for_clusters import ARCHIVE, ScheduleProblem, opted_in


@dataclass(frozen=True)
class ScheduleBinlogsOutputs:
    """What was started, and the state of the namespace's archives."""

    runs: str = parameter("Names of the runs that were started.", is_global=True)
    lag_seconds: float | None = parameter("Largest lag of an archive; empty if none could be read.", is_global=True)
    stale: int = parameter("Archives that are behind, missing or unreadable.", is_global=True)
    gaps: int = parameter("Gaps with no backup after them.", is_global=True)
    without_backup: int = parameter("Archives that continue no backup.", is_global=True)
    forks: int = parameter(
        "Archives whose history forked in the last hour, or has had no backup since a fork.", is_global=True, default=0
    )


@step("schedule-binlogs")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the clusters.")
def schedule_binlogs(namespace: str) -> ScheduleBinlogsOutputs:
    """Keep an archiver running for each cluster labelled tiphys.dev/binlogs: "on".

    Its parameters come from the cluster's annotation tiphys.dev/archive-binlogs, such as max-lag-seconds=30. Also
    starts a backup if the archive continues none, or none follows its last gap or fork.
    """
    return reconcile(client.connect(namespace), datetime.now(UTC))


def reconcile(kube: Kube, now: datetime) -> ScheduleBinlogsOutputs:
    """Start what is missing; archivers first, so that they do not depend on S3 answering.

    Raises:
        ScheduleProblem: something failed for a cluster; the others were served.
    """
    resources = opted_in(kube.all("innodbclusters", f"{BINLOGS_LABEL}=on"), BINLOGS_LABEL)
    if not resources:
        return _outputs([], [], now)
    template, live = kube.get("workflowtemplates", ARCHIVE), live_runs(kube)
    clusters, statuses, problems = list[ClusterRuns](), list[BinlogStatus](), list[str]()
    for resource in resources:
        runs = ClusterRuns(kube, resource, live, now)
        if runs.being_restored:
            log("cluster-skipped", cluster=runs.name, why="a restore is creating it")
            continue
        clusters.append(runs)
        with _collecting(problems, runs.name):
            runs.ensure_archiver(template)
    with _collecting(problems, "S3"), closing(Bucket.from_environment(connections=32)) as bucket:
        backups = finished_backups(bucket)
        for runs in clusters:
            with _collecting(problems, runs.name):
                if status := read_binlog_status(bucket, runs.cluster, backups, now):
                    statuses.append(status)
                    runs.remove_silent_archivers(status)
                    runs.ensure_backup(status)
    outputs = _outputs(clusters, statuses, now)
    if problems:
        raise ScheduleProblem(" ".join(problems), outputs=outputs)
    return outputs


@contextmanager
def _collecting(problems: list[str], subject: str) -> Iterator[None]:
    try:
        yield
    except StepError as error:
        problems.append(f"{subject}: {str(error).rstrip('.')}.")


def _outputs(
    clusters: Sequence[ClusterRuns], statuses: Sequence[BinlogStatus], now: datetime
) -> ScheduleBinlogsOutputs:
    return ScheduleBinlogsOutputs(
        runs=" ".join(name for runs in clusters for name in runs.started),
        lag_seconds=max((round(one.lag.total_seconds(), 3) for one in statuses), default=None if clusters else 0),
        stale=len(clusters) - sum(not one.stale for one in statuses),
        gaps=sum(len(one.open_gaps) for one in statuses),
        without_backup=sum(not one.backup for one in statuses),
        forks=sum(one.has_forked(now) for one in statuses),
    )
