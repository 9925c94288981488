"""The `schedule-binlogs` step, which reconciles the clusters that have opted in to an archiver or a join guard."""

import math
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial

from steps.backups.catalog.listing import finished_backups
from steps.backups.status.binlogs import BinlogStatus, read_recent_status
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import server_time
from steps.clients.s3.retry import is_key_rejected
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.health.finding import CRITICAL, OK, health
from steps.cluster.health.standby import judge_role
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.standby_role import FOLLOW, role_of
from steps.cluster.state.follower import status_of
from steps.core.declare import option, parameter, step
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME
from steps.core.polling import poll
from steps.orchestration.schedules.idle import SCHEDULE, has_second_site, set_idle
from steps.orchestration.schedules.overlap import earlier_run
from steps.orchestration.schedules.start import ARCHIVE, GUARD, ScheduleProblem, select_clusters
from steps.orchestration.stuck.lost import remove_lost_steps
from steps.runbooks.schedule_binlogs.mirrors import Supervised, reconcile_mirrors
from steps.runbooks.schedule_binlogs.runs import ClusterRuns, live_runs


@dataclass(frozen=True)
class ScheduleBinlogsOutputs:
    """The workflows that this step started, and the status of the binlog archives in the namespace."""

    runs: str = parameter("Names of the runs that were started.", is_global=True)
    lag_seconds: float | None = parameter(
        "Largest lag of any archive, in seconds. Empty if no archive could be read.", is_global=True
    )
    stale: int = parameter("Number of archives that are lagging, missing or unreadable.", is_global=True)
    gaps: int = parameter("Number of gaps that are not followed by a backup.", is_global=True)
    without_backup: int = parameter("Number of archives that have no backup to replay on.", is_global=True)
    forks: int = parameter(
        "Number of archives that forked in the last hour or have had no backup since a fork.", is_global=True, default=0
    )
    clusters: int = parameter("Number of clusters that archive binlogs.", is_global=True, default=0)
    failing_mirrors: int = parameter(
        "Number of declared mirrors that are behind, have stopped or have a damaged source.", is_global=True, default=0
    )
    mirror_lag_seconds: float = parameter(
        "Largest age of the time to which a declared mirror can recover, in seconds.", is_global=True, default=0
    )
    failing_standbys: int = parameter(
        "Number of fenced clusters that are behind, have diverged or follow no source.", is_global=True, default=0
    )
    standby_lag_seconds: float = parameter(
        "Largest age of a standby's data beyond its delay, in seconds.", is_global=True, default=0
    )


@step("schedule-binlogs")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the clusters.")
def schedule_binlogs(namespace: str) -> ScheduleBinlogsOutputs:
    """Keep an archiver running for each cluster labelled tiphys.dev/binlogs: "on".

    The archiver's parameters, such as max-lag-seconds=30, come from the cluster's annotation
    tiphys.dev/archive-binlogs. The step also starts a backup if the archive has no base backup, or if a gap or fork
    in the binlogs is newer than every backup. Clusters labelled tiphys.dev/join-guard: "on" get a join guard, and
    those with the annotation tiphys.dev/mirror-backups get a mirror. Each standby gets a follower. Steps on lost nodes
    are replaced first.
    """
    kube = client.connect(namespace)
    _wait_for_turn(kube)
    try:
        return reconcile(kube, datetime.now(UTC))
    except ScheduleProblem as problem:
        if _has_rejected_key():  # It may have been rotated since this pod started. A retry gets the new one.
            raise Temporary(str(problem), problem.outputs) from problem
        raise


def _has_rejected_key() -> bool:
    try:
        with short_time_limits(), closing(Bucket.from_environment()) as bucket:
            server_time(bucket)
    except StepError as error:
        return is_key_rejected(error)
    return False


def _wait_for_turn(kube: Kube) -> None:
    """Remove lost steps until no earlier run remains. Two runs at once could start two archivers for a cluster."""
    awaited = ""
    for _ in poll(math.inf, interval=3.0):  # The CronWorkflow's deadline ends each run.
        try:
            remove_lost_steps(kube)
        except StepError as error:
            log("cleanup-failed", what="steps on lost nodes", why=str(error))
        earlier = earlier_run(kube, SCHEDULE)
        if not earlier:
            return
        if earlier != awaited:
            log("earlier-run-found", run=earlier)
            awaited = earlier


