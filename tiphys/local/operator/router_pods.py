"""Keep kopf's finalizer on each Router pod until its deletion has been observed, as Oracle's operator does.

The controller does not depend on the InnoDBCluster, because Router pods can outlive their cluster. For the same
reason, it releases a server pod whose cluster is gone (`on_pod_delete` in operator 9.3.0-2.2.4).
"""

from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.errors import NotFound
from tiphys.local.api.informer import Informer, Key, WorkQueue, key_of, reconcile_loop
from tiphys.local.innodbcluster import names
from tiphys.local.operator.publish import add_finalizer, remove_finalizers


class RouterPodController:
    """Adds the finalizer to each new Router pod and removes it once the pod's deletion is requested."""

    def __init__(self, kube: Kube, pods: Informer) -> None:
        self._kube, self._pods = kube, pods
        self._queue = WorkQueue()
        pods.on_change(self._pod_changed)

    async def run(self) -> None:
        await reconcile_loop(self._queue, self._reconcile)

    def _pod_changed(self, _change: str, pod: dict[str, Any]) -> None:
        component = pod["metadata"]["labels"].get("component")
        if component == "mysqlrouter" or (component == "mysqld" and pod["metadata"].get("deletionTimestamp")):
            self._queue.add(key_of(pod))

    async def _reconcile(self, key: Key) -> None:
        pod = self._pods.objects.get(key)
        if pod is None:
            return
        if pod["metadata"]["labels"].get("component") == "mysqld":
            await self._release_orphan(pod)
            return
        has_finalizer = names.FINALIZER_KOPF in (pod["metadata"].get("finalizers") or [])
        if not pod["metadata"].get("deletionTimestamp"):
            if not has_finalizer:
                await add_finalizer(self._kube, "pods", pod, names.FINALIZER_KOPF)
        elif has_finalizer:
            await remove_finalizers(self._kube, "pods", pod, names.FINALIZER_KOPF)

    async def _release_orphan(self, pod: dict[str, Any]) -> None:
        meta = pod["metadata"]
        try:
            await self._kube.get("innodbclusters", meta["labels"][names.LABEL_CLUSTER], meta["namespace"])
        except NotFound:
            await remove_finalizers(self._kube, "pods", pod, names.FINALIZER_MEMBER, names.FINALIZER_KOPF)
