"""Starts the backups of clusters that have their own schedule. `reap` calls this every five minutes."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import template_of
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.backup_schedule import schedule_of
from steps.cluster.model.resource import Cluster
from steps.cluster.state.waiting import is_being_created
from steps.core.errors import BadParameters
from steps.core.log import log
from steps.core.timestamps import format_time
from steps.orchestration.manifest import TTL, unfinished_runs
from steps.orchestration.records import read_record, write_record
from steps.orchestration.schedules.start import BACKUP, create_run, new_workflow

NOTICE = timedelta(minutes=6)
"""How long a new schedule may have gone unnoticed. Earlier times do not count as missed."""
RUNS_KEPT = 24
"""Number of intervals for which a finished run is kept, so that frequent backups do not fill the API server."""


def start_due_backup(kube: Kube, cluster: Cluster, runs: Sequence[Object], now: datetime) -> None:
    """Start one backup if any scheduled time has passed since the last one, and no backup is running."""
    if (schedule := schedule_of(cluster)) is None or is_being_created(cluster):
        return
    text, due = f"{schedule.zone} {schedule.expression}", schedule.latest(now)
    record = read_record(kube, BACKUP, cluster)
    if record.get("schedule") != text:
        record = {"schedule": text, "until": max(record.get("until", ""), format_time(now - NOTICE))}
        write_record(kube, BACKUP, cluster, record)
    if format_time(due) <= record.get("until", ""):
        return
    if running := [name_of(run) for run in unfinished_runs(runs, cluster.name) if template_of(run) == BACKUP]:
        log("backup-postponed", cluster=cluster.name, last=running[0])
        return
    try:
        run = new_workflow(kube.get("workflowtemplates", BACKUP), cluster, f"{due:%Y%m%d-%H%M}")
    except BadParameters as error:  # The nightly schedule fails with this error, which must not fail the cleanup.
        log("run-not-created", cluster=cluster.name, why=str(error))
        return
    seconds = int(RUNS_KEPT * (next(schedule.times(due)) - due).total_seconds())
    run["spec"]["ttlStrategy"] = {key: min(value, seconds) for key, value in TTL.items()}
    create_run(kube, run)
    write_record(kube, BACKUP, cluster, record | {"until": format_time(due)})
