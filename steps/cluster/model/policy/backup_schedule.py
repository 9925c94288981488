"""A cluster's own backup schedule, which replaces its nightly backup."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import islice, pairwise
from zoneinfo import ZoneInfo

from cronsim import CronSim, CronSimError

from steps.cluster.model.labels import BACKUPS_LABEL
from steps.cluster.model.policy.declaration import BACKUP_SCHEDULE
from steps.cluster.model.resource import Cluster

DESCRIPTORS = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
"""Predefined schedules such as `@daily`. Argo Workflows accepts them, but Argo Events does not."""

MOST_PER_HOUR = 12
_EXAMPLE = "expected five fields after an optional time zone, such as CRON_TZ=Europe/Berlin 0 */6 * * *"


@dataclass(frozen=True)
class BackupSchedule:
    """A cron expression. As in Debian's cron, daylight saving time neither skips nor repeats a fixed time of day."""

    expression: str
    zone: tzinfo = UTC

    @classmethod
    def parse(cls, text: str) -> BackupSchedule:
        """Parse the annotation. Raise ValueError with the reason if it is invalid."""
        schedule = cls._parse_any(text)
        if len(CronSim(schedule.expression, datetime.now(UTC)).minutes) > MOST_PER_HOUR:
            raise ValueError("the shortest interval is five minutes")
        return schedule

    @classmethod
    def _parse_any(cls, text: str) -> BackupSchedule:
        words = text.strip().strip("'\"").split()
        zone: tzinfo = UTC
        if words and (prefix := re.fullmatch("(?:CRON_)?TZ=(.*)", words[0], re.IGNORECASE)):
            try:
                zone = ZoneInfo(prefix[1])
            except (KeyError, ValueError, OSError) as error:
                raise ValueError("the time zone is unknown; expected a name such as Europe/Berlin") from error
            del words[0]
        expression = " ".join(words).replace("?", "*")
        expression = DESCRIPTORS.get(expression.lower(), expression)
        if len(expression.split()) != 5:
            raise ValueError(_EXAMPLE)
        expression = _as_in_kubernetes(expression)
        try:
            next(CronSim(expression, datetime.now(zone)))
        except (CronSimError, StopIteration) as error:
            raise ValueError(f"{str(error).lower() or 'it matches no time'}; {_EXAMPLE}") from error
        return cls(expression, zone)

    def times(self, start: datetime, *, reverse: bool = False) -> Iterator[datetime]:
        """Yield the scheduled times after `start`, or before it."""
        return (each.astimezone(UTC) for each in CronSim(self.expression, start.astimezone(self.zone), reverse))

    def latest(self, now: datetime) -> datetime:
        return next(each for each in self.times(now + timedelta(seconds=1), reverse=True) if each <= now)

    def max_age(self, now: datetime) -> timedelta:
        """Return the age above which a backup has been missed: the longest interval, plus time for the run."""
        earlier = list(islice(self.times(now, reverse=True), 2 * MOST_PER_HOUR))
        times = [*reversed(earlier), *islice(self.times(earlier[0]), 2 * MOST_PER_HOUR)]
        longest = max(second - first for first, second in pairwise(times))
        return longest + min(max(longest / 4, timedelta(minutes=30)), timedelta(hours=6))


def _as_in_kubernetes(expression: str) -> str:
    """Spell out ``*/N`` if both day fields are restricted, so that a day needs to match only one of them.

    Debian's cron and CronSim require both to match if a field starts with an asterisk. Kubernetes and Argo do not.
    """
    minute, hour, day, month, weekday = expression.split()
    if {day, weekday} & {"*", "*/1"}:
        return expression
    return " ".join([minute, hour, day.replace("*", "1-31"), month, weekday.replace("*", "0-6")])


def schedule_of(cluster: Cluster) -> BackupSchedule | None:
    """Return the schedule that applies to a cluster, or None if it has the nightly backup or none."""
    with suppress(ValueError):
        if cluster.labels.get(BACKUPS_LABEL) == "on":
            return BackupSchedule.parse(cluster.annotations.get(BACKUP_SCHEDULE, ""))
    return None


def backup_limit(cluster: Cluster, now: datetime, nightly: timedelta) -> timedelta:
    return schedule.max_age(now) if (schedule := schedule_of(cluster)) else nightly
