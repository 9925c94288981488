"""The drill history, stored in the bucket as one small immutable object per drill.

Keys have the form ``history/NAMESPACE/CLUSTER/FAULT/TIME-RUN.json``, so listing a fault's prefix returns its records in
chronological order.
"""

import json
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.clients.s3.retry import ObjectNotFound
from steps.core.log import log
from steps.runbooks.game_day.plan import are_comparable

SCHEMA = 1
PREFIX = "history/"
MAX_AGE_DAYS = 730
"""Maximum age of the history records to read. Older records are ignored but not deleted."""
MAX_RECORDS = 40
"""Maximum number of recent runs to read from the history for each fault."""
BASELINE_RUNS = 5
"""Number of earlier runs that a new run is compared with."""
MIN_RUNS = 3
"""Minimum number of earlier runs for a comparison, because a single run may be an outlier."""
COMPARABLE_VERDICTS = ("PASS", "FAIL")
"""Verdicts of runs whose write downtime is reliable. Runs with other verdicts are inconclusive."""


@dataclass(frozen=True)
class Record:
    """A drill history record, which summarizes one drill.

    Attributes:
        at: Start time in ISO 8601 format.
        like: Parameter values that must match for two runs to be comparable.
        numbers: Durations in seconds and counts from the drill's report. None for values that were not measured.
        report: Bucket key of the drill's report.json.
        versions: Versions of MySQL, the Router and Tiphys.
        cluster_uid: Distinguishes clusters with the same name. Empty in older records.
    """

    run: str
    game_day: str
    namespace: str
    cluster: str
    fault: str
    at: str
    verdict: str
    like: Mapping[str, str]
    numbers: Mapping[str, float | None]
    report: str = ""
    versions: Mapping[str, str] = field(default_factory=dict)
    cluster_uid: str = ""

    @property
    def downtime(self) -> float | None:
        """Write downtime in seconds, or None if it was not measured."""
        return self.numbers.get("write_downtime_seconds")

    def same_cluster(self, uid: str) -> bool:
        """Return whether this record belongs to the cluster with this UID. If either UID is unknown, return True."""
        return not uid or self.cluster_uid in ("", uid)

    @property
    def counts(self) -> bool:
        """Whether the drill ended in PASS or FAIL and its write downtime was measured."""
        return self.verdict in COMPARABLE_VERDICTS and self.downtime is not None


NUMBERS = (
    "write_downtime_seconds",
    "total_write_downtime_seconds",
    "read_downtime_seconds",
    "full_redundancy_seconds",
    "worst_client_seconds",
    "acknowledged_writes",
    "in_doubt_writes",
    "lost_writes",
)
"""The keys of a report's `numbers` that are copied into its history record."""


def record_of(
    report: Mapping[str, Any], game_day: str, like: Mapping[str, str], key: str, cluster_uid: str = ""
) -> Record:
    """Build a drill history record from a drill's report.json."""
    numbers = report.get("numbers") or {}
    return Record(
        run=str(report["run"]),
        game_day=game_day,
        namespace=str(report["namespace"]),
        cluster=str(report["cluster"]),
        fault=str(report["fault"]),
        at=str(report["started_at"]),
        verdict=str(report["verdict"]),
        like=dict(like),
        numbers={name: numbers.get(name) for name in NUMBERS},
        report=key,
        versions=report.get("versions") or {},
        cluster_uid=cluster_uid,
    )


def folder(namespace: str, cluster: str, fault: str) -> str:
    """Return the bucket key prefix of a fault's records in the drill history."""
    return f"{PREFIX}{namespace}/{cluster}/{fault}/"


def sortable_time(at: str) -> str:
    """Convert an ISO 8601 time to compact UTC form, so that keys sort chronologically."""
    return f"{datetime.fromisoformat(at).astimezone(UTC):%Y%m%dT%H%M%SZ}"


def key_of(record: Record) -> str:
    return f"{folder(record.namespace, record.cluster, record.fault)}{sortable_time(record.at)}-{record.run}.json"


def write(bucket: Bucket, record: Record) -> None:
    """Store a record in the drill history, unless it already exists."""
    content = (json.dumps({"schema": SCHEMA, **asdict(record)}, indent=1, sort_keys=True) + "\n").encode()
    try:
        bucket.put_new(key_of(record), content)
    except ObjectExists:
        log("history-entry-exists", key=key_of(record), why="the record already exists")