def reconcile(kube: Kube, now: datetime) -> ScheduleBinlogsOutputs:
    """Start any missing archivers and backups. Archivers are started first, so that an S3 outage cannot block them.

    Raises:
        ScheduleProblem: Reconciliation failed for a cluster. The other clusters were still processed.
    """
    standbys = reconcile_standbys(kube, now)
    outputs, problems = _reconcile_archivers(kube, now)
    mirrors = reconcile_mirrors(kube, now)
    runs = " ".join([*outputs.runs.split(), *mirrors.started, *standbys.started])
    outputs = replace(outputs, runs=runs, failing_mirrors=mirrors.failing, mirror_lag_seconds=mirrors.lag_seconds)
    outputs = replace(outputs, failing_standbys=standbys.failing, standby_lag_seconds=standbys.lag_seconds)
    if problems := [*problems, *mirrors.problems, *standbys.problems]:
        raise ScheduleProblem(" ".join(problems), outputs=outputs)
    return outputs


def _reconcile_archivers(kube: Kube, now: datetime) -> tuple[ScheduleBinlogsOutputs, list[str]]:
    resources, problems = select_clusters(kube, BINLOGS_LABEL)
    guarded, guards = select_clusters(kube, JOIN_GUARD)[0], list[str]()
    set_idle(kube, idle=not (resources or guarded or has_second_site(kube)))
    live = live_runs(kube) if resources or guarded else []
    for resource in guarded:
        runs = ClusterRuns(kube, resource, live, now)
        if runs.being_restored:
            continue  # The restore guards its own joins, and the guard must not change a server during a replay.
        with _collecting(problems, runs.name):
            runs.ensure_guard(kube.get("workflowtemplates", GUARD))
        guards += runs.started
    if not resources:
        return _outputs([], [], now, guards), problems
    template = kube.get("workflowtemplates", ARCHIVE)
    clusters, statuses = list[ClusterRuns](), list[BinlogStatus]()
    for resource in resources:
        runs = ClusterRuns(kube, resource, live, now)
        if runs.being_restored or runs.being_created:
            creator = "a restore" if runs.being_restored else "the operator"
            log("cluster-skipped", cluster=runs.name, why=f"{creator} is creating it")
            continue
        clusters.append(runs)
        with _collecting(problems, runs.name):
            runs.ensure_archiver(template)
    with _collecting(problems, "S3"), closing(Bucket.from_environment(connections=32)) as bucket:
        server_time(bucket)  # An outage is reported once, and not after a timeout for each cluster.
        for runs in clusters:
            with _collecting(problems, runs.name):
                all_backups = partial(finished_backups, bucket, runs.name)
                if status := read_recent_status(bucket, runs.cluster, all_backups, now):
                    statuses.append(status)
                    runs.remove_silent_archivers(status)
                    runs.ensure_backup(status)
    return _outputs(clusters, statuses, now, guards), problems


@contextmanager
def _collecting(problems: list[str], subject: str) -> Iterator[None]:
    try:
        yield
    except StepError as error:
        problems.append(f"{subject}: {str(error).rstrip('.')}.")


def _outputs(
    clusters: Sequence[ClusterRuns], statuses: Sequence[BinlogStatus], now: datetime, guards: Sequence[str]
) -> ScheduleBinlogsOutputs:
    return ScheduleBinlogsOutputs(
        runs=" ".join([*guards, *(name for runs in clusters for name in runs.started)]),
        lag_seconds=max((round(status.lag.total_seconds(), 3) for status in statuses), default=None if clusters else 0),
        stale=len(clusters) - sum(not status.stale for status in statuses),
        gaps=sum(len(status.open_gaps) for status in statuses),
        without_backup=sum(not status.backup for status in statuses),
        forks=sum(status.has_forked(now) for status in statuses),
        clusters=len(clusters),
    )


def reconcile_standbys(kube: Kube, now: datetime) -> Supervised:
    result = Supervised()
    fenced = [each for each in kube.clusters() if role_of(each).must_be_fenced and not each.is_being_deleted]
    live = live_runs(kube) if fenced else []
    for cluster in fenced:
        runs, status = ClusterRuns(kube, cluster, live, now), status_of(cluster)
        try:
            runs.remove_silent(FOLLOW, datetime.fromtimestamp(status.written, UTC))
            runs.ensure_running(kube.get("workflowtemplates", FOLLOW))
        except StepError as error:
            result.problems.append(f"The follower of {cluster.name}: {str(error).rstrip('.')}.")
        result.started += runs.started
        following, *others = judge_role(cluster, now.timestamp())
        if following.severity != OK or health(others) == CRITICAL:
            result.failing += 1
        result.lag_seconds = max(
            result.lag_seconds, (status.age(now.timestamp()) or 0) - role_of(cluster).delay_seconds
        )
    return result
