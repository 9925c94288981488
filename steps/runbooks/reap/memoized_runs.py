"""Finds the runs of `argo resubmit --memoized` that Argo will never finish.

Such a run starts with all later nodes in the phase Pending. Argo 4.1.2 therefore adds an attempt to a Retry node that
has succeeded (`childrenFulfilled` in workflow/controller/operator.go), and never visits that attempt again. The run
keeps the attempt's locks, and does not end if it is stopped.
"""

from datetime import datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.workflows import is_over, nodes_of
from steps.core.timestamps import parse_time

_RESUBMITTED = "workflows.argoproj.io/resubmitted-from-workflow"
_IDLE = timedelta(minutes=1)


def is_stuck(run: Object, now: datetime) -> bool:
    if is_over(run) or _RESUBMITTED not in Meta(run).labels:
        return False
    nodes = nodes_of(run).values()
    running = [node for node in nodes if node.get("phase") == "Running"]
    succeeded = {node["name"] for node in nodes if (node["type"], node.get("phase")) == ("Retry", "Succeeded")}
    attempts = [node["name"] for node in running if node.get("nodeFlag", {}).get("retried")]
    has_lost_attempt = any(name.rpartition("(")[0] in succeeded for name in attempts)
    is_working = any(node["type"] in ("Pod", "Suspend") for node in running)
    changes = filter(None, (parse_time(node.get("finishedAt") or node.get("startedAt")) for node in nodes))
    return has_lost_attempt and not is_working and now - max(changes) > _IDLE
