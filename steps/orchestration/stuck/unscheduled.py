"""Finds the drills that hold their cluster's mutex while no node can run their measuring pod.

Argo cannot limit this wait. A template's `timeout` also limits the running pod, and `pendingTimeout` exists only since
4.1 (`checkTemplateTimeouts` in workflow/controller/operator.go).
"""

from collections.abc import Sequence
from datetime import datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.pods import conditions, name_of
from steps.clients.kube.workflows import is_over, template_of
from steps.core.runbook import declarations
from steps.core.timestamps import require_time
from steps.orchestration.child_runs import stopping
from steps.orchestration.stuck.lost import run_of_step

MAX_WAIT = timedelta(minutes=5)
"""Time for an autoscaler to add a node. A pod exists only after the run's approval and its wait for locks."""


def unscheduled_drills(runs: Sequence[Object], pods: Sequence[Object], now: datetime) -> dict[str, str]:
    """Return the scheduler's message for each drill that has waited too long for a node, by the name of its run."""
    templates = {name for name, runbook in declarations().items() if runbook.faults}
    drills = {name_of(run) for run in runs if template_of(run) in templates and not (is_over(run) or stopping(run))}
    messages = {}
    for pod in pods:
        scheduled = conditions(pod).get("PodScheduled", {})
        is_waiting = run_of_step(pod) in drills and scheduled.get("status") == "False"
        if is_waiting and now - require_time(pod["metadata"]["creationTimestamp"]) > MAX_WAIT:
            messages[run_of_step(pod)] = str(scheduled.get("message") or "")
    return messages
