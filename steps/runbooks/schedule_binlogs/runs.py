"""Starts and replaces the scheduled runs of one cluster. The Workflows themselves are the only state."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta

import click

from steps.backups.status.binlogs import BinlogStatus
from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import NOT_COMPLETED, OVER, arguments_of, instance_labels, template_of
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.cluster.model.policy.mirror import MIRROR
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import CREATE, role_of
from steps.cluster.state.waiting import is_being_created
from steps.core.errors import BadParameters
from steps.core.log import log
from steps.core.registry import find_step
from steps.core.submission import submit
from steps.orchestration.manifest import CLUSTER_LABEL, TEMPLATE_LABEL
from steps.orchestration.schedules.start import ARCHIVE, BACKUP, GUARD, create_run, new_workflow

REASON_LABEL = "tiphys.dev/binlog-backup"
"""Label shared by all attempts at the same base backup. The number of failed attempts determines the backoff.

The value identifies the binlog archive's GTID history. If the archive has open gaps, it also identifies the latest gap.
"""
FIRST_BACKOFF, MAX_BACKOFF = timedelta(minutes=5), timedelta(hours=6)
MAX_SILENCE = timedelta(minutes=10)
"""An archiver that has written nothing for this long is considered dead.

The limit is long enough to archive one very large transaction.
"""
ENDED_RUNS_KEPT = 2
GUARD_LIFETIME = timedelta(hours=1)
"""Age at which a join guard is replaced. It stores no status, so the schedule would not notice that it hangs."""


def live_runs(kube: Kube, selector: str = "") -> list[Object]:
    """Return the namespace's runs that have not finished."""
    labels = ",".join(filter(None, [NOT_COMPLETED, selector]))
    return [run for run in kube.all("workflows", labels) if _is_live(run)]


