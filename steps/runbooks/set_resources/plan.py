"""The planned change, which is also the record for a retry or a rollback, and the pure checks of its memory."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from steps.clients.mysql.option_file import rounded, settings_of
from steps.cluster.model.config.stored import StoredConfig
from steps.cluster.model.operator.resources import Resources
from steps.cluster.model.spec.amounts import GIB, differences, format_amount, parse_pool
from steps.cluster.model.spec.sizing import CACHES, POOL, needed_memory
from steps.cluster.operations.restarts.restart_plan import restart_scope
from steps.cluster.state.facts.values import Server
from steps.core.errors import StepError
from steps.runbooks.set_resources.buffer_pool import Pool, config_with_pool


@dataclass(frozen=True)
class ResourceChange:
    """The state of a cluster before a run, and the requested state.

    Attributes:
        old_spec: The server's resources in the InnoDBCluster.
        old_template: The server's resources in the StatefulSet.
        old_pools: The buffer pool of each member, by pod name.
        resources: The new resources for both objects, or None if neither CPU nor memory was requested.
        pool: The new size of the buffer pool in bytes, or None if it was not requested.
    """

    old_spec: Resources
    old_template: Resources
    old_files: StoredConfig
    old_pools: Mapping[str, Pool]
    resources: Resources | None
    pool: int | None

    @property
    def is_rescue(self) -> bool:
        """Whether the change ends OOM kills. It is then planned without reading the pools, and is never rolled back."""
        return not self.old_pools

    @property
    def restarts(self) -> bool:
        return self.is_rescue or self.resources not in (None, self.old_template)

    @property
    def resizes(self) -> bool:
        """Whether a member runs with another pool size than requested, or would get one from mysqld-auto.cnf."""
        sizes = {size for pool in self.old_pools.values() for size in (pool.size, pool.persisted) if size}
        return self.pool is not None and sizes != {self.pool}

    @property
    def grows(self) -> bool:
        return any((self.pool or 0) > pool.size for pool in self.old_pools.values())

    @property
    def shrinks(self) -> bool:
        return self.pool is not None and self.pool < largest_pool(self.old_pools, self.old_files)

    @property
    def files(self) -> StoredConfig:
        """The stored configuration after the change."""
        return self.old_files if self.pool is None else config_with_pool(self.old_files, self.pool)

    @property
    def is_empty(self) -> bool:
        is_stored = self.files == self.old_files and not differences(self.old_spec, self.resources or {})
        return is_stored and not self.restarts and not self.resizes

    def lines(self) -> list[str]:
        """Describe each value that changes."""
        lines = differences(self.old_template, self.resources or {})
        if self.pool is not None and self.resizes:
            old = sorted({format_amount("memory", pool.size) for pool in self.old_pools.values()})
            lines.append(f"buffer pool: {', '.join(old)} -> {format_amount('memory', self.pool)}")
        return lines

    def steps(self, restarts: Sequence[str]) -> list[str]:
        """Describe the actions in order, given those of the rolling restart."""
        pods = ["write the resources to spec.podSpec and the StatefulSet"] if self.resources is not None else []
        pods += restarts if self.restarts else []
        pool = ["resize the buffer pool of each member online, and wait for it"] if self.resizes else []
        pool += ["store the pool's size in spec.mycnf and the ConfigMap"] if self.files != self.old_files else []
        return pool + pods if self.shrinks else pods + pool

    def scope(self) -> list[str]:
        """Return what an approval covers."""
        scope = [*self.lines(), *self.steps([])]
        if self.resizes:
            scope += [f"resize the buffer pool of {pod}" for pod in self.old_pools]
        if self.restarts:
            scope += restart_scope(self.old_pools, len(self.old_pools))
        return scope

    def state(self) -> dict[str, Any]:
        """Serialize the change for the cluster lock."""
        return {"change": asdict(self)}

    @classmethod
    def of(cls, state: Mapping[str, Any]) -> ResourceChange:
        """Load the change from the cluster lock. Raise StepError if a manual edit made it invalid."""
        try:
            values = state["change"]
            pools = {pod: Pool(**pool) for pod, pool in values["old_pools"].items()}
            return cls(**{**values, "old_files": StoredConfig(**values["old_files"]), "old_pools": pools})
        except (KeyError, TypeError, AttributeError) as error:
            raise StepError(f"The state that set-resources saved in the cluster lock is invalid: {error!r}.") from error


def pool_of(server: Server) -> Pool:
    return Pool(int(server.settings[POOL]), int(server.persisted[POOL]) if POOL in server.persisted else None)


def rounded_pool(size: int, servers: Sequence[Server]) -> int:
    """Round a pool size up until it consists of whole chunks on every server."""
    while (larger := max(rounded(POOL, size, server.settings) for server in servers)) != size:
        size = larger
    return size


def largest_pool(pools: Mapping[str, Pool], files: StoredConfig) -> int:
    """Return the largest pool that a member has now, or would have after a restart or a rebuild."""
    stored = settings_of(files.config_map).get(POOL)
    sizes = [max(pool.size, pool.persisted or 0) for pool in pools.values()]
    return max([*sizes, parse_pool(stored) if stored else 0])


def pool_refusals(change: ResourceChange, limit: int, servers: Sequence[Server]) -> list[str]:
    """Return the reasons why the pool cannot have its size. `limit` is the new memory limit, or 0 if there is none."""
    pool = change.pool or largest_pool(change.old_pools, change.old_files)
    reasons = []
    if 0 < limit < needed_memory(pool):
        reasons.append(
            f"a buffer pool of {format_amount('memory', pool)} does not fit the memory limit of "
            f"{format_amount('memory', limit)}: set memory to at least "
            f"{format_amount('memory', needed_memory(pool))}, or set a smaller buffer-pool"
        )
    if (
        change.resizes
        and pool < GIB
        and any(int(each.settings["innodb_buffer_pool_instances"]) > 1 for each in servers)
    ):
        reasons.append(
            "MySQL cannot shrink a buffer pool that has several instances below 1Gi: run set-config with "
            "innodb_buffer_pool_instances=1 first"
        )
    return reasons


def memory_warnings(change: ResourceChange, limit: int, servers: Sequence[Server]) -> list[str]:
    """Return a warning if the pool fits the memory limit only while the other caches are not full."""
    pool = change.pool or largest_pool(change.old_pools, change.old_files)
    sizes = {name: max(int(server.settings.get(name) or 0) for server in servers) for name in CACHES}
    if not needed_memory(pool) <= limit < needed_memory(pool) + sum(sizes.values()):
        return []
    caches = " and ".join(f"{CACHES[name]} ({name}={format_amount('memory', size)})" for name, size in sizes.items())
    return [
        f"only {format_amount('memory', limit - needed_memory(pool))} remains for connections, {caches}, so a server "
        "may be killed under load. Add memory, or lower those variables with set-config."
    ]
