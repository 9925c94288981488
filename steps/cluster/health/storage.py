"""Checks each server's file system usage, and compares its data size with the size of its volume claim."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass

from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, unknown

DISK_HIGH, DISK_FULL = 0.80, 0.92
"""Warning and critical thresholds for the fraction of a disk in use."""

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
    """

    pod: str
    claim: str = ""
    claimed_bytes: int = 0
    stored_bytes: int | None = None
    disk_bytes: int | None = None
    used_bytes: int = 0
    error: str = ""
    claim_deleted: bool = False

    @property
    def disk_used(self) -> float | None:
        """Fraction of the file system in use, or None if it is unknown."""
        return self.used_bytes / self.disk_bytes if self.disk_bytes else None

    @property
    def claim_used(self) -> float | None:
        """Fraction of the claim that the server's files use, or None if it is unknown."""
        return None if self.stored_bytes is None or not self.claimed_bytes else self.stored_bytes / self.claimed_bytes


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
                    f"run rebuild-member with member={volume.pod}; if it is the primary, run switch-primary first, "
                    "and if it is the only server, scale-cluster",
                )
            )
        if volume.disk_used is None:
            reason = volume.error or "disk usage is unavailable"
            findings.append(unknown("disk", f"{volume.pod}: {reason}", "run df in the pod's mysql container"))
        elif (
            finding := _judge_usage(
                "disk",
                volume.pod,
                volume.disk_used,
                f"{_format_size(volume.used_bytes)} of {_format_size(volume.disk_bytes)}",
            )
        ) is None:
            usages.append(volume.disk_used)
        else:
            findings.append(finding)
        if volume.claim_used is not None:
            stored, claimed = _format_size(volume.stored_bytes), _format_size(volume.claimed_bytes)
            details = f"claim {volume.claim}: the server stores {stored} of {claimed}"
            if (finding := _judge_usage("volume claims", volume.pod, volume.claim_used, details)) is not None:
                findings.append(finding)
    if usages:
        findings.append(Finding("disk", OK, f"at most {max(usages):.0%} in use"))
    return findings


def _judge_usage(check: str, pod: str, used: float, details: str) -> Finding | None:
    if used < DISK_HIGH:
        return None
    return Finding(
        check,
        CRITICAL if used >= DISK_FULL else WARNING,
        f"{pod}: {used:.0%} in use ({details})",
        "when its disk is full, a server stops accepting writes and leaves the group",
        "expand the volume claim, or free up space by removing old binary logs (binlog_expire_logs_seconds) or "
        "unused schemas",
    )


def _format_size(count: int | None) -> str:
    size, units = float(count or 0), ["B", "KiB", "MiB", "GiB", "TiB"]
    while size >= 1024 and len(units) > 1:
        size /= 1024
        units.pop(0)
    return f"{size:.1f} {units[0]}" if units[0] != "B" else f"{size:.0f} B"
