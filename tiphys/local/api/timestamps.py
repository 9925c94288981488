"""Timestamps in the Kubernetes format (RFC 3339, UTC, whole seconds), and durations in Go's format."""

import re
from datetime import UTC, datetime, timedelta

from steps.core.timestamps import format_time

_UNITS = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0}
_DURATION = re.compile(r"(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|ms|s|m|h)")


def now() -> str:
    return format_time(datetime.now(UTC))


def parse_go_duration(text: str) -> timedelta | None:
    """Parse a duration such as ``1h30m``. Return None if the text is not a duration."""
    parts = _DURATION.findall(text)
    if not parts or "".join(number + unit for number, unit in parts) != text:
        return None
    return timedelta(seconds=sum(float(number) * _UNITS[unit] for number, unit in parts))
