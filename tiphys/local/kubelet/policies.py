"""Enforce the NetworkPolicies that deny all ingress and egress for a pod.

Policies with rules would require filtering by address, which is not possible because most pod traffic originates from
127.0.0.1. Such policies are not enforced and get a warning Event. See `tcp_md5` for how pods are isolated.
"""

import asyncio
import logging
from collections.abc import Collection
from contextlib import suppress

from steps.clients.kube.api import Object
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.api.informer import Informer, key_of
from tiphys.local.api.label_selectors import selects
from tiphys.local.kubelet.partition import PartitionEnforcer
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

ANNOTATION = "tiphys.dev/network-policies"
"""Pod annotation that explains why the pod cannot be isolated. The `partition` drill checks for it before starting."""

NOT_ENFORCED = (
    "This policy is not enforced, because the local platform supports only policies that deny all ingress and egress"
)


def not_enforced(policy: Object) -> str:
    """Return the reason why a policy cannot be enforced locally, or an empty string if it can be."""
    spec = policy.get("spec") or {}
    rules = [direction for direction in ("ingress", "egress") if spec.get(direction)]
    if rules:
        return f"it has rules for {' and '.join(rules)}"
    types = spec.get("policyTypes") or ["Ingress"]
    if set(types) != {"Ingress", "Egress"}:
        return f"it applies only to {' and '.join(types)}"
    try:
        selects(spec.get("podSelector"), {})
    except (ValueError, KeyError, TypeError) as error:
        return f"its podSelector is invalid ({error})"
    return ""


def cut_off(policies: Collection[Object], pods: Collection[Object], nodes: Collection[str]) -> dict[str, Object]:
    """Return the pods to isolate, by UID.

    These are the unfinished pods on `nodes` that an enforceable NetworkPolicy selects.
    """
    selected = {}
    enforced = [policy for policy in policies if not not_enforced(policy)]
    for pod in pods:
        meta, status = pod["metadata"], pod.get("status") or {}
        if pod["spec"].get("nodeName") not in nodes or status.get("phase") in ("Succeeded", "Failed"):
            continue
        for policy in enforced:
            same_namespace = policy["metadata"]["namespace"] == meta["namespace"]
            if same_namespace and selects(policy["spec"].get("podSelector"), meta.get("labels") or {}):
                selected[meta["uid"]] = pod
    return selected


class NetworkPolicies:
    """Watches NetworkPolicies and pods, and keeps the selected pods isolated.

    Args:
        pods: Informer for all pods. The caller is responsible for running it.
        nodes: Names of the nodes that this kubelet manages.
    """

    def __init__(self, kube: Kube, settings: Settings, pods: Informer, nodes: Collection[str]) -> None:
        self._kube, self._pods, self._nodes = kube, pods, nodes
        self._policies = Informer(kube, "networkpolicies")
        self._partitions = PartitionEnforcer(settings.home / "pods")
        self._changed = asyncio.Event()
        self._reported: set[tuple[str, str]] = set()
        self._checked: dict[str, tuple[str, ...]] = {}

    async def run(self) -> None:
        """Enforce policies until cancelled. Isolated pods stay isolated while the kubelet is down."""
        self._policies.on_change(self._wake)
        self._pods.on_change(self._wake)
        watch_task = asyncio.create_task(self._policies.run())
        try:
            await self._pods.synced()
            await self._policies.synced()
            await self._heal_leftovers()
            while True:
                self._changed.clear()
                await self._enforce()
                await self._check()
                await self._changed.wait()
        finally:
            watch_task.cancel()
            with suppress(asyncio.CancelledError):
                await watch_task
            await asyncio.to_thread(self._partitions.close)

    def _wake(self, _change: str, _obj: Object) -> None:
        self._changed.set()

    def _isolated_pods(self) -> dict[str, Object]:
        return cut_off(self._policies.objects.values(), self._pods.objects.values(), self._nodes)

    async def _heal_leftovers(self) -> None:
        """End the isolation of pods whose NetworkPolicy was deleted while the kubelet was down."""
        isolated = self._isolated_pods()
        others = [pod["metadata"]["uid"] for pod in self._pods.objects.values()]
        others = [uid for uid in others if uid not in isolated]
        try:
            healed = await asyncio.to_thread(self._partitions.heal, others)
        except Exception as error:  # Log any error, so that a failed cleanup does not stop the kubelet's other tasks.
            log.warning("partition-check-failed", extra={"error": str(error)})
            return
        if healed:
            log.info("leftover-partitions-healed", extra={"sockets": healed})

    async def _enforce(self) -> None:
        isolated = self._isolated_pods()
        addresses = {uid: (pod.get("status") or {}).get("podIP") or "" for uid, pod in isolated.items()}
        self._partitions.set(addresses)
        errors = await asyncio.to_thread(self._partitions.settle)
        for policy in [*self._policies.objects.values()]:
            reason = not_enforced(policy)
            if reason:
                await self._report(policy, "NotEnforced", f"{NOT_ENFORCED}: {reason}.", "Warning")
                continue
            for uid, pod in cut_off([policy], isolated.values(), self._nodes).items():
                name = pod["metadata"]["name"]
                if uid in errors:
                    await self._report(
                        policy, "NotEnforced", f"Pod {name} could not be isolated: {errors[uid]}", "Warning"
                    )
                    await self._annotate(pod, errors[uid])
                else:
                    await self._report(
                        policy, "Enforced", f"Pod {name} is isolated from all network traffic.", "Normal"
                    )

    async def _check(self) -> None:
        """Check whether each pod can be isolated, and record the reason in a pod annotation if it cannot.

        Pods are checked even if no NetworkPolicy selects them yet.
        """
        uids: set[str] = set()
        for pod in [*self._pods.objects.values()]:
            uid, status = pod["metadata"]["uid"], pod.get("status") or {}
            uids.add(uid)
            running = [
                container_status
                for container_status in status.get("containerStatuses") or []
                if "running" in container_status["state"]
            ]
            running_ids = tuple(str(container_status.get("containerID")) for container_status in running)
            restarts_always = pod["spec"].get("restartPolicy", "Always") == "Always"
            eligible = restarts_always and pod["spec"].get("nodeName") in self._nodes
            if not eligible or not running_ids or self._checked.get(uid) == running_ids:
                continue
            self._checked[uid] = running_ids
            await self._annotate(pod, await asyncio.to_thread(self._partitions.obstacle, uid))
        self._checked = {uid: container_ids for uid, container_ids in self._checked.items() if uid in uids}

    async def _annotate(self, pod: Object, reason: str) -> None:
        meta = pod["metadata"]
        text = f"not enforced: {reason}" if reason else None
        if (meta.get("annotations") or {}).get(ANNOTATION) == text:
            return
        try:
            patch = {"metadata": {"annotations": {ANNOTATION: text}}}
            await self._kube.patch("pods", meta["name"], patch, meta["namespace"])
        except ApiError as error:
            log.info("pod-annotation-failed", extra={"pod": meta["name"], "error": str(error)})

    async def _report(self, policy: Object, reason: str, message: str, severity: str) -> None:
        """Record an Event on a policy, unless the same message has already been recorded for it."""
        event_key = (str(policy["metadata"]["uid"]), message)
        if event_key in self._reported:
            return
        self._reported.add(event_key)
        log.info(
            "network-policy-reported", extra={"policy": "/".join(key_of(policy)), "reason": reason, "text": message}
        )
        involved_object = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", **policy}
        await self._kube.event(involved_object, reason, message, severity, "kubelet")
