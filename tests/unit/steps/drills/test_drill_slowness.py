"""Tests of detecting and reporting periods with slow writes."""

import json
import re
from pathlib import Path

import pytest

from steps.drills.measurement import Measurement
from steps.drills.report.page import render
from steps.drills.report.result import evaluate
from steps.drills.report.slowness import DegradedPeriod, degraded_periods, sentence
from steps.drills.report.step import write
from steps.drills.report.timeline import Band
from steps.drills.workload.attempts import Attempt, Outcome
from tests.help.drills import story
from tests.help.drills.story import measurement, verified

FAULT, END = 10.0, 40.0


def client(*pieces: tuple[float, float, float], outcome: Outcome = Outcome.ACKNOWLEDGED) -> list[Attempt]:
    """Return a client's consecutive attempts. Each argument describes a period as (start, end, latency), in seconds."""
    attempts: list[Attempt] = []
    for start, end, latency in pieces:
        at = start
        while at + latency <= end + 1e-9:
            attempts.append(Attempt(len(attempts), at, at + latency, outcome))
            at += max(latency, 0.02)
    return attempts


def found(*pieces: tuple[float, float, float], until: float = END) -> tuple[DegradedPeriod, ...]:
    return degraded_periods([client((0.0, FAULT, 0.005), *pieces)], FAULT, until, {}, {})


def test_slow_commits_form_one_period_with_its_median() -> None:
    (slow,) = found((10.0, 20.0, 0.005), (20.0, 30.0, 0.2), (30.0, END, 0.005))
    assert slow.start == pytest.approx(20.0, abs=0.25) and slow.end == pytest.approx(30.0, abs=0.25)
    assert slow.median == pytest.approx(0.2) and slow.normal == pytest.approx(0.005) and not slow.open


def test_short_or_mild_slowness_is_ignored() -> None:
    assert found((10.0, END, 0.005)) == ()
    assert found((10.0, 20.0, 0.005), (20.0, 20.8, 0.2), (20.8, END, 0.005)) == (), "not longer than a second"
    assert found((10.0, END, 0.04)) == (), "eight times the baseline, but below the absolute threshold"
    usual = client((0.0, FAULT, 0.03), (10.0, END, 0.12))
    assert degraded_periods([usual], FAULT, END, {}, {}) == (), "only four times the baseline"


def test_period_spans_a_short_recovery_but_not_an_outage() -> None:
    assert len(found((10.0, 15.0, 0.2), (15.0, 15.5, 0.005), (15.5, 20.0, 0.2), (20.0, END, 0.005))) == 1
    apart = found((10.0, 15.0, 0.2), (25.0, 30.0, 0.2), (30.0, END, 0.005))
    assert [round(slow.end) for slow in apart] == [15, 30]
    assert len(found((10.0, 15.0, 0.2), (15.0, 20.0, 0.005), (20.0, 25.0, 0.2), (25.0, END, 0.005))) == 2


def test_period_can_be_open_and_refused_writes_are_ignored() -> None:
    assert found((10.0, 30.0, 0.005), (30.0, END, 0.2))[0].open
    quick = client((0.0, FAULT, 0.005), (10.0, END, 0.005))
    refused = client((10.0, END, 0.3), outcome=Outcome.REFUSED)
    assert degraded_periods([quick, refused], FAULT, END, {}, {}) == ()
    assert degraded_periods([client((11.0, END, 0.3))], FAULT, END, {}, {}) == (), "there is no baseline"


def test_sentence_gives_time_latency_and_member_states() -> None:
    bands = {
        "a": [Band("PRIMARY", 0.0, 10.0), Band("ABSENT", 10.0, 25.0), Band("RECOVERING", 25.0, 31.0)],
        "b": [Band("SECONDARY", 0.0, 10.0), Band("PRIMARY", 10.0, END)],
    }
    attempts = [client((0.0, FAULT, 0.005), (10.0, 20.0, 0.005), (20.0, 30.0, 0.204), (30.0, END, 0.005))]
    (slow,) = degraded_periods(attempts, FAULT, END, bands, {"a": "demo-2", "b": "demo-1"})
    reported = sentence(slow, FAULT)
    assert re.fullmatch(
        r"Writes were slow from 10\.0 s to 20\.0 s after the fault: 204 ms \(median\) instead of 5\.0 ms, "
        r"while demo-2 was out of the group and was rejoining\.",
        reported,
    ), reported
    assert sentence(DegradedPeriod(1.0, 3.0, 0.1, 0.01, True), 0.0).endswith(
        "10 ms; they were still slow when the measurement ended."
    )


def slowed() -> Measurement:
    """Return a synthetic failover measurement in which writes take 200 ms while the failed member rejoins."""
    m = measurement()
    for item in m.clients:
        if item.kind == "write":
            item.attempts = [
                a._replace(end=a.start + 0.2)
                if a.outcome is Outcome.ACKNOWLEDGED and story.JOINING_AT <= a.start < story.WHOLE_AT
                else a
                for a in item.attempts
            ]
    return m


def test_slow_period_appears_in_verdict_plot_and_json(tmp_path: Path) -> None:
    m = slowed()
    result = evaluate(m, verified(m))
    assert result.verdict.outcome == "PASS", "slow writes do not affect the verdict"
    reported = [reason for reason in result.verdict.reasons if "Writes were slow" in reason]
    assert len(reported) == 1 and "while demo-0 was rejoining" in reported[0]
    page = render(result)
    assert reported[0] in page and page.count('class="slow"') == 2 and ">slow: 200 ms</text>" in page
    machine = json.loads(write(result, tmp_path).json.read_text())
    (slow,) = machine["slow_writes"]
    assert slow["median_ms"] == pytest.approx(200, abs=1) and slow["normal_ms"] == pytest.approx(5, abs=0.1)
    assert slow["start"] == pytest.approx(story.JOINING_AT - story.FAULT_AT, abs=0.5)
    assert machine["numbers"]["slow_write_seconds"] == pytest.approx(story.WHOLE_AT - story.JOINING_AT, abs=0.7)


def test_report_omits_slowness_if_there_was_none() -> None:
    m = measurement()
    result = evaluate(m, verified(m))
    assert result.slow_writes == () and "Writes were slow" not in render(result)
    assert 'class="slow"' not in render(result) and "</i>slow</span>" not in render(result)
