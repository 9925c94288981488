"""A sample StatefulSet, for tests of the local controller's plans."""

from typing import Any

from tiphys.local.controllers import statefulset as statefulset_plan


def stateful(replicas: int, policy: str = "Parallel", **extra: Any) -> dict[str, Any]:
    template = {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": [{"name": "m", "image": "i"}]}}
    spec = {
        "replicas": replicas,
        "serviceName": "db",
        "podManagementPolicy": policy,
        "selector": {"matchLabels": {"app": "db"}},
        "template": template,
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}],
        **extra,
    }
    meta = {"name": "db", "namespace": "tiphys", "uid": "set", "generation": 3}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": meta, "spec": spec}


CLAIMS = {f"data-db-{n}" for n in range(9)}


def names(found: statefulset_plan.Plan) -> tuple[list[str], list[str]]:
    created = [item["metadata"]["name"] for item in found.create]
    return created, [item["metadata"]["name"] for item, _ in found.delete]
