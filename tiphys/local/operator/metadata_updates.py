"""Keep a cluster's metadata up to date, and restart Routers that can no longer reach it."""

import time
from collections.abc import Iterable, Mapping, Sequence, Set
from contextlib import suppress
from functools import partial
from typing import Any

from steps.core.timestamps import require_time
from tiphys.local.api.errors import ApiError
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import group_statements
from tiphys.local.innodbcluster.metadata import ClusterMetadata, Instance, RouterInstance, router_id
from tiphys.local.innodbcluster.spec import ClusterSpec
from tiphys.local.operator import group
from tiphys.local.operator.context import ClusterContext
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import ObservedServer


def desired_metadata(
    current: ClusterMetadata,
    members: Sequence[ObservedServer],
    diagnosis: Diagnosis,
    router_pods: Iterable[Mapping[str, Any]],
    due: Set[str] = frozenset(),
) -> ClusterMetadata:
    """Return the desired contents of the cluster metadata.

    A new server is added once its registration delay has passed. Its entry is kept as long as its pod exists, even if
    the server is unresponsive or was replaced by an empty one. If the pod is being deleted, the entry is removed as
    soon as the server has left the group, or when the operator stops waiting for that.

    Args:
        due: UUIDs of the new members that are due for registration (see `Registrations.due`).
    """
    states = {peer.uuid: peer.state for peer in diagnosis.group.peers} if diagnosis.group else {}
    by_uuid = {item.uuid: item for item in current.instances}
    by_label = {item.label: item for item in current.instances}
    instances = set()
    for member in members:
        uuid = member.view.uuid if member.view else ""
        old = by_uuid.get(uuid) or by_label.get(member.name)
        if uuid in states and (uuid in by_uuid or uuid in due):
            instances.add(Instance(uuid, member.address, member.name))
        elif old and (member.deleting is None or (old.uuid in states and member.guarded)):
            instances.add(Instance(uuid, member.address, member.name) if uuid == old.uuid else old)
    routers = {
        RouterInstance(router_id(pod["metadata"]["uid"]), pod["metadata"]["name"], pod["status"]["podIP"])
        for pod in router_pods
        if (pod.get("status") or {}).get("podIP") and not pod["metadata"].get("deletionTimestamp")
    }
    return ClusterMetadata(current.cluster, frozenset(instances), frozenset(routers))


LOST_SECONDS = 15.0
"""Time that a Router has to reconnect after a group restart. Routers check in every 5 s (ten times their TTL)."""


def lost_routers(
    router_pods: Iterable[Mapping[str, Any]], check_ins: Mapping[int, float], rebooted_at: float, now: float
) -> list[str]:
    """Return the names of the Router pods that have not reconnected since the group was restarted.

    Locally, Routers know servers by IP address. If every server gets a new address during an outage, a Router keeps
    trying the old ones and must be restarted. On a real cluster, it would use stable DNS names.

    Args:
        check_ins: Unix time of each Router's last check-in, by router_id.
        rebooted_at: Unix time at which the group was restarted.
        now: Current Unix time.
    """
    if now - rebooted_at < LOST_SECONDS:
        return []
    lost = []
    for pod in router_pods:
        meta = pod["metadata"]
        created_at = require_time(meta["creationTimestamp"]).timestamp()
        last_check_in = check_ins.get(router_id(meta["uid"]))
        if (
            created_at < rebooted_at
            and not meta.get("deletionTimestamp")
            and last_check_in is not None
            and last_check_in < rebooted_at
        ):
            lost.append(str(meta["name"]))
    return lost


class MetadataUpdates:
    def __init__(self, context: ClusterContext) -> None:
        self._context = context

    def start(self, spec: ClusterSpec, members: Sequence[ObservedServer], diagnosis: Diagnosis) -> None:
        """Start a task that creates or updates the cluster metadata if it is missing or out of date."""
        context = self._context
        primary = next((m for m in members if m.view and m.view.uuid == diagnosis.primary), None)
        if primary is None or primary.view is None:
            return
        current = primary.view.metadata
        if current is None or current.cluster != spec.group_name:
            first = Instance(primary.view.uuid, primary.address, primary.name)
            context.start_task("metadata", partial(self._create, spec, first))
            return
        due = context.registrations.due(members, diagnosis, current)
        desired = desired_metadata(current, members, diagnosis, context.pods("mysqlrouter"), due)
        if desired != current:
            context.start_task("metadata", partial(self._update, spec, primary.address, current, desired))

    async def _create(self, spec: ClusterSpec, first: Instance) -> None:
        context = self._context
        statements = group_statements(await context.router_account(), await context.backup_account())
        admin = await context.admin_account()
        await context.in_thread(group.create_metadata, first, admin, spec.name, spec.group_name, statements)

    async def _update(
        self, spec: ClusterSpec, address: str, current: ClusterMetadata, desired: ClusterMetadata
    ) -> None:
        admin = await self._context.admin_account()
        await self._context.in_thread(group.update_metadata, address, admin, spec.group_name, current, desired)

    async def restart_lost_routers(
        self, cluster: Mapping[str, Any], members: Sequence[ObservedServer], diagnosis: Diagnosis
    ) -> None:
        """Delete the Router pods that have not reconnected since the group was restarted."""
        context = self._context
        view = next((m.view for m in members if m.view and m.view.uuid == diagnosis.primary), None)
        rebooted_at = (cluster["metadata"].get("annotations") or {}).get(names.ANNOTATION_REBOOT)
        if view is None or not rebooted_at:
            return
        for name in lost_routers(context.pods("mysqlrouter"), view.check_ins, float(rebooted_at), time.time()):
            text = f"Restarting {name} because it has not reconnected to the cluster since the group was restarted"
            await context.reporter.record_event(cluster, "RestartRouter", text)
            with suppress(ApiError):
                await context.kube.delete("pods", name, context.key[0])
