"""Tests of the annotation tiphys.dev/backup-schedule."""

from datetime import UTC, datetime, timedelta
from itertools import islice

import pytest

from steps.backups.status.backups import backup_status
from steps.cluster.health.declared import judge_declaration
from steps.cluster.model.policy.backup_schedule import BackupSchedule, schedule_of
from steps.cluster.model.policy.declared import Declarations
from steps.cluster.model.resource import Cluster


def cluster(text, backups="on"):
    own = {"labels": {"tiphys.dev/backups": backups}, "annotations": {"tiphys.dev/backup-schedule": text}}
    return Cluster(metadata={"name": "db", "namespace": "shop", **own})


@pytest.mark.parametrize(
    "text",
    [
        *("* * * * *", "*/4 * * * *", "0 0 * * * *", "61 * * * *", "0 0 30 2 *", "*/0 * * * *", "² * * * *", "daily"),
        *("CRON_TZ=Mars/Base @daily", "CRON_TZ=../x @daily", "CRON_TZ= @daily", "TZ=Europe @daily", "CRON_TZ=UTC"),
    ],
)
def test_invalid_schedule_is_a_finding(text):
    [finding] = judge_declaration(Declarations(), cluster(text))
    assert finding.means == "the nightly backup runs instead" and schedule_of(cluster(text)) is None


def test_schedule_needs_the_label():
    assert schedule_of(cluster("@daily", "off")) is None
    assert judge_declaration(Declarations(), cluster("@daily", "off"))[0].means == "no backup is taken"


@pytest.mark.parametrize(
    ("text", "hours"),
    [("*/5 * * * *", 35 / 60), (" '@Hourly'\n", 1.5), ("30 1 ? * *", 30), ("TZ=Asia/Tokyo  0 9 * * mon-fri", 78)],
)
def test_age_limit_follows_the_schedule(text, hours):
    assert backup_status(cluster(text), "").limit == timedelta(hours=hours)


@pytest.mark.parametrize("start", [datetime(2027, 3, 27, tzinfo=UTC), datetime(2026, 10, 24, tzinfo=UTC)])
def test_change_of_the_clocks_neither_skips_nor_repeats_a_backup(start):
    schedule = BackupSchedule.parse("CRON_TZ=Europe/Berlin 30 2 * * *")
    times = list(islice(schedule.times(start), 3))
    assert [each.day - start.day for each in times] == [0, 1, 2]
    assert sorted({schedule.latest(times[0] + timedelta(minutes=5 * n)) for n in range(12 * 60)}) == times


@pytest.mark.parametrize(
    ("text", "days"), [("0 3 */2 * 1", [1, 3, 4, 5]), ("0 3 */2 * *", [1, 3, 5, 7]), ("0 3 4 * */5", [1, 3, 4, 8])]
)
def test_day_matches_either_restricted_field_as_in_kubernetes(text, days):
    times = BackupSchedule.parse(text).times(datetime(2027, 1, 1, tzinfo=UTC))
    assert [next(times).day for _ in days] == days
