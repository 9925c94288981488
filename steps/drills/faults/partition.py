"""The `partition` fault, which temporarily isolates the primary's pod from the network.

The fault creates a NetworkPolicy that denies all ingress and egress for the pod. Enforcement depends on the cluster's
network plugin. If the plugin ignores the policy or keeps established connections open, the group never loses contact
with the member and the drill is INVALID.
"""

import socket
import threading
from collections.abc import Mapping
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.owner import owner_of
from steps.clients.kube.pods import name_of
from steps.clients.kube.scheduling import selector_matches
from steps.clients.mysql.connection import SERVER_PORT
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.cluster_lock import now
from steps.cluster.model.client import Kube
from steps.cluster.state.topology import ONLINE
from steps.core.errors import StepError
from steps.core.polling import poll
from steps.drills.faults.evidence import (
    Evidence,
    FaultTarget,
    Proof,
    left_group_at,
    process_replaced,
    target_pod_replaced,
    unresponsive_since,
)
from steps.drills.faults.fault import Fault, FaultContext

DRILL_LABEL = "tiphys.dev/drill"
"""NetworkPolicy label with the name of the run that created the policy."""
EXPIRES = "tiphys.dev/expires"
"""NetworkPolicy annotation with the time after which the policy is stale. Set only for drills outside a workflow."""
POD_LABEL = "statefulset.kubernetes.io/pod-name"
NOT_ENFORCED = "tiphys.dev/network-policies"
"""Pod annotation in which the local test platform explains why it cannot enforce NetworkPolicies for the pod."""

CONNECT_TIMEOUT = 1.0
"""Connection timeout after which a server counts as unreachable."""
ENFORCEMENT_TIMEOUT = 10.0
"""Timeout for the network plugin to enforce a NetworkPolicy."""
RECONNECT_TIMEOUT = 5.0
"""Time to wait for traffic to resume after the policy is deleted, before warning that the fault may still be active."""


class Partition(Fault):
    """Simulates a network failure by blocking all traffic to and from the primary's pod."""

    name = "partition"
    event = "the primary was cut off from the network"
    has_duration = True

    def __init__(self) -> None:
        self._interrupted = threading.Event()

    def cluster_preconditions(self, context: FaultContext, target: FaultTarget) -> list[str]:
        """Refuse if the run cannot manage NetworkPolicies, or if a policy would not isolate the pod."""
        reasons = []
        kube = context.cluster.kube
        for verb in ("create", "list", "delete"):
            if not kube.may(verb, "networkpolicies", group="networking.k8s.io", namespace=kube.namespace):
                reasons.append(
                    f"this run's service account cannot {verb} networkpolicies in namespace {kube.namespace}: "
                    "reapply the Tiphys RBAC manifests, or ask an administrator for the permission"
                )
        metadata = kube.get("pods", target.pod)["metadata"]
        if (metadata.get("labels") or {}).get(POD_LABEL) != target.pod:
            reasons.append(f"pod {target.pod} lacks the label {POD_LABEL}, which the NetworkPolicy needs to select it")
        if limitation := (metadata.get("annotations") or {}).get(NOT_ENFORCED):
            reasons.append(f"a NetworkPolicy for pod {target.pod} would be {limitation}")
        if not reasons and (permissive_policies := policies_that_allow(kube, metadata.get("labels") or {})):
            reasons.append(
                f"pod {target.pod} is selected by NetworkPolicy {', '.join(permissive_policies)}. Policies are "
                "additive, so the drill cannot block traffic that another policy allows. Use fault=freeze, or a "
                "namespace without such policies"
            )
        return reasons

    def describe(self, target: FaultTarget) -> str:
        return (
            f"block all traffic to and from {target.pod} with a NetworkPolicy, and delete the policy after "
            "hold-seconds (the drill is INVALID unless the network plugin also enforces it on established "
            "connections)"
        )

    def inject(self, context: FaultContext, target: FaultTarget) -> str | None:
        """Create the NetworkPolicy, and verify that the server accepts no new connection."""
        self._interrupted.clear()
        manifest = policy(context, target.pod)
        try:
            context.cluster.kube.create("networkpolicies", manifest)
        except Conflict:  # Reuse the NetworkPolicy that an earlier attempt of this drill created.
            context.cluster.kube.get("networkpolicies", name_of(manifest))
        for _ in poll(ENFORCEMENT_TIMEOUT, interval=0.1):
            if self._interrupted.is_set():
                break
            if not is_reachable(target.initial_pod.address):
                return f"{target.pod} ({target.initial_pod.address}:{SERVER_PORT}) accepts no new connections"
        raise StepError(
            f"{target.pod} ({target.initial_pod.address}:{SERVER_PORT}) still accepts connections despite "
            f"NetworkPolicy {name_of(manifest)}; check that the cluster's network plugin enforces policies"
        )

    def interrupt(self) -> None:
        """Stop waiting for the NetworkPolicy to be enforced."""
        self._interrupted.set()

    def detection_timeout(self, target: FaultTarget) -> float:
        """Return how long to wait for the group to detect the unreachable member, which normally takes five seconds."""
        return 30.0

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the partition once the server is unresponsive and the majority no longer sees it as ONLINE.

        There is no proof if the pod or the process was replaced, because a restart causes the same symptoms.
        """
        unresponsive_at, left_at = unresponsive_since(target, evidence), left_group_at(target, evidence)
        if not evidence.injector_evidence or unresponsive_at is None or left_at is None:
            return None
        if target_pod_replaced(target, evidence) is not None or process_replaced(target, evidence) is not None:
            return None
        times = sorted((unresponsive_at, left_at, evidence.injector_evidence_at))
        state = state_at(target, evidence, left_at)
        return Proof(
            min(unresponsive_at, left_at),
            times[-1],
            f"{evidence.injector_evidence}, mysqld no longer responds although neither it nor its pod restarted, and "
            f"the majority reports it as {state}",
        )

    def stop(self, context: FaultContext, target: FaultTarget) -> None:
        remove(context.cluster.kube, context.run)

    def verify_ended(self, context: FaultContext, target: FaultTarget) -> str:
        """Verify that the NetworkPolicy is deleted, and that the server is reachable again."""
        if remaining := policies_of_run(context.cluster.kube, context.run):
            raise StepError(f"NetworkPolicy {remaining[0]} still exists")
        name = policy_name(context.run)
        pod = context.cluster.kube.find("pods", target.pod)
        if pod is None or pod["metadata"].get("uid") != target.initial_pod.uid:
            return f"NetworkPolicy {name} was deleted, and the isolated pod no longer exists"
        address = target.initial_pod.address
        for _ in poll(RECONNECT_TIMEOUT, interval=0.1):
            if is_reachable(address, refused=True):
                return f"NetworkPolicy {name} was deleted, and {target.pod} is reachable at {address}"
        raise StepError(f"NetworkPolicy {name} was deleted, but {address} is still unreachable")

    def undo(self, context: FaultContext, previous_state: dict[str, Any]) -> list[str]:
        """Delete the NetworkPolicies that carry this run's label."""
        return [f"NetworkPolicy {name} deleted" for name in remove(context.cluster.kube, context.run)]