class ClusterRuns:
    """Starts and replaces the runs of one cluster.

    Args:
        live: The result of `live_runs`.
        now: The time of this reconciliation.

    Attributes:
        started: Names of the runs that were started.
    """

    def __init__(self, kube: Kube, cluster: Cluster, live: Sequence[Object], now: datetime) -> None:
        self._kube, self.cluster, self._now = kube, cluster, now
        self.name = cluster.name
        self._live = [run for run in live if arguments_of(run).get("cluster") == self.name]
        self.started: list[str] = []

    @property
    def being_restored(self) -> bool:
        """Whether a restore is still creating the cluster.

        No archiver may start until the restore ends, because it would mistake the backup's GTIDs for a gap in the
        archive.
        """
        if self._running(CREATE) and not role_of(self.cluster).standby_id:
            return True
        return any(arguments_of(run).get("create") == "true" for run in self._running("restore"))

    @property
    def being_created(self) -> bool:
        """Whether the operator has yet to create the group. An archiver would fail, because root cannot log in yet."""
        return is_being_created(self.cluster)

    def ensure_archiver(self, template: Object) -> None:
        """Ensure that an up-to-date archiver is running for the cluster.

        An archiver is up to date if it uses the image from `template` and the parameters from the cluster's annotation.

        Raises:
            BadParameters: The annotation is invalid. An archiver is still kept running.
        """
        try:
            wanted = self._new_run(template, self.cluster)
            _check_arguments(wanted, self._kube.namespace)
        except BadParameters:
            self._keep_running(template, self._new_run(template, Cluster(metadata={"name": self.name})))
            raise
        self._replace_outdated(template, wanted)

    def ensure_running(self, template: Object) -> None:
        """Ensure that a mirror or a follower is running. If its annotation is invalid, a running one is kept."""
        wanted = self._new_run(template, self.cluster)
        _check_arguments(wanted, self._kube.namespace)
        self._replace_outdated(template, wanted)

    def remove_mirror(self) -> None:
        for run in self._running(MIRROR):
            self._remove(run, "the mirror is no longer declared")

    def remove_silent(self, template: str, reported: datetime | None, limit: timedelta = MAX_SILENCE) -> None:
        """Delete the runs that have stopped reporting. The next reconciliation starts a replacement."""
        for run in self._running(template):
            silence = self._now - max(reported or _created(run), _created(run))
            if silence > limit:
                self._remove(run, f"it has written nothing for {silence.total_seconds():.0f} s")

    def _replace_outdated(self, template: Object, wanted: Object) -> None:
        for run in self._running(name_of(template)):
            scheduled = Meta(run).labels.get(TRIGGER_LABEL) == "schedule"
            if scheduled and arguments_of(run) != arguments_of(wanted):
                self._remove(run, "the cluster's annotation has changed")
        self._keep_running(template, wanted)

    def ensure_guard(self, template: Object) -> None:
        """Ensure that an up-to-date join guard is running. An old one runs until the next reconciliation."""
        guards = self._running(GUARD)
        old = [run for run in guards if self._now - _created(run) > GUARD_LIFETIME]
        if len(old) < len(guards):
            for run in old:
                self._remove(run, "a newer guard has replaced it")
        self._live = [run for run in self._live if run not in old]
        self._keep_running(template, self._new_run(template, self.cluster))

    def remove_silent_archivers(self, status: BinlogStatus) -> None:
        """Delete binlog archivers that have stopped writing. The next reconciliation starts a replacement."""
        self.remove_silent(ARCHIVE, self._now - status.silence, MAX_SILENCE + status.max_lag)

    def ensure_backup(self, status: BinlogStatus) -> None:
        """Start a backup if the archive needs one. After a failed backup, retry with exponential backoff.

        Raises:
            BadParameters: The cluster's backup annotation is invalid or selects tables.
        """
        if not status.needs_backup or self._running(BACKUP):
            return
        reason = status.history + (f"-{status.open_gaps[-1].found:%Y%m%d-%H%M%S}" if status.open_gaps else "")
        if attempts := self._kube.all("workflows", f"{CLUSTER_LABEL}={self.name},{REASON_LABEL}={reason}"):
            last = max(attempts, key=name_of)  # Run names end with a timestamp, so the greatest name is the newest run.
            finished = (last.get("status") or {}).get("finishedAt")
            pause = min(FIRST_BACKOFF * 2 ** min(len(attempts) - 1, 10), MAX_BACKOFF)
            if (due := (datetime.fromisoformat(finished) if finished else self._now) + pause) > self._now:
                log("backup-postponed", cluster=self.name, last=name_of(last), until=due.isoformat(timespec="seconds"))
                return
        run = self._new_run(self._kube.get("workflowtemplates", BACKUP), self.cluster)
        if arguments_of(run).get("include"):
            whole = submit(BACKUP, "The archive needs a backup of all schemas.", cluster=self.name)
            raise BadParameters(
                "its annotation tiphys.dev/backup has include=, and binlogs cannot be replayed on such a backup. "
                f"Use exclude=, or run `{whole.command(self._kube.namespace)}`"
            )
        run["metadata"]["labels"][REASON_LABEL] = reason
        self._start(run)

    def _keep_running(self, template: Object, wanted: Object) -> None:
        name = name_of(template)
        for run in self._running(name):
            stored = (run.get("status") or {}).get("storedWorkflowTemplateSpec")
            if stored and _images(stored) != _images(template["spec"]):
                self._remove(run, "another version of Tiphys is installed")
            elif instance_labels(run) != instance_labels(template):
                self._remove(run, "it belongs to another Argo instance")
        if self._running(name):
            return
        # Make the WorkflowTemplate the run's owner, so that uninstalling Tiphys by any method also deletes the run.
        owner = {"apiVersion": wanted["apiVersion"], "kind": "WorkflowTemplate", "name": name}
        wanted["metadata"]["ownerReferences"] = [{**owner, "uid": Meta(template).uid}]
        self._start(wanted)
        selector = f"{CLUSTER_LABEL}={self.name},{TEMPLATE_LABEL}={name},{TRIGGER_LABEL}=schedule"
        ended = [run for run in self._kube.all("workflows", selector) if not _is_live(run)]
        for run in sorted(ended, key=_created)[:-ENDED_RUNS_KEPT]:
            self._remove(run, "newer runs have finished since")

    def _running(self, template: str) -> list[Object]:
        return [run for run in self._live if template_of(run) == template]

    def _new_run(self, template: Object, cluster: Cluster) -> Object:
        return new_workflow(template, cluster, f"{self._now:%Y%m%d-%H%M%S}")

    def _start(self, run: Object) -> None:
        if create_run(self._kube, run):
            self.started.append(name_of(run))

    def _remove(self, run: Object, reason: str) -> None:
        """Delete a run. This releases the run's mutex even if its node is gone, which stopping the run would not do."""
        with suppress(NotFound):
            self._kube.delete("workflows", name_of(run), uid=Meta(run).uid)
        self._live = [other for other in self._live if other is not run]
        log("run-removed", run=name_of(run), reason=reason)


def _check_arguments(run: Object, namespace: str) -> None:
    options = [f"--{name}={value}" for name, value in {**arguments_of(run), "namespace": namespace}.items()]
    step = template_of(run)
    try:
        find_step(step).make_context(step, options)
    except click.UsageError as error:
        raise BadParameters(f"correct its annotation tiphys.dev/{step}: {error.format_message()}") from error


def _is_live(run: Object) -> bool:
    ended = (run.get("status") or {}).get("phase") in OVER
    return not (ended or Meta(run).is_being_deleted)


def _created(run: Object) -> datetime:
    return Meta(run).created_at


def _images(spec: Object) -> set[str]:
    return {template["container"]["image"] for template in spec.get("templates") or [] if "container" in template}
