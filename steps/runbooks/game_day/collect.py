"""Reads the JSON and HTML reports of a game day's drills from the bucket."""

from __future__ import annotations

import json
from typing import Any

from steps.clients.s3.bucket import Bucket, ObjectNotFound
from steps.core.log import log
from steps.runbooks.game_day.state import DrillRun


def report_of(bucket: Bucket, child: DrillRun) -> dict[str, Any] | None:
    """Return a drill's report.json, or None if it is missing or unreadable."""
    if not child.report:
        return None
    try:
        report: Any = json.loads(bucket.get(child.report))
    except ObjectNotFound:
        log("report-missing", run=child.run, key=child.report)
        return None
    except ValueError as error:
        log("report-unreadable", run=child.run, key=child.report, why=str(error))
        return None
    return report if isinstance(report, dict) else None


def copy_page(bucket: Bucket, child: DrillRun, target: str) -> bool:
    """Copy a drill's HTML report to the key `target`, and return whether the report existed."""
    if not child.page:
        return False
    try:
        bucket.put(target, bucket.get(child.page))
    except ObjectNotFound:
        return False
    return True
