"""The `drain-node` fault, which cordons and drains a node and uncordons it after `hold-seconds`.

:mod:`steps.drills.faults.drain.inventory` lists the node's pods for the safety checks and the dry run. The request that
cordons the node also annotates it with the drill's name, so that the undo step can find the node.
"""

import dataclasses
import functools
import threading
from datetime import UTC, datetime
from typing import Any

from steps.clients.kube import cordon
from steps.clients.kube.errors import Forbidden
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.operations.restarts.restart import reasons_not_to_restart
from steps.cluster.operations.switching.routers import wait_for_routers
from steps.cluster.state.topology import Member, Topology
from steps.cluster.state.waiting import read_cluster
from steps.core.errors import StepError
from steps.drills.faults.drain import permissions
from steps.drills.faults.drain.eviction import Action, Eviction, describe_remaining, drain, drain_timeout
from steps.drills.faults.drain.inventory import DrainOptions, NodeInventory
from steps.drills.faults.drain.other_clusters import recently_restarted
from steps.drills.faults.drain.plan import sentence
from steps.drills.faults.evidence import (
    Evidence,
    FaultTarget,
    Proof,
    first_effect,
    left_group_at,
    pod_replaced,
    target_pod_replaced,
)
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.faults.registry import FAULTS
from steps.drills.faults.samples import ROUTER_CONTAINER, PodSample, pod_sample
from steps.drills.faults.switchover import switch_over

NAME = "drain-node"
_ROUTER_SECONDS = 60


