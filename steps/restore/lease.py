"""Protects a restore's backup from pruning between the steps of a run, and after a failed attempt."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from steps.dumps.leases import FOLDER, read_lease
from steps.errors import Refused, StepError
from steps.s3.bucket import Bucket


def reserve_backup(bucket: Bucket, name: str, run: str) -> None:
    """Take a lease that lasts until it expires, or until the same run has restored the backup."""
    with read_lease(bucket, name, run, lingers=True):
        pass


@contextmanager
def restore_lease(bucket: Bucket, name: str, run: str) -> Iterator[None]:
    """Hold a lease during a restore. If the restore fails, leave a lease so that it can be resumed."""
    with read_lease(bucket, name, run):
        try:
            yield
        except Refused:
            raise
        except BaseException:
            with suppress(StepError):
                reserve_backup(bucket, name, run)
            raise
    with suppress(StepError):
        bucket.delete(f"{FOLDER}/{name}/{run}.lingers")
