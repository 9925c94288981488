"""Decides for how long a new backup is kept, whatever the retention rules say."""

import os

from steps.backups.catalog.keep import keep_backup
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.origin import trigger_of
from steps.core.errors import StepError
from steps.core.log import log
from steps.runbooks.backup.options import DEFAULT_KEEP_DAYS, BackupOptions

_SCHEDULES = ("schedule", "calendar")


def days_to_keep(kube: Kube, options: BackupOptions) -> int:
    """Return `keep-days`. By default, a backup is kept unless a schedule has started its run."""
    if options.keep_days is not None:
        return options.keep_days
    name = os.environ.get("TIPHYS_WORKFLOW")
    run = kube.find("workflows", name) if name else None
    return 0 if run and trigger_of(run) in _SCHEDULES else DEFAULT_KEEP_DAYS


def keep_new_backup(bucket: Bucket, name: str, days: int, options: BackupOptions) -> None:
    """Keep a finished backup for `days`. A failure fails the run only if the run has set `keep-days`."""
    if not days:
        return
    try:
        keep = keep_backup(bucket, name, options.namespace, days, options.note or "")
    except StepError as error:
        if options.keep_days:
            raise
        log("warning-given", message=f"{name} is complete, but only the retention rules keep it: {error}")
    else:
        log("backup-kept", backup=name, because=[str(keep)])
