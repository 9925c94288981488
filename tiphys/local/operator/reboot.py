"""Decide which server, if any, can safely bootstrap the group.

Two bootstraps would create two groups that both accept writes. The operator therefore bootstraps only if it is sure
that no group is running, and it chooses a server that has every transaction. The choice is recorded in the annotation
`names.ANNOTATION_BOOTSTRAP` before the bootstrap starts. This keeps a restarted operator from choosing a second server
while the first is still bootstrapping.

Like Oracle's operator, it reboots a group only if every pod responds, however long that takes. And it creates
a new cluster on pod 0, even if another server has newer data from an earlier cluster.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from tiphys.local.operator.member import ObservedServer

SILENT_SERVER_TIMEOUT = 120.0
"""Seconds to wait for all stopped servers to start again before reporting that the group cannot be rebooted."""


@dataclass(frozen=True)
class BootstrapIntent:
    """A recorded decision to bootstrap the group on a specific server, identified by pod UID and server UUID."""

    pod: str
    server: str


@dataclass(frozen=True)
class StartGroup:
    """The decision to bootstrap the group on `member`."""

    member: ObservedServer


@dataclass(frozen=True)
class Wait:
    """The decision not to bootstrap a group now. `stuck` is true if manual intervention is required."""

    reason: str
    stuck: bool = False


def choose_seed(
    members: Sequence[ObservedServer],
    expected: int,
    created: bool,
    intent: BootstrapIntent | None,
    outage_seconds: float,
) -> StartGroup | Wait:
    """Return the server that should bootstrap the group, or the reason to wait.

    Args:
        expected: Number of servers in the cluster's spec.
        created: Whether the group has run before.
        intent: An earlier bootstrap decision that is not known to have completed.
        outage_seconds: Time since a running group was last seen.
    """
    for member in members:
        if member.view and member.view.in_group:
            return Wait(f"{member.name} is already in a group")
        if member.view and member.view.starting:
            return Wait(f"{member.name} is starting Group Replication")
        if member.view and member.view.rejoining:
            return Wait(f"waiting for the auto-rejoin attempts of {member.name} to finish")
    blocked = _blocked_by(intent, members)
    if blocked:
        return blocked
    candidates = [m for m in members if m.ordinal < expected and m.deleting is None and m.view and m.configured]
    if not created:
        first = next((m for m in candidates if m.ordinal == 0), None)
        return StartGroup(first) if first else Wait("ordinal 0 is not configured yet")
    missing = _missing(members, expected)
    unresponsive = [name for name, running in missing if running]
    if unresponsive:
        return Wait(
            f"{', '.join(unresponsive)} is running but not responding, and might be in a group or have newer data"
        )
    if missing:
        names = ", ".join(name for name, _ in missing)
        stuck = outage_seconds >= SILENT_SERVER_TIMEOUT
        return Wait(f"the group is rebooted only if every pod responds, but there is no response from {names}", stuck)
    return _most_advanced(candidates, members)


def reboot_error(seed: ObservedServer, members: Sequence[ObservedServer]) -> str:
    """Return the error with which MySQL Shell would fail to reboot the group from `seed`, or an empty string.

    The reboot fails if a server in the cluster metadata was replaced by an empty one (observed with 9.3.0-2.2.4).
    """
    metadata = seed.view.metadata if seed.view else None
    labels = {instance.label for instance in metadata.instances} if metadata else set()
    empty = ", ".join(member.name for member in members if member.view and member.view.empty and member.name in labels)
    return empty and f"MySQL Shell error 51002: the cluster metadata lists {empty}, which is now an empty server"


def _blocked_by(intent: BootstrapIntent | None, members: Sequence[ObservedServer]) -> Wait | None:
    """Return a `Wait` if the server previously chosen to bootstrap the group is running but not responding."""
    if intent is None:
        return None
    member = next((m for m in members if m.uid == intent.pod), None)
    if member and member.running and member.view is None:
        return Wait(f"{member.name} was chosen to bootstrap the group and is not responding")
    return None


def _missing(members: Sequence[ObservedServer], expected: int) -> list[tuple[str, bool]]:
    """Return the servers that did not respond, each as its name and whether its mysqld process is running."""
    ordinals = {member.ordinal for member in members}
    missing = [(f"ordinal {ordinal}", False) for ordinal in range(expected) if ordinal not in ordinals]
    return missing + [(m.name, m.running) for m in members if m.view is None or not m.configured]


def _most_advanced(candidates: Sequence[ObservedServer], members: Sequence[ObservedServer]) -> StartGroup | Wait:
    """Choose a bootstrap candidate that has every responding server's transactions, or return a `Wait` if none has."""
    answered = [m for m in members if m.view]
    for candidate in sorted(candidates, key=lambda m: m.ordinal):
        if all(candidate.view.gtids.contains(other.view.gtids) for other in answered if candidate.view and other.view):
            return StartGroup(candidate)
    if leaving := [m.name for m in answered if m.deleting is not None]:
        return Wait(f"{', '.join(leaving)} is being deleted and might have newer data")
    counts = ", ".join(f"{m.name} {len(m.view.gtids)}" for m in answered if m.view)
    return Wait(
        "the servers have diverged, so a reboot from any of them would lose transactions (transaction counts: "
        f"{counts}). Decide which server's data to keep, and delete the other servers' PersistentVolumeClaims",
        stuck=True,
    )
