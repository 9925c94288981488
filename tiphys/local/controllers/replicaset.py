"""The ReplicaSet controller, which maintains the desired number of pods."""

from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.objects import is_active, is_deleted, is_ready, labels, owned_by, pod_from_template, random_suffix
from tiphys.local.controllers.caches import Caches, ResourceController


def removal_order(pod: Object) -> tuple[Any, ...]:
    """Return a sort key that determines which pods are removed first in a scale-down.

    As in Kubernetes, unscheduled pods are removed first, then unready pods, and then the newest pods.
    """
    created = str(pod["metadata"].get("creationTimestamp") or "")
    newest_first = tuple(-ord(character) for character in created)
    return bool(pod["spec"].get("nodeName")), is_ready(pod), newest_first, pod["metadata"]["name"]


def status(owner: Object, pods: list[Object]) -> Object:
    ready = sum(is_ready(pod) for pod in pods)
    template_labels = labels(owner["spec"]["template"])
    return {
        **(owner.get("status") or {}),
        "replicas": len(pods),
        "fullyLabeledReplicas": sum(template_labels.items() <= labels(pod).items() for pod in pods),
        "readyReplicas": ready,
        "availableReplicas": ready,
        "observedGeneration": owner["metadata"].get("generation", 1),
    }


class ReplicaSetController(ResourceController):
    def __init__(self, caches: Caches):
        super().__init__(caches, "replicasets")
        caches.enqueue_controllers("pods", "ReplicaSet", self._queue)

    async def _reconcile(self, key: tuple[str, str]) -> None:
        owner = self._caches.find("replicasets", *key)
        if owner is None:
            return
        kube = self._caches.kube
        cached = [pod for pod in self._caches.within("pods", key[0]) if owned_by(pod, owner) and is_active(pod)]
        pods = cached
        desired = 0 if is_deleted(owner) else int(owner["spec"].get("replicas", 1))
        if len(cached) != desired and not is_deleted(owner):
            # Bypass the cache. Pod names are random, so a stale cache would lead to creating too many pods.
            pods = [pod for pod in await kube.list("pods", key[0]) if owned_by(pod, owner) and is_active(pod)]
            for _ in range(desired - len(pods)):
                pods.append(await kube.create("pods", self._pod(owner)))
            for pod in sorted(pods, key=removal_order)[: max(0, len(pods) - desired)]:
                pods.remove(pod)
                await self._caches.delete_pod(pod, "its ReplicaSet has too many pods")
        await self._caches.write_status("replicasets", owner, status(owner, pods))

    def _pod(self, owner: Object) -> Object:
        pod = pod_from_template(owner["spec"]["template"], owner, {})
        pod["metadata"]["name"] = f"{owner['metadata']['name']}-{random_suffix()}"
        return pod