def read(bucket: Bucket, namespace: str, cluster: str, fault: str, now: datetime) -> list[Record]:
    """Return a fault's most recent records, oldest first, skipping unreadable ones. `now` must be timezone-aware."""
    prefix = folder(namespace, cluster, fault)
    since = f"{prefix}{now.astimezone(UTC) - timedelta(days=MAX_AGE_DAYS):%Y%m%d}"
    keys = sorted(key for key in bucket.keys(prefix, after=since) if key.endswith(".json"))[-MAX_RECORDS:]
    records = [record for key in keys if (record := _read(bucket, key)) is not None]
    return sorted(records, key=lambda record: sortable_time(record.at))


def _read(bucket: Bucket, key: str) -> Record | None:
    try:
        values = json.loads(bucket.get(key))
        fields = {name: values[name] for name in Record.__dataclass_fields__ if name in values}
        record = Record(**fields)
        sortable_time(record.at)
        return record
    except ObjectNotFound:
        return None  # The record was deleted after the bucket was listed.
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        log("history-entry-unreadable", key=key, why=f"{type(error).__name__}: {error}")
        return None


def comparable(
    records: Sequence[Record], fault: str, like: Mapping[str, str], *, before: str, without: str, cluster_uid: str = ""
) -> list[Record]:
    """Return the earlier runs that a drill can be compared with, oldest first.

    Args:
        records: Records of the same cluster and fault.
        like: Parameter values that must match.
        before: Start time of the drill, in ISO 8601 format.
        without: Name of the drill's own game day, whose records are excluded.
    """
    return [
        record
        for record in records
        if record.counts
        and record.game_day != without
        and record.same_cluster(cluster_uid)
        and are_comparable(fault, record.like, like)
        and sortable_time(record.at) < sortable_time(before)
    ]


@dataclass(frozen=True)
class Comparison:
    """The result of comparing a run's write downtime with earlier runs. Durations are in seconds.

    Attributes:
        earlier: Downtimes of the baseline runs, oldest first.
        median: Median of `earlier`. None if there are too few runs.
        worst: Maximum of `earlier`, excluding the regressions that immediately precede this run.
        limit: Downtime above which the run is a regression. None if there are too few runs.
        regressed: Whether the run is a regression.
        lasting: Number of consecutive regressions immediately before this run.
    """

    earlier: tuple[float, ...]
    median: float | None = None
    worst: float | None = None
    limit: float | None = None
    regressed: bool = False
    lasting: int = 0


def compare(downtime: float | None, before: Sequence[Record], percent: float, floor: float) -> Comparison:
    """Compare a run's write downtime with the most recent earlier runs.

    The run is a regression if its downtime exceeds their median both by `percent` percent and by `floor` seconds. The
    downtime must also exceed that of the worst earlier run, because an occasional slow run is normal.

    If the runs just before this one were regressions too, they are ignored when choosing the worst run. A lasting
    slowdown is therefore reported on every run until it has raised the median.

    Args:
        downtime: Write downtime in seconds, or None if it was not measured.
        before: Comparable runs, oldest first.
    """
    regressions_in_a_row, downtimes = 0, list[float]()
    for value in [float(record.downtime) for record in before if record.downtime is not None]:
        regressions_in_a_row = (
            regressions_in_a_row + 1
            if _compare_with_baseline(value, downtimes, regressions_in_a_row, percent, floor).regressed
            else 0
        )
        downtimes.append(value)
    return _compare_with_baseline(downtime, downtimes, regressions_in_a_row, percent, floor)


def _compare_with_baseline(
    downtime: float | None, downtimes: Sequence[float], regressions_in_a_row: int, percent: float, floor: float
) -> Comparison:
    earlier = tuple(downtimes)[-BASELINE_RUNS:]
    if len(earlier) < MIN_RUNS:
        return Comparison(earlier)
    median = statistics.median(earlier)
    worst = max(earlier[: max(0, len(earlier) - regressions_in_a_row)], default=median)
    limit = max(median * (1 + percent / 100), median + floor, worst)
    return Comparison(earlier, median, worst, limit, downtime is not None and downtime > limit, regressions_in_a_row)
