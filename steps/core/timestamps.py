"""Parses the timestamps that programs write."""

from datetime import UTC, datetime, timedelta

EPOCH = datetime.fromtimestamp(0, UTC)


def parse_time(text: object) -> datetime | None:
    """Parse an ISO 8601 time and convert it to UTC, or return None if it is invalid. The default time zone is UTC."""
    try:
        parsed = datetime.fromisoformat(str(text))
    except ValueError:
        return None
    return parsed.astimezone(UTC) if parsed.tzinfo else parsed.replace(tzinfo=UTC)


def require_time(text: str) -> datetime:
    """Parse an ISO 8601 time and keep its offset. The default time zone is UTC. Raise ValueError if it is invalid."""
    parsed = datetime.fromisoformat(text)
    return parsed if parsed.tzinfo else parsed.replace(tzinfo=UTC)


def from_microseconds(microseconds: int) -> datetime:
    """Convert microseconds since 1970, as in a binary log's commit times, without the rounding of a float."""
    return EPOCH + timedelta.resolution * microseconds


def to_microseconds(time: datetime) -> int:
    """Return the exact number of microseconds since 1970."""
    return (time - EPOCH) // timedelta.resolution


def format_time(time: datetime) -> str:
    """Format a time in UTC, as it appears in logs, outputs and locks."""
    return time.astimezone(UTC).isoformat(timespec="seconds").replace("+00:00", "Z")
