"""Reads which transactions the binlog archive has, to show what a repair would lose."""

from contextlib import closing

from steps.backups.binlogs.archive.layout import archives_of
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError
from steps.core.threads import start_daemon

NOT_ENABLED = "not enabled"
ARCHIVE_SECONDS = 15.0
"""Timeout for reading the archive. The outage may have affected S3 too, and must not last longer because of that."""


def read_archived(cluster: Cluster) -> tuple[GtidSet | None, str]:
    """Return the transactions in a cluster's current binlog history, or None and the reason why they are unknown."""
    if cluster.labels.get(BINLOGS_LABEL) != "on":
        return None, NOT_ENABLED
    try:
        return start_daemon(lambda: _read(cluster)).result(ARCHIVE_SECONDS)
    except TimeoutError:
        return None, f"not read, because S3 did not respond within {ARCHIVE_SECONDS:.0f} s"


def _read(cluster: Cluster) -> tuple[GtidSet | None, str]:
    try:
        with closing(Bucket.from_environment()) as bucket:
            for archive in archives_of(bucket, cluster.namespace, cluster.name):
                if archive.history.is_of_cluster(cluster.created_at) and not archive.history.ended_by:
                    return archive.extent().last.known, ""
    except StepError as error:
        return None, f"not read: {error}"
    return None, "empty"
