"""Finds a cluster's newest backups without reading the whole catalog, for work that repeats every few minutes."""

from collections.abc import Iterator

from steps.backups.catalog.bases import with_base_problems
from steps.backups.catalog.listing import parse_backup, read_head
from steps.backups.catalog.model import Backup
from steps.backups.catalog.origin import cluster_of
from steps.backups.catalog.verifications import VERIFICATIONS, read_verifications
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER
from steps.core.errors import StepError, Temporary

MOST_BACKUPS = 50


def recent_backups(bucket: Bucket, cluster: str) -> Iterator[Backup]:
    """Yield the newest finished backups with a cluster's name, with their verdicts. Each is read when it is needed.

    They may be of any namespace. If none of them suits, read the catalog, which also reports unreadable backups.
    """
    names = [f"{cluster}-{rest}" for rest in bucket.folders(f"{FOLDER}/{cluster}-")]
    own = [name for name in names if cluster_of(name) == cluster]
    for name in sorted(own, reverse=True)[:MOST_BACKUPS]:
        if backup := _read(bucket, name):
            base = _read(bucket, backup.base.name) if backup.base else None
            yield with_base_problems(bucket, [backup, base] if base else [backup])[0]


def _read(bucket: Bucket, name: str) -> Backup | None:
    try:
        head = read_head(bucket, name)
        records = [key for key in bucket.keys(f"{VERIFICATIONS}/{name}/") if key.endswith(".json")]
        return parse_backup(name, head, read_verifications(bucket, keys=records).get(name))
    except Temporary:
        raise
    except StepError:
        return None
