"""Gives a new backup volume to the gateway's user if the volume's driver ignores `fsGroup`, as hostPath does."""

import os

from steps.clients.kube.api import Object
from steps.clients.s3.gateway import NAME
from steps.core.errors import StepError
from steps.core.polling import poll
from tiphys.clients.objects import ObjectClient, temporary_pod
from tiphys.errors import ToolError


def find_denied_gateway(kube: ObjectClient) -> Object | None:
    """Return the gateway's pod if its proxy has exited because it cannot write to the volume."""
    for pod in kube.all("pods", f"app.kubernetes.io/name={NAME}"):
        for status in (pod.get("status") or {}).get("containerStatuses") or []:
            ended = status["state"].get("terminated") or status.get("lastState", {}).get("terminated") or {}
            if ended.get("exitCode") == os.EX_NOPERM and "running" not in status["state"]:
                return pod
    return None


def change_owner(kube: ObjectClient, gateway: Object) -> None:
    """Change the owner of the volume's top folder in a temporary pod. A claim of the user's own is never changed."""
    spec = gateway["spec"]
    claim, user = spec["volumes"][0]["persistentVolumeClaim"]["claimName"], spec["securityContext"].get("runAsUser")
    problem = f"the claim {claim} ignores fsGroup. Make its top folder writable for the user of the Deployment {NAME}"
    if claim != NAME or user is None:
        raise ToolError(problem)
    proxy = next(container for container in spec["containers"] if container["name"] == "proxy")
    as_root = {"runAsUser": 0, "runAsNonRoot": False, "capabilities": {"drop": ["ALL"], "add": ["CHOWN"]}}
    container = {key: proxy[key] for key in ("name", "image", "resources", "volumeMounts")} | {
        "command": ["python", "-c", f"import os; os.chown('/data', {user}, -1)"],
        "securityContext": proxy["securityContext"] | as_root,
    }
    spec = spec | {"containers": [container], "initContainers": [], "restartPolicy": "Never"}
    name = f"{NAME}-owner"
    # With another name label, neither the gateway's Service nor its ReplicaSet selects this pod.
    labels = gateway["metadata"]["labels"] | {"app.kubernetes.io/name": name}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec}
    try:
        with temporary_pod(kube, pod):
            phases = (((kube.find_object(pod) or {}).get("status") or {}).get("phase") for _ in poll(60, interval=0.5))
            if next((phase for phase in phases if phase in ("Succeeded", "Failed")), "") != "Succeeded":
                raise ToolError("it failed or did not start")
    except StepError as error:
        raise ToolError(f"{problem}. A pod could not do that: {error}") from None
