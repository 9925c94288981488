"""Bootstrap a cluster's group if none is running, and restore a lost quorum."""

import json
import logging
import time
from collections.abc import Sequence
from functools import partial
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.spec import ClusterSpec
from tiphys.local.innodbcluster.sql import SqlError
from tiphys.local.operator import group, quorum, reboot
from tiphys.local.operator.context import ClusterContext
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import ObservedServer
from tiphys.local.operator.publish import add_finalizer

log = logging.getLogger(__name__)

REBOOT_RETRY_SECONDS = 70.0
"""Interval between the reboots that MySQL Shell rejects, as observed with Oracle's operator."""


class GroupRecovery:
    def __init__(self, context: ClusterContext) -> None:
        self._context = context
        self._outage_since: float | None = None
        self._was_offline = False
        self._retry_at = 0.0

    async def start_group(  # noqa: C901
        self,
        cluster: Object,
        spec: ClusterSpec,
        pods: Sequence[Object],
        members: Sequence[ObservedServer],
        diagnosis: Diagnosis,
        *,
        is_due: bool,
    ) -> None:
        """Bootstrap the group if none is running and `reboot.choose_seed` allows it.

        The controller awaits this call, so two bootstraps never run concurrently.

        Args:
            is_due: Whether the operator is handling the creation, restart or deletion of a pod.
        """
        created = bool((cluster.get("status") or {}).get("createTime"))
        context, meta = self._context, cluster["metadata"]
        text = (meta.get("annotations") or {}).get(names.ANNOTATION_BOOTSTRAP)
        if diagnosis.group is not None:
            if text:
                await self._save_intent(spec, None)
            elif self._was_offline:
                await self._adopt_group(spec)
            self._outage_since, self._was_offline, self._retry_at = None, False, 0.0
            return
        self._was_offline |= diagnosis.status.startswith("OFFLINE")
        if self._outage_since is None:
            self._outage_since = time.monotonic()
        if not is_due:
            return
        intent = reboot.BootstrapIntent(**json.loads(text)) if text else None
        outage = time.monotonic() - self._outage_since
        decision = reboot.choose_seed(members, spec.instances, created, intent, outage)
        if isinstance(decision, reboot.Wait):
            if created and decision.stuck:
                await context.reporter.record_event(cluster, "CannotReboot", decision.reason, "Warning")
            log.debug("bootstrap-delayed", extra={"cluster": spec.name, "reason": decision.reason})
            return
        if context.tasks:
            return  # Do not bootstrap until the tasks that were started before the outage have finished.
        member = decision.member
        assert member.view is not None
        pod = next(pod for pod in pods if pod["metadata"]["uid"] == member.uid)
        if refusal := context.channels.reason(member):
            await context.reporter.record_event(cluster, "CannotReboot", refusal, "Warning")
            return
        if created and (shell_error := reboot.reboot_error(member, members)):
            await self._report_failed_reboot(cluster, member, shell_error)
            return
        await self._save_intent(spec, reboot.BootstrapIntent(member.uid, member.view.uuid), meta["resourceVersion"])
        reason, verb = ("Rebooting", "Restoring OFFLINE") if created else ("CreateCluster", "Creating")
        await context.reporter.record_event(cluster, reason, f"{verb} cluster at {member.name}")
        await add_finalizer(context.kube, "pods", pod, names.FINALIZER_MEMBER)
        context.monitor.reset()
        context.events.handle_all()
        admin, recovery = await context.admin_account(), await context.recovery_account()
        try:
            await context.in_thread(group.bootstrap, member.address, admin, recovery, spec.group_name)
        except (SqlError, group.GroupError) as error:
            text = f"Bootstrapping the group on {member.name} failed: {error}"
            await context.reporter.record_event(cluster, "BootstrapFailed", text, "Warning")
        context.wake.set()

    async def _report_failed_reboot(self, cluster: Object, seed: ObservedServer, error: str) -> None:
        if time.monotonic() < self._retry_at:
            return
        self._retry_at = time.monotonic() + REBOOT_RETRY_SECONDS
        await self._context.reporter.record_event(cluster, "Rebooting", f"Restoring OFFLINE cluster at {seed.name}")
        # Oracle's operator only logs this error, so its Events suggest that the reboot is in progress.
        log.warning("task-failed", extra={"cluster": self._context.key[1], "task": "reboot", "error": error})

    async def _adopt_group(self, spec: ClusterSpec) -> None:
        """Update the pod labels and Routers for a group that a user has bootstrapped, as after a reboot."""
        self._context.monitor.reset()
        patch = {"metadata": {"annotations": {names.ANNOTATION_REBOOT: f"{time.time():.0f}"}}}
        await self._context.kube.patch("innodbclusters", spec.name, patch, spec.namespace)

    async def _save_intent(
        self, spec: ClusterSpec, intent: reboot.BootstrapIntent | None, version: str | None = None
    ) -> None:
        value = json.dumps({"pod": intent.pod, "server": intent.server}) if intent else None
        meta: dict[str, Any] = {"annotations": {names.ANNOTATION_BOOTSTRAP: value}}
        if intent:
            meta["annotations"][names.ANNOTATION_REBOOT] = f"{time.time():.0f}"
        if version:
            # Make the patch fail if the InnoDBCluster has changed since it was read. The next reconcile tries again.
            meta["resourceVersion"] = version
        await self._context.kube.patch("innodbclusters", spec.name, {"metadata": meta}, spec.namespace)

    def restore_quorum(self, cluster: Object, members: Sequence[ObservedServer], diagnosis: Diagnosis) -> None:
        """Start a task that forces a quorum if the group has lost it and `quorum.choose_survivor` allows it."""
        if survivor := quorum.choose_survivor(members, diagnosis):
            self._context.start_task("quorum", partial(self._force_quorum, cluster, survivor))

    async def _force_quorum(self, cluster: Object, survivor: ObservedServer) -> None:
        text = f"Restoring quorum of cluster from {survivor.name}"
        await self._context.reporter.record_event(cluster, "RestoreQuorum", text)
        await self._context.in_thread(quorum.force_quorum, survivor.address, await self._context.admin_account())
