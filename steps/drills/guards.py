"""Safety checks that must pass before a drill changes a cluster. All failed checks are reported together."""

from steps.clients.kube.kubectl import kubectl
from steps.cluster.locks.cluster_lock import locked_message, read
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import DRILLS_LABEL
from steps.cluster.model.move_record import move_refusals
from steps.cluster.model.policy.declared import read_declarations
from steps.cluster.model.policy.settings import SETTINGS, is_switched_off
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.waiting import read_settled_cluster
from steps.core.errors import Refused
from steps.core.text import DRY_RUN
from steps.drills.facts import DrillFacts, kill_switch_message, read_kill_switch
from steps.drills.faults.fault import Fault, FaultContext


def refusals(facts: DrillFacts, fault: Fault) -> list[str]:  # noqa: C901
    """Return all reasons not to inject `fault`, each with a remedy. An empty list means that the drill is safe."""
    cluster, topology = facts.cluster, facts.topology
    reasons = facts.cluster_set.replica_refusals(cluster, "the test clients cannot write: drill the primary cluster")
    if facts.declared_refusal:
        reasons.append(facts.declared_refusal)
    elif facts.labels.get(DRILLS_LABEL) != "allowed":
        label = facts.labels.get(DRILLS_LABEL)
        label_text = f"has no label {DRILLS_LABEL}" if label is None else f"has label {DRILLS_LABEL} {label!r}"
        reasons.append(
            f"cluster {cluster} does not allow drills (it {label_text}, expected 'allowed'): run "
            + kubectl(f"label innodbcluster {cluster} {DRILLS_LABEL}=allowed")
        )
    if is_switched_off(facts.drills):
        reasons.append(f"{kill_switch_message(facts.drills)}: set it to 'on'")
    if facts.lock is not None and facts.lock.workflow != facts.workflow:
        reasons.append(locked_message(cluster, facts.lock, facts.namespace))
    if not topology.is_whole:
        unreachable = "; ".join(f"{pod}: {error}" for pod, error in topology.unreachable.items())
        reasons.append(
            f"the group is not fully ONLINE ({topology.summary()}{'; ' + unreachable if unreachable else ''}), "
            f"expected {topology.expected}/{topology.expected} ONLINE with one primary: run check-cluster"
        )
    else:
        reasons += [*facts.pending, *fault.group_preconditions(topology)]
    if facts.comparison.differences:
        reasons.append(f"{facts.comparison.summary()}. A failover could lose writes")
    majority = topology.expected // 2 + 1
    if fault.outage:
        if not facts.allow_outage:
            reasons.append(
                f"fault {fault.name} removes quorum and blocks all writes until the operator repairs the group: set "
                "allow-outage=true to accept the outage"
            )
    elif fault.removes_member and topology.expected - 1 < majority:
        problem = (
            "the cluster has only one server, so the group would lose quorum"
            if topology.expected == 1
            else f"the group would lose quorum without one of its {topology.expected} servers ({majority} are required)"
        )
        reasons.append(f"{problem}: scale the cluster to at least 3 servers")
    if facts.routers_wanted < 1:
        reasons.append("the cluster has no Router for the clients to connect through: scale it to at least 1 Router")
    elif facts.routers_ready < facts.routers_wanted:
        reasons.append(
            f"only {facts.routers_ready} of {facts.routers_wanted} Routers are ready: wait, or check the logs of the "
            "others"
        )
    return reasons


def describe_plan(facts: DrillFacts, fault: Fault, action: str, *, dry_run: bool) -> str:
    """Describe the plan of a drill that passed the safety checks, and list those checks.

    `action` is the result of the fault's `describe` method.
    """
    topology = facts.topology
    expected = topology.expected
    remaining = expected - fault.members_lost(topology)
    outage = ", so this is an outage, which allow-outage permits" if fault.outage else ""
    checks = [
        f"the cluster is labelled {DRILLS_LABEL}=allowed",
        f"the kill switch (ConfigMap {SETTINGS}) allows drills",
        f"the group is fully ONLINE ({topology.summary()})",
        f"the fault leaves {remaining} of {expected} servers and quorum requires {expected // 2 + 1}{outage}",
        f"{facts.routers_ready} of {facts.routers_wanted} Routers are ready",
        "no other run holds the cluster lock",
    ]
    if facts.comparison.compared or facts.comparison.skipped:
        checks.append(facts.comparison.summary())
    approval = " The drill requires approval because this is a production cluster." if facts.production else ""
    opening = f"{DRY_RUN} Plan for" if dry_run else "Plan for"
    return f"{opening} cluster {facts.cluster}: {action}. {fault.impact}{approval} Checked: {'; '.join(checks)}."


def read_facts(cluster: ClusterHandle, workflow: str, *, allow_outage: bool = False) -> tuple[DrillFacts, FaultContext]:
    """Read all inputs of the safety checks. Raise BadParameters if the cluster does not exist."""
    snapshot = read_settled_cluster(cluster)
    declarations = read_declarations(cluster.kube)
    resource = declarations.apply(snapshot.cluster)
    facts = DrillFacts(
        cluster=cluster.name,
        workflow=workflow,
        labels=dict(resource.labels),
        drills=read_kill_switch(cluster.kube),
        topology=snapshot.topology,
        routers_ready=snapshot.ready_routers,
        routers_wanted=resource.router_count,
        lock=read(resource),
        allow_outage=allow_outage,
        pending=[*snapshot.pending.reasons(), *move_refusals(resource, changes_data=False)[0]],
        comparison=compare_members(snapshot.topology, cluster.credentials),
        declared_refusal=declarations.drill_refusal(cluster.name),
        cluster_set=snapshot.cluster_set,
        namespace=cluster.namespace,
    )
    return facts, FaultContext(cluster, workflow)


def require_safe(facts: DrillFacts, fault: Fault) -> None:
    """Raise `Refused` with all reasons if any safety check fails."""
    if reasons := refusals(facts, fault):
        raise Refused.because(reasons)
