"""Checks each server's file system usage, and compares its data size with the size of its volume claim."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass

from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, unknown
from steps.cluster.resource import Cluster
from steps.core.advice import Advice, Risk
from steps.core.submission import submit

DISK_HIGH, DISK_FULL = 0.80, 0.92
"""Warning and critical thresholds for the fraction of a disk in use."""
DISK_RESIZED = 0.6
"""Fraction of a disk that is in use after the suggested resize."""
DISK_IMPACT = "if its disk is full, a server's writes wait, and it may crash"

_QUANTITY = re.compile(r"(\d+(?:\.\d+)?)(Ki|Mi|Gi|Ti|Pi|k|M|G|T|P)?")
_FACTORS = {"": 1, **{f"{unit}i": 1 << 10 * power for power, unit in enumerate("KMGTP", 1)}}
_FACTORS |= {unit: 1000**power for power, unit in enumerate("kMGTP", 1)}


@dataclass(frozen=True)
class Volume:
    """The data volume of one server.

    Attributes:
        claim: Name of the PersistentVolumeClaim, or empty if there is none.
        claimed_bytes: Capacity of the claim, or else its requested size. It is 0 if both are unknown.
        stored_bytes: Data size reported by the server, or None if it is unknown.
        disk_bytes: Size of the file system, or None if it is unknown.
        used_bytes: Used space on the file system.
        error: Reason why the file system could not be read.
        claim_deleted: Whether the claim is marked for deletion although the pod is not.
        remedy: How to make room, if the volume is filling up.
        advice: The same as data.
    """

    pod: str
    claim: str = ""
    claimed_bytes: int = 0
    stored_bytes: int | None = None
    disk_bytes: int | None = None
    used_bytes: int = 0
    error: str = ""
    claim_deleted: bool = False
    remedy: str = ""
    advice: Sequence[Advice] = ()

    @property
    def disk_used(self) -> float | None:
        """Fraction of the file system in use, or None if it is unknown."""
        return self.used_bytes / self.disk_bytes if self.disk_bytes else None

    @property
    def claim_used(self) -> float | None:
        """Fraction of the claim that the server's files use, or None if it is unknown."""
        return None if self.stored_bytes is None or not self.claimed_bytes else self.stored_bytes / self.claimed_bytes

    @property
    def fullest(self) -> float:
        """The greater of `disk_used` and `claim_used`, or 0 if both are unknown."""
        return max(self.disk_used or 0, self.claim_used or 0)

    @property
    def fullest_usage(self) -> tuple[int, int]:
        """The used and total bytes from which `fullest` is computed."""
        if self.fullest == self.disk_used:
            return self.used_bytes, self.disk_bytes or 0
        return self.stored_bytes or 0, self.claimed_bytes


def resize_advice(cluster: str, reason: str, used_bytes: int, current_bytes: int = 0) -> Advice:
    """Return the advice to grow a cluster's volumes to a whole number of GiB, with room to spare."""
    size = max(math.ceil(used_bytes / DISK_RESIZED / 2**30), current_bytes // 2**30 + 1)
    return submit("resize-storage", reason, cluster=cluster, storage=f"{size}Gi")


def new_volume_advice(cluster: Cluster, pods: list[str], primary: str, reason: str) -> list[Advice]:
    """Return the next runs that give `pods` new volumes."""
    name = cluster.name
    if pods and cluster.server_count < 3:
        return [submit("scale-cluster", f"{reason} That needs three servers.", cluster=name, servers=3)]
    if pods == [primary]:
        return [submit("switch-primary", f"{reason} It is the primary.", Risk.DOWNTIME, cluster=name)]
    reason += " Rows that only the rebuilt member has are lost."
    return [
        submit("rebuild-member", reason, Risk.DATA_LOSS, cluster=name, member=pod) for pod in pods if pod != primary
    ]


def resize_command(cluster: str, used_bytes: int, current_bytes: int = 0) -> str:
    return resize_advice(cluster, "", used_bytes, current_bytes).command("").removesuffix(" --wait")


def quantity(text: str) -> int:
    """Convert a Kubernetes quantity such as ``5Gi`` to bytes. Return 0 if it is not valid."""
    match = _QUANTITY.fullmatch(text.strip())
    return int(float(match[1]) * _FACTORS[match[2] or ""]) if match else 0


def parse_df(text: str) -> tuple[int, int] | None:
    """Return the total and used bytes from the output of ``df -Pk``, or None if it cannot be parsed.

    Space reserved for root is excluded from the total, because the server cannot use it.
    """
    lines = [line.split() for line in text.strip().splitlines()]
    if len(lines) < 2 or len(lines[-1]) < 6 or not all(field.isdigit() for field in lines[-1][1:4]):
        return None
    used, free = int(lines[-1][2]), int(lines[-1][3])
    return (used + free) * 1024, used * 1024


def judge_storage(volumes: Sequence[Volume]) -> list[Finding]:
    """Report disks and claims that are nearly full or could not be read, and claims that are marked for deletion."""
    findings, usages = [], []
    for volume in volumes:
        if volume.claim_deleted:
            findings.append(
                Finding(
                    "deleted claim",
                    CRITICAL,
                    f"{volume.pod}: claim {volume.claim} is marked for deletion",
                    "the member loses its data as soon as its pod is deleted or evicted",
                    f"rebuild {volume.pod}",
                )
            )
        if volume.disk_used is None:
            reason = volume.error or "disk usage is unavailable"
            findings.append(unknown("disk", f"{volume.pod}: {reason}", "run df in the pod's mysql container"))
        elif (
            finding := _judge_usage(
                "disk",
                volume,
                volume.disk_used,
                f"{format_size(volume.used_bytes)} of {format_size(volume.disk_bytes)}",
            )
        ) is None:
            usages.append(volume.disk_used)
        else:
            findings.append(finding)
        if volume.claim_used is not None:
            stored, claimed = format_size(volume.stored_bytes), format_size(volume.claimed_bytes)
            details = f"claim {volume.claim}: the server stores {stored} of {claimed}"
            if (finding := _judge_usage("volume claims", volume, volume.claim_used, details)) is not None:
                findings.append(finding)
    if usages:
        findings.append(Finding("disk", OK, f"at most {max(usages):.0%} in use"))
    return findings


def _judge_usage(check: str, volume: Volume, used: float, details: str) -> Finding | None:
    if used < DISK_HIGH:
        return None
    return Finding(
        check,
        CRITICAL if used >= DISK_FULL else WARNING,
        f"{volume.pod}: {used:.0%} in use ({details})",
        DISK_IMPACT,
        volume.remedy or "run purge-binlogs or resize-storage",
        volume.advice,
    )


def format_size(count: int | None) -> str:
    size, units = float(count or 0), ["B", "KiB", "MiB", "GiB", "TiB"]
    while size >= 1024 and len(units) > 1:
        size /= 1024
        units.pop(0)
    return f"{size:.1f} {units[0]}" if units[0] != "B" else f"{size:.0f} B"
