"""Shifts the schedules by an offset per namespace, so that installations do not all start pods in the same minute.

The offset is a hash of the namespace name. The hash is Adler-32, because the Helm chart must compute the same times and
Helm provides `adler32sum`.
"""

import zlib
from collections.abc import Iterable

from steps.clients.kube.api import Object

UNSHIFTED = "tiphys"
"""The default namespace, whose schedules are not shifted."""


def stagger(objects: Iterable[Object], namespace: str) -> list[Object]:
    """Return the objects with the minutes of each CronWorkflow shifted. The given objects are not modified."""
    if namespace == UNSHIFTED:
        return list(objects)
    offset = zlib.adler32(namespace.encode())
    return [_shifted(manifest, offset) if manifest["kind"] == "CronWorkflow" else manifest for manifest in objects]


def _shifted(cron: Object, offset: int) -> Object:
    schedules = [_shifted_schedule(schedule, offset) for schedule in cron["spec"]["schedules"]]
    return {**cron, "spec": {**cron["spec"], "schedules": schedules}}


def _shifted_schedule(schedule: str, offset: int) -> str:
    """Shift a minute field of the form ``M`` or ``*/N`` within its hour. Other forms are unchanged."""
    minute, separator, rest = schedule.partition(" ")
    if minute.isdecimal():
        minute = str((int(minute) + offset) % 60)
    elif minute.startswith("*/"):
        interval = int(minute.removeprefix("*/"))
        minute = f"{offset % interval}-59/{interval}"
    return f"{minute}{separator}{rest}"
