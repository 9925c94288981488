"""The rules that divide a server's memory and volume among MySQL's buffers. `bench/sizing.py` checks them."""

from collections.abc import Mapping
from dataclasses import dataclass

from steps.clients.mysql.option_file import number_of
from steps.cluster.model.spec.amounts import GIB, MIB

POOL = "innodb_buffer_pool_size"
POOL_INSTANCES = "innodb_buffer_pool_instances"
REDO_LOG = "innodb_redo_log_capacity"
WITHOUT_REDO_LOG = ("8.0.27", "8.0.28", "8.0.29")
"""The accepted releases that lack that variable, and do not start with it."""
MESSAGE_CACHE = "group_replication_message_cache_size"
TEMPORARY_TABLES = "temptable_max_ram"
CACHES = {MESSAGE_CACHE: "the group's message cache", TEMPORARY_TABLES: "temporary tables"}
"""The variables that limit the largest uses of memory besides the buffer pool."""

DEFAULT_POOL = 128 * MIB
"""MySQL's default for the buffer pool and for its chunks."""
SERVER_BYTES = 256 * MIB
"""A lower bound for the memory that an idle server needs besides its buffer pool."""
BUSY_SERVER_BYTES = 1024 * MIB
"""The memory of a server with 100 connections, a backup and a clone, besides its buffer pool and `CACHES`."""


@dataclass(frozen=True, kw_only=True)
class ServerSize:
    """The sizes of a server's buffers, in bytes.

    Attributes:
        fits: Whether a busy server stays within its memory.
    """

    pool: int
    pool_instances: int
    redo_log: int
    message_cache: int
    temporary_tables: int
    fits: bool

    @property
    def caches(self) -> dict[str, str]:
        return {MESSAGE_CACHE: _as_setting(self.message_cache), TEMPORARY_TABLES: _as_setting(self.temporary_tables)}

    @property
    def settings(self) -> dict[str, str]:
        return {
            POOL: _as_setting(self.pool),
            POOL_INSTANCES: str(self.pool_instances),
            REDO_LOG: _as_setting(self.redo_log),
            **self.caches,
        }


def server_size(memory: int, fixed: Mapping[str, str], volume: int = 0) -> ServerSize:
    """Divide a server's memory. The buffer pool gets what the server and its caches leave.

    Args:
        fixed: Server variables that are already decided. The other sizes allow for them.
        volume: Size of the data volume, which limits the redo log.
    """

    def setting(name: str, derived: int, least: int, most: int) -> int:
        return number_of(fixed.get(name, "")) or max(least, min(derived, most))

    message_cache = setting(MESSAGE_CACHE, memory // 16, 128 * MIB, GIB)
    temporary_tables = setting(TEMPORARY_TABLES, memory // 32, 32 * MIB, GIB)
    margin = memory // 20
    free = memory - margin - BUSY_SERVER_BYTES - message_cache - temporary_tables
    largest_pool = free * 10 // 11  # The MySQL manual adds 10% to the pool for its control structures.
    # MySQL rounds the pool up to whole chunks in each instance, and its number of instances depends on the node.
    instances = setting(POOL_INSTANCES, 1 if POOL in fixed else largest_pool // (2 * GIB), 1, 8)
    unit = instances * (number_of(fixed.get("innodb_buffer_pool_chunk_size", "")) or DEFAULT_POOL)
    pool = setting(POOL, largest_pool - largest_pool % unit, DEFAULT_POOL, memory)
    return ServerSize(
        pool=pool,
        pool_instances=instances,
        redo_log=setting(REDO_LOG, min(pool // 2, volume // 10), 100 * MIB, 16 * GIB),
        message_cache=message_cache,
        temporary_tables=temporary_tables,
        fits=pool <= largest_pool,
    )


def automatic_size(memory: int, variables: Mapping[str, str]) -> ServerSize:
    """Return the size with the largest buffer pool that fits beside the other buffers of a running server."""
    return server_size(memory, {name: value for name, value in variables.items() if name != POOL})


def sufficient_memory(fixed: Mapping[str, str]) -> int:
    """Return an amount of memory that is just enough for a busy server with these settings."""
    memory = GIB
    while not server_size(memory, fixed).fits:
        memory += max(GIB // 2, memory // (16 * GIB) * GIB)
    return memory


def needed_memory(pool: int) -> int:
    """Return the least memory for an idle server whose buffer pool is full."""
    return pool + pool // 10 + SERVER_BYTES


def pool_in(settings: Mapping[str, str]) -> int:
    return number_of(settings.get(POOL, "")) or DEFAULT_POOL


def _as_setting(size: int) -> str:
    return f"{size // MIB}M"
