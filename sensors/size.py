"""Keeps Sensors small enough. Argo Events passes a Sensor to its pod in one variable, which Linux limits to 128 KiB."""

import base64
import json
from collections.abc import Callable, Sequence
from typing import Any

from eventsources.triggerable import Runbook
from sensors.probe import with_probe

LIMIT = 128 * 1024
SPLIT_ABOVE = LIMIT * 5 // 8 - 4096
"""Five eighths of the limit, less the longer names on a shared bus."""


def size_of(sensor: dict[str, Any]) -> int:
    """Return the size of the variable in bytes. Go's JSON encoder escapes three more characters than Python's."""
    text = json.dumps(sensor, separators=(",", ":")).translate({ord(each): f"\\u{ord(each):04x}" for each in "<>&"})
    return len(b"SENSOR_OBJECT=" + base64.b64encode(text.encode()))


def check_size(sensor: dict[str, Any]) -> None:
    """Raise ValueError if a Sensor leaves too little room for the changes of an installation."""
    if (size := size_of(sensor)) > LIMIT * 0.75:
        raise ValueError(
            f"the Sensor {sensor['metadata']['name']} has {size} bytes, which is more than 75% of the {LIMIT} with "
            "which its pod can start; move some of its triggers to another Sensor"
        )


def split(runbooks: Sequence[Runbook], build: Callable[[Sequence[Runbook]], dict[str, Any]]) -> list[dict[str, Any]]:
    """Return as many Sensors as the runbooks need. The names after the first end in -2, -3 and so on."""
    groups: list[list[Runbook]] = [[]]
    for runbook in runbooks:
        if groups[-1] and size_of(with_probe(build([*groups[-1], runbook]))) > SPLIT_ABOVE:
            groups.append([])
        groups[-1].append(runbook)
    sensors = [build(group) for group in groups]
    for number, sensor in enumerate(sensors[1:], start=2):
        sensor["metadata"]["name"] += f"-{number}"
    return [with_probe(sensor) for sensor in sensors]
