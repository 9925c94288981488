"""Lets a step continue with a warning if the bucket refuses a write."""

from collections.abc import Iterator
from contextlib import contextmanager

from steps.clients.s3.retry import ObjectUnreadable, StorageFull
from steps.core.advice import manual
from steps.core.caveats import add_caveat
from steps.core.errors import StepError

WRITE_REFUSALS = (StorageFull, ObjectUnreadable)
"""The errors of a write to a bucket that is full or read-only. Neither is retried."""


class ReadOnlyBucket(ObjectUnreadable):
    """The bucket was opened only for reading, so the write was not sent."""


@contextmanager
def optional_write(consequence: str, tolerated: tuple[type[StepError], ...] = WRITE_REFUSALS) -> Iterator[None]:
    """Turn the `tolerated` errors into the warning `consequence`, in the log and in the step's result."""
    try:
        yield
    except tolerated as error:
        add_caveat(manual(_remedy(error), consequence), error)


def _remedy(error: StepError) -> str:
    if isinstance(error, StorageFull):
        return "The bucket is full. Enlarge it, or run prune-backups while no recovery is running."
    if isinstance(error, ReadOnlyBucket):
        return "Tiphys never writes to the bucket of from-bucket. If a file has disappeared, choose a newer backup."
    if isinstance(error, ObjectUnreadable):
        return "The bucket denies writes. Unless that is intended, grant the permissions in docs/s3.md."
    return "The bucket is unavailable. Check the S3 server and the Secret tiphys-s3."
