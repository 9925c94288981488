"""Tests of the cases in which Argo's cron schedules differ from those of cronsim."""

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from tiphys.local.process.cron_schedule import InvalidSchedule, parse_schedule


@pytest.mark.parametrize(
    ("text", "zone", "start", "latest", "following"),
    [
        # A day field with a step is restricted, so either day field may match.
        ("0 0 */10 * mon", "UTC", "2026-06-09T12:00Z", "2026-06-08T00:00+00:00", "2026-06-11T00:00+00:00"),
        # A weekday with a step ends at Saturday.
        ("0 0 * * 1/2", "UTC", "2026-06-06T12:00Z", "2026-06-05T00:00+00:00", "2026-06-08T00:00+00:00"),
        # The L in a month's name is not the extension for the last day.
        ("0 0 1 JUL *", "UTC", "2026-07-01T00:00Z", "2026-07-01T00:00+00:00", "2027-07-01T00:00+00:00"),
        # A skipped time does not match, and a repeated time matches twice.
        ("0 0 * * sun", "America/Havana", "2026-03-07T12:00Z", "2026-03-01T00:00-05:00", "2026-03-15T00:00-04:00"),
        ("15,45 2 * * *", "Europe/Berlin", "2026-10-25T01:00Z", "2026-10-25T02:45+02:00", "2026-10-25T02:15+01:00"),
    ],
)
def test_times_around_a_start(text: str, zone: str, start: str, latest: str, following: str) -> None:
    schedule = parse_schedule(text)
    arguments = datetime.fromisoformat(start), ZoneInfo(zone)
    times = schedule.latest(*arguments), schedule.following(*arguments)
    assert [time and time.isoformat(timespec="minutes") for time in times] == [latest, following]


@pytest.mark.parametrize("weekday", ["7", "5-7", "1#2", "5L"])
def test_extension_is_rejected(weekday: str) -> None:
    with pytest.raises(InvalidSchedule, match="day of the week"):
        parse_schedule(f"0 0 * * {weekday}")
