"""Checks that a cluster's own archiver is running, and starts the runs that a change of role needs."""

import os
import secrets
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

from steps.backups.binlogs.archive.layout import Extent, archives_of
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import TimedOut
from steps.core.polling import poll
from steps.orchestration.manifest import run_manifest
from steps.orchestration.schedules.start import create_run

_SCHEDULE = "schedule-binlogs-once"
TOLERANCE_SECONDS = 60
"""Time in addition to the archiver's maximum lag. It is enough for a switch to another member."""


def running_archive(own: Bucket, cluster: Cluster, group: str) -> Extent | None:
    """Return the cluster's current history, unless it has none or its archiver has stopped."""
    for archive in archives_of(own, cluster.namespace, cluster.name):
        history = archive.history
        if history.group == group and history.is_of_cluster(cluster.created_at) and not history.ended_by:
            extent = archive.extent()
            is_recent = datetime.now(UTC) - extent.complete_until < timedelta(seconds=patience(extent))
            return extent if is_recent else None
    return None


def patience(extent: Extent) -> float:
    return TOLERANCE_SECONDS + (extent.status.max_lag_seconds if extent.status else 0)


def wait_until_archived(read: Callable[[], Extent | None], gtids: GtidSet, seconds: float) -> Extent:
    for _ in poll(seconds, interval=0.25):
        if (extent := read()) and extent.last.known.contains(gtids):
            return extent
    raise TimedOut(f"The cluster's last transaction was not archived within {seconds:.0f} s. Check its archiver.")


def run_schedule_now(cluster: ClusterHandle) -> None:
    """Let the schedule start a cluster's follower and archiver. An idle schedule would take minutes to notice."""
    current = cluster.kube.find("workflows", os.environ.get("TIPHYS_WORKFLOW") or _SCHEDULE)
    run = run_manifest(f"{_SCHEDULE}-{secrets.token_hex(4)}", _SCHEDULE, "schedule", {"cluster": cluster.name}, current)
    del run["spec"]["arguments"]
    create_run(cluster.kube, run)
