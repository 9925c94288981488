"""Creates the Deployments of the controllers that `tiphys doctor` and `tiphys install` look for."""

from typing import Any

from tiphys.clients.objects import ObjectClient

Object = dict[str, Any]
MERGE = "application/merge-patch+json"


def deployment(name: str, image: str, ready: int, labels: dict[str, str] | None = None, *args: str) -> Object:
    labels = labels or {"app": name}
    container = {"name": "main", "image": image, "args": list(args)}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
    meta = {"name": name, "namespace": "tiphys", "labels": labels}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta, "spec": spec, "status": status(ready)}


def status(ready: int) -> Object:
    return {"replicas": 1, "readyReplicas": ready}


def put(kube: ObjectClient, item: Object) -> None:
    """Create or update an object, and set its status as its controller would."""
    kube.create_object(item)
    kube.call("PATCH", kube.path_of(item), {"spec": item.get("spec")}, content_type=MERGE)
    kube.call("PATCH", f"{kube.path_of(item)}/status", {"status": item["status"]}, content_type=MERGE)
