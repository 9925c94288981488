"""Checks that the CronWorkflows of Tiphys start their runs."""

from __future__ import annotations

from collections.abc import Iterator

from steps.orchestration.schedules.status import stopped_schedules
from tiphys.clients.objects import Kube
from tiphys.doctor.findings import WARNING, Finding
from tiphys.errors import ToolError


def check(kube: Kube) -> Iterator[Finding]:
    """Yield a warning for each stopped schedule. A missing CRD or permission is left to other checks."""
    try:
        schedules = kube.list("cronworkflows")
    except ToolError:
        return
    for each in stopped_schedules(schedules):
        yield Finding("schedules", WARNING, f"{each.seen}, so {each.effect}", (each.command,))