class DrainNode(Fault):
    """Simulates a node upgrade or the loss of a spot instance by temporarily draining a node."""

    name = NAME
    impact = "The clients of each evicted server or Router must reconnect, and writes pause if the primary moves."
    replaces_pod = True
    has_duration = True

    def __init__(self, inventory: NodeInventory, options: DrainOptions) -> None:
        self._inventory, self._options = inventory, options
        self._stopped = threading.Event()
        self._evictions: list[Eviction] = []
        self.node_was_removed = False
        # The drain removes a member only if a server pod runs on the node. A Router's node may have no server pod.
        self.removes_member = bool(inventory.servers)
        owner = "Router" if inventory.router else "primary" if inventory.is_primary else "secondary"
        article = "a" if inventory.router else "the"
        self.event = f"{article} {owner}'s node was drained{' after a switchover' if self.hands_over else ''}"

    @property
    def hands_over(self) -> bool:
        """Whether a switchover precedes the drain."""
        return self._options.switchover_first and self._inventory.is_primary

    @property
    def seconds(self) -> int:
        """Timeout for all evictions, in seconds."""
        return self._options.eviction_seconds or drain_timeout(self._inventory.decisions)

    def group_preconditions(self, topology: Topology) -> list[str]:
        """Return the reasons why this node must not be drained now."""
        inventory, majority = self._inventory, topology.expected // 2 + 1
        reasons = super().group_preconditions(topology) if inventory.is_primary else []
        if inventory.servers and topology.expected - len(inventory.servers) < majority:
            reasons.append(
                f"{len(inventory.servers)} of the {topology.expected} servers are on node {inventory.node} "
                f"({', '.join(inventory.servers)}), and quorum requires {majority}: first move a SECONDARY with "
                "kubectl delete pod while another node is free"
            )
        if self.hands_over and not self._without_colocated(topology).secondaries:
            reasons.append(
                f"every ONLINE secondary is also on node {inventory.node}, so there is no member to switch over to"
            )
        reasons += [
            f"pod {decision.namespace}/{decision.pod} {decision.why}"
            for decision in inventory.decisions
            if decision.action is Action.REFUSE
        ]
        reasons += [*inventory.clusters_that_block, *self._budget_conflicts()]
        if (note := inventory.note) is not None and not self._owns(note):
            where = f" in namespace {note.namespace}" if inventory.namespace not in ("", note.namespace) else ""
            reasons.append(
                f"node {inventory.node} is cordoned by drill {note.workflow!r}{where}: wait for that drill to "
                "finish, or for reap to uncordon the node"
            )
        if inventory.missing_permissions:
            reasons.append(permissions.refusal(inventory.missing_permissions, inventory.namespace or "NAMESPACE"))
        return reasons

    def cluster_preconditions(self, context: FaultContext, target: FaultTarget) -> list[str]:
        return self.client_refusals(context)

    def client_refusals(self, context: FaultContext) -> list[str]:
        """Return a refusal if the drain could lose the writes of a connected client."""
        evicts_primary = self._inventory.is_primary and not self.hands_over
        return context.administrator_refusals() if evicts_primary else []

    def _owns(self, note: cordon.Cordon) -> bool:
        """Return whether this drill cordoned the node, according to the node's cordon annotation.

        The namespace is compared too, because scheduled runs in different namespaces can have the same name.
        """
        return note.workflow == self._options.workflow and self._inventory.namespace in ("", note.namespace)

    def _budget_conflicts(self) -> list[str]:
        """Return an error message for each pod that cannot be evicted because it has multiple disruption budgets."""
        reasons = []
        for decision in self._inventory.to_evict:
            budgets = [budget.name for budget in self._inventory.budgets if decision.uid in budget.pods]
            if len(budgets) > 1:
                reasons.append(
                    f"pod {decision.namespace}/{decision.pod} has {len(budgets)} disruption budgets "
                    f"({', '.join(budgets)}), and Kubernetes does not evict such a pod: delete all but one of them"
                )
        return reasons

    def describe(self, target: FaultTarget) -> str:
        """Summarize the planned drain in one sentence."""
        return sentence(self._inventory, self._options, self.seconds, hands_over=self.hands_over)

    def detection_timeout(self, target: FaultTarget) -> float:
        return 30.0

    def injection_timeout(self, target: FaultTarget) -> float:
        """Return the eviction timeout, plus time for a preceding switchover."""
        return self.seconds + 60.0

    def target_member(self, topology: Topology) -> Member:
        """Return the member on the node to drain, or the primary if the drill targets a Router."""
        return self._inventory.member

    def router(self, context: FaultContext) -> PodSample | None:
        """Return the target Router, or None if the target is a member."""
        if not self._inventory.router:
            return None
        pod = context.cluster.kube.find("pods", self._inventory.router)
        return None if pod is None else pod_sample(0.0, pod, ROUTER_CONTAINER)

    def target_preconditions(self, target: FaultTarget) -> list[str]:
        """Refuse if the target Router has been deleted."""
        is_missing = self._inventory.router and target.router is None
        return (
            [f"Router {self._inventory.router} was deleted after it was chosen: run the drill again"]
            if is_missing
            else []
        )

    def preferred_primary(self, context: FaultContext, topology: Topology) -> str:
        """Choose the next primary among the members on other nodes, if a switchover is requested."""
        return (
            FAULTS["switchover"].preferred_primary(context, self._without_colocated(topology))
            if self.hands_over
            else ""
        )

    def _without_colocated(self, topology: Topology) -> Topology:
        """Return the topology without the other members on the target member's node."""
        inventory = self._inventory
        members = tuple(
            member
            for member in topology.members
            if member.pod not in inventory.servers or member.id == inventory.member.id
        )
        return dataclasses.replace(topology, members=members)

    def inject(self, context: FaultContext, target: FaultTarget) -> str | None:
        """Switch the primary if requested, cordon the node, evict its pods and wait until they are deleted."""
        if self.hands_over:
            primary = switch_over(context, target, excluded=self._inventory.servers)
            wait_for_routers(context.cluster, primary, _ROUTER_SECONDS)
        if self._stopped.is_set():
            return None
        inventory, options = self._inventory, self._options
        cordon_note = cordon.Cordon(
            options.workflow, context.cluster.namespace, cluster_lock.now(), expires=options.expires
        )
        cordon.cordon(context.cluster.kube, inventory.node, cordon_note)
        # Evict only the pods that were listed before the drain, and leave any that started later.
        stopped = self._stopped.is_set
        budgets = {uid: budget.name for budget in inventory.budgets for uid in budget.pods}
        drain(
            context.cluster.kube,
            inventory.node,
            inventory.to_evict,
            self.seconds,
            budgets=budgets,
            stopped=stopped,
            reason_to_wait=functools.partial(reason_to_keep, context, inventory),
            results=self._evictions,
        )
        if remaining := describe_remaining(self._evictions):
            when = "when the drill was stopped" if self._stopped.is_set() else f"after {self.seconds} s"
            raise StepError(f"Node {inventory.node} was not empty {when}: {remaining}")
        duration = max((eviction.removed or 0.0 for eviction in self._evictions), default=0.0)
        return f"node {inventory.node} was empty after {duration:.1f} s ({len(self._evictions)} pods)"

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the drain once the node is empty and the target pod was replaced.

        If the target is a member, it must also have left the group.
        """
        if not evidence.injector_evidence:
            return None
        if target.router is not None:
            router_proof = pod_replaced(target.router, evidence)
            if router_proof is None:
                return None
            return Proof(
                router_proof.at,
                max(router_proof.seen_at, evidence.injector_evidence_at),
                f"{evidence.injector_evidence}; {router_proof.text}",
            )
        pod_proof, left_at = target_pod_replaced(target, evidence), left_group_at(target, evidence)
        if pod_proof is None or left_at is None:
            return None
        effect = first_effect(target, evidence)
        at = min(time for time in (effect, left_at, pod_proof.at) if time is not None)
        seen_at = max(left_at, pod_proof.seen_at, evidence.injector_evidence_at)
        return Proof(at, seen_at, f"{evidence.injector_evidence}; {pod_proof.text}; the member left the group")

    def has_recovered(self, target: FaultTarget, evidence: Evidence) -> bool:
        """Return whether the cluster has as many ready Routers as before the drain."""
        servers = {sample.pod for sample in evidence.members}
        latest = {sample.pod: sample for sample in evidence.pods if sample.pod not in servers}
        return sum(sample.ready for sample in latest.values()) >= self._inventory.routers_ready

    def interrupt(self) -> None:
        self._stopped.set()

    def stop(self, context: FaultContext, target: FaultTarget) -> None:
        """Restore the node to its state before the drill."""
        self._stopped.set()
        cordon.release(context.cluster.kube, self._inventory.node, self._options.workflow)

    def verify_ended(self, context: FaultContext, target: FaultTarget) -> str:
        """Verify that this drill's annotation and cordon have been removed from the node."""
        node = context.cluster.kube.find("nodes", self._inventory.node)
        if node is None:
            self.node_was_removed = True
            return f"node {self._inventory.node} was removed, for example by an autoscaler, which ended its cordon"
        note, cordoned = cordon.read(node), cordon.is_cordoned(node)
        if note is not None and self._owns(note):
            raise StepError(f"node {self._inventory.node} is still cordoned by this drill; run kubectl uncordon on it")
        if not cordoned:
            return f"node {self._inventory.node} is schedulable, and this drill's annotation was removed"
        origin = "as it was before the drill" if self._inventory.cordoned else "by another user or tool"
        return f"this drill's annotation was removed from node {self._inventory.node}, which is cordoned {origin}"

    def eviction_records(self) -> list[dict[str, Any]]:
        return [
            {
                "namespace": eviction.namespace,
                "pod": eviction.pod,
                "uid": eviction.uid,
                "attempts": eviction.attempts,
                "accepted_seconds": None if eviction.accepted is None else round(eviction.accepted, 2),
                "gone_seconds": None if eviction.removed is None else round(eviction.removed, 2),
                "held": "" if eviction.removed is not None and eviction.attempts <= 1 else eviction.refusal,
            }
            for eviction in self._evictions
        ]


