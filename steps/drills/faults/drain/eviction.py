"""Draining a node: deciding which pods to evict, evicting them, and timing each eviction.

Evictions run in parallel, starting with the slowest pods. An eviction that a PodDisruptionBudget blocks (429) is
retried until a deadline. Only one pod per budget is tried at a time, because the others would be blocked too.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from enum import StrEnum

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound, TooManyRequests
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import abandoning_finalizers, release_command
from steps.clients.kube.workflows import WORKFLOW_LABEL
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.operator import own_pods
from steps.core import polling
from steps.core.declare import SCRATCH_VOLUME
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.drills.faults.return_time import new_pod_seconds

DISPOSABLE_EMPTY_DIRS = {
    WORKFLOW_LABEL: ("var-run-argo", "tmp-dir-argo", "input-artifacts", SCRATCH_VOLUME),
    "eventsource-name": ("tmp",),
    "sensor-name": ("tmp",),
    "eventbus-name": ("pid",),
    "app=argo-server": ("tmp",),
}
"""Names of emptyDir volumes that are safe to discard, keyed by pod label (``name`` or ``name=value``).

These volumes belong to Argo Workflows steps (including Tiphys's scratch volume), Argo Events and the Argo server. The
emptyDir in which an EventBus without a volume claim stores its events is deliberately not listed.
"""
FINISHED = "has finished"
"""Reason for skipping a pod whose containers have all terminated. Evicting it would delete its logs."""
OWN_STEP = "is a step of this drill"
MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
DEFAULT_GRACE_SECONDS = 30
MARGIN_SECONDS = 30
"""Time beyond the grace period for the kubelet to stop containers, unmount volumes and notify the API server."""
PARALLEL = 16
"""Maximum number of concurrent eviction requests."""
RETRY_SECONDS = (0.25, 2.0)
"""Initial and maximum delay before retrying a blocked eviction.

The delay grows by 50% after each refusal, and resets when a pod of the same budget is evicted.
"""
TICK_SECONDS = 0.02
LOOK_SECONDS = 0.5
"""Minimum interval between requests to list the node's pods."""
LOOK_SHARE, LOOK_MOST = 2, 2.0
"""Multiplier and upper limit (in seconds) for the pause between requests to list the node's pods.

The pause is the duration of the last request times the multiplier. Slow requests are thus sent less often, which limits
the load on the API server if a node has many pods.
"""


class Action(StrEnum):
    EVICT = "evict"
    SKIP = "skip"
    REFUSE = "refuse"


@dataclass(frozen=True)
class Policy:
    """Rules for which pods a drain may evict.

    Attributes:
        workflow: Workflow that runs the drain. Its own pods are never evicted.
        namespace: Namespace of the cluster and the workflow.
        cluster: Cluster whose pods may lose their emptyDir volumes, which the operator uses for sockets and caches.
        empty_dir: Whether other pods with an emptyDir volume may be evicted.
        unmanaged: Whether pods without a controller may be evicted.
    """

    workflow: str
    namespace: str
    cluster: str
    empty_dir: bool = False
    unmanaged: bool = False


@dataclass(frozen=True)
class Decision:
    """The action that a drain takes for one pod, and the reason.

    Attributes:
        uid: UID of the pod, which distinguishes it from a later pod with the same name.
        why: Reason to show to the user. It is empty for an ordinary eviction.
        seconds: The pod's termination grace period, which includes its preStop hook.
        cluster: The InnoDBCluster as namespace/name if the pod is a MySQL server, otherwise empty.
    """

    namespace: str
    pod: str
    uid: str
    action: Action
    why: str = ""
    seconds: int = DEFAULT_GRACE_SECONDS
    cluster: str = ""


@dataclass
class Eviction:
    """The progress of one pod's eviction. Times are in seconds since the drain started.

    Attributes:
        accepted: Time when the API server accepted the eviction, or None if it has not.
        removed: Time when the pod was first seen to be gone, or None if it is still on the node.
        refusal: Most recent reason why the eviction was refused.
        pending: Most recent reason why the pod is still on the node after the eviction was accepted.
    """

    namespace: str
    pod: str
    uid: str
    attempts: int = 0
    accepted: float | None = None
    removed: float | None = None
    refusal: str = ""
    pending: str = ""


def decide(pods: Sequence[Object], policy: Policy) -> list[Decision]:
    """Return the decision for each pod on a node, sorted by namespace and name."""
    decisions = [_decide(pod, policy) for pod in pods]
    return sorted(decisions, key=lambda decision: (decision.namespace, decision.pod))


def _disposable_volumes(pod: Object) -> set[str]:
    if own_pods.is_operator_pod(pod):
        return set(own_pods.SCRATCH_VOLUMES)
    labels = Meta(pod).labels
    selectors = {*labels, *(f"{name}={value}" for name, value in labels.items())}
    return {name for label, names in DISPOSABLE_EMPTY_DIRS.items() if label in selectors for name in names}


def _decide(pod: Object, policy: Policy) -> Decision:
    meta, spec = pod["metadata"], pod.get("spec") or {}
    namespace, labels = str(meta.get("namespace", "")), meta.get("labels") or {}
    grace, cluster = spec.get("terminationGracePeriodSeconds"), labels.get(CLUSTER_LABEL)

    def decision(action: Action, reason: str = "") -> Decision:
        seconds = DEFAULT_GRACE_SECONDS if grace is None else int(grace)
        return Decision(
            namespace=namespace,
            pod=str(meta["name"]),
            uid=str(meta.get("uid", "")),
            action=action,
            why=reason,
            seconds=seconds,
            cluster=f"{namespace}/{cluster}" if cluster and labels.get("component") == "mysqld" else "",
        )

    owner = next((reference for reference in meta.get("ownerReferences") or [] if reference.get("controller")), None)
    # Mirror and DaemonSet pods are always skipped, because they would be recreated on this node after an eviction.
    if MIRROR_ANNOTATION in (meta.get("annotations") or {}):
        return decision(Action.SKIP, "is a mirror pod, which the kubelet runs from a static manifest")
    if owner is not None and owner.get("kind") == "DaemonSet":
        return decision(Action.SKIP, f"is managed by DaemonSet {owner.get('name')}")
    finished = (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")
    if finished:
        return decision(Action.SKIP, FINISHED)
    if namespace == policy.namespace and labels.get(WORKFLOW_LABEL) == policy.workflow:
        # Do not evict this workflow's pods. The drain step runs on another node, but an earlier step may have run here.
        return decision(Action.SKIP, OWN_STEP)
    if meta.get("deletionTimestamp"):
        return decision(Action.EVICT)  # It loses nothing by the drain, which only waits for it.
    is_of_cluster = namespace == policy.namespace and labels.get(CLUSTER_LABEL) == policy.cluster
    volumes = [str(volume["name"]) for volume in spec.get("volumes") or [] if "emptyDir" in volume]
    # Ignore disposable emptyDir volumes. Otherwise, any Sensor or running Argo step on the node would block the drain.
    disposable = _disposable_volumes(pod)
    volumes = [name for name in volumes if name not in disposable]
    if volumes and not is_of_cluster and not policy.empty_dir:
        return decision(
            Action.REFUSE,
            f"would lose the data in its emptyDir {', '.join(volumes)}; set delete-emptydir-data=true to allow this",
        )
    if owner is None and not policy.unmanaged:
        return decision(Action.REFUSE, "has no controller and would not be recreated; set force=true to allow this")
    losses = [f"loses the data in its emptyDir {', '.join(volumes)}"] if volumes and not is_of_cluster else []
    if owner is None:
        losses.append("is not recreated")
    return decision(Action.EVICT, " and ".join(losses))


def drain_timeout(decisions: Sequence[Decision]) -> int:
    """Return the timeout for a drain in seconds: twice the longest grace period, plus a margin.

    The grace period, which includes the preStop hook, is doubled because a PodDisruptionBudget may make a pod wait
    until another pod has been replaced. More time is added if the node has several servers of one cluster, because each
    server must wait until the previous one has rejoined the group.
    """
    longest = max((decision.seconds for decision in decisions if decision.action is Action.EVICT), default=0)
    return 2 * longest + MARGIN_SECONDS + servers_that_wait(decisions) * (longest + new_pod_seconds())


def servers_that_wait(decisions: Sequence[Decision]) -> int:
    """Return the number of times that the drain must wait for an evicted MySQL server to rejoin its group.

    Servers of the same cluster are evicted one at a time, while different clusters proceed in parallel. The result is
    therefore one less than the largest number of servers that any cluster has on the node.
    """
    servers = Counter(
        decision.cluster for decision in decisions if decision.action is Action.EVICT and decision.cluster
    )
    return max(servers.values(), default=1) - 1


def pods_on(kube: Kube, node: str) -> list[Object]:
    return kube.everywhere("pods", f"spec.nodeName={node}")


def drain(
    kube: Kube,
    node: str,
    decisions: Sequence[Decision],
    seconds: float,
    *,
    budgets: Mapping[str, str] | None = None,
    stopped: Callable[[], bool] = lambda: False,
    reason_to_wait: Callable[[Eviction], str] = lambda eviction: "",
    results: list[Eviction] | None = None,
) -> list[Eviction]:
    """Evict the pods that are marked for eviction in `decisions`, and wait until they are gone from the node.

    Args:
        kube: Client with access to all namespaces.
        decisions: Result of :func:`decide`.
        seconds: Timeout for the whole drain.
        budgets: PodDisruptionBudgets, keyed by pod UID. Pods without a budget are evicted independently.
        stopped: Polled during the drain, which ends if it returns True.
        reason_to_wait: Called before each attempt. A non-empty result or a StepError postpones the eviction.
        results: List that receives all evictions at the start, so that the caller can follow their progress.

    Returns:
        All evictions, even if the drain did not finish (see :func:`describe_remaining`).
    """
    started = polling.now()
    evictions = [] if results is None else results
    evicted = sorted(
        (decision for decision in decisions if decision.action is Action.EVICT), key=lambda decision: -decision.seconds
    )
    queues: dict[str, _BudgetQueue] = {}
    for decision in evicted:
        eviction = Eviction(decision.namespace, decision.pod, decision.uid)
        evictions.append(eviction)
        queues.setdefault(
            (budgets or {}).get(decision.uid, decision.uid), _BudgetQueue(reason_to_wait)
        ).evictions.append(eviction)
    next_listing = LOOK_SECONDS
    with ThreadPoolExecutor(PARALLEL, thread_name_prefix="evict") as pool:
        for _ in polling.poll_until(started + seconds, interval=TICK_SECONDS):
            now = polling.now() - started
            if all(eviction.removed is not None for eviction in evictions) or now >= seconds or stopped():
                break
            for queue in queues.values():
                queue.advance(pool, kube, started, now)
            if now >= next_listing:
                _update(kube, node, evictions, started)
                listed = polling.now() - started
                next_listing = listed + min(max(LOOK_SECONDS, LOOK_SHARE * (listed - now)), LOOK_MOST)
        for queue in queues.values():
            queue.cancel()
    return evictions


class _BudgetQueue:
    """An eviction queue for the pods of one PodDisruptionBudget. A pod without a budget gets its own queue.

    The pods in a queue are evicted one at a time.
    """

    def __init__(self, reason_to_wait: Callable[[Eviction], str]) -> None:
        self.evictions: list[Eviction] = []
        self._reason_to_wait = reason_to_wait
        self._request: Future[None] | None = None
        self._current: Eviction | None = None
        self._due = 0.0
        self._pause = RETRY_SECONDS[0]

    def advance(self, pool: ThreadPoolExecutor, kube: Kube, started: float, now: float) -> None:
        """Request the next eviction or retry a blocked one, if an attempt is due."""
        if self._request is not None:
            if not self._request.done():
                return
            assert self._current is not None
            if self._current.accepted is None:
                self._due = now + self._pause
                self._pause = min(self._pause * 1.5, RETRY_SECONDS[1])
                # Move the pod to the end of the queue, so that an unevictable pod does not block the other pods.
                self.evictions.append(self.evictions.pop(self.evictions.index(self._current)))
            else:
                self._due, self._pause = 0.0, RETRY_SECONDS[0]
            self._request = None
        if now < self._due:
            return
        self._current = next(
            (eviction for eviction in self.evictions if eviction.accepted is None and eviction.removed is None), None
        )
        if self._current is not None:
            self._request = pool.submit(_evict, kube, self._current, started, self._reason_to_wait)

    def cancel(self) -> None:
        """Cancel the queued eviction request, unless a thread is already sending it."""
        if self._request is not None:
            self._request.cancel()


def describe_remaining(evictions: Sequence[Eviction]) -> str:
    """List the pods that are still on the node and the reason for each. Return an empty string if there are none."""
    lines = []
    for eviction in evictions:
        if eviction.removed is not None:
            continue
        if eviction.accepted is None:
            reason = eviction.refusal or "the drain ended before its eviction was requested"
        else:
            cause = eviction.pending or "its status has not been checked since then"
            reason = f"its eviction was accepted after {eviction.accepted:.0f} s, but it is still on the node: {cause}"
        lines.append(f"pod {eviction.namespace}/{eviction.pod}: {reason}")
    return "; ".join(lines)


def _evict(kube: Kube, eviction: Eviction, started: float, reason_to_wait: Callable[[Eviction], str]) -> None:
    eviction.attempts += 1
    try:
        if reason := reason_to_wait(eviction):
            if reason != eviction.refusal:
                log("eviction-blocked", pod=eviction.pod, namespace=eviction.namespace, why=reason)
            eviction.refusal = reason
            return
        kube.within(eviction.namespace).evict(eviction.pod, uid=eviction.uid)
    except NotFound:
        eviction.removed = eviction.accepted = polling.now() - started
        return
    except (TooManyRequests, Conflict) as error:
        if eviction.attempts == 1:
            log("eviction-blocked", pod=eviction.pod, namespace=eviction.namespace, why=str(error))
        eviction.refusal = str(error)
        return
    except StepError as error:
        # Keep retrying the eviction in case the API server recovers. If it never succeeds, the drain reports the error.
        eviction.refusal = str(error)
        if not isinstance(error, Temporary) and eviction.attempts == 1:
            log("eviction-failed", pod=eviction.pod, namespace=eviction.namespace, why=str(error))
        return
    eviction.accepted = polling.now() - started


def _update(kube: Kube, node: str, evictions: Sequence[Eviction], started: float) -> None:
    try:
        present = {str(pod["metadata"].get("uid")): pod for pod in pods_on(kube, node)}
    except Temporary:
        return  # Ignore a temporary failure to list the node's pods, because the next poll tries again.
    now = polling.now() - started
    for eviction in evictions:
        if eviction.removed is None and (pod := present.get(eviction.uid)) is not None:
            eviction.pending = _describe_pending(pod)
        elif eviction.removed is None:
            eviction.removed = now
            log(
                "pod-evicted",
                pod=eviction.pod,
                namespace=eviction.namespace,
                seconds=round(now, 2),
                attempts=eviction.attempts,
            )


def _describe_pending(pod: Object) -> str:
    """Describe why an evicted pod still exists, based on its running containers and its finalizers."""
    statuses = (pod.get("status") or {}).get("containerStatuses") or []
    running = [str(status["name"]) for status in statuses if "running" in (status.get("state") or {})]
    if running:
        grace = pod["metadata"].get("deletionGracePeriodSeconds")
        return f"{', '.join(running)} still running, with a grace period of {grace} s"
    if finalizers := Meta(pod).finalizers:
        reason = f"its containers have terminated, but finalizers block its deletion: {', '.join(finalizers)}"
        return f"{reason}. To remove them, run: {release_command(pod)}" if abandoning_finalizers(pod) else reason
    return "its containers have terminated, but the kubelet has not removed it yet"
