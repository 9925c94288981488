"""Tests of how application availability is calculated and reported."""

import json
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from steps.drills.measurement import Measurement, load, save
from steps.drills.report.page import render
from steps.drills.report.result import evaluate
from steps.drills.report.result import to_json as report_of
from steps.drills.report.step import write
from steps.drills.workload.http_clients import Request
from steps.drills.workload.http_summary import HttpAvailability, summarize, to_json
from tests.help.drills.story import FAULT_AT, WHOLE_AT, measurement, verified

URL = "http://shop/"


def make_requests(
    until: float, outage: tuple[float, float], *, every: float = 0.1, took: float = 0.02
) -> list[Request]:
    """Return one request per 100 ms. Requests that would end during the outage fail immediately."""
    result = []
    for number in range(int(until / every)):
        start = number * every
        down = outage[0] <= start + took < outage[1]
        result.append(Request(start, start + 0.001, 503) if down else Request(start, start + took, 200))
    return result


def availability(requests: list[Request], until: float = 20.0) -> HttpAvailability:
    return summarize(URL, requests, 5.0, 8.0, until)


def test_downtime_is_the_longest_gap_between_successful_responses() -> None:
    summary = availability(make_requests(20.0, (6.0, 9.0)))
    assert summary.downtime.longest == pytest.approx(3.0, abs=0.11)
    assert summary.failed == summary.kinds["HTTP 503"] == 30 and summary.unanswered == 0
    assert summary.first_error is not None and summary.first_error.start == pytest.approx(6.0, abs=0.1)
    assert not summary.downtime.open and "30 requests of" in summary.sentence()
    assert summary.spans["before"].failed == summary.spans["after"].failed == 0
    assert summary.spans["during"].failed == 30, (
        "the span lasts until the outage ends, even after the group has recovered"
    )


def test_open_outage_and_pending_requests_count_until_the_end() -> None:
    good = [each for each in make_requests(20.0, (99, 99)) if each.start < 6.0]
    waiting = [Request(6.0 + number * 0.1, None) for number in range(140)]
    summary = availability(good + waiting)
    assert summary.downtime.open and summary.downtime.longest == pytest.approx(14.0, abs=0.2)
    assert summary.unanswered == 140 and summary.failed == 0 and summary.slowest == pytest.approx(14.0)
    assert (
        summary.kinds == {"not answered yet": 140}
        and "was still unavailable when the measurement ended" in summary.sentence()
    )
    assert summary.spans["during"].p50 == pytest.approx(0.02)


def test_failures_between_successes_are_counted_but_are_not_downtime() -> None:
    requests = [each._replace(status=500) if n % 2 else each for n, each in enumerate(make_requests(20.0, (99, 99)))]
    summary = availability(requests)
    assert summary.downtime.longest < 0.3 and not summary.downtime.outages
    assert summary.failed == pytest.approx(summary.requests / 2, abs=1)


def test_percentiles_cover_only_successful_responses() -> None:
    took = [Request(1.0, 1.0 + number / 100, 200) for number in range(1, 101)]
    span = summarize(URL, took, 3.0, 3.0, 4.0).spans["before"]
    assert [span.p50, span.p95, span.p99] == pytest.approx([0.5, 0.95, 0.99])
    nothing = summarize(URL, [], 3.0, 3.0, 4.0)
    assert nothing.spans["after"].p99 is None and nothing.downtime.open and nothing.requests == 0


def test_request_in_flight_at_the_fault_counts_as_during_it() -> None:
    summary = availability([Request(4.0, 4.1, 200), Request(4.9, 6.0, 500)])
    assert summary.failed == 1 and summary.spans["before"].requests == 1


def with_application(**changes: Any) -> Measurement:
    parameters = {**measurement().parameters, "app_url": URL}
    result = measurement(parameters=parameters, **changes)
    result.requests = make_requests(result.ended_at, (FAULT_AT + 0.5, WHOLE_AT + 1))
    return result


def test_application_appears_in_every_report(tmp_path: Path) -> None:
    m = with_application()
    save(m, tmp_path / "m.gz")
    again = load(tmp_path / "m.gz").requests
    assert [r.kind for r in again] == [r.kind for r in m.requests]
    assert [r.start for r in again] == pytest.approx([r.start for r in m.requests], abs=1e-5)
    found = evaluate(load(tmp_path / "m.gz"), verified(m))
    assert found.app is not None and found.verdict.outcome == "PASS"
    machine = report_of(found)
    assert machine["numbers"]["app_downtime_seconds"] == machine["application"]["downtime_seconds"] > 20
    assert json.dumps(to_json(found.app, FAULT_AT)) == json.dumps(machine["application"])
    assert any("application was unavailable for" in reason for reason in found.verdict.reasons)
    result = write(found, tmp_path)
    assert result.app_downtime_seconds == machine["numbers"]["app_downtime_seconds"]
    page = (tmp_path / "report.html").read_text()
    assert "Application: latency" in page and "no successful response for" in page and "after recovery" in page
    assert "Application downtime" in page
    ElementTree.fromstring(page[page.index("<svg") : page.index("</svg>") + 6])


def test_reports_omit_the_application_if_there_is_none(tmp_path: Path) -> None:
    found = evaluate(measurement(), verified(measurement()))
    assert found.app is None and report_of(found)["application"] is None
    assert write(found, tmp_path).app_downtime_seconds is None
    assert "Application impact" not in render(found) and "Application downtime" not in render(found)


def test_older_measurement_without_requests_loads(tmp_path: Path) -> None:
    from steps.drills.measurement import from_json
    from steps.drills.measurement import to_json as plain

    values = plain(measurement())
    values.pop("requests")
    assert from_json(values).requests == []
