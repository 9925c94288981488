"""Keep a cluster's metadata up to date, and restart Routers that can no longer reach it."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from tiphys.local.api.errors import ApiError
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import group_statements
from tiphys.local.innodbcluster.metadata import ClusterMetadata, Instance
from tiphys.local.innodbcluster.spec import ClusterSpec
from tiphys.local.operator import group
from tiphys.local.operator.context import ClusterContext
from tiphys.local.operator.desired_metadata import desired_metadata, lost_routers
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import Member


class MetadataUpdates:
    def __init__(self, context: ClusterContext) -> None:
        self._context = context

    def start(self, spec: ClusterSpec, members: Sequence[Member], diagnosis: Diagnosis) -> None:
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
        self, cluster: Mapping[str, Any], members: Sequence[Member], diagnosis: Diagnosis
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
