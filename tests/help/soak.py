"""Runs a few cases of a parametrized test in `make test`, and the rest in `make soak`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest


def soak_but(kept: Iterable[Any], values: Iterable[Any]) -> list[Any]:
    """Return `values` as pytest parameters. Values that are not in `kept` get the `soak` marker."""
    return [value if value in kept else pytest.param(value, marks=pytest.mark.soak) for value in values]
