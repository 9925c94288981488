"""Computes the application's downtime, failure counts and latency from the recorded HTTP requests.

Downtime is defined as in :mod:`steps.drills.workload.downtime`, with successful responses in place of acknowledgements.
An outage that is still in progress counts up to the end of the measurement.
"""

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

from steps.core.report.verdict import seconds
from steps.core.text import counted_or_no
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.downtime import Downtime, downtime
from steps.drills.workload.http_clients import Request


@dataclass(frozen=True)
class Span:
    """Request statistics for one period of a drill.

    Attributes:
        failed: Number of failed requests, not counting pending ones.
        p50: Median latency of successful requests in seconds, or None if none succeeded.
        p95: 95th percentile of the same latencies.
        p99: 99th percentile of the same latencies.
    """

    requests: int
    failed: int
    p50: float | None
    p95: float | None
    p99: float | None


@dataclass(frozen=True)
class HttpAvailability:
    """The application's availability during a drill.

    Attributes:
        requests: Number of requests that ended after the fault or were still pending.
        failed: Number of those requests that failed.
        unanswered: Number of those requests that were still pending when the measurement ended.
        kinds: Number of unsuccessful requests by kind of error.
        first_error: The first unsuccessful request, if any.
        slowest: Longest duration of a request after the fault, in seconds, including pending requests.
        spans: Statistics for the periods `before`, `during` and `after` the fault. The `during` period ends with the
            last timeline event or the last outage, whichever is later.
        is_down: Whether the application was still unavailable at the end. One slow response does not count as that.
        resolution: Longest time between the starts of two requests, in seconds.
    """

    url: str
    downtime: Downtime
    requests: int
    failed: int
    unanswered: int
    kinds: dict[str, int]
    first_error: Request | None
    slowest: float
    spans: dict[str, Span]
    is_down: bool
    resolution: float

    def sentence(self) -> str:
        """Summarize the application's availability in one sentence."""
        open_note = " and was still unavailable when the measurement ended" if self.downtime.open else ""
        kinds = "; ".join(f"{kind}: {number}" for kind, number in self.kinds.items())
        kinds_text = f" ({kinds})" if kinds else ""
        return (
            f"The application was unavailable for {seconds(self.downtime.longest)}{open_note}; "
            f"{counted_or_no(self.failed, 'request')} of {self.requests} failed{kinds_text}."
        )


def summarize(
    url: str, requests: Sequence[Request], fault_at: float, recovered_at: float, until: float
) -> HttpAvailability:
    """Compute the application's availability from all requests of a measurement.

    Args:
        recovered_at: Time of the last event in the drill's timeline.
        until: End of the measurement.
    """
    good = [request.end for request in requests if request.good and request.end is not None]
    outage_times = downtime(good, 0.0, fault_at, until)
    # Requests that were pending when the fault was injected count as requests after the fault.
    after_fault = [request for request in requests if request.end is None or request.end > fault_at]
    failures = [request for request in after_fault if not request.good]
    recovered_by = max([recovered_at, *(outage.end for outage in outage_times.outages)])
    kinds = Counter(request.kind for request in failures)
    before = [request for request in requests if request.end is not None and request.end <= fault_at]
    last_good = max(good, default=0.0)
    has_failed_since = any(request.end is not None and request.end > last_good for request in failures)
    starts = sorted(request.start for request in requests)
    return HttpAvailability(
        is_down=outage_times.open and has_failed_since,
        resolution=max((later - earlier for earlier, later in pairwise(starts)), default=0.0),
        url=url,
        downtime=outage_times,
        requests=len(after_fault),
        failed=sum(request.end is not None for request in failures),
        unanswered=sum(request.end is None for request in failures),
        kinds=dict(kinds.most_common()),
        first_error=min(failures, default=None, key=lambda request: until if request.end is None else request.end),
        slowest=max(
            ((request.end if request.end is not None else until) - request.start for request in after_fault),
            default=0.0,
        ),
        spans={
            "before": _span(before),
            "during": _span([request for request in after_fault if request.start < recovered_by]),
            "after": _span([request for request in after_fault if request.start >= recovered_by]),
        },
    )


def as_attempts(requests: Sequence[Request]) -> list[Attempt]:
    """Convert HTTP requests to attempts, so that the charts and the steady-state check handle them like SQL queries."""
    return [
        Attempt(number, request.start, request.end, _outcome(request), request.status)
        for number, request in enumerate(requests)
    ]


def to_json(availability: HttpAvailability, fault_at: float) -> dict[str, Any]:
    """Return the `application` section of report.json. Times are seconds after the fault."""
    first_error = availability.first_error
    return {
        "url": availability.url,
        "downtime_seconds": round(availability.downtime.longest, 3),
        "total_downtime_seconds": round(availability.downtime.total, 3),
        "outages": [
            {"start": round(outage.start - fault_at, 3), "end": round(outage.end - fault_at, 3), "open": outage.open}
            for outage in availability.downtime.outages
        ],
        "requests": availability.requests,
        "failed": availability.failed,
        "unanswered": availability.unanswered,
        "kinds": availability.kinds,
        "first_error": {"seconds": round(first_error.start - fault_at, 3), "kind": first_error.kind}
        if first_error
        else None,
        "slowest_seconds": round(availability.slowest, 3),
        "resolution_seconds": round(availability.resolution, 3),
        "spans": {
            name: {key: round(value, 4) if isinstance(value, float) else value for key, value in vars(span).items()}
            for name, span in availability.spans.items()
        },
    }


def _outcome(request: Request) -> Outcome:
    if request.end is None:
        return Outcome.IN_DOUBT
    return Outcome.ACKNOWLEDGED if request.good else Outcome.REFUSED


def _span(requests: Sequence[Request]) -> Span:
    durations = sorted(request.end - request.start for request in requests if request.good and request.end is not None)
    failed = sum(request.end is not None and not request.good for request in requests)
    return Span(len(requests), failed, *(_quantile(durations, share) for share in (0.5, 0.95, 0.99)))


def _quantile(values: Sequence[float], share: float) -> float | None:
    """Return the nearest-rank quantile of sorted values, or None if there are no values."""
    return values[math.ceil(share * len(values)) - 1] if values else None
