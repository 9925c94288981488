"""Stores the records of finished changes in the bucket."""

import os
from collections.abc import Iterable
from contextlib import closing, suppress
from dataclasses import asdict

from steps.backups.binlogs.archive.documents import encode
from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.model.client import Kube
from steps.core import polling
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.log import log
from steps.orchestration.notify.run import Run
from steps.orchestration.run_record import is_change, record_of

_RECORDED = "tiphys.dev/recorded"
"""Annotation with the `Run.id` that was stored. A retried or resubmitted run keeps it, but has another ID."""
_BACKLOG_SECONDS = 20.0
"""Time after which the remaining records are left to the next `reap`."""


def store_records(kube: Kube, workflows: Iterable[Object]) -> None:
    """Store the missing records, and only log a failure. This shortens the S3 time limits of the whole process."""
    try:
        runs = sorted(filter(_lacks_record, map(Run, workflows)), key=lambda run: run.finished)
        if runs and os.environ.get("S3_BUCKET"):
            with short_time_limits(), closing(Bucket.from_environment()) as bucket:
                _store(kube, bucket, runs)
    except Exception as error:  # A failed `reap` raises a critical alert.
        log("run-not-recorded", why=str(error) if isinstance(error, StepError) else type(error).__name__)


def _lacks_record(run: Run) -> bool:
    recorded = lookup(run.workflow, "metadata", "annotations", _RECORDED)
    return bool(run.finished) and recorded != run.id and is_change(run)


def _store(kube: Kube, bucket: Bucket, runs: Iterable[Run]) -> None:
    deadline = polling.now() + _BACKLOG_SECONDS
    for run in runs:
        try:
            record = record_of(run)
            key = record.key
        except Exception as error:  # One malformed Workflow must not hold up the others.
            log("run-not-recorded", run=run.name, why=type(error).__name__)
            continue
        bucket.put(key, encode(asdict(record)))
        with suppress(NotFound):
            kube.annotate("workflows", run.name, {_RECORDED: run.id})
        if polling.now() > deadline:
            return
