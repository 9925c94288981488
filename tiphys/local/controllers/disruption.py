"""The disruption controller, which computes how many evictions each PodDisruptionBudget allows.

The API server performs the eviction. It decrements the allowed disruptions and records the pod in ``disruptedPods``.
"""

import time
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.label_selectors import selects
from tiphys.local.api.objects import controller_of, is_deleted, is_finished, is_ready, labels, with_condition
from tiphys.local.controllers.caches import Caches, ResourceController
from tiphys.local.controllers.deployment import resolve_int_or_percent

DISRUPTED_SECONDS = 120.0
"""How long an evicted pod stays in `disruptedPods` if the controller does not observe its deletion."""


def status(budget: Object, pods: Sequence[Object], scale: int, now: float) -> dict[str, Any]:
    """Compute the status of a PodDisruptionBudget.

    Args:
        scale: Total desired replicas of the controllers that own `pods`.
        now: Current time in seconds since the epoch.

    Raises:
        ValueError: minAvailable or maxUnavailable is neither an integer nor a percentage.
    """
    spec = budget["spec"]
    pods = [pod for pod in pods if not is_finished(pod)]
    old = dict(budget.get("status") or {})
    disrupted = _still_disrupted(old.get("disruptedPods") or {}, pods, now)
    healthy = sum(is_ready(pod) and not is_deleted(pod) and pod["metadata"]["name"] not in disrupted for pod in pods)
    # Like Kubernetes, round up a percentage in either `maxUnavailable` or `minAvailable`.
    if spec.get("maxUnavailable") is not None:
        expected = scale
        desired = max(0, expected - resolve_int_or_percent(spec["maxUnavailable"], expected, "0", round_up=True))
    else:
        min_available = spec.get("minAvailable", 1)
        expected = scale if isinstance(min_available, str) and min_available.endswith("%") else len(pods)
        desired = resolve_int_or_percent(min_available, expected, "1", round_up=True)
    allowed = max(0, healthy - desired) if expected > 0 else 0
    conditions = with_condition(
        list(old.get("conditions") or []),
        "DisruptionAllowed",
        allowed > 0,
        "SufficientPods" if allowed else "InsufficientPods",
    )
    conditions[-1]["observedGeneration"] = budget["metadata"].get("generation", 1)
    computed = {
        "expectedPods": expected,
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "disruptionsAllowed": allowed,
        "observedGeneration": budget["metadata"].get("generation", 1),
        "conditions": conditions,
    }
    old.pop("disruptedPods", None)
    return old | computed | ({"disruptedPods": disrupted} if disrupted else {})


def _still_disrupted(recorded: Mapping[str, str], pods: Sequence[Object], now: float) -> dict[str, str]:
    present = {pod["metadata"]["name"] for pod in pods if not is_deleted(pod)}
    disrupted = {}
    for name, since in recorded.items():
        age = now - datetime.fromisoformat(since).timestamp()
        if name in present and age < DISRUPTED_SECONDS:
            disrupted[name] = since
    return disrupted


class DisruptionController(ResourceController):
    """Updates the status of each PodDisruptionBudget as its pods change."""

    def __init__(self, caches: Caches):
        super().__init__(caches, "poddisruptionbudgets")
        caches["pods"].on_change(lambda _, pod: self._enqueue_budgets(pod))
        for resource in ("statefulsets", "replicasets"):
            caches[resource].on_change(lambda _, obj: self._enqueue_namespace(obj["metadata"]["namespace"]))

    def _enqueue_budgets(self, pod: dict[str, Any]) -> None:
        for budget in self._caches.within("poddisruptionbudgets", pod["metadata"]["namespace"]):
            if selects(budget["spec"].get("selector"), labels(pod)):
                self._queue.add((budget["metadata"]["namespace"], budget["metadata"]["name"]))

    def _enqueue_namespace(self, namespace: str) -> None:
        for budget in self._caches.within("poddisruptionbudgets", namespace):
            self._queue.add((namespace, budget["metadata"]["name"]))

    async def _reconcile(self, key: tuple[str, str]) -> float | None:
        budget = self._caches.find("poddisruptionbudgets", *key)
        if budget is None:
            return None
        selector = budget["spec"].get("selector")
        pods = [pod for pod in self._caches.within("pods", key[0]) if selects(selector, labels(pod))]
        new_status = status(budget, pods, self._scale(pods), time.time())
        await self._caches.write_status("poddisruptionbudgets", budget, new_status)
        return DISRUPTED_SECONDS if new_status.get("disruptedPods") else None

    def _scale(self, pods: Sequence[Object]) -> int:
        """Return the total desired replicas of the controllers that own `pods`. An unowned pod adds one replica."""
        total, counted_owners = 0, set()
        for pod in pods:
            owner = controller_of(pod)
            if owner is None:
                total += 1
            elif owner["uid"] not in counted_owners:
                counted_owners.add(owner["uid"])
                resource = {"StatefulSet": "statefulsets", "ReplicaSet": "replicasets"}.get(owner["kind"])
                namespace = pod["metadata"]["namespace"]
                owner_object = self._caches.find(resource, namespace, owner["name"]) if resource else None
                if owner_object is None:
                    total += sum((controller_of(other) or {}).get("uid") == owner["uid"] for other in pods)
                else:
                    total += int(owner_object["spec"].get("replicas", 1))
        return total
