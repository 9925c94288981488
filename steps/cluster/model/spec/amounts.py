"""Pure functions that parse amounts of CPU and memory, and apply them to a container's requests and limits."""

import re
from copy import deepcopy
from decimal import Decimal

from steps.clients.kube.quantities import amount, is_quantity
from steps.cluster.model.operator.resources import Resources
from steps.core.documents import lookup
from steps.core.errors import BadParameters

MIB, GIB = 1 << 20, 1 << 30
SMALLEST_POOL = 5 * MIB
"""The minimum of `innodb_buffer_pool_size`."""
FIELDS = [(kind, name) for name in ("cpu", "memory") for kind in ("requests", "limits")]


def parse_cpu(text: str) -> str:
    """Return a number of cores, such as 2, 0.5 or 500m, as Kubernetes spells it. Raise BadParameters if invalid."""
    found = re.fullmatch(r"(\d+\.?\d*|\.\d+) *(m|cores?|v?cpus?|)", text.strip(), re.IGNORECASE | re.ASCII)
    millicores = Decimal(found[1]) * (1 if found[2].lower() == "m" else 1000) if found else Decimal(0)
    if not 0 < millicores < 10**7 or millicores % 1:
        raise BadParameters(f"cpu: {text!r} is not an amount of CPU. Write cores or millicores, such as 2 or 500m.")
    return format_amount("cpu", millicores / 1000)


def parse_memory(text: str) -> str:
    """Return an amount of memory that is spelled as in Kubernetes. Raise BadParameters if it is out of range."""
    if not (is_quantity(text) and 0 < amount(text) < 1 << 60):
        raise BadParameters(f"memory: {text} is out of range. Write an amount such as 4Gi.")
    return text


def parse_pool(text: str) -> int:
    """Convert a buffer pool size to bytes, or raise BadParameters. As in MySQL, all units are powers of 1024."""
    found = re.fullmatch(r"(\d+\.?\d*) *(?:([KMGT])I?B?)?", text.strip().upper(), re.ASCII)
    size = int(Decimal(found[1]) * 1024 ** " KMGT".index(found[2] or " ")) if found else 0
    if not SMALLEST_POOL <= size < 1 << 60:
        raise BadParameters(f"buffer-pool: {text!r} is not a size of at least 5M. Write a size such as 512M or 4G.")
    return size


def format_amount(name: str, value: Decimal | int) -> str:
    """Format cores or bytes as a Kubernetes quantity. Bytes are rounded up to whole mebibytes."""
    if name == "cpu":
        return f"{int(value * 1000)}m" if value % 1 else str(int(value))
    mebibytes = -(-int(value) // MIB)
    return f"{mebibytes}Mi" if mebibytes % 1024 else f"{mebibytes // 1024}Gi"


def resized(template: Resources, running: Resources, cpu: str | None, memory: str | None) -> Resources:
    """Return the resources of a pod template with new amounts.

    `memory` becomes the request and the limit. `cpu` becomes the request. A CPU limit follows it if the limit was equal
    to the request or would be below it, and is otherwise kept.

    Args:
        running: The resources of a running pod, which include the defaults of a LimitRange.
    """
    values = {("requests", "memory"): memory, ("limits", "memory"): memory, ("requests", "cpu"): cpu}
    limit = amount(lookup(running, "limits", "cpu"))
    if limit and (limit < amount(cpu) or limit == amount(lookup(running, "requests", "cpu") or limit)):
        values["limits", "cpu"] = cpu
    result = deepcopy(template)
    for (kind, name), value in values.items():
        if value and amount(value) != amount(lookup(template, kind, name)):
            result.setdefault(kind, {})[name] = value
    return result


def differences(actual: Resources, expected: Resources) -> list[str]:
    """Describe each CPU or memory value in `expected` that `actual` does not have. The spelling does not matter."""
    return [
        f"{kind}.{name}: {lookup(actual, kind, name) or 'not set'} -> {value}"
        for kind, name in FIELDS
        if (value := lookup(expected, kind, name)) and amount(value) != amount(lookup(actual, kind, name))
    ]
