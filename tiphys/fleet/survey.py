"""Collects the rows for `tiphys clusters` concurrently. An error marks only the affected values as unknown."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from datetime import datetime, timedelta

from steps.backups.mirror.checks import declared_name, judge_mirrors
from steps.backups.mirror.status import MirrorStatus, mirrored_clusters, read_statuses
from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.health.declared import judge_declaration
from steps.cluster.health.finding import CRITICAL, OK, UNKNOWN, health
from steps.cluster.health.standby import judge_role
from steps.cluster.model.move_record import Phase, readable_move
from steps.cluster.model.policy.backup_schedule import schedule_of
from steps.cluster.model.policy.declared import CONFIG_MAP
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import role_of
from steps.cluster.state.follower import status_of
from steps.core.errors import StepError
from steps.orchestration.schedules.status import (
    BACKUP_ANNOTATION,
    REAP,
    judge_schedules,
    parameter_problems,
    stopped_schedules,
)
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError
from tiphys.fleet.last_check import add_last_check
from tiphys.fleet.namespaces import Namespace, find_namespaces, list_clusters, read_namespace
from tiphys.fleet.row import DETAILS, MISSING, Result, Row
from tiphys.fleet.runs import health_of, last_drill
from tiphys.fleet.stored import Buckets, StoredCluster

WORKERS = 32
"""Number of namespaces or clusters that are read concurrently. This is also the connection pool size."""

_Mirrors = dict[str, dict[str, MirrorStatus]]

_RUNS_KEPT = timedelta(days=7)
"""Minimum time that Kubernetes keeps a game day's Workflow before it is deleted."""


def survey(
    cluster: UserClient,
    now: datetime,
    *,
    everywhere: bool = False,
    endpoint: str | None = None,
    workers: int = WORKERS,
    only: str = "",
) -> tuple[list[Row], list[str]]:
    """Return one row per cluster, sorted by namespace and name, and notes on why the list may be incomplete.

    Args:
        only: The name of the only cluster to read, or empty for all.

    Raises:
        StepError: The API server does not respond, or rejects the credentials.
    """
    names: dict[str, list[Object] | None]
    notes: list[str] = []
    if everywhere:
        names, notes = find_namespaces(cluster)
    elif isinstance(listed := list_clusters(cluster), str):
        return [_unreadable(cluster.namespace, listed)], notes
    else:
        names = {cluster.namespace: listed}
    with ExitStack() as stack:
        # Enter the buckets' ExitStack before the thread pools, so that the buckets stay open until all threads finish.
        opened = stack.enter_context(ExitStack())
        manifests, clusters, namespaces = (stack.enter_context(ThreadPoolExecutor(workers)) for _ in range(3))
        buckets = Buckets(opened, manifests)

        def start(name: str) -> list[Future[Row]]:
            namespace = read_namespace(cluster, name, names[name], endpoint)
            if isinstance(namespace.clusters, str):
                return [clusters.submit(_unreadable, name, namespace.clusters)]
            if namespace.declarations.error and not namespace.clusters:
                return [clusters.submit(_unreadable, name, namespace.declarations.problem(""))]
            existing = {name_of(item): item for item in namespace.clusters}
            mirrors = _read_mirrors(namespace, buckets)
            return [
                clusters.submit(_row, namespace, each, existing.get(each), buckets, now, mirrors)
                for each in sorted({*existing, *namespace.declarations.entries, *(mirrors or ())})
                if only in ("", each)
            ]

        started = list(namespaces.map(start, sorted(names)))
        return [row.result() for rows in started for row in rows], notes


def _unreadable(namespace: str, reason: str) -> Row:
    return Row(namespace, "", unknown=set(DETAILS), notes=[reason])


def _read_mirrors(namespace: Namespace, buckets: Buckets) -> _Mirrors | None:
    """Return the mirrors by cluster and name, or None if the bucket cannot be read."""
    with suppress(StepError):
        if not isinstance(namespace.settings, str):
            own = buckets.manifests(namespace.settings).bucket
            return {each: read_statuses(own, namespace.name, each) for each in mirrored_clusters(own, namespace.name)}
    return None


def _row(
    namespace: Namespace,
    name: str,
    resource: Object | None,
    buckets: Buckets,
    now: datetime,
    all_mirrors: _Mirrors | None,
) -> Row:
    declared = declared_name(namespace.declarations.apply(Cluster(resource or {"metadata": {"name": name}})))
    mirrors = (all_mirrors or {}).get(name, {})
    findings = [] if all_mirrors is None else judge_mirrors(mirrors, declared, now)
    if resource or name in namespace.declarations.missing([]):
        row = _local_row(namespace, name, resource, buckets, now)
    elif all_mirrors is None:
        row = Row(namespace.name, name, notes=["the bucket with the state of its mirror cannot be read"])
    elif _has_own_backups(namespace, name, buckets):
        row = Row(namespace.name, name, Result(MISSING, now), notes=["it has backups here, but no InnoDBCluster"])
    else:
        row = Row(namespace.name, name, Result("mirror" if health(findings) == OK else health(findings)))
    row.notes += [finding.seen for finding in findings]
    row.mirrors = {each.name: each.until for each in mirrors.values()}
    return row


