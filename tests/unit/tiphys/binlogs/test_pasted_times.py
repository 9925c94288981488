"""Tests that `until` and the `tiphys binlogs` options accept timestamps in the formats of other tools."""

from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.values import parse_moment
from steps.backups.recovery.target import MOMENT
from steps.core.errors import BadParameters
from tiphys.binlogs.window import parse_window

INSTANT = datetime(2026, 12, 18, 10, tzinfo=UTC)
FORMATS = [
    "2026-12-18T10:00:00Z",
    "20261218T190000+0900",
    "2026-12-18t10:00z",
    "2026-12-18T10:00:00.000000Z",
    "2026-12-18T15:30:00.000000+05:30",
    "2026-12-18 10:00:00 +0000 UTC",
    "2026-12-18 04:00:00.000000001 -0600 CST m=+683.567066901",
    "2026-12-18 07:00:00 -0300 -03",
    "2026-12-18 10:00:00 GMT",
    "2026/12/18 10:00:00Z",
    "2026-12-18 19:00 UTC+9",
    "2026-12-18T19:00:00 Asia/Seoul",
    "2026-12-18 05:00 america/new_york",
    "2026-12-18 19:00 +09:00 Asia/Seoul",
    "Fri 2026-12-18 11:00:00 CET",
    "Fri Dec 18 10:00:00 UTC 2026",
    "Fri Dec 18 07:00:00 PM KST 2026",
    "Fri Dec 18 12:00:00 PM EET 2026",
    "Fri Dec 18 12:00:00 AM -10 2026",
    "Fri 18 Dec 10:00:00 GMT 2026",
    "Fri 18 Dec 2026 10:00:00 AM UTC",
    "Fri Dec 18 19:00:00 2026 +0900",
    "Fri, 18 Dec 2026 02:00:00 -0800",
    "Friday, December 18, 2026 at 7:00 PM GMT+9",
    "Fri Dec 18 2026 11:00:00 GMT+0100 (Central European Standard Time)",
    "18/Dec/2026:10:00:00 +0000",
    "1797588000",
    "@1797588000",
    "1797588000000",
    "1797588000000000",
]


@pytest.mark.parametrize("text", FORMATS)
def test_unambiguous_format_is_parsed(text):
    assert parse_moment("until", text) == INSTANT


@pytest.mark.parametrize("text", FORMATS)
def test_until_pattern_accepts_every_parsed_format(text):
    assert MOMENT.problem(text) == ""


def test_space_padded_day_is_parsed():
    assert parse_moment("until", "Fri Dec  4 10:00:00 UTC 2026") == INSTANT.replace(day=4)


@pytest.mark.parametrize("text", ["2026-12-18 10:00:00.1234569 +0000 UTC", "1797588000.123456", "1797588000123456999"])
def test_fraction_is_truncated_to_microseconds(text):
    assert parse_moment("until", text) == INSTANT.replace(microsecond=123456)


@pytest.mark.parametrize(("zone", "utc_hour"), [("CEST", 0), ("CET", 1), ("+01:00 Europe/Berlin", 1)])
def test_abbreviation_or_offset_resolves_a_repeated_hour(zone, utc_hour):
    assert parse_moment("until", f"2026-10-25 02:30 {zone}") == datetime(2026, 10, 25, utc_hour, 30, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("2026-12-18 10:00:00", "has no time zone. Use 2026-12-18T10:00:00Z for UTC"),
        ("Fri Dec 18 10:00:00 2026", "has no time zone"),
        ("2026-12-18", "has no time zone"),
        ("0001-01-01 00:00", "has no time zone"),
        *((f"Fri Dec 18 10:00:00 {zone} 2026", f"unknown time zone '{zone}'") for zone in ("CST", "IST", "PST", "BST")),
        ("2026-12-18 10:00 +25:00", "unknown time zone"),
        ("2026-12-18 10:00 +130", "unknown time zone"),
        ("2026-07-18 10:00 CET", "CET, which is not in effect in Europe/Berlin"),
        ("Thu Dec 18 10:00:00 UTC 2026", "2026-12-18 is a Friday"),
        ("2026-10-25 02:30 Europe/Berlin", r"occurs twice.*02:30:00\+02:00 for the first.*02:30:00\+01:00"),
        ("2026-03-29 02:30 Europe/Berlin", "does not exist in Europe/Berlin"),
        ("2026-12-18 10:00 Mars/Olympus", "not in the time zone database"),
        ("2026-12-18 10:00 +0900 UTC", "does not match UTC"),
        ("2026-12-18 10:00 +0800 Asia/Seoul", "does not match Asia/Seoul"),
        ("2026-02-30 10:00Z", "is not a valid time"),
        ("2026-12-18 13:00 AM UTC", "combines hour 13 with AM"),
        *((text, "is not a recognized time") for text in ("03/04/2026 10:00Z", "Dec 18 10:00 UTC", "2026121810", "")),
    ],
)
def test_ambiguous_or_contradictory_time_is_refused(text, message):
    with pytest.raises(BadParameters, match=f"^until=.*{message}"):
        parse_moment("until", text)


def test_window_keeps_its_width_across_a_clock_change():
    window = parse_window(INSTANT, around="2026-03-29 01:30 Europe/Berlin", window="2h", since=None, until=None)
    assert window.end.astimezone(UTC) - window.begin.astimezone(UTC) == timedelta(hours=4)
