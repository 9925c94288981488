"""The Endpoints controller, which lists the ready and unready pod addresses of each Service."""

from collections.abc import Sequence
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.errors import AlreadyExists, Conflict, NotFound
from tiphys.local.api.objects import is_deleted, is_finished, is_ready, labels, owner_reference
from tiphys.local.controllers.caches import Caches, ResourceController


def target_port(pod: Object, port: Object) -> int | None:
    """Resolve a Service's target port on `pod`. Return None if the pod has no port with that name."""
    target: Any = port.get("targetPort", port["port"])
    if isinstance(target, int) or str(target).isdigit():
        return int(target) or int(port["port"])
    for container in pod["spec"]["containers"]:
        for item in container.get("ports") or []:
            if item.get("name") == target:
                return int(item["containerPort"])
    return None


def subsets(service: Object, pods: Sequence[Object]) -> list[dict[str, Any]]:
    """Return the subsets of a Service's Endpoints, grouping pods that have the same ports.

    Finished pods are omitted. Unless the Service sets ``publishNotReadyAddresses``, terminating pods are also omitted
    and unready pods are listed in notReadyAddresses.
    """
    include_unready = bool(service["spec"].get("publishNotReadyAddresses"))
    groups: dict[tuple[tuple[str, int, str], ...], dict[str, list[dict[str, Any]]]] = {}
    for pod in sorted(pods, key=lambda item: str(item["metadata"]["name"])):
        address = (pod.get("status") or {}).get("podIP")
        excluded = is_finished(pod) or (is_deleted(pod) and not include_unready)
        if not address or excluded:
            continue
        ports = tuple(
            (port.get("name", ""), number, port.get("protocol", "TCP"))
            for port in service["spec"].get("ports") or []
            if (number := target_port(pod, port)) is not None
        )
        entry = {
            "ip": address,
            "nodeName": pod["spec"].get("nodeName", ""),
            "targetRef": {
                "kind": "Pod",
                "namespace": pod["metadata"]["namespace"],
                "name": pod["metadata"]["name"],
                "uid": pod["metadata"]["uid"],
            },
        }
        if pod["spec"].get("subdomain") == service["metadata"]["name"] and pod["spec"].get("hostname"):
            entry["hostname"] = pod["spec"]["hostname"]
        group = groups.setdefault(ports, {"addresses": [], "notReadyAddresses": []})
        group["addresses" if include_unready or is_ready(pod) else "notReadyAddresses"].append(entry)
    return [
        {key: value for key, value in group.items() if value}
        | {
            "ports": [
                ({"name": name} if name else {}) | {"port": number, "protocol": protocol}
                for name, number, protocol in ports
            ]
        }
        for ports, group in sorted(groups.items())
    ]


class EndpointsController(ResourceController):
    def __init__(self, caches: Caches):
        super().__init__(caches, "services")
        caches.enqueue_own("endpoints", self._queue)
        self._pod_services: dict[str, set[tuple[str, str]]] = {}
        caches["pods"].on_change(self._pod_changed)

    def _pod_changed(self, change: str, pod: dict[str, Any]) -> None:
        # Also enqueue the Services that previously selected this pod, in case its labels have changed.
        uid = pod["metadata"]["uid"]
        selected = {
            (service["metadata"]["namespace"], service["metadata"]["name"])
            for service in self._caches.within("services", pod["metadata"]["namespace"])
            if _selects(service, pod)
        }
        for key in selected | self._pod_services.get(uid, set()):
            self._queue.add(key)
        if change == "DELETED":
            self._pod_services.pop(uid, None)
        else:
            self._pod_services[uid] = selected

    async def _reconcile(self, key: tuple[str, str]) -> None:
        service, current = self._caches.find("services", *key), self._caches.find("endpoints", *key)
        if service is None or not service["spec"].get("selector"):
            # Skip Services without a selector. A deleted Service's Endpoints are left to the garbage collector.
            return
        pods = [pod for pod in self._caches.within("pods", key[0]) if _selects(service, pod)]
        desired = subsets(service, pods)
        kube = self._caches.kube
        try:
            if current is None:
                endpoints = {
                    "apiVersion": "v1",
                    "kind": "Endpoints",
                    "metadata": {
                        "name": key[1],
                        "namespace": key[0],
                        "labels": labels(service),
                        "ownerReferences": [owner_reference(service)],
                    },
                    "subsets": desired,
                }
                await kube.create("endpoints", endpoints)
            elif (current.get("subsets") or []) != desired:
                await kube.replace("endpoints", {**current, "subsets": desired})
        except AlreadyExists, Conflict, NotFound:
            return  # The cache is stale. The next watch event will requeue this Service.


def _selects(service: Object, pod: Object) -> bool:
    selector = service["spec"].get("selector")
    return bool(selector) and selector.items() <= labels(pod).items()
