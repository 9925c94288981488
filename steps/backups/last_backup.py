"""The proof with which the volumes of a permanent cluster are deleted."""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass

from steps.backups.catalog.listing import parse_backup, read_head
from steps.backups.catalog.missing_files import lacking_files
from steps.clients.mysql.gtid import GtidSet, describe_gtids
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.cluster.destruction.gate import Proof, Volumes


@dataclass(frozen=True)
class BackedUp(Proof[Volumes]):
    """A whole backup in the bucket has `gtids`, which are all transactions of a cluster that is read-only."""

    backup: str
    gtids: GtidSet

    def objections(self, target: Volumes) -> Iterator[str]:
        with closing(Bucket.from_environment()) as bucket:
            try:
                backup = parse_backup(self.backup, read_head(bucket, self.backup))
            except ObjectNotFound:
                yield f"the last backup {self.backup} is not in the bucket"
                return
            if lacking := lacking_files(bucket, self.backup):
                yield f"the last backup {self.backup} lacks {lacking}"
        if backup.selection:
            yield f"the last backup {self.backup} has only a part of the data ({backup.selection})"
        if later := self.gtids - GtidSet.parse(backup.gtid_executed):
            yield f"the last backup {self.backup} lacks {describe_gtids(later)}"
