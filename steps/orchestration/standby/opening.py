"""Opens a fenced cluster for writes. This is also the rollback of a demotion and of a promotion."""

import time
from collections.abc import Collection
from dataclasses import replace

from steps.backups.loading.read_only import writable
from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.standby_role import Phase, Role, change_role, role_of
from steps.cluster.operations.event_handover import set_status
from steps.cluster.operations.repair.lockout import REFUSALS, try_write
from steps.cluster.operations.standby_fence import Primary, control_primary, open_primary
from steps.cluster.operations.write_check import prove_write
from steps.cluster.state.events import ENABLED, Event, read_events, read_group_events
from steps.cluster.state.login import router_login
from steps.core.errors import Temporary
from steps.core.log import log

FAILOVER_SECONDS = 180
"""Time for which work on the primary is repeated, so that a failover does not end a switch."""


def alter_events(primary: Primary, events: Collection[Event], clause: str) -> None:
    for event in events:
        with writable(primary.connection, event.schema):
            set_status(primary.connection, event, clause)


def open_cluster(cluster: ClusterHandle) -> None:
    """Lift the fence and enable the recorded events, if the cluster's phase is OPENING."""

    def attempt() -> None:
        with control_primary(cluster) as primary:
            role = role_of(cluster.read())
            if role.phase != Phase.OPENING:
                return
            primary.lift_fence()
            role = change_role(cluster, role, replace(role, opened_at=role.opened_at or time.time()))
            _enable_recorded(primary, role, read_events(primary.connection))
            change_role(cluster, role, replace(role, phase=Phase.PRIMARY))

    retry_temporary(attempt, FAILOVER_SECONDS)


def resume_opened_events(cluster: ClusterHandle) -> None:
    """Enable the events of `open_cluster` again, if a failover has stopped them since.

    `keeping_events` cannot do this. It records an event only once it is enabled, and the primary can fail earlier.
    """
    role = role_of(cluster.read())

    def attempt() -> None:
        with open_primary(cluster) as primary:
            found = read_group_events(primary.topology, primary.credentials)
            unfinished = [each for each in found.unknown if not each.was_due]  # A one-time event may have run.
            _enable_recorded(primary, role, [*found.stopped, *unfinished])

    if role.events:
        retry_temporary(attempt, FAILOVER_SECONDS)


def disable_unrecorded_events(cluster: ClusterHandle) -> None:
    """After a planned switch, set the events that were off at the source to DISABLED, so that their status is known."""
    role = role_of(cluster.read())
    if not role.fenced_at:
        return
    with open_primary(cluster) as primary:
        unknown = read_group_events(primary.topology, primary.credentials).unknown
        of_source = [each for each in unknown if each.altered <= role.fenced_at]
        alter_events(primary, [each for each in of_source if [each.schema, each.name] not in role.events], "DISABLE")


def _enable_recorded(primary: Primary, role: Role, events: Collection[Event]) -> None:
    recorded = [each for each in events if [each.schema, each.name] in role.events]
    if stopped := [each for each in recorded if each.status != ENABLED]:
        alter_events(primary, stopped, "ENABLE")
        log("events-enabled", events=list(map(str, stopped)), primary=primary.member.pod)


def prove_open(cluster: ClusterHandle) -> None:
    """Write through the Router. Root could do that on a fenced cluster too, so an ordinary account is also tried."""

    def attempt() -> None:
        with open_primary(cluster) as primary:
            member, root = primary.member, primary.credentials
        router = router_login(cluster, root)
        if router and (error := try_write(member.address, router)) in REFUSALS:
            raise Temporary(f"{member.pod} rejects the writes of an ordinary account with error {error}.")
        has_routers = cluster.read().router_count > 0
        host, port = (
            (cluster.kube.service_address(cluster.name), ROUTER_RW_PORT)
            if has_routers
            else (member.address, SERVER_PORT)
        )
        seconds = prove_write(host, port, {member.pod: member.address}, root)
        log("write-verified", address=f"{host}:{port}", members=1, seconds=round(seconds, 3))

    retry_temporary(attempt, FAILOVER_SECONDS)


def reopen(cluster: ClusterHandle, role: Role) -> None:
    """Undo a demotion. The caller must know that no record of it is valid."""
    change_role(cluster, role, Role(uid=role.uid, phase=Phase.OPENING, events=role.events))
    open_cluster(cluster)


def settle(kube: Kube, cluster: str, _lock: ClusterLock) -> str:
    """Revert a demotion that cannot have written its record, or complete an opening. Return the result."""
    if (resource := kube.find_cluster(cluster)) is None:
        return ""
    role = role_of(resource)
    handle = ClusterHandle(kube, cluster)
    if role.phase == Phase.DEMOTING:
        reopen(handle, role)
    elif role.phase == Phase.OPENING:
        open_cluster(handle)
    elif not role.is_primary:
        return f"{cluster} stays read-only, and is {role.describe()}."
    return f"{cluster} accepts writes."
