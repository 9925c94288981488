"""The ConfigMap with the settings of an installation."""

from __future__ import annotations

SETTINGS = "tiphys-settings"


def is_switched_off(drills: str | None) -> bool:
    """Return whether a kill switch, such as that for drills, is set to anything other than "on"."""
    return drills is not None and drills.strip().lower() != "on"
