"""Checks that a binlog archive is up to date with its source cluster, if that cluster still exists."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from steps.backups.binlogs.archive.documents import Fork, iso
from steps.backups.binlogs.archive.history_choice import check_is_current
from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.lineage import why_not_following
from steps.backups.binlogs.members import read_logs
from steps.backups.catalog.model import Backup
from steps.backups.status.binlogs import binlog_status
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError
from steps.core.log import log

LAG_TOLERANCE = timedelta(seconds=20)


def find_source(kube: Kube | None, backup: Backup) -> Cluster | None:
    """Return the InnoDBCluster with the same name as the backup's source, or None if this namespace has none."""
    return kube.find_cluster(backup.cluster) if kube and kube.namespace == backup.namespace else None


def check_not_forked(kube: Kube, source: Cluster, extent: Extent, backups: Sequence[Backup]) -> None:
    """Check that the source cluster has not diverged from its binlog archive.

    The archiver may not have recorded a recent divergence yet. The check is skipped if the source is unreachable.

    Raises:
        Refused: The source cluster's transactions have diverged from the archive.
    """
    history = extent.archive.history
    try:
        credentials = root_credentials(kube, source)
        logs = read_logs(server_addresses(kube.servers(history.cluster)), credentials)
        reason = why_not_following(extent, logs, credentials)
    except StepError as error:
        log("warning-given", message=f"The binlog archive was not compared with {history.cluster}: {error}")
        return
    if reason:
        fork = Fork(after=extent.complete_until, found=datetime.now(UTC), reason=reason)
        ended = Archive(extent.archive.bucket, replace(history, ended_by=fork))
        check_is_current(replace(extent, archive=ended), [ended], backups, None)


def warn_if_stale(extent: Extent) -> None:
    """If the archiver has stopped or is lagging, log a warning with the time at which the archive ends."""
    status = binlog_status(extent, [], datetime.now(UTC))
    if status.problem or status.lag > status.max_lag + LAG_TOLERANCE:
        log(
            "warning-given",
            message=f"The binlog archive ends at {iso(extent.complete_until)}. Anything that "
            f"{extent.archive.history.cluster} has committed since then is not part of this recovery.",
        )
