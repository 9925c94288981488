"""Checks each server's file system usage, and compares its data size with the size of its volume claim."""

import math
from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.quantities import amount, format_size
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, unknown
from steps.cluster.model.operator.data_volumes import grown_size, size_in_spec
from steps.cluster.model.resource import Cluster
from steps.cluster.state.facts.values import Volume
from steps.core.advice import Advice, Risk
from steps.core.submission import submit

DISK_HIGH, DISK_FULL = 0.80, 0.92
"""Warning and critical thresholds for the fraction of a disk in use."""
DISK_RESIZED = 0.6
"""Fraction of a disk that is in use after the suggested resize."""
DISK_IMPACT = "if its disk is full, a server's writes wait, and it may crash"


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


def judge_claim_sizes(cluster: Cluster, claims: list[Object]) -> list[Finding]:
    """Report claims that were enlarged without the spec."""
    if not (size := grown_size(cluster, claims)):
        return []
    seen = f"the largest claim has {size}, but the spec has {size_in_spec(cluster) or 'the default size'}"
    if size.endswith("m"):  # Kubernetes stores 10.1Gi in thousandths of a byte, which resize-storage rejects.
        size = f"{math.ceil(amount(size) / 2**20)}Mi"
    advice = submit("resize-storage", "The claims have outgrown the spec.", cluster=cluster.name, storage=size)
    return [Finding("claim sizes", WARNING, seen, "new members and copies may get too little space", advice=[advice])]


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
        pod=volume.pod,
    )
