"""Chooses the node to drain and determines which pods to evict, what blocks them and where they can run.

This module only reads. The safety checks, the dry run and the drill all use the inventory.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from steps.clients.kube import cordon
from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_ready, name_of
from steps.clients.kube.scheduling import (
    Volumes,
    is_schedulable,
    schedulable_nodes,
    selector_matches,
    unreachable_claims,
)
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.resource import API_GROUP, Cluster
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import BadParameters, Refused
from steps.core.own_pod import own_pod
from steps.drills.faults.drain import permissions
from steps.drills.faults.drain.eviction import Action, Decision, Policy, decide, pods_on
from steps.drills.faults.drain.other_clusters import (
    Key,
    clusters_that_block,
    describe_step,
    other_clusters_on_node,
    servers_of_other_clusters,
)

RIGHTS = (
    ("get", "nodes", "", ""),
    ("list", "nodes", "", ""),
    ("patch", "nodes", "", ""),
    ("list", "pods", "", ""),
    ("create", "pods", "eviction", ""),
    ("list", "poddisruptionbudgets", "", "policy"),
    ("list", "persistentvolumeclaims", "", ""),
    ("list", "persistentvolumes", "", ""),
    ("list", CLUSTERS, "", API_GROUP),
)
"""Cluster-wide permissions that a drain requires, as (verb, resource, subresource, API group)."""
_NO_VOLUMES = Volumes({}, {})


@dataclass(frozen=True)
class DrainOptions:
    """The options of a node drain. See also :mod:`steps.runbooks.node_drain_drill.options`.

    Attributes:
        target: primary, secondary, router or node.
        node: With `target=node`, the node to drain. With any other target it is optional, and the drill is refused if
            the target is no longer on this node.
        switchover_first: Whether to switch the primary before the drain.
        eviction_seconds: Timeout for all evictions. If 0, it is derived from the pods' grace periods.
        empty_dir: Whether to evict unrelated pods that have an emptyDir volume.
        unmanaged: Whether to evict pods that have no controller.
        expires: Expiry time of the cordon, as in :class:`steps.cluster.locks.cluster_lock.ClusterLock`.
    """

    workflow: str
    target: str = "primary"
    node: str = ""
    switchover_first: bool = False
    eviction_seconds: int = 0
    empty_dir: bool = False
    unmanaged: bool = False
    expires: str = ""


@dataclass(frozen=True)
class DisruptionBudget:
    """A PodDisruptionBudget that covers pods to be evicted.

    Attributes:
        name: Name in the form ``namespace/name``.
        allowed: Number of disruptions that the budget currently allows.
        pods: UIDs of the covered pods that the drain evicts.
    """

    name: str
    allowed: int
    pods: frozenset[str]


@dataclass(frozen=True)
class NodeInventory:
    """The pods on a node and the planned action for each.

    Attributes:
        member: The member that the drill monitors. This is the primary if the target is a Router.
        is_primary: Whether the primary is on the node.
        servers: The cluster's server pods on the node.
        routers: The cluster's Router pods on the node.
        decisions: The planned action for each pod on the node.
        router: Pod name of the target Router. Empty if the target is a member.
        routers_ready: Number of the cluster's Routers that are ready, on any node.
        budgets: PodDisruptionBudgets that cover the evicted pods.
        open_nodes: The other nodes that accept at least one of the evicted pods, regardless of its volumes.
        alternative_nodes: Other nodes on which each evicted pod can run, keyed by pod UID.
        unmovable_claims: Claims whose volumes no other node can access, keyed by pod UID.
        note: The cordon annotation that a drill left on the node, if any.
        cordoned: Whether the node is already cordoned.
        missing_permissions: Required permissions that the drill's service account lacks.
        clusters_that_block: Reasons why the pods of other clusters on the node must not be evicted.
        other_cluster_servers: Cluster namespace and name for each evicted server of another cluster, keyed by pod UID.
        namespace: Namespace of the drill, or "" if it is unknown.
        event_pods: The evicted pods of Argo Events, as described by :func:`describe_event_pod`.
        steps: The run and the cluster of each evicted step, keyed by pod UID.
    """

    node: str
    member: Member
    is_primary: bool
    servers: Sequence[str]
    routers: Sequence[str]
    decisions: Sequence[Decision]
    namespace: str
    event_pods: Sequence[str]
    steps: Mapping[str, str]
    router: str = ""
    routers_ready: int = 0
    budgets: Sequence[DisruptionBudget] = ()
    open_nodes: Sequence[str] = ()
    alternative_nodes: Mapping[str, Sequence[str]] = field(default_factory=dict)
    unmovable_claims: Mapping[str, Sequence[str]] = field(default_factory=dict)
    note: cordon.Cordon | None = None
    cordoned: bool = False
    missing_permissions: Sequence[str] = ()
    clusters_that_block: Sequence[str] = ()
    other_cluster_servers: Mapping[str, Key] = field(default_factory=dict)

    @property
    def to_evict(self) -> list[Decision]:
        return [decision for decision in self.decisions if decision.action is Action.EVICT]


def inspect_node(cluster: ClusterHandle, topology: Topology, options: DrainOptions) -> NodeInventory:
    """Choose the node and list its pods, without changing anything.

    Raises:
        BadParameters: The node does not exist, or no member of the cluster runs on it.
        Refused: The target does not exist or has moved since the node was chosen, or node permissions are missing.
    """
    if missing := _missing_permissions(cluster.kube):
        raise Refused.because([permissions.refusal(missing, cluster.namespace)])
    nodes_by_pod = {name_of(pod): str(pod["spec"].get("nodeName") or "") for pod in cluster.servers()}
    routers = cluster.routers()
    if topology.primary is None:
        raise Refused.because([f"{cluster} has no primary ({topology.summary()})"])
    if options.target == "router":
        router = _choose_router(cluster.name, routers, nodes_by_pod, topology.primary, options)
        member, node = topology.primary, str(router["spec"]["nodeName"])
    else:
        router = None
        member = _choose_member(topology, topology.primary, nodes_by_pod, options)
        node = nodes_by_pod.get(member.pod, "")
    if options.node and node != options.node:
        raise Refused(
            f"The {options.target} of {cluster} is now on node {node!r} instead of {options.node!r}. Run the drill "
            "again."
        )
    nodes = cluster.kube.all("nodes")
    node_object = next((item for item in nodes if name_of(item) == node), None)
    if node_object is None:
        raise BadParameters(f"Node {node!r} does not exist. Available nodes: {', '.join(map(name_of, nodes))}.")
    pods = pods_on(cluster.kube, node)
    decisions = decide(
        pods, Policy(options.workflow, cluster.namespace, cluster.name, options.empty_dir, options.unmanaged)
    )
    uids = {item.uid for item in decisions if item.action is Action.EVICT}
    evicted = {str(pod["metadata"].get("uid")): pod for pod in pods if pod["metadata"].get("uid") in uids}
    other_nodes = [item for item in nodes if name_of(item) != node and is_schedulable(item)]
    volumes = Volumes.of(
        cluster.kube.everywhere("persistentvolumeclaims"), cluster.kube.everywhere("persistentvolumes")
    )
    other_clusters = other_clusters_on_node(evicted.values(), (cluster.namespace, cluster.name))
    claims_by_uid = {uid: unreachable_claims(pod, other_nodes, volumes) for uid, pod in evicted.items()}
    open_nodes = {name for pod in evicted.values() for name in schedulable_nodes(pod, other_nodes, _NO_VOLUMES)}
    return NodeInventory(
        node=node,
        member=member,
        is_primary=nodes_by_pod.get(topology.primary.pod) == node,
        servers=sorted(name for name, pod_node in nodes_by_pod.items() if pod_node == node),
        routers=[name_of(pod) for pod in routers if pod["spec"].get("nodeName") == node],
        decisions=decisions,
        router=name_of(router) if router else "",
        routers_ready=sum(map(is_ready, routers)),
        budgets=_budgets(cluster.kube, evicted),
        open_nodes=sorted(open_nodes),
        alternative_nodes={uid: schedulable_nodes(pod, other_nodes, volumes) for uid, pod in evicted.items()},
        unmovable_claims={uid: claims for uid, claims in claims_by_uid.items() if claims},
        note=cordon.read(node_object),
        cordoned=cordon.is_cordoned(node_object),
        missing_permissions=missing,
        clusters_that_block=clusters_that_block(
            other_clusters,
            map(Cluster, cluster.kube.everywhere(CLUSTERS)),
            {namespace: read_declarations(cluster.kube.within(namespace)) for namespace, _ in other_clusters},
        )
        if other_clusters
        else (),
        other_cluster_servers=servers_of_other_clusters(evicted.values(), (cluster.namespace, cluster.name)),
        namespace=cluster.namespace,
        event_pods=sorted(filter(None, map(describe_event_pod, evicted.values()))),
        steps={uid: text for uid, pod in evicted.items() if (text := describe_step(pod))},
    )


def require_measuring_node(kube: Kube, drained: str) -> None:
    """Raise Refused if the measuring pod can run on no node other than `drained`.

    That pod has the tolerations and the node selector of the calling step's pod, but an affinity of its own.
    """
    if (own := own_pod()) is None:
        return
    pod = kube.get("pods", own.name)
    pod["spec"].pop("affinity", None)
    others = [node for node in kube.all("nodes") if name_of(node) != drained and is_schedulable(node)]
    if not schedulable_nodes(pod, others, _NO_VOLUMES):
        reason = (
            f"the pod that measures the drain needs a node other than {drained}, but each is cordoned, is not ready, "
            "has a taint that steps do not tolerate, or does not match their node selector: add or uncordon a node, "
            "give the steps a toleration, or drain another node"
        )
        raise Refused.because([reason])


def describe_event_pod(pod: Object) -> str:
    """Return how the eviction of an Argo Events pod affects triggers, or "" for any other pod."""
    labels, name = Meta(pod).labels, f"{pod['metadata'].get('namespace')}/{name_of(pod)}"
    if "eventsource-name" in labels:
        return f"{name} is an EventSource; unless it has other replicas, events are lost until it runs again"
    if "sensor-name" in labels:
        return f"{name} is a Sensor; events wait on the bus until it runs again"
    if "eventbus-name" not in labels:
        return ""
    if any("persistentVolumeClaim" in volume for volume in pod["spec"].get("volumes") or []):
        return f"{name} is an event bus; unless it has other replicas, webhooks fail until it runs again"
    return (
        f"{name} is an event bus without a persistent volume; unless it has other replicas, all triggers stop until "
        "you restart its EventSources and Sensors"
    )


def _missing_permissions(kube: Kube) -> list[str]:
    return [
        f"{verb} {resource}{'/' + subresource if subresource else ''}"
        for verb, resource, subresource, group in RIGHTS
        if not kube.may(verb, resource, subresource=subresource, group=group)
    ]


def _choose_member(
    topology: Topology, primary: Member, nodes_by_pod: Mapping[str, str], options: DrainOptions
) -> Member:
    """Return the group member whose node the drill will drain.

    With `target=node`, choose among the members on the requested node, and prefer the primary.
    """
    if options.target == "primary":
        return primary
    secondaries = sorted(topology.secondaries, key=lambda member: member.pod)
    if options.target == "secondary":
        on_other_nodes = [
            member for member in secondaries if nodes_by_pod.get(member.pod) != nodes_by_pod.get(primary.pod)
        ]
        candidates = [
            member for member in on_other_nodes if not options.node or nodes_by_pod.get(member.pod) == options.node
        ]
        if not candidates:
            placement = _describe_placement(nodes_by_pod).rstrip(".")
            raise Refused.because([f"no ONLINE secondary is on a node without the primary: {placement}"])
        return candidates[0]
    if not options.node:
        raise BadParameters("target=node requires the node parameter. Set it to the name of the node to drain.")
    candidates = [member for member in (primary, *secondaries) if nodes_by_pod.get(member.pod) == options.node]
    if not candidates:
        raise BadParameters(
            f"No member of {topology.cluster} is on node {options.node!r}: {_describe_placement(nodes_by_pod)}"
        )
    return candidates[0]


def _choose_router(
    cluster: str, routers: Sequence[Object], nodes_by_pod: Mapping[str, str], primary: Member, options: DrainOptions
) -> Object:
    """Choose the Router to target. Avoid the primary's node, and prefer the node with the fewest servers."""
    ready = [pod for pod in routers if is_ready(pod) and pod["spec"].get("nodeName")]
    if not ready:
        raise Refused.because([f"no Router of {cluster} is ready"])

    def rank(pod: Object) -> tuple[bool, bool, int, str]:
        node = pod["spec"]["nodeName"]
        servers = list(nodes_by_pod.values()).count(node)
        return bool(options.node) and node != options.node, nodes_by_pod.get(primary.pod) == node, servers, name_of(pod)

    return min(ready, key=rank)


def _describe_placement(nodes_by_pod: Mapping[str, str]) -> str:
    return ", ".join(f"{pod} is on {node or 'no node'}" for pod, node in sorted(nodes_by_pod.items())) + "."


def _budgets(kube: Kube, evicted: Mapping[str, Object]) -> list[DisruptionBudget]:
    """Return the disruption budgets of the evicted pods, and how many evictions each allows now."""
    budgets = []
    for budget in kube.everywhere("poddisruptionbudgets"):
        metadata = budget["metadata"]
        selector = budget["spec"].get("selector")
        if selector is None:  # In policy/v1, a null selector matches no pod, and an empty one matches all.
            continue
        uids = frozenset(
            uid
            for uid, pod in evicted.items()
            if pod["metadata"].get("namespace") == metadata["namespace"]
            and selector_matches(selector, Meta(pod).labels)
        )
        if uids:
            allowed = int((budget.get("status") or {}).get("disruptionsAllowed") or 0)
            budgets.append(DisruptionBudget(f"{metadata['namespace']}/{metadata['name']}", allowed, uids))
    return sorted(budgets, key=lambda item: item.name)
