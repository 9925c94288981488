"""The time of a backup's data, from which its age is counted."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from steps.core.timestamps import require_time


@dataclass(frozen=True)
class Freshness:
    """The manifest's fields of the same names."""

    complete_until: datetime | None = None
    behind: str = ""


def parse_complete_until(document: Mapping[str, Any]) -> datetime | None:
    text = document.get("completeUntil")
    return require_time(str(text)) if text else None


def data_time(begin: datetime, complete_until: datetime | None) -> datetime:
    """Return the time before which a backup has every transaction. Older manifests record only the snapshot's time."""
    return min(begin, complete_until or begin)
