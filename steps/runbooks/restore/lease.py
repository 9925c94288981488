"""Protects a restore's backup from pruning between the steps of a run."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from steps.backups.catalog.leases import FOLDER, read_lease
from steps.clients.s3.bucket import Bucket
from steps.core.errors import StepError


def reserve_backup(bucket: Bucket, name: str, run: str) -> None:
    """Take a lease that lasts until it expires, or until the same run has restored the backup."""
    with read_lease(bucket, name, run, lingers=True):
        pass


@contextmanager
def restore_lease(bucket: Bucket, name: str, run: str) -> Iterator[None]:
    """Hold a lease during a restore. If the restore succeeds, also remove the lease of `reserve_backup`."""
    with read_lease(bucket, name, run):
        yield
    with suppress(StepError):
        bucket.delete(f"{FOLDER}/{name}/{run}.lingers")
