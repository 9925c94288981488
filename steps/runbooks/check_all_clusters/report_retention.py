"""Applies the setting `report-retention-days` to the reports under ``runs/``.

A report's key names no namespace, and other namespaces may share the folder. Each of our runs therefore gets an empty
marker while its Workflow exists, and only reports with a marker are deleted.
"""

import os
import re
from contextlib import closing
from datetime import timedelta

from steps.clients.kube.config_maps import config_map_data
from steps.clients.kube.installation import ca_part, configured_id
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import template_of
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import CONCURRENCY, delete_objects, list_objects, server_time
from steps.clients.s3.settings import CONFIG_MAP
from steps.clients.s3.time_limits import short_time_limits
from steps.cluster.health.finding import WARNING, Finding
from steps.cluster.model.client import Kube
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.threads import map_in_threads

_SETTING = "report-retention-days"
_MAX_RUNS = 200
"""Limit on the runs whose reports one check deletes, so that a backlog does not delay its result."""


@short_time_limits()
def prune_reports(kube: Kube) -> list[tuple[str, Finding]]:
    """Delete the expired reports. Return a finding if the setting is invalid or cannot be applied."""
    if not os.environ.get("S3_BUCKET"):
        return []
    try:
        settings = config_map_data(kube.find("configmaps", CONFIG_MAP), [_SETTING])
        days = settings.get(_SETTING, "").strip() or "0"
        if not re.fullmatch("[0-9]{1,5}", days):
            action = f"set {_SETTING} in the ConfigMap {CONFIG_MAP} to a number of days, or to 0 to keep all reports"
            return _warning(f"{_SETTING} is {days!r:.60}, which is not a number of days", action)
        if int(days):
            with closing(Bucket.from_environment()) as bucket:
                _prune(kube, bucket.own, timedelta(days=int(days)))
    except StepError as error:
        return _warning(f"{_SETTING} could not be applied: {error}", "remove the cause; the next check tries again")
    return []


def _warning(seen: str, action: str) -> list[tuple[str, Finding]]:
    return [(CONFIG_MAP, Finding("report-retention", WARNING, seen, "old reports stay in the bucket", action))]


def _prune(kube: Kube, bucket: Bucket, retention: timedelta) -> None:
    # With the whole ID, the markers of 0.10.0 and of a recreated namespace would be lost, and their reports would stay.
    markers = f"history/.reports/{kube.namespace}/{ca_part(configured_id()) or 'unknown'}/"
    marked_at = {each.key.removeprefix(markers): each.modified for each in list_objects(bucket, markers)}
    existing = {f"{name_of(run)}/{run['metadata']['uid']}" for run in kube.all("workflows") if template_of(run)}
    cutoff = server_time(bucket) - retention
    # A run that still exists can be retried, and then reads its artifacts.
    expired = [run for run, time in marked_at.items() if time < cutoff and run not in existing][:_MAX_RUNS]
    for run in expired:
        delete_objects(bucket, bucket.keys(f"runs/{run}/"))
        bucket.delete(markers + run)
    log("reports-pruned", runs=len(expired))
    map_in_threads(lambda run: bucket.put(markers + run, b""), existing - marked_at.keys(), CONCURRENCY)
