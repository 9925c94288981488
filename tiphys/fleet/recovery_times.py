"""The estimated recovery time of each cluster in `tiphys backups list`."""

from collections.abc import Iterator, Mapping, Sequence
from textwrap import wrap
from typing import Any

from steps.backups.binlogs.archive.spans import Span, gtids_of, span_of
from steps.backups.catalog.estimate import RecoveryEstimate, estimate_recovery
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import FAIL
from steps.clients.s3.bucket import Bucket
from tiphys.binlogs.reading import read_extents


def read_estimates(
    bucket: Bucket, catalog: Catalog, listed: Sequence[Backup], spans: Mapping[str, Span]
) -> Iterator[RecoveryEstimate]:
    """Yield the estimate of a recovery to the present for each cluster that has `listed` backups."""
    for namespace, cluster in sorted({(each.namespace, each.cluster) for each in listed}):
        usable = [each for each in catalog.latest(cluster, namespace, physical=True) if each.verdict != FAIL]
        backup = _starting_point(usable, spans)
        if backup is None:
            continue
        span = spans.get(backup.name)
        if span and span.gap:  # The present cannot be recovered, which the list already shows.
            continue
        transactions = _transactions_after(bucket, backup) if span else 0
        yield estimate_recovery(backup, transactions, catalog.backups)


def _starting_point(newest_first: Sequence[Backup], spans: Mapping[str, Span]) -> Backup | None:
    archive_end = max((spans[each.name].end for each in newest_first if each.name in spans), default=None)
    for backup in newest_first:
        # If the archive has passed a backup that has no span, that backup lacks files or its key.
        if archive_end is None or backup.name in spans or backup.end >= archive_end:
            return backup
    return None


def _transactions_after(bucket: Bucket, backup: Backup) -> int:
    extents, _ = read_extents(bucket, backup.namespace, backup.cluster)
    return next((len(each.last.known - gtids_of(backup)) for each in extents if span_of(backup, each)), 0)


def estimate_lines(estimate: RecoveryEstimate) -> list[str]:
    hint = "; verify-backup measures it" if estimate.seconds is None else ""
    text = f"Recovery time of {estimate.backup.cluster}: {estimate}{hint}"
    return wrap(text, 78, subsequent_indent="  ", break_on_hyphens=False)


def estimate_values(estimate: RecoveryEstimate) -> dict[str, Any]:
    return {
        "cluster": estimate.backup.cluster,
        "namespace": estimate.backup.namespace,
        "backup": estimate.backup.name,
        "transactions": estimate.transactions,
        "seconds": estimate.seconds,
    }
