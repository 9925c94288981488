"""Pure functions that find obstacles to a change of group mode and explain their consequences."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from steps.cluster.state.topology import Topology
from steps.core.blocker import Blocker
from steps.core.text import join_names

OPEN_SECONDS = 10
"""Minimum age at which an open transaction is reported as a finding."""
INCREMENT = 7
"""The default `auto_increment_increment` in multi-primary mode. Tiphys raises it for groups with more members."""


class Mode(StrEnum):
    """The mode of a group, which determines whether one member or all members accept writes."""

    MULTI = "multi-primary"
    SINGLE = "single-primary"


ACCEPTABLE = ("tables-without-key", "cascading-foreign-keys", "serializable-sessions", "open-transactions")
"""Findings that the user may override with `accept`. These problems can make writes fail, but cannot lose data."""


@dataclass(frozen=True)
class Server:
    """The state of one ONLINE member.

    Attributes:
        single: Value of ``group_replication_single_primary_mode``.
        isolation: Global ``transaction_isolation``.
        serializable: Number of client sessions that use SERIALIZABLE.
        increment: Global ``auto_increment_increment``.
        offset: Global ``auto_increment_offset``.
        open_seconds: Age of each open transaction.
        stages: Stages of any group action that is in progress.
    """

    single: bool = True
    isolation: str = "REPEATABLE-READ"
    serializable: int = 0
    increment: int = 1
    offset: int = 1
    server_id: int = 0
    open_seconds: tuple[int, ...] = ()
    stages: tuple[str, ...] = ()


@dataclass(frozen=True)
class GroupInventory:
    """The state of a group before a mode switch.

    Attributes:
        servers: State of each ONLINE member, by pod name.
        silent: The error for each ONLINE member that did not respond.
        keyless: Tables with neither a primary key nor a NOT NULL unique key.
        engines: Tables that do not use InnoDB, each with its engine.
        cascades: Foreign keys with cascading actions, each with its table.
        waiting: Server pods that are not Ready, each with the reason.
    """

    topology: Topology
    servers: Mapping[str, Server] = field(default_factory=dict)
    silent: Mapping[str, str] = field(default_factory=dict)
    keyless: Sequence[str] = ()
    engines: Sequence[str] = ()
    cascades: Sequence[str] = ()
    waiting: Sequence[str] = ()

    @property
    def mode(self) -> Mode | None:
        """The mode that all responding members report, or None if they disagree or none responds."""
        single_primary = {server.single for server in self.servers.values()}
        return None if len(single_primary) != 1 else Mode.SINGLE if single_primary == {True} else Mode.MULTI


def findings(inventory: GroupInventory, mode: Mode) -> list[Blocker]:
    """Return the obstacles to switching to a mode now."""
    general = [*_group_findings(inventory, mode), *_activity_findings(inventory, mode)]
    return general if mode is Mode.SINGLE else [*general, *_table_findings(inventory), *_session_findings(inventory)]


def _obstacle(name: str, seen: str, means: str, cure: str) -> Blocker:
    """Return the reason to refuse. `means` is the consequence in the requested mode."""
    details = {"name": name, "seen": seen, "means": means}
    return Blocker(f"{name}: {seen}. {means}. To fix: {cure}", name=name if name in ACCEPTABLE else "", details=details)


def _group_findings(inventory: GroupInventory, mode: Mode) -> Iterator[Blocker]:
    topology = inventory.topology
    majority = topology.expected // 2 + 1
    is_whole = topology.online == len(topology.members) == topology.expected
    is_enough = topology.online >= majority and topology.online == len(topology.members)
    if not (is_whole if mode is Mode.MULTI else is_enough):
        silent = "; ".join(f"{pod}: {why}" for pod, why in topology.unreachable.items())
        needed = topology.expected if mode is Mode.MULTI else majority
        yield _obstacle(
            "members",
            f"{topology.summary()}{'; ' + silent if silent else ''}, expected {needed} of {topology.expected} "
            "ONLINE, with no member joining or UNREACHABLE",
            "An absent member keeps the old mode and could not rejoin",
            "run check-cluster and repair the member",
        )
    if inventory.waiting and mode is Mode.MULTI:
        yield _obstacle(
            "pods",
            ", ".join(inventory.waiting),
            "In multi-primary mode, Oracle's operator cannot rejoin a server to the group",
            "wait until every server pod is Ready, or find the cause with kubectl describe pod",
        )
    if inventory.silent:
        reasons = "; ".join(f"{pod}: {why}" for pod, why in inventory.silent.items())
        yield _obstacle("silent", reasons, "The member's settings are unknown", "run check-cluster, then try again")
    versions = sorted({member.version for member in topology.members})
    if len(versions) > 1 and mode is Mode.MULTI:
        yield _obstacle(
            "versions",
            f"members run {', '.join(versions)}",
            "In multi-primary mode, members with a newer version are read-only",
            "finish the upgrade first",
        )


def _activity_findings(inventory: GroupInventory, mode: Mode) -> Iterator[Blocker]:
    for pod, server in sorted(inventory.servers.items()):
        if server.stages:
            yield _obstacle(
                "running-action",
                f"{pod}: {', '.join(server.stages)}",
                "Another group action is in progress, and only one can run at a time",
                "wait for it to finish",
            )
        old = [age for age in server.open_seconds if age >= OPEN_SECONDS]
        if old:
            means = (
                "The switch may wait for these transactions"
                if mode is Mode.MULTI
                else (
                    "On a member that becomes a secondary, COMMIT fails (error 1290) and the transaction is rolled back"
                )
            )
            yield _obstacle(
                "open-transactions",
                f"{pod}: {len(old)} open for {OPEN_SECONDS} s or more, the oldest for {max(old)} s",
                means,
                "wait for the transactions to finish",
            )


def _table_findings(inventory: GroupInventory) -> Iterator[Blocker]:
    if inventory.engines:
        yield _obstacle(
            "engines",
            join_names(inventory.engines, 5),
            "Only InnoDB transactions can be certified, so the group rejects writes to these tables (error 3098)",
            "ALTER TABLE ... ENGINE=InnoDB",
        )
    if inventory.keyless:
        yield _obstacle(
            "tables-without-key",
            join_names(inventory.keyless, 5),
            "Conflict detection needs a key, so the group rejects writes to these tables in either mode (error 3098)",
            "ALTER TABLE ... ADD PRIMARY KEY",
        )
    if inventory.cascades:
        yield _obstacle(
            "cascading-foreign-keys",
            join_names(inventory.cascades, 5),
            "Cascaded changes are not certified, so in multi-primary mode the group rejects all writes to the "
            "child tables and cascading writes to the parent tables (error 3098)",
            "change the keys to RESTRICT and let the application delete the child rows",
        )


def _session_findings(inventory: GroupInventory) -> Iterator[Blocker]:
    serializable = sorted(pod for pod, server in inventory.servers.items() if server.isolation == "SERIALIZABLE")
    if serializable:
        yield _obstacle(
            "isolation",
            f"transaction_isolation is SERIALIZABLE on {', '.join(serializable)}",
            "In multi-primary mode, the group rejects all writes at this isolation level (error 3098)",
            "SET PERSIST transaction_isolation = 'READ-COMMITTED'",
        )
    sessions = {pod: server.serializable for pod, server in sorted(inventory.servers.items()) if server.serializable}
    if sessions and not serializable:
        yield _obstacle(
            "serializable-sessions",
            ", ".join(f"{number} on {pod}" for pod, number in sessions.items()),
            "These sessions use SERIALIZABLE, so their writes fail in multi-primary mode (error 3098)",
            "change the application to use READ COMMITTED",
        )


def numbering(servers: Mapping[str, Server]) -> dict[str, tuple[int, int]]:
    """Return a new auto_increment_increment and auto_increment_offset for each pod, or nothing if no change is needed.

    By default, Group Replication sets an increment of 7 and uses the server ID as the offset. The operator's server IDs
    start at 1000, and the MySQL manual says that an offset greater than the increment is ignored, so members could
    generate the same values. MySQL 9.7.4 generated distinct values in a test, but that is not guaranteed.
    """
    increments = {server.increment for server in servers.values()}
    offsets = {server.offset for server in servers.values()}
    increment = max(increments, default=1)
    if len(increments) == 1 and increment >= len(servers) == len(offsets) and max(offsets) <= increment:
        return {}
    increment = max(INCREMENT, len(servers))
    return {pod: (increment, number) for number, pod in enumerate(sorted(servers), start=1)}