def _has_own_backups(namespace: Namespace, name: str, buckets: Buckets) -> bool:
    assert not isinstance(namespace.settings, str)
    with suppress(StepError):
        return bool(StoredCluster(buckets.manifests(namespace.settings), namespace.name, name).last_backup())
    return False


def _local_row(namespace: Namespace, name: str, resource: Object | None, buckets: Buckets, now: datetime) -> Row:
    row = Row(namespace.name, name)
    runs = [] if isinstance(namespace.runs, str) else namespace.runs
    if resource is None:
        row.health = Result(MISSING, now)
        row.notes.append(f"declared in ConfigMap {CONFIG_MAP}, but there is no such InnoDBCluster")
    else:
        row.health, note = health_of(resource, runs, now, namespace.may_read_bucket)
        if note and not (isinstance(namespace.runs, str) and row.health.outcome == UNKNOWN):
            row.notes.append(note)
        row.notes += [finding.seen for finding in judge_declaration(namespace.declarations, Cluster(resource))]
        row.resource, row.runs = namespace.declarations.apply(Cluster(resource)), runs
        row.version = row.resource.version or namespace.find_version(name)
        _add_schedules(row, row.resource, namespace, now)
        _add_role(row, row.resource, now)
        if (move := readable_move(Cluster(resource))) and move.phase != Phase.DONE:
            is_measured = move.phase == Phase.FOLLOWING and move.status
            row.move = {"phase": move.phase, "lag": move.lag if is_measured else None, "at": move.status_at or None}
            row.notes.append(f"{move.status}, as of {move.status_at}" if is_measured else f"its move is {move.phase}")
    if isinstance(namespace.runs, str):
        row.mark_unknown(namespace.runs, "drill")
    row.drill = last_drill(name, runs)
    _add_bucket(row, namespace, resource, buckets, now)
    # If the facts come from a check, its health already says whether it could read the bucket.
    has_read_error = bool(row.unknown) and row.as_of is None
    if row.health.outcome == OK and (has_read_error or namespace.declarations.error):
        row.health = replace(row.health, outcome=UNKNOWN)
    return row


def _add_bucket(row: Row, namespace: Namespace, resource: Object | None, buckets: Buckets, now: datetime) -> None:
    # Also read the drill history in S3 if no recent drill was found among the Workflows.
    # Old Workflows are deleted, so S3 may have the only record of the latest drill.
    needs_history = row.drill is None or row.drill.at is None or now - row.drill.at > _RUNS_KEPT
    if resource and not namespace.may_read_bucket:
        add_last_check(row, resource, now)
    if row.as_of:
        if needs_history:
            row.unknown.add("drill")
        return
    with _or_unknown(row, *(field for field in DETAILS if needs_history or field != "drill")):
        if isinstance(namespace.settings, str):
            raise ToolError(namespace.settings)
        stored = StoredCluster(buckets.manifests(namespace.settings), namespace.name, row.cluster, namespace.keys)
        _add_stored(row, stored, Meta(resource).created_at if resource else None)
        if needs_history:
            with _or_unknown(row, "drill"):
                drills = filter(None, (row.drill, stored.last_drill()))
                row.drill = max(drills, key=lambda drill: drill.at or now, default=None)


def _add_role(row: Row, resource: Cluster, now: datetime) -> None:
    if findings := judge_role(resource, now.timestamp()):
        role = role_of(resource)
        row.standby = {"role": role.phase, "id": role.shown_id, "age": status_of(resource).age(now.timestamp())}
        row.notes += [finding.seen for finding in findings]
        if health(findings) == CRITICAL or (health(findings) != OK and row.health.outcome == OK):
            row.health = Result(health(findings), now)


def _add_schedules(row: Row, resource: Cluster, namespace: Namespace, now: datetime) -> None:
    problems = parameter_problems(resource, namespace.find_template)
    schedules = [] if isinstance(namespace.schedules, str) else namespace.schedules
    row.notes += [finding.seen for finding in judge_schedules(resource, schedules, problems)]
    if (schedule := schedule_of(resource)) is None:
        return
    running = {name_of(each) for each in schedules} - {each.name for each in stopped_schedules(schedules)}
    if isinstance(namespace.schedules, str):
        row.notes.append(namespace.schedules)
    elif REAP in running and BACKUP_ANNOTATION not in problems:
        row.next_backup = next(schedule.times(now))


def _add_stored(row: Row, stored: StoredCluster, created: datetime | None) -> None:
    with _or_unknown(row, "backup"):
        row.backup = stored.last_backup()
    with _or_unknown(row, "verification"):
        row.verification = stored.last_verification()
    with _or_unknown(row, "recoverable"):
        row.recoverable = stored.recoverable(created)
    if stored.unreadable:
        name, reason = max(stored.unreadable.items())
        empty = [field for field in ("backup", "verification", "recoverable") if getattr(row, field) is None]
        row.mark_unknown(f"backup {name} cannot be read: {reason}", *empty)


@contextmanager
def _or_unknown(row: Row, *fields: str) -> Iterator[None]:
    try:
        yield
    except StepError as error:
        row.mark_unknown(error, *fields)
