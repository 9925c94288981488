"""Resizes the buffer pool of running servers, and stores its size for the servers that start later."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from steps.clients.mysql.connection import Connection, Credentials, query
from steps.clients.mysql.option_file import merge_settings, rounded, same_value, settings_of
from steps.cluster.model.config.stored import StoredConfig
from steps.cluster.model.spec.amounts import MIB
from steps.cluster.model.spec.sizing import POOL
from steps.cluster.state.topology import Topology
from steps.core.errors import StepError, TimedOut
from steps.core.log import log
from steps.core.polling import poll

RESIZE_SECONDS = 1800.0
"""Time allowed for one resize. InnoDB waits for open transactions that use the pages which it withdraws."""
RESIZE_IDLE, RESIZE_FAILED = "0", "7"
"""Values of the status variable `Innodb_buffer_pool_resize_status_code`."""


@dataclass(frozen=True)
class Pool:
    """The buffer pool size of one member, in bytes.

    Attributes:
        persisted: The size in mysqld-auto.cnf, which overrides the option files. None if it is not persisted.
    """

    size: int
    persisted: int | None = None


def resize_members(
    topology: Topology,
    credentials: Credentials,
    pools: Mapping[str, Pool],
    *,
    shrink_only: bool = False,
    check: Callable[[], None] = lambda: None,
) -> None:
    """Resize the pools of the responding members one at a time, with the primary last. The call is idempotent.

    Nothing is persisted until all members have their size, so a server that runs out of memory restarts with its old
    size.

    Args:
        pools: The target of each member, by pod name.
        shrink_only: Leave out the members whose pool would grow.
        check: Called during each wait. If it raises, the resize stops.
    """
    members = [each for each in topology.members if each.pod in pools and each.pod in topology.views]
    resized = []
    for member in sorted(members, key=lambda each: each.is_primary):
        with member.session(credentials) as connection:
            _wait_for_resize(connection, member.pod, check)  # An interrupted attempt may have started one.
            settings = dict(query(connection, "SHOW GLOBAL VARIABLES LIKE 'innodb\\_buffer\\_pool\\_%'"))
            current, size = int(settings[POOL]), rounded(POOL, pools[member.pod].size, settings)
            if size < current or (size > current and not shrink_only):
                query(connection, f"SET GLOBAL {POOL} = %s", [size])
                if failure := _wait_for_resize(connection, member.pod, check):
                    raise StepError(f"{member.pod} could not resize its buffer pool: {failure} Check its log.")
                if query(connection, f"SELECT @@{POOL}")[0][0] == size:
                    log("buffer-pool-resized", pod=member.pod, before=current, now=size)
                else:  # A server with several pool instances ignores a size below 1 GiB.
                    log("warning-given", message=f"{member.pod} keeps the size of its buffer pool until it restarts.")
            resized.append((member, size <= current or not shrink_only))
    for member, has_size in resized:
        check()
        with member.session(credentials) as connection:
            # A pool that grows later keeps its current size across the restart, whatever was persisted before.
            persisted = pools[member.pod].persisted if has_size else query(connection, f"SELECT @@{POOL}")[0][0]
            if persisted is None:
                query(connection, f"RESET PERSIST IF EXISTS {POOL}")
            else:
                query(connection, f"SET PERSIST_ONLY {POOL} = %s", [persisted])


def _wait_for_resize(connection: Connection, pod: str, check: Callable[[], None]) -> str:
    """Wait until no resize is in progress. Return the server's message if the last one failed, or else ""."""
    logged = ""
    for _ in poll(RESIZE_SECONDS, interval=0.2):
        check()
        values = dict(query(connection, "SHOW GLOBAL STATUS LIKE 'Innodb\\_buffer\\_pool\\_resize\\_status%'"))
        status = values["Innodb_buffer_pool_resize_status"]
        code = values.get("Innodb_buffer_pool_resize_status_code") or _code_of(status)
        if code in (RESIZE_IDLE, RESIZE_FAILED) and not status.startswith("Requested"):
            return str(status) if code == RESIZE_FAILED else ""
        if status != logged:
            log("buffer-pool-resize-awaited", pod=pod, status=status)
            logged = status
    raise TimedOut(
        f"{pod} did not resize its buffer pool within {RESIZE_SECONDS:.0f} s: {logged} End its long transactions."
    )


def _code_of(status: str) -> str | None:
    """Return the code of a status message, or None during a resize. MySQL before 8.0.31 reports no code."""
    if status.startswith("Resizing buffer pool failed"):
        return RESIZE_FAILED
    is_idle = not status or status.startswith(("Completed resizing", "Size did not change"))
    return RESIZE_IDLE if is_idle else None


def config_with_pool(files: StoredConfig, size: int) -> StoredConfig:
    """Return the stored configuration with a pool size. A text that already has that size is unchanged."""
    value = str(size) if size % MIB else f"{size // MIB}M"

    def edited(text: str) -> str:
        return text if same_value(settings_of(text).get(POOL, ""), value) else merge_settings(text, {POOL: value})

    return StoredConfig(edited(files.mycnf or ""), edited(files.config_map))


def config_with_old_pool(files: StoredConfig, original: StoredConfig) -> StoredConfig:
    """Return the stored configuration with the pool size of `original`. Other clients' changes are kept."""

    def restored(text: str | None, old: str | None) -> str | None:
        settings = settings_of(old or "")
        values = {POOL: settings[POOL]} if POOL in settings else {}
        edited = merge_settings(text or "", values, () if values else [POOL])
        return old if settings_of(edited) == settings else edited

    return StoredConfig(restored(files.mycnf, original.mycnf), restored(files.config_map, original.config_map) or "")
