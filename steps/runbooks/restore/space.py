"""Compares a dump with the space that its target has, before any row is loaded."""

import math
from typing import Any

from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.indexes import DeferredIndexes
from steps.backups.loading.rows import Target
from steps.backups.loading.sort_space import read_sort_room
from steps.clients.kube.quantities import amount, format_size
from steps.cluster.health.storage import DISK_RESIZED, resize_advice
from steps.cluster.model.operator.data_volumes import size_in_spec
from steps.cluster.model.resource import Cluster
from steps.cluster.state.facts.read_servers import read_servers
from steps.cluster.state.facts.read_volumes import read_volumes
from steps.cluster.state.restores.recovery import read_recovery
from steps.cluster.state.restores.state import ENDED_PHASES, read_restores
from steps.cluster.state.topology import server_addresses
from steps.core.errors import Refused
from steps.core.text import join_names
from steps.runbooks.restore.choice import BackupChoice

_SMALL_DUMP_BYTES = 10_000_000
"""A dump with less compressed data loads so quickly that the check would save nothing."""
_EXPANSION = 2
"""Estimated space for each byte of rows, with the indexes and the binary log."""


def storage_warning(plan: RestorePlan, cluster: Cluster) -> str:
    """Return a warning if a planned cluster's claims are small. A volume may be larger, so this never refuses."""
    needed = _EXPANSION * plan.data_bytes
    storage = size_in_spec(cluster)
    if not storage or needed <= amount(storage):
        return ""
    enough = math.ceil(needed / DISK_RESIZED / 2**30)
    return f"The restore needs about {format_size(needed)}, but {cluster.name} gets {storage}. Set storage={enough}Gi."


def check_space(choice: BackupChoice[Any], target: Target) -> list[str]:
    """Return warnings about the servers' volumes and temporary space. Raise Refused if the dump cannot fit."""
    if _has_begun(target, choice.workflow):  # Part of the dump already counts as used space.
        return []
    plan = choice.dump
    stored = sum(chunk.stored_bytes for chunk in plan.chunks)
    if stored < _SMALL_DUMP_BYTES:
        return []
    needed = _EXPANSION * plan.data_bytes
    # Tables can be much smaller than their rows as text, and tables and file systems can be compressed as well.
    least = stored // 2
    pods = choice.handle.servers()
    servers = read_servers(server_addresses(pods), target.credentials, 5)
    warnings = []
    for volume in read_volumes(choice.kube, pods, servers):
        usages = [(volume.used_bytes, volume.disk_bytes or 0), (volume.stored_bytes or 0, volume.claimed_bytes)]
        if short := [(used, total) for used, total in usages if total and total - used < needed]:
            used, total = short[0]
            free = max(0, total - used)
            reason = f"{volume.pod} has {format_size(free)} free, but the restore needs about {format_size(needed)}."
            advice = resize_advice(choice.cluster, reason, used + needed, volume.claimed_bytes)
            # Only a file system can cause a refusal, because some storage classes do not enforce the size of a claim.
            if volume.disk_bytes and volume.disk_bytes - volume.used_bytes < least:
                raise Refused(f"{reason} Nothing was loaded. Run resize-storage, and restore again.", advice=[advice])
            warnings.append(f"{reason} Run resize-storage with storage={advice.parameters['storage']}.")
    indexes = DeferredIndexes(
        plan, sort_room=lambda: read_sort_room(choice.handle.with_credentials(target.credentials))
    )
    if slow := [table.name for table in plan.tables if indexes.lacks_room(table)]:
        warnings.append(f"tmpdir may be too small to sort the indexes of {join_names(slow)}, which slows the load.")
    return warnings


def _has_begun(target: Target, workflow: str) -> bool:
    with target.session() as connection:
        recovery = read_recovery(connection)
        restores = read_restores(connection)
    is_unfinished = any(each.phase not in ENDED_PHASES for each in restores)
    is_retry = bool(workflow) and any(each.workflow == workflow for each in restores)
    return is_unfinished or is_retry or bool(recovery and (not recovery.done or recovery.workflow == workflow))
