"""Derives the number of connections and the upload part size from a backup's memory limit."""

from dataclasses import dataclass

from steps.core.errors import BadParameters

MIB = 1024 * 1024
FIXED_MIB = 116
"""Measured baseline memory of the step: Python, boto3, the client libraries and one connection."""
READER_MIB = 5
"""Measured memory use of one reader thread (row buffers and zstd), excluding its upload buffers."""
PART_COPIES = 3
"""Maximum number of upload parts that one reader holds in memory.

One part is being filled and one is being sent. The third is an allowance for data that arrives during the send.
"""
MIN_PART_BYTES, MAX_PART_BYTES = 5 * MIB, 16 * MIB
"""Upload part size limits. S3 requires at least 5 MiB except for the last part. Parts over 16 MiB are no faster."""
BYTES_PER_CHUNK = 64 * 1000 * 1000
MEMORY_MIB = 256
USABLE_SHARE = 0.75
"""The share of a pod's memory limit that a backup plans with. The rest is for large rows and the manifest."""


@dataclass(frozen=True)
class MemoryBudget:
    """The number of reader connections and the upload part size that fit in a memory limit."""

    readers: int
    part_bytes: int


def plan_memory(memory_mib: int, wanted: int) -> MemoryBudget:
    """Return a memory budget for up to `wanted` connections.

    Raises BadParameters if there is not enough memory for a single connection.
    """
    free = memory_mib - FIXED_MIB
    readers = min(wanted, free * MIB // (READER_MIB * MIB + PART_COPIES * MIN_PART_BYTES))
    if readers < 1:
        required = FIXED_MIB + READER_MIB + PART_COPIES * MIN_PART_BYTES // MIB
        raise BadParameters(
            f"memory={memory_mib} MiB is not enough for one connection. Set memory to at least {required}."
        )
    part = (free * MIB // readers - READER_MIB * MIB) // PART_COPIES
    return MemoryBudget(readers, min(part, MAX_PART_BYTES))


def memory_for(connections: int) -> int:
    """Return the memory in MiB that gives each connection as much as one of the default four has."""
    per_connection = (MEMORY_MIB - FIXED_MIB) // 4
    return max(MEMORY_MIB, FIXED_MIB + connections * per_connection)
