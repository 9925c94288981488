"""Finds out whether purging binary logs or resizing will help a volume that is filling up."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from steps.backups.purging.plan import KEEP_SECONDS
from steps.backups.purging.survey import Survey, survey
from steps.clients.mysql.connection import Credentials
from steps.cluster.client import Kube
from steps.cluster.health.storage import DISK_HIGH, Volume, format_size, resize_command
from steps.cluster.resource import Cluster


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
        result.append(replace(volume, remedy=remedy(cluster.name, volume, state)))
    return result


def remedy(cluster: str, volume: Volume, state: Survey) -> str:
    """Return the command that brings a volume below the warning threshold, or an empty string if it is below it."""
    if volume.fullest < DISK_HIGH:
        return ""
    used, capacity = volume.fullest_usage
    resize = f"`{resize_command(cluster, used, max(volume.claimed_bytes, capacity))}`"
    if (default := state.plans(KEEP_SECONDS).get(volume.pod)) is None:
        return f"the binary logs cannot be read, so purging cannot help; run {resize}"
    purge = f"tiphys submit purge-binlogs -p cluster={cluster}"
    if (used - default.freed_bytes) / capacity < DISK_HIGH:
        return f"purging frees {format_size(default.freed_bytes)}: run `{purge}`"
    most = state.plans(0)[volume.pod]
    freed = most.freed_bytes + (most.files[-1].size if most.rotate else 0)
    if (used - freed) / capacity < DISK_HIGH:
        return (
            f"purging frees {format_size(default.freed_bytes)}, or {format_size(freed)} if no other reader needs the "
            f"last day: run `{purge} -p keep=0`, or else {resize}"
        )
    hold = most.holds[0]
    kept = "" if most.rotate else f" ({format_size(hold.size)} must be kept: {hold.reason})"
    return f"purging frees only {format_size(freed)}{kept}; run {resize}"
