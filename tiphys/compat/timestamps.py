"""Released parsers of timestamps, whose results differ from those in `steps.core.timestamps` for unusual input."""

from __future__ import annotations

from datetime import datetime


def parse_time(text: str) -> datetime:
    return datetime.fromisoformat(text)


def parse_optional_time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None
