"""Checks that the CronWorkflows of Tiphys start their runs, and that the calendar obeys its exclusion dates."""

from collections.abc import Iterator
from datetime import timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.core.errors import StepError
from steps.orchestration.schedules.exclusion_dates import CALENDAR, unusable_exclusions
from steps.orchestration.schedules.status import GRACE, stopped_schedules
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import WARNING, Finding

FIRST_GRACE = timedelta(minutes=2)
"""How late a first run may be. It is short, so that a schedule that Argo ignores is found soon after an install."""


def check(kube: ObjectClient) -> Iterator[Finding]:
    """Yield a warning for each stopped schedule. A missing CRD or permission is left to other checks."""
    try:
        schedules = kube.all("cronworkflows")
    except StepError:
        return
    # The local platform skips a schedule while no cluster needs it.
    first_grace = FIRST_GRACE if kube.where.platform is None else GRACE
    for each in stopped_schedules(schedules, first_grace=first_grace):
        yield Finding("schedules", WARNING, f"{each.seen}, so {each.effect}", (each.command,))


def calendar(kube: ObjectClient, sources: list[Object]) -> Iterator[Finding]:
    """Yield a warning for each exclusion date that has no effect. `sources` are the installation's EventSources."""
    try:
        source = kube.get("eventsources", CALENDAR)
    except NotFound:
        return
    except StepError as error:
        # Kubernetes also denies the request if Argo Events is not installed.
        if CALENDAR in map(name_of, sources):
            yield Finding("calendar", WARNING, f"the exclusion dates could not be checked: {error}")
        return
    for each in unusable_exclusions(source):
        yield Finding("calendar", WARNING, f"{each.seen}, so {each.effect}", (each.command,))
