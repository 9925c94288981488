"""The CronWorkflow controller, which starts due runs, tracks active runs and deletes old ones.

`plan` is a pure function. A run's name is derived from its scheduled time, so a crash between creating the run and
recording it does not create a duplicate.
"""

import json
import logging
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from steps.clients.kube.api import Object
from steps.cluster.model.policy.backup_schedule import DESCRIPTORS
from steps.core.timestamps import format_time, require_time
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, Conflict, NotFound
from tiphys.local.api.informer import Informer, Key, WorkQueue, key_of
from tiphys.local.api.objects import version_of
from tiphys.local.engine.model import CRON_LABEL, SCHEDULED_TIME, SpecError, merged
from tiphys.local.engine.operate import ENDED
from tiphys.local.engine.substitute import UnresolvedError, substitute
from tiphys.local.engine.supported import check
from tiphys.local.engine.tokens import ExpressionError
from tiphys.local.engine.when import should_execute
from tiphys.local.process.cron_schedule import InvalidSchedule, parse_schedule

log = logging.getLogger(__name__)

PUNCTUAL = timedelta(seconds=10)
"""Default for `startingDeadlineSeconds`. It lets a run start slightly late if the engine is busy."""
LAST_SCHEDULE = "cronworkflows.argoproj.io/last-used-schedule"
"""Annotation in which Argo records the last used schedule.

The engine uses it to detect a schedule change, so that it does not start catch-up runs for the new schedule.
"""
CLUSTER_SELECTOR = "tiphys.dev/cluster-selector"
"""Annotation with a label selector for the InnoDBClusters that a CronWorkflow works on. `|` separates alternatives.

Unlike Argo, the engine skips a scheduled run if there is no cluster to work on: no InnoDBCluster matches the selector,
and the `tiphys-clusters` ConfigMap does not exist. This keeps an idle platform from starting a process every minute.
"""


@dataclass
class Plan:
    """The actions to take for one CronWorkflow.

    Attributes:
        run: Scheduled time of the run to start now, or None if no run is due.
        considered: Latest scheduled time that has been evaluated. It is not evaluated again.
        terminate: Names of the workflows to terminate first (concurrencyPolicy Replace).
        delete: Names of the finished workflows that exceed the history limits.
        status: The CronWorkflow's status, excluding the new run.
        next: Time of the next run, or None if there is none.
    """

    run: datetime | None = None
    considered: datetime | None = None
    terminate: list[str] = field(default_factory=list)
    delete: list[str] = field(default_factory=list)
    status: Object = field(default_factory=dict)
    next: datetime | None = None


def schedule_text(spec: Object) -> str:
    """Return the schedules and their time zone as one string, which is used to detect schedule changes."""
    zone = spec.get("timezone")
    return ",".join(f"CRON_TZ={zone} {text}" if zone else text for text in spec.get("schedules") or [])


def adjacent_times(spec: Object, now: datetime) -> tuple[datetime | None, datetime]:
    """Return the most recent scheduled time at or before `now`, and the next scheduled time.

    The most recent time is None if it is more than five years ago.

    Raises:
        SpecError: A schedule or the time zone is invalid.
    """
    try:
        zone = ZoneInfo(spec.get("timezone") or "UTC")
    except (ZoneInfoNotFoundError, ValueError) as error:
        raise SpecError(f"spec.timezone: unknown time zone {spec.get('timezone')!r}") from error
    schedules = spec.get("schedules") or []
    if not schedules:
        raise SpecError("spec.schedules: at least one schedule is required")
    last, following = [], []
    for index, text in enumerate(schedules):
        try:
            schedule = parse_schedule(DESCRIPTORS.get(text, text))
            following.append(schedule.following(now, zone))
        except InvalidSchedule as error:
            raise SpecError(f"spec.schedules[{index}]: {text!r} is not a valid cron schedule: {error}") from error
        last.append(schedule.latest(now, zone))
    past = [time for time in last if time is not None]
    return max(past).astimezone(UTC) if past else None, min(following).astimezone(UTC)


def plan(cron: Object, children: list[Object], now: datetime, considered: datetime | None) -> Plan:
    """Decide which runs of a CronWorkflow to start, terminate and delete.

    Args:
        children: Workflows that have the CronWorkflow's label.
        considered: `Plan.considered` from the previous call, or None on the first call since the engine started.
    """
    spec, status = cron["spec"], dict(cron.get("status") or {})
    errors = check(cron)
    decision = Plan(considered=considered, status=status)
    try:
        if errors:
            raise SpecError("; ".join(errors))
        last, decision.next = adjacent_times(spec, now)
    except SpecError as error:
        status["conditions"] = [{"type": "SpecError", "status": "True", "message": str(error)}]
        return decision
    status["conditions"] = []
    _update_counts(status, children)
    decision.delete = old_runs(spec, children)
    if status["active"] or status.get("lastScheduledTime"):
        status["phase"] = "Active"
    if last is None or not _due(cron, last, now, considered):
        return decision
    decision.considered = last
    policy = spec.get("concurrencyPolicy") or "Allow"
    if spec.get("suspend"):
        return decision
    try:
        if not _condition_holds(cron, now):
            return decision
    except (UnresolvedError, ExpressionError) as error:
        status["conditions"] = [{"type": "SubmissionError", "status": "True", "message": f"spec.when: {error}"}]
        return decision
    if policy == "Forbid" and status["active"]:
        log.info("schedule-skipped", extra={"cron": cron["metadata"]["name"], "due": format_time(last)})
        return decision
    if policy == "Replace":
        decision.terminate = [item["name"] for item in status["active"]]
    decision.run = last
    return decision


