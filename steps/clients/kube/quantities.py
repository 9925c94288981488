"""Parses Kubernetes quantities. The official client's parser is not used, because importing it is slow."""

from __future__ import annotations

import re
from decimal import Decimal

_FACTORS = {f"{unit}i": Decimal(1024) ** power for power, unit in enumerate("KMGTPE", 1)}
_FACTORS |= {unit: Decimal(1000) ** power for power, unit in enumerate(["n", "u", "m", "", *"kMGTPE"], -3)}


def amount(quantity: object) -> Decimal:
    """Convert a valid quantity, such as 500m, 4Gi or 1e9, to cores or bytes. A missing value counts as 0."""
    text = str(quantity or 0)
    number = re.sub(r"[A-Za-z]+$", "", text)
    return Decimal(number) * _FACTORS[text[len(number) :]]


def is_quantity(value: object) -> bool:
    found = re.fullmatch(r"(?:\d+\.?\d*|\.\d+)(?:[eE]\d{1,2}|([A-Za-z]*))", str(value), re.ASCII)
    return found is not None and (found[1] or "") in _FACTORS
