"""The controller for one InnoDBCluster, which reconciles it every second and on every watch event."""

import asyncio
import logging
import time
from contextlib import suppress
from dataclasses import replace

from steps.clients.kube.api import Object
from tiphys.local.api.errors import ApiError, NotFound
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import follows_9_3
from tiphys.local.innodbcluster.backup_spec import parse_init
from tiphys.local.innodbcluster.spec import ClusterSpec, InvalidSpec, parse
from tiphys.local.innodbcluster.sql import SqlError
from tiphys.local.operator import ensure, versions
from tiphys.local.operator.context import ClusterContext, SharedContext
from tiphys.local.operator.decide import awaits_expulsion
from tiphys.local.operator.diagnose import Diagnosis, diagnose, has_many_primaries
from tiphys.local.operator.dissolve import dissolve
from tiphys.local.operator.group_recovery import GroupRecovery
from tiphys.local.operator.member import ObservedServer, from_pod, seconds_since_deletion
from tiphys.local.operator.member_actions import MemberActions
from tiphys.local.operator.metadata_updates import MetadataUpdates
from tiphys.local.operator.pod_events import NewPodChecks
from tiphys.local.operator.probe import Prober
from tiphys.local.operator.publish import (
    add_finalizer,
    publish_delay,
    publish_status,
    record_creation,
    remove_finalizers,
    set_cluster_finalizer,
)
from tiphys.local.operator.registration import is_blind

log = logging.getLogger(__name__)

POLL_SECONDS = 1.0
BUSY_POLL_SECONDS = 0.3
"""Reconcile interval while a change is in progress."""
INVALID_POLL_SECONDS = 10.0
"""Reconcile interval while the spec is invalid. A change to the spec still triggers a reconcile immediately."""
EXPULSION_POLL_SECONDS = 0.1
"""Reconcile interval while a crashed server is waiting to be expelled.

With MySQL's defaults, the other members try to connect to the server within a second of expelling it. Their next
attempt comes 7 s later. The interval is short so that the server starts to rejoin in time for the first attempt.
"""


