"""Volume sizes as Kubernetes quantities."""

import math

from steps.clients.kube.quantities import amount, quantity

MIB, GIB = 1 << 20, 1 << 30


def bytes_of(size: str) -> int:
    """Convert a quantity in any of Kubernetes' notations to bytes, rounding up. An empty string is 0."""
    return math.ceil(amount(size))


def plain_size(size: str) -> str:
    """Return `size`, rounded up to whole MiB if it has an exponent or a fraction of a byte, as 1.1Gi does."""
    return size if quantity(size) == bytes_of(size) else f"{math.ceil(bytes_of(size) / MIB)}Mi"


def in_gib(size: int) -> str:
    return f"{size / GIB:,.2f} GiB"


def explained(size: str) -> str:
    """Format a size with its value in bytes and in GiB, which shows the difference between 20G and 20Gi."""
    return f"{size} ({bytes_of(size):,} bytes, {in_gib(bytes_of(size))})"
