"""Records that a run has made its change, and finds out what its earlier attempts did."""

import os
import time
from dataclasses import replace
from datetime import datetime
from typing import Any

from steps.clients.kube.pods import is_terminating
from steps.cluster.locks import cluster_lock, past_runs
from steps.cluster.locks.hold import acquire_lock
from steps.cluster.locks.record import ClusterLock
from steps.cluster.operations.switching.pending import wait_for_group_action
from steps.cluster.state.lost_quorum import make_way_for_repair
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.own_pod import own_pod
from steps.core.runbook import declarations
from steps.core.step_result import RUNBOOK
from steps.orchestration.frame.definition import ChangeDefinition
from steps.orchestration.frame.earlier import EarlierAttempts

_Change = ChangeDefinition[Any, Any, Any]


def resume(change: _Change) -> None:
    """Set `change.earlier`, and wait for a switch that an earlier attempt has left running."""
    change.earlier = EarlierAttempts(_restore_record(change))
    if change.has_own_lock:
        # There is no cluster lock that would show an interruption, so the runbook decides if there was one.
        change.earlier = replace(change.earlier, history=change.history_store.read())
        if change.may_have_changed() and not change.dry_run:
            wait_for_group_action(change.handle)
    elif change.interrupted:
        _resume_interrupted(change, change.interrupted)


def _resume_interrupted(change: _Change, lock: ClusterLock) -> None:
    began = f"An earlier attempt of this run began the change at {lock.since}."
    change.earlier = EarlierAttempts(change.earlier.change or began)
    if change.declaration.name != "repair-cluster":
        make_way_for_repair(change.handle)
    with change.history_store.updating() as history:
        last_seen = history.updated or datetime.fromisoformat(lock.since).timestamp()
        history.interruptions.append(max(0.0, time.time() - last_seen))
    change.earlier = replace(change.earlier, history=history)
    if change.switch_rules():
        wait_for_group_action(change.handle, change.stop_reason)


def _has_record(change: _Change) -> bool:
    """Return whether the run uses `past_runs`. A custom workflow does not, because it may make a change twice."""
    name = change.declaration.name
    is_own_run = name in declarations() and os.environ.get(RUNBOOK) == name
    return is_own_run and (change.declaration.cluster_lock or change.records_start)


def _restore_record(change: _Change) -> str:
    """Describe an attempt that made the change and holds no lock, but whose result never reached Argo.

    A released lock is restored, so that the run resumes and does not switch or restart again. A runbook with a
    rollback is not resumed, because it could revert the completed change. Its plan finds the requested state.
    """
    if not _has_record(change):
        return ""
    resource = change.handle.read()
    try:
        record = past_runs.find(change.kube, resource, change.run_name)
    except past_runs.DamagedPastRuns:
        # A repair must not wait for a person, and an attempt that still has its lock resumes from that.
        if change.declaration.cures or change.interrupted:
            return ""
        raise
    if record is None or change.dry_run:
        return ""
    if record.state and cluster_lock.read(resource) is None:
        lock = ClusterLock(change.workflow, record.operation, record.at, record.state)
        acquire_lock(change.handle, lock)
    verb = "began" if change.records_start else "completed"
    return f"An earlier attempt of this run {verb} the change at {record.at}."


def retry_if_evicted(change: _Change, error: StepError) -> None:
    """Raise Temporary if the step was stopped because its pod is being deleted. A stopped run keeps its pods."""
    own = own_pod()
    if own is None or own.namespace != change.kube.namespace:
        return
    pod = change.kube.find("pods", own.name)
    if pod is None or is_terminating(pod):
        raise Temporary("The step's pod was evicted or deleted. The next attempt resumes the change.") from error


def store_record(change: _Change, state: dict[str, Any]) -> None:
    if change.dry_run or not _has_record(change):
        return
    record = past_runs.PastRun(workflow=change.run_name, operation=change.declaration.name, state=state)
    try:
        past_runs.add(change.handle, record)
    except StepError as error:  # The record is needed only if this pod is lost, so the change goes on.
        log("history-unavailable", cluster=change.cluster, why=str(error))
