"""The ConfigMap with the settings of an installation."""

from __future__ import annotations

SETTINGS = "tiphys-settings"
