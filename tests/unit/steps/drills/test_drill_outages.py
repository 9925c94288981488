"""Tests of calculating downtime from write acknowledgements."""

import pytest

from steps.drills.workload.downtime import OUTAGE_SECONDS, baseline_interval, downtime


def ticks(start: float, end: float, step: float = 0.01) -> list[float]:
    return [round(start + n * step, 6) for n in range(int(round((end - start) / step)) + 1)]


def test_downtime_is_the_longest_gap_minus_the_baseline_interval() -> None:
    found = downtime([*ticks(0, 5), *ticks(8, 10)], 0.0, 5.0, 10.0)
    assert found.baseline_interval == pytest.approx(0.01)
    assert found.longest == pytest.approx(3.0 - 0.01)
    assert found.worst is not None and (found.worst.start, found.worst.end) == (5.0, 8.0)
    assert [outage.open for outage in found.outages] == [False]
    assert found.total == pytest.approx(found.longest)


def test_gap_spanning_the_fault_counts_from_the_last_acknowledgement() -> None:
    found = downtime([*ticks(0, 4.8), *ticks(6, 10)], 0.0, 5.0, 10.0)
    assert found.longest == pytest.approx(1.2 - 0.01)


def test_gap_before_the_fault_is_ignored() -> None:
    found = downtime([*ticks(0, 1), *ticks(3, 10)], 0.0, 5.0, 10.0)
    assert found.longest == pytest.approx(0.0, abs=1e-6)
    assert found.outages == ()


def test_open_outage_counts_until_the_end() -> None:
    found = downtime(ticks(0, 5), 0.0, 4.0, 12.0)
    assert found.longest == pytest.approx(7.0 - 0.01)
    assert found.open and found.outages[-1].end == 12.0


def test_whole_measurement_is_an_outage_without_acknowledgements() -> None:
    found = downtime([], 1.0, 4.0, 12.0)
    assert found.longest == 11.0 and found.open and found.baseline_interval == 0.0


def test_total_excludes_short_gaps() -> None:
    short = OUTAGE_SECONDS / 2
    times = [*ticks(0, 5), *ticks(6, 7), *ticks(7 + short, 8), *ticks(10, 12)]
    found = downtime(times, 0.0, 5.0, 12.0)
    assert len(found.outages) == 2
    assert found.total == pytest.approx(1.0 + 2.0 - 0.02, abs=1e-6)
    assert found.longest == pytest.approx(2.0 - 0.01)


def test_order_and_acknowledgements_after_the_end_are_ignored() -> None:
    times = [*ticks(0, 5), *ticks(8, 10)]
    assert downtime(reversed(times), 0.0, 5.0, 10.0) == downtime(times, 0.0, 5.0, 10.0)
    assert downtime([*ticks(0, 5), 11.0], 0.0, 5.0, 10.0).open


def test_baseline_interval_is_the_median_before_the_fault() -> None:
    assert baseline_interval([0.0, 0.01, 0.02, 0.03, 1.0, 9.0], 1.0) == pytest.approx(0.01)
    assert baseline_interval([0.5], 1.0) == 0.0


def test_downtime_of_a_part_never_exceeds_that_of_the_whole() -> None:
    times = [*ticks(0, 5, 0.1), *ticks(5, 8), *ticks(9, 12)]
    whole, part = downtime(times, 0.0, 5.0, 12.0), downtime(times, 0.0, 7.0, 12.0, baseline_end=5.0)
    assert part == whole
    assert downtime(times, 0.0, 7.0, 12.0).longest > whole.longest, (
        "a baseline taken during the run gives a different result"
    )
