"""Finds out whether purging binary logs or resizing will help a volume that is filling up."""

from collections.abc import Sequence
from dataclasses import replace

from steps.backups.purging.plan import KEEP_SECONDS
from steps.backups.purging.survey import BinlogUsage, survey
from steps.clients.kube.quantities import format_size
from steps.clients.mysql.connection import Credentials
from steps.cluster.health.storage import DISK_HIGH, resize_advice
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.state.facts.values import Volume
from steps.core.advice import Advice
from steps.core.submission import submit


def with_remedies(kube: Kube, cluster: Cluster, credentials: Credentials, volumes: Sequence[Volume]) -> list[Volume]:
    """Add a remedy to each volume that is filling up. The binary logs are read only if there may be such a volume."""
    if all(volume.disk_bytes and volume.fullest < DISK_HIGH for volume in volumes):
        return list(volumes)
    state = survey(kube, cluster, credentials)
    listings = {member.pod: member.listing for member in state.members}
    result = []
    for volume in volumes:
        # A full disk blocks a query of the other checks, which then skip the server's volume.
        if not volume.disk_bytes and (listing := listings.get(volume.pod)):
            used = listing.disk_bytes - listing.free_bytes
            volume = replace(volume, disk_bytes=listing.disk_bytes, used_bytes=used, error="")
        advice = space_advice(cluster.name, volume, state)
        result.append(replace(volume, remedy=remedy(cluster.name, volume, state, kube.namespace), advice=advice))
    return result


def remedy(cluster: str, volume: Volume, state: BinlogUsage, namespace: str) -> str:
    """Return `space_advice` as text."""
    return " ".join(f"{each.reason} `{each.command(namespace)}`" for each in space_advice(cluster, volume, state))


def space_advice(cluster: str, volume: Volume, state: BinlogUsage) -> list[Advice]:
    """Return what brings a volume below the warning threshold, or nothing if it is below it."""
    if volume.fullest < DISK_HIGH:
        return []
    used, capacity = volume.fullest_usage
    full = f"The volume of {volume.pod} is {volume.fullest:.0%} full"

    def resize(reason: str) -> Advice:
        return resize_advice(cluster, reason, used, max(volume.claimed_bytes, capacity))

    if (default := state.plans(KEEP_SECONDS).get(volume.pod)) is None:
        return [resize(f"{full}, and its binary logs cannot be read.")]
    larger = resize("A larger volume keeps all binary logs.")
    if (used - default.freed_bytes) / capacity < DISK_HIGH:
        reason = f"{full}. Purging frees {format_size(default.freed_bytes)}."
        return [submit("purge-binlogs", reason, cluster=cluster), larger]
    most = state.plans(0)[volume.pod]
    freed = most.freed_bytes + (most.files[-1].size if most.rotate else 0)
    reason = (
        f"{full}. Purging frees {format_size(freed)} if it includes the last day. An undo without an archive, or a "
        "reader outside the cluster, can then no longer use those files."
    )
    purge = submit("purge-binlogs", reason, cluster=cluster, keep=0)
    if (used - freed) / capacity < DISK_HIGH:
        return [purge, larger]
    kept = "" if most.rotate else f" ({format_size(most.holds[0].size)} must be kept: {most.holds[0].reason})"
    return [resize(f"{full}, and purging frees only {format_size(freed)}{kept}."), *([purge] if freed > 2**20 else [])]
