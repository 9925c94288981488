"""Tests of the exclusion dates that Argo Events ignores or fails on, and of their corrections."""

import pytest

from eventsources import calendar
from steps.orchestration.schedules.exclusion_dates import unusable_exclusions

RIGHT = "EXDATE:20270106T000000Z"


def problems(entries):
    source = calendar.build()
    source["metadata"]["namespace"] = "orders"
    source["spec"]["calendar"][calendar.WEEKLY_GAME_DAY]["exclusionDates"] = entries
    return list(unusable_exclusions(source))


@pytest.mark.parametrize("entries", [None, [RIGHT], [f"{RIGHT},20270113T235959Z"], ["EXDATE:20270106T000000.000Z"]])
def test_valid_entries_are_not_reported(entries):
    assert problems(entries) == []


@pytest.mark.parametrize(
    ("entry", "verb", "correction"),
    [
        ("2027-01-06", "ignores", RIGHT),
        ("2027-01-06T10:00:00+01:00", "ignores", RIGHT),
        (f" {RIGHT}", "ignores", RIGHT),
        ("exdate;VALUE=DATE:20270106", "ignores", RIGHT),
        ("EXDATE:20270106", "cannot read", RIGHT),
        (f"{RIGHT}, 20270113T000000Z", "cannot read", f"{RIGHT},20270113T000000Z"),
        (20270106, "cannot read", RIGHT),
        ("01/06/2027", "ignores", ""),
        ("2027-01-06 - 2027-01-13", "ignores", ""),
        ("EXDATE:20270230T000000Z", "cannot read", ""),
        ("EXDATE:", "cannot read", ""),
    ],
)
def test_entry_is_corrected_only_if_its_date_is_clear(entry, verb, correction):
    (problem,) = problems([RIGHT, entry])
    assert f"{verb} {entry!r}" in problem.seen
    assert (f'"value":"{correction}"' if correction else "kubectl edit eventsource calendar") in problem.command


def test_single_value_instead_of_a_list_is_reported():
    (problem,) = problems(RIGHT)
    assert "not a list" in problem.seen
