"""The pods of steps and servers, with the statuses that Kubernetes gives them on a working or a lost node."""

from datetime import UTC, datetime, timedelta

from steps.clients.kube.workflows import WORKFLOW_LABEL
from steps.core.own_pod import UID_VARIABLE
from steps.core.timestamps import format_time


def ago(seconds):
    return format_time(datetime.now(UTC) - timedelta(seconds=seconds))


def running_status(silent_for=None, reason=None):
    """Return the status of a pod that started a day ago. With `silent_for`, its condition Ready is false."""
    ready = {"type": "Ready", "status": str(silent_for is None), "lastTransitionTime": ago(silent_for or 0)}
    return {
        "phase": "Running",
        "startTime": ago(86400),
        "conditions": [ready | ({"reason": reason} if reason else {}), {"type": "ContainersReady", "status": "True"}],
        "containerStatuses": [{"name": "main", "state": {"running": {"startedAt": ago(86400)}}}],
    }


def pod_on(node, name, status, run=None):
    """Return a step of the Workflow `run`, or else a server that has the labels of a step."""
    labels = {"app.kubernetes.io/part-of": "tiphys", WORKFLOW_LABEL: run["metadata"]["name"] if run else "none"}
    metadata = {"name": name, "labels": labels}
    if run:
        owner = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow"}
        metadata["ownerReferences"] = [owner | {key: run["metadata"][key] for key in ("name", "uid")}]
    container = {"name": "main", "image": "localhost/step:1", "env": [{"name": UID_VARIABLE, "value": "uid"}]}
    spec = {"nodeName": node, "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}


def create_pod(kube, pod):
    kube.create("pods", pod)
    return kube.patch("pods", pod["metadata"]["name"], {"status": pod["status"]}, subresource="status")
