"""Tests whether the bucket can store a run's reports."""

import os
from contextlib import closing, suppress

from steps.clients.s3.bucket import PART_BYTES, Bucket
from steps.clients.s3.refusals import optional_write
from steps.clients.s3.time_limits import short_time_limits
from steps.core.errors import StepError


@short_time_limits()
def can_store_reports(size: int) -> bool:
    """Write and delete an object of the reports' size, since a nearly full bucket would accept an empty one."""
    key = f"runs/{os.environ['TIPHYS_WORKFLOW']}/.probe"
    with optional_write("The report was not stored.", (StepError,)), closing(Bucket.from_environment()) as bucket:
        bucket.put(key, bytes(min(size, PART_BYTES)))
        with suppress(StepError):
            bucket.delete(key)
        return True
    return False