def _condition_holds(cron: Object, now: datetime) -> bool:
    """Evaluate `spec.when`, which can read the CronWorkflow's name, namespace, labels and last scheduled time."""
    meta, last_run = cron["metadata"], (cron.get("status") or {}).get("lastScheduledTime")
    variables = {
        "cronworkflow.name": meta["name"],
        "cronworkflow.namespace": meta.get("namespace"),
        # Like Argo, provide the labels as one JSON value and not as one variable per label.
        "cronworkflow.labels.json": json.dumps(meta.get("labels") or {}).encode(),
        "cronworkflow.lastScheduledTime": require_time(last_run) if last_run else None,
        "now": lambda: now,
    }
    return should_execute(substitute(cron["spec"].get("when") or "", variables))


def _due(cron: Object, last: datetime, now: datetime, considered: datetime | None) -> bool:
    """Return whether to start a run now for `last`, the most recent scheduled time."""
    meta, spec = cron["metadata"], cron["spec"]
    last_run = (cron.get("status") or {}).get("lastScheduledTime")
    last_time = require_time(last_run or meta["creationTimestamp"])
    if last <= max(last_time, considered or last_time):
        return False
    recorded_schedule = (meta.get("annotations") or {}).get(LAST_SCHEDULE)
    if recorded_schedule is not None and recorded_schedule != schedule_text(spec) and considered is None:
        return False
    tolerance = timedelta(seconds=spec["startingDeadlineSeconds"]) if spec.get("startingDeadlineSeconds") else PUNCTUAL
    return now - last <= max(tolerance, PUNCTUAL)


def _update_counts(status: Object, children: list[Object]) -> None:
    """Update the CronWorkflow's active runs and its success and failure counts from its Workflows (`children`)."""
    by_uid = {child["metadata"]["uid"]: child for child in children}
    phase_of = {uid: (child.get("status") or {}).get("phase") for uid, child in by_uid.items()}
    active = []
    for entry in status.get("active") or []:
        phase = phase_of.get(entry["uid"])
        if phase in ENDED:
            counter = "succeeded" if phase == "Succeeded" else "failed"
            status[counter] = int(status.get(counter) or 0) + 1
        elif entry["uid"] in by_uid:
            active.append(entry)
    listed = {entry["uid"] for entry in active}
    for uid, child in by_uid.items():
        if uid not in listed and phase_of[uid] not in ENDED:
            active.append(reference_to(child))
    status["active"] = active
    status.setdefault("succeeded", 0)
    status.setdefault("failed", 0)


def reference_to(workflow: Object) -> Object:
    meta = workflow["metadata"]
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "name": meta["name"],
        "namespace": meta.get("namespace"),
        "uid": meta["uid"],
    }


def old_runs(spec: Object, children: list[Object]) -> list[str]:
    """Return the names of the finished Workflows that exceed the CronWorkflow's history limits."""
    excess = []
    for succeeded, name, default in ((True, "successfulJobsHistoryLimit", 3), (False, "failedJobsHistoryLimit", 1)):
        limit = spec.get(name)
        limit = default if limit is None or limit < 0 else limit
        ended = [c for c in children if (c.get("status") or {}).get("phase") in ENDED]
        group = [c for c in ended if (c["status"]["phase"] == "Succeeded") is succeeded]
        group.sort(key=lambda c: (c["status"].get("finishedAt") or "", c["metadata"]["name"]), reverse=True)
        excess += [c["metadata"]["name"] for c in group[limit:]]
    return excess


def workflow_for(cron: Object, scheduled: datetime) -> Object:
    """Build the Workflow for the run at the `scheduled` time."""
    meta, spec = cron["metadata"], cron["spec"]
    metadata = spec.get("workflowMetadata") or {}
    annotations = {**(metadata.get("annotations") or {}), SCHEDULED_TIME: format_time(scheduled)}
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {
            "name": f"{meta['name']}-{int(scheduled.timestamp())}",
            "namespace": meta["namespace"],
            "labels": {**(metadata.get("labels") or {}), CRON_LABEL: meta["name"]},
            "annotations": annotations,
            "ownerReferences": [
                {
                    "apiVersion": "argoproj.io/v1alpha1",
                    "kind": "CronWorkflow",
                    "name": meta["name"],
                    "uid": meta["uid"],
                    "controller": True,
                    "blockOwnerDeletion": True,
                }
            ],
        },
        "spec": merged({}, spec["workflowSpec"]),
    }