def policy_name(run: str) -> str:
    return f"tiphys-partition-{run}"


def policy(context: FaultContext, pod: str) -> Object:
    """Return the NetworkPolicy that isolates a pod, with the drill's Workflow as its owner."""
    lock = cluster_lock.read(context.cluster.read())
    annotations = {EXPIRES: lock.expires} if lock is not None and lock.expires else {}
    metadata: Object = {
        "name": policy_name(context.run),
        "namespace": context.cluster.namespace,
        "labels": {"app.kubernetes.io/part-of": "tiphys", DRILL_LABEL: context.run},
        "annotations": {"tiphys.dev/cluster": context.cluster.name, "tiphys.dev/since": now(), **annotations},
    }
    try:
        if owner := owner_of(context.cluster.kube, context.run):
            metadata["ownerReferences"] = [owner]
    except Forbidden, NotFound:
        pass  # Omit the owner reference. The undo step or the `reap` workflow normally deletes the policy anyway.
    selector = {"matchLabels": {POD_LABEL: pod}}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": metadata,
        "spec": {"podSelector": selector, "policyTypes": ["Ingress", "Egress"]},
    }


def policies_that_allow(kube: Kube, labels: Mapping[str, str]) -> list[str]:
    """Return the names of the policies that allow any ingress or egress for a pod with these labels."""
    return [
        name_of(item)
        for item in kube.all("networkpolicies")
        if (item["spec"].get("ingress") or item["spec"].get("egress"))
        and selector_matches(item["spec"].get("podSelector") or {}, labels)
    ]


def policies_of_run(kube: Kube, run: str) -> list[str]:
    if not run:
        return []
    items = kube.all("networkpolicies", f"{DRILL_LABEL}={run}")
    return [name_of(item) for item in items if Meta(item).labels.get(DRILL_LABEL) == run]


def remove(kube: Kube, run: str) -> list[str]:
    """Delete a run's NetworkPolicies and return their names. This function is idempotent."""
    names = policies_of_run(kube, run)
    for name in names:
        try:
            kube.delete("networkpolicies", name)
        except NotFound:
            continue
    return names


def policy_owners(kube: Kube) -> list[tuple[str, str]]:
    """Return the run name and expiry time of each drill's NetworkPolicy. Drills run by Argo set no expiry."""
    metadata = [item["metadata"] for item in kube.all("networkpolicies", DRILL_LABEL)]
    return [(str(m["labels"][DRILL_LABEL]), str((m.get("annotations") or {}).get(EXPIRES, ""))) for m in metadata]


def is_reachable(address: str, *, refused: bool = False) -> bool:
    """Return whether the MySQL server at a pod's address sends its greeting. A mesh's proxy accepts any connection.

    Args:
        refused: Also count a refused or closed connection as reachable, because it shows that packets get through.
    """
    try:
        with socket.create_connection((address, SERVER_PORT), timeout=CONNECT_TIMEOUT) as connection:
            return bool(connection.recv(1)) or refused
    except ConnectionError:
        return refused
    except OSError:
        return False


def state_at(target: FaultTarget, evidence: Evidence, at: float) -> str:
    """Return the first state other than ONLINE that the majority reported for the target, from the time `at` on."""
    for snapshot in evidence.snapshots:
        if snapshot.at >= at and snapshot.topology.members:
            states = [member.state for member in snapshot.topology.members if member.id == target.server]
            if states != [ONLINE]:
                return states[0] if states else "missing from the group"
    return "missing from the group"