class ClusterController:
    def __init__(self, shared: SharedContext, namespace: str, name: str):
        self._context = ClusterContext(shared, (namespace, name))
        self.wake = self._context.wake
        self._prober = Prober(shared.threads)
        self._new_pods = NewPodChecks(shared.pace.check_seconds)
        self._members = MemberActions(self._context)
        self._recovery = GroupRecovery(self._context)
        self._metadata = MetadataUpdates(self._context)
        self._ensured: tuple[str, float] | None = None
        self._may_dissolve = True

    async def run(self) -> None:
        """Reconcile in a loop, retrying after API errors."""
        context = self._context
        try:
            while True:
                interval = POLL_SECONDS
                self.wake.clear()
                cluster = context.shared.clusters.objects.get(context.key)
                if cluster is None:
                    return
                try:
                    interval = await self._reconcile(cluster)
                except ApiError as error:
                    log.info("reconcile-delayed", extra={"cluster": context.key[1], "error": str(error)})
                except Exception:
                    log.exception("reconcile-failed", extra={"cluster": context.key[1]})
                with suppress(TimeoutError):
                    await asyncio.wait_for(self.wake.wait(), interval)
                if self.wake.is_set():
                    await asyncio.sleep(0.05)  # Wait briefly, so that one reconcile handles a burst of events.
        finally:
            for task in context.tasks.values():
                task.cancel()
            self._prober.close()

    async def _reconcile(self, cluster: Object) -> float:  # noqa: C901
        """Reconcile the cluster once and return the number of seconds until the next reconcile."""
        context, kube = self._context, self._context.kube
        deleting = bool(cluster["metadata"].get("deletionTimestamp"))
        if names.FINALIZER_KOPF not in (cluster["metadata"].get("finalizers") or []):
            await add_finalizer(kube, "innodbclusters", cluster, names.FINALIZER_KOPF)
        created = bool((cluster.get("status") or {}).get("createTime"))
        try:
            spec = versions.with_version(parse(cluster), cluster)
            if not created:
                parse_init(cluster)
        except InvalidSpec as error:
            if deleting:
                await self._allow_deletion(cluster)
            else:
                await publish_status(kube, cluster, "INVALID", 0)
                await context.reporter.record_event(cluster, "InvalidArgument", str(error), "Error")
            return INVALID_POLL_SECONDS
        if deleting and not created and await self._waits_for_first_server(spec):
            return POLL_SECONDS
        if deleting and created and self._may_dissolve:
            await self._dissolve()
        if deleting:
            await ensure.scale_to_zero(kube, spec.name, spec.namespace)
        else:
            await self._ensure_objects(cluster, spec)
        pods = context.pods("mysqld")
        members = await self._read_members(pods)
        if not deleting:
            await self._add_finalizers(cluster, pods, members)
            if has_many_primaries(members):
                # Leave a multi-primary group alone. MySQL Shell would not manage it either, due to a metadata mismatch.
                return POLL_SECONDS
        diagnosis = diagnose(members, created, deleting)
        primary_unregistered = not deleting and is_blind(diagnosis)
        if primary_unregistered:
            diagnosis = replace(diagnosis, status="OFFLINE_UNCERTAIN", online=())
        is_fenced = not deleting and await self._has_fenced_writes(diagnosis)
        if is_fenced:
            diagnosis = replace(diagnosis, status="NO_QUORUM", online=())
        await context.reporter.report(cluster, pods, members, diagnosis)
        if primary_unregistered or is_fenced:
            return POLL_SECONDS
        if deleting and not pods:
            await self._allow_deletion(cluster)
            return BUSY_POLL_SECONDS
        if not created and diagnosis.group and not deleting:
            await record_creation(kube, cluster)
            return BUSY_POLL_SECONDS
        new = await self._look_at_new_pods(pods, members)
        unhandled = context.events.unhandled(pods, members)
        due = {m.uid for m in members if m.uid in unhandled and (m.guarded or m in new)}
        self._members.start(cluster, pods, members, diagnosis, deleting, due)
        if not deleting:
            await self._recovery.start_group(cluster, spec, pods, members, diagnosis, is_due=bool(due))
            if unhandled:
                self._recovery.restore_quorum(cluster, members, diagnosis)
            self._metadata.start(spec, members, diagnosis)
            await self._metadata.restart_lost_routers(cluster, members, diagnosis)
            await ensure.ensure_routers(kube, spec, complete=len(diagnosis.online) >= spec.instances)
        if any(awaits_expulsion(member, diagnosis) for member in members):
            return EXPULSION_POLL_SECONDS
        complete = diagnosis.status == "ONLINE" and len(diagnosis.online) == len(pods) == spec.instances
        idle = complete and not context.tasks and not context.registrations.pending
        return POLL_SECONDS if idle else BUSY_POLL_SECONDS

    async def _look_at_new_pods(self, pods: list[Object], members: list[ObservedServer]) -> list[ObservedServer]:
        """Return the new servers that the operator looks at now."""
        new = [(pod, member) for pod, member in zip(pods, members, strict=True) if not member.guarded]
        due = [member for pod, member in new if self._new_pods.is_due(pod, member)]
        for pod, member in new:
            if until := self._new_pods.postponed_until(member.uid):
                await publish_delay(self._context.kube, pod, until)
        return due

    async def _dissolve(self) -> None:
        """Try once to dissolve the group through pod 0. The deletion continues after a failure."""
        context = self._context
        members = await self._read_members(context.pods("mysqld"))
        diagnosis = diagnose(members, created=True, deleting=True)
        online = [member for member in members if member.name in diagnosis.online]
        primary = next((m for m in online if m.view and m.view.uuid == diagnosis.primary), None)
        self._may_dissolve = False
        if primary is None or not any(member.ordinal == 0 for member in online):
            return
        admin = await context.admin_account()
        if follows_9_3(admin):
            secondaries = [member.address for member in online if member is not primary]
            try:
                await context.in_thread(dissolve, primary.address, secondaries, admin)
            except SqlError as error:
                log.warning("task-failed", extra={"cluster": context.key[1], "task": "dissolve", "error": str(error)})

    async def _waits_for_first_server(self, spec: ClusterSpec) -> bool:
        """Operator 9.3 retries a deletion until it can connect to the first pod, unless the StatefulSet is gone."""
        first = min(self._context.pods("mysqld"), key=lambda pod: pod["metadata"]["name"], default=None)
        if first is None or from_pod(first, None, None).configured:
            return False
        try:
            stateful_set = await self._context.kube.get("statefulsets", spec.name, spec.namespace)
        except NotFound:
            return False
        return bool(stateful_set["spec"]["replicas"])

    async def _has_fenced_writes(self, diagnosis: Diagnosis) -> bool:
        """MySQL Shell reports FENCED_WRITES only in a ClusterSet. Operator 9.3 takes that for a lost quorum."""
        group = diagnosis.group
        is_fenced = group is not None and group.uuid == diagnosis.primary and group.is_fenced
        return is_fenced and follows_9_3(await self._context.admin_account())

    async def _allow_deletion(self, cluster: Object) -> None:
        finalizers = names.FINALIZER_CLUSTER, names.FINALIZER_KOPF
        await remove_finalizers(self._context.kube, "innodbclusters", cluster, *finalizers)

    async def _ensure_objects(self, cluster: Object, spec: ClusterSpec) -> None:
        """Create the cluster's missing objects. This runs when the spec changes, and otherwise every 15 s."""
        key = repr((spec, cluster["metadata"].get("generation")))
        if self._ensured and self._ensured[0] == key and time.monotonic() - self._ensured[1] < 15:
            return
        context = self._context
        if event := await versions.apply_version_change(context.kube, spec, cluster):
            await context.reporter.record_event(cluster, event.reason, event.text, event.kind)
        await ensure.ensure_objects(context.kube, spec, context.shared.pace.pre_stop_seconds)
        self._ensured = (key, time.monotonic())

    async def _read_members(self, pods: list[Object]) -> list[ObservedServer]:
        unprobed = [from_pod(pod, None, seconds_since_deletion(pod)) for pod in pods]
        # Query only the servers that the sidecar has configured, because the sidecar creates the operator's account.
        addresses = {m.uid: m.address for m in unprobed if m.address and m.running and m.configured}
        if not addresses:
            return unprobed
        views = await self._prober.ask_all(addresses, await self._context.admin_account())
        return [from_pod(pod, views.get(m.uid), m.deleting) for pod, m in zip(pods, unprobed, strict=True)]

    async def _add_finalizers(self, cluster: Object, pods: list[Object], members: list[ObservedServer]) -> None:
        """Add finalizers to the cluster and its new pods, so that their deletion waits for the operator."""
        kube = self._context.kube
        for pod, member in zip(pods, members, strict=True):
            if not member.held and member.deleting is None:
                await add_finalizer(kube, "pods", pod, names.FINALIZER_KOPF)
        has_cluster_finalizer = names.FINALIZER_CLUSTER in (cluster["metadata"].get("finalizers") or [])
        if not has_cluster_finalizer and any(member.configured for member in members):
            await set_cluster_finalizer(kube, cluster)