class CronController:
    """Watches CronWorkflows and manages their runs."""

    def __init__(self, kube: Kube, workflows: Informer) -> None:
        self.kube = kube
        self.queue = WorkQueue()
        self.crons = Informer(kube, "cronworkflows")
        self.workflows = workflows
        self._considered: dict[str, datetime] = {}
        self._runs: dict[Key, set[Key]] = {}
        self._written: dict[Key, Object] = {}
        self.crons.on_change(lambda change, cron: self.queue.add(key_of(cron)))
        workflows.on_change(self._workflow_changed)

    async def start(self) -> None:
        await self.crons.synced()

    def _workflow_changed(self, change: str, workflow: Object) -> None:
        name = (workflow["metadata"].get("labels") or {}).get(CRON_LABEL)
        if not name:
            return
        key = (workflow["metadata"]["namespace"], name)
        runs = self._runs.setdefault(key, set())
        (runs.discard if change == "DELETED" else runs.add)(key_of(workflow))
        self.queue.add(key)

    async def reconcile(self, key: Key) -> float | None:
        """Apply the plan for one CronWorkflow, and return the seconds until its next run."""
        cron = self.crons.objects.get(key)
        if cron is None or cron["metadata"].get("deletionTimestamp"):
            self._written.pop(key, None)
            return None
        written = self._written.get(key)
        if written is not None and version_of(written) > version_of(cron):
            cron = written  # The cache is stale, so use the CronWorkflow as this controller last wrote it.
        uid, now = cron["metadata"]["uid"], datetime.now(UTC)
        children = [self.workflows.objects[run] for run in self._runs.get(key, ()) if run in self.workflows.objects]
        actions = plan(cron, children, now, self._considered.get(uid))
        for name in actions.terminate:
            await self._end_run("terminate", name, key[0])
        for name in actions.delete:
            await self._end_run("delete", name, key[0])
        status: Object = actions.status
        if actions.run is not None and await self._has_work(cron):
            status = await self._run(cron, actions.run, status)
        if actions.considered is not None:
            self._considered[uid] = actions.considered
        await self._write(cron, status)
        if actions.next is None:
            return None
        return max(0.01, (actions.next - datetime.now(UTC)).total_seconds() + 0.01)

    async def _has_work(self, cron: Object) -> bool:
        meta = cron["metadata"]
        selector = (meta.get("annotations") or {}).get(CLUSTER_SELECTOR)
        return not selector or bool(
            any([await self.kube.list("innodbclusters", meta["namespace"], labels=one) for one in selector.split("|")])
            or await self.kube.list("configmaps", meta["namespace"], fields="metadata.name=tiphys-clusters")
            or await self._has_second_site(meta["namespace"])
        )

    async def _has_second_site(self, namespace: str) -> bool:
        clusters = await self.kube.list("innodbclusters", namespace)
        keys = {key for each in clusters for key in each["metadata"].get("annotations") or {}}
        return bool(keys & {"tiphys.dev/mirror-backups", "tiphys.dev/site-role"})

    async def _run(self, cron: Object, scheduled: datetime, status: Object) -> Object:
        """Create the Workflow for a scheduled run, and return the updated CronWorkflow status."""
        workflow = workflow_for(cron, scheduled)
        try:
            created = await self.kube.create("workflows", workflow)
        except AlreadyExists:
            created = await self.kube.get("workflows", workflow["metadata"]["name"], workflow["metadata"]["namespace"])
        active = [entry for entry in status["active"] if entry["uid"] != created["metadata"]["uid"]]
        if (created.get("status") or {}).get("phase") not in ENDED:
            active.append(reference_to(created))
        return {**status, "active": active, "lastScheduledTime": format_time(scheduled), "phase": "Active"}

    async def _end_run(self, action: str, name: str, namespace: str) -> None:
        try:
            if action == "delete":
                await self.kube.delete("workflows", name, namespace)
            else:
                await self.kube.patch("workflows", name, {"spec": {"shutdown": "Terminate"}}, namespace)
        except NotFound:
            return

    async def _write(self, cron: Object, status: Object) -> None:
        """Write the CronWorkflow's status and its `last-used-schedule` annotation if they have changed."""
        meta, used = cron["metadata"], schedule_text(cron["spec"])
        patch: dict[str, Any] = {}
        if status != (cron.get("status") or {}):
            patch["status"] = status
        if (meta.get("annotations") or {}).get(LAST_SCHEDULE) != used:
            patch["metadata"] = {"annotations": {LAST_SCHEDULE: used}}
        if not patch:
            return
        # Include the resource version so that the patch cannot overwrite a concurrent change.
        patch.setdefault("metadata", {})["resourceVersion"] = meta["resourceVersion"]
        key = key_of(cron)
        try:
            self._written[key] = await self.kube.patch("cronworkflows", meta["name"], patch, meta["namespace"])
        except Conflict:
            self._written[key] = await self.kube.get("cronworkflows", meta["name"], meta["namespace"])
            self.queue.add(key)
        except NotFound:
            return
