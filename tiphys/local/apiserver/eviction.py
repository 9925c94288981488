"""The pods/eviction and pods/binding subresources."""

from http import HTTPStatus
from typing import Any

from aiohttp import web

from tiphys.local.api.errors import ApiError
from tiphys.local.api.objects import is_ready
from tiphys.local.api.registry import by_plural
from tiphys.local.api.timestamps import now
from tiphys.local.apiserver.errors import Cause, bad_request, conflict, not_allowed, too_many_requests
from tiphys.local.apiserver.lifecycle import DeleteOptions, Lifecycle, copy_of
from tiphys.local.apiserver.requests import RequestTarget, as_object, is_dry_run, read_body
from tiphys.local.apiserver.selectors import selector_matches
from tiphys.local.apiserver.store import Record
from tiphys.local.apiserver.verbs import answer

PODS, BUDGETS = by_plural("pods"), by_plural("poddisruptionbudgets")
_RETRY_SECONDS = 10


async def handle_eviction(request: web.Request, target: RequestTarget, lifecycle: Lifecycle) -> web.Response:
    if request.method != "POST":
        raise not_allowed()
    body = as_object(await read_body(request))
    options = body.get("deleteOptions") or {}
    delete_options = DeleteOptions(
        grace=options.get("gracePeriodSeconds"),
        propagation=options.get("propagationPolicy") or "",
        uid=(options.get("preconditions") or {}).get("uid") or "",
        version=(options.get("preconditions") or {}).get("resourceVersion") or "",
    )
    dry = is_dry_run(request, body) or is_dry_run(request, options)
    evict(lifecycle, target.namespace or "", target.name or "", delete_options, dry)
    status = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}
    return answer(status, 201)


def evict(lifecycle: Lifecycle, namespace: str, name: str, options: DeleteOptions, dry: bool) -> None:
    """Delete a pod if its PodDisruptionBudget allows it. The budget and the pod are updated in one transaction.

    Raises:
        ApiError: 404 if the pod does not exist, 429 if the budget blocks the eviction, or 500 if several budgets select
            the pod.
    """
    store = lifecycle.store
    pod = store.require(PODS, namespace, name)
    if options.uid and options.uid != pod.obj["metadata"]["uid"]:
        raise conflict(PODS, name, f"Precondition failed: UID in precondition: {options.uid}")
    budget = None if _is_exempt(pod.obj) else _budget_of(lifecycle, pod)
    with store.transaction():
        if budget is not None and _consumes_budget(pod.obj, budget.obj):
            _spend_disruption(lifecycle, budget, name, dry)
        lifecycle.delete(PODS, namespace, name, options, dry)


def _is_exempt(pod: dict[str, Any]) -> bool:
    """Return whether a pod is exempt from disruption budgets. Finished, pending and terminating pods are exempt."""
    phase = (pod.get("status") or {}).get("phase")
    return phase in ("Succeeded", "Failed", "Pending") or bool(pod["metadata"].get("deletionTimestamp"))


def _budget_of(lifecycle: Lifecycle, pod: Record) -> Record | None:
    meta = pod.obj["metadata"]
    budgets = [
        budget
        for budget in lifecycle.store.list_records(BUDGETS, meta["namespace"])
        if selector_matches((budget.obj.get("spec") or {}).get("selector"), meta.get("labels") or {})
    ]
    if len(budgets) > 1:
        names = [budget.obj["metadata"]["name"] for budget in budgets]
        message = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support"
        raise ApiError(HTTPStatus.INTERNAL_SERVER_ERROR, "InternalError", f"{message}: {', '.join(names)}")
    return budgets[0] if budgets else None


def _consumes_budget(pod: dict[str, Any], budget: dict[str, Any]) -> bool:
    """Return whether evicting the pod uses one of the budget's allowed disruptions.

    Evicting a ready pod always does. For an unready pod, it depends on `unhealthyPodEvictionPolicy`. With
    `AlwaysAllow`, no disruption is used. With `IfHealthyBudget` (the default), a disruption is used only if the budget
    has too few healthy pods.
    """
    if is_ready(pod):
        return True
    if (budget.get("spec") or {}).get("unhealthyPodEvictionPolicy") == "AlwaysAllow":
        return False
    status = budget.get("status") or {}
    healthy, desired = int(status.get("currentHealthy") or 0), int(status.get("desiredHealthy") or 0)
    return not (healthy >= desired > 0)


def _spend_disruption(lifecycle: Lifecycle, record: Record, pod: str, dry: bool) -> None:
    """Decrement the PodDisruptionBudget's `disruptionsAllowed` for one eviction.

    The disruption controller observes the pod's deletion only after a delay. Without this decrement, further evictions
    during that delay could exceed the budget.
    """
    budget = copy_of(record)
    name, status = budget["metadata"]["name"], budget.setdefault("status", {})
    generation = int(budget["metadata"].get("generation") or 0)
    forbidden = "Cannot evict pod as it would violate the pod's disruption budget."
    if int(status.get("observedGeneration") or 0) < generation:
        message = f"The disruption budget {name} is still being processed by the server."
        raise too_many_requests(forbidden, [Cause("", "DisruptionBudget", message)], _RETRY_SECONDS)
    if int(status.get("disruptionsAllowed") or 0) <= 0:
        message = (
            f"The disruption budget {name} needs {status.get('desiredHealthy', 0)} healthy pods and has "
            f"{status.get('currentHealthy', 0)} currently"
        )
        raise too_many_requests(forbidden, [Cause("", "DisruptionBudget", message)])
    status["disruptionsAllowed"] = int(status["disruptionsAllowed"]) - 1
    status.setdefault("disruptedPods", {})[pod] = now()
    lifecycle.update(BUDGETS, budget["metadata"]["namespace"], name, budget, "status", dry=dry, patched=True)


async def handle_binding(request: web.Request, target: RequestTarget, lifecycle: Lifecycle) -> web.Response:
    """Handle a POST to pods/binding, which a scheduler uses to assign a pod to a node."""
    if request.method != "POST":
        raise not_allowed()
    body = as_object(await read_body(request))
    node = (body.get("target") or {}).get("name")
    if not node:
        raise bad_request("the Binding must specify a node in target.name")
    name = target.name or ""
    record = lifecycle.store.require(PODS, target.namespace, name)
    if record.obj["spec"].get("nodeName"):
        raise conflict(PODS, name, f'pod {name} is already assigned to node "{record.obj["spec"]["nodeName"]}"')
    if record.obj["metadata"].get("deletionTimestamp"):
        raise conflict(PODS, name, f"pod {name} is being deleted, cannot be assigned to a host")
    obj = copy_of(record)
    obj["spec"]["nodeName"] = node
    dry = is_dry_run(request, body)
    lifecycle.update(PODS, target.namespace, name, obj, dry=dry, patched=True)
    bound = lifecycle.store.get(PODS, target.namespace, name)
    if bound is not None and not dry:
        obj = copy_of(bound)
        conditions = [
            item for item in (obj.get("status") or {}).get("conditions") or [] if item.get("type") != "PodScheduled"
        ]
        scheduled = {"type": "PodScheduled", "status": "True", "lastProbeTime": None, "lastTransitionTime": now()}
        obj.setdefault("status", {})["conditions"] = [*conditions, scheduled]
        lifecycle.update(PODS, target.namespace, name, obj, "status", patched=True)
    return answer({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}, 201)
