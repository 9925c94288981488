"""Parses Kubernetes quantities. The official client's parser is not used, because importing it is slow."""

import re
from decimal import Decimal

_FACTORS = {f"{unit}i": Decimal(1024) ** power for power, unit in enumerate("KMGTPE", 1)}
_FACTORS |= {unit: Decimal(1000) ** power for power, unit in enumerate(["n", "u", "m", "", *"kMGTPE"], -3)}

_SIZE = re.compile(r"(\d+(?:\.\d+)?)(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?")


def amount(quantity: object) -> Decimal:
    """Convert a valid quantity, such as 500m, 4Gi or 1e9, to cores or bytes. A missing value counts as 0."""
    text = str(quantity or 0)
    number = re.sub(r"[A-Za-z]+$", "", text)
    return Decimal(number) * _FACTORS[text[len(number) :]]


def is_quantity(value: object) -> bool:
    found = re.fullmatch(r"(?:\d+\.?\d*|\.\d+)(?:[eE]\d{1,2}|([A-Za-z]*))", str(value), re.ASCII)
    return found is not None and (found[1] or "") in _FACTORS


def quantity(text: str) -> int:
    """Convert a Kubernetes quantity such as ``5Gi`` to bytes. Return 0 if it is not valid."""
    match = _SIZE.fullmatch(text.strip())
    return int(float(match[1]) * int(_FACTORS[match[2] or ""])) if match else 0


def format_size(count: int | None) -> str:
    size, units = float(count or 0), ["B", "KiB", "MiB", "GiB", "TiB"]
    while size >= 1024 and len(units) > 1:
        size /= 1024
        units.pop(0)
    return f"{size:.1f} {units[0]}" if units[0] != "B" else f"{size:.0f} B"
