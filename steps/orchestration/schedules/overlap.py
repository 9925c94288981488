"""Orders the runs of the CronWorkflows that remove lost steps.

Argo's policy Forbid would start no further run after one of them has lost its own node. Argo therefore lets them
overlap, and each run checks for an earlier one after it has removed the lost steps.
"""

import os

from steps.clients.kube.api import KubeApi
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import CRON_LABEL, NOT_COMPLETED, is_over


def earlier_run(kube: KubeApi, schedule: str) -> str:
    """Return the schedule's oldest unfinished run if this step belongs to a later one, or else an empty string."""
    runs = [run for run in kube.all("workflows", f"{CRON_LABEL}={schedule},{NOT_COMPLETED}") if not is_over(run)]
    runs.sort(key=lambda run: run["metadata"]["creationTimestamp"])
    names = [name_of(run) for run in runs]
    return names[0] if os.environ.get("TIPHYS_WORKFLOW") in names[1:] else ""