def uncordon_all(kube: Kube, workflow: str) -> list[str]:
    """Uncordon the nodes that a workflow cordoned, and return the changes made. This function is idempotent.

    Raises:
        CordonNotRemoved: The node permissions were revoked after the drill started.
    """
    try:
        changes = [
            cordon.release(kube, name, workflow)
            for name, note in cordon.cordons_of_namespace(kube)
            if note.workflow == workflow
        ]
    except Forbidden as error:
        raise permissions.CordonNotRemoved.of(workflow, kube.namespace) from error
    return [change for change in changes if change]


def reason_to_keep(context: FaultContext, inventory: NodeInventory, eviction: Eviction) -> str:
    """Return why a pod must not be evicted now, or an empty string. Raise StepError if the cluster is unreadable.

    A PodDisruptionBudget considers only readiness. With operator 9.1, a killed member's pod is Ready after about 15 s,
    but the member rejoins a minute later. An eviction in between would make the group lose its quorum.
    """
    if eviction.namespace == context.cluster.namespace and eviction.pod in inventory.servers:
        return "; ".join(reasons_not_to_restart(read_cluster(context.cluster)))
    if (other_cluster := inventory.other_cluster_servers.get(eviction.uid)) is not None:
        namespace, cluster = other_cluster
        return recently_restarted(context.cluster.kube.within(namespace).servers(cluster), datetime.now(UTC))
    return ""
