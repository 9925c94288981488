"""Fills a row with what the last health check saw in the bucket, for a user who may not open the bucket."""

from datetime import UTC, datetime

from steps.backups.catalog.verifications import FAIL, PASS
from steps.clients.kube.api import Object
from tiphys.fleet.row import Result, Row
from tiphys.fleet.runs import last_metrics
from tiphys.runs.backups import age


def add_last_check(row: Row, resource: Object, now: datetime) -> None:
    """Set the backup, the verification and `as_of`. The row stays unchanged if no check has recorded metrics."""
    if not (check := last_metrics(resource, row.runs)):
        return
    row.as_of, metrics = check
    backups = _results(metrics, {"backup-timestamp": ""})
    verifications = _results(metrics, {"verification-failed": FAIL, "verified": PASS})
    for field, results in (("backup", backups), ("verification", verifications)):
        if results is None:
            row.unknown.add(field)
        else:
            setattr(row, field, max(results, key=lambda result: result.at or now, default=None))
    source = "backups were not read by" if backups is None else "backups are as of"
    row.mark_unknown(f"{source} the check {age(row.as_of, now)} ago; you may not read the bucket", "recoverable")


def _results(metrics: Object, outcomes: dict[str, str]) -> list[Result] | None:
    """Return a result for each key of `outcomes` that has a time, or None if one is unknown.

    A check records 0 for "never" and -1 for "not read". Checks of earlier releases lack some keys.
    """
    try:
        times = {outcome: int(metrics[key]) for key, outcome in outcomes.items()}
    except KeyError, ValueError:
        return None
    if min(times.values()) < 0:
        return None
    return [Result(outcome, datetime.fromtimestamp(time, UTC)) for outcome, time in times.items() if time]
