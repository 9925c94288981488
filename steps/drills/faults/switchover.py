"""The planned switch of the primary that the fault switchover injects, and that can precede a node drain."""

from collections.abc import Collection

from steps.cluster.operations.election import applier_queues, election_weights
from steps.cluster.operations.restarts.set_primary import move_primary
from steps.cluster.operations.restarts.soundness import switch_refusals, unsound_members, without
from steps.cluster.operations.switching.candidates import ranked_pods, unready_members, unready_refusals
from steps.cluster.operations.switching.review import review_switch
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.topology import Member, Topology, read_topology
from steps.core.errors import Refused
from steps.drills.faults.evidence import FaultTarget
from steps.drills.faults.fault import FaultContext


def choose_successor(context: FaultContext, topology: Topology) -> Member:
    """Return the secondary that switch-primary would choose. Raise Refused if none could take writes."""
    assert topology.primary is not None
    ranked = _sound_secondaries(context, topology)
    unready = unready_members(ranked, topology.primary, context.cluster.credentials)
    if len(unready) == len(ranked):
        raise Refused.because(unready_refusals(unready))
    return next(member for member in ranked if member.pod not in unready)


def session_warnings(context: FaultContext, topology: Topology, rules: SwitchRules) -> list[str]:
    """Return the plan's sentences about the sessions on the primary. Raise Refused if one needs an acceptance."""
    review = review_switch(topology, context.cluster.credentials, rules)
    if review.refusals:
        raise Refused.because(review.refusals)
    return list(review.warnings)


def switch_over(context: FaultContext, target: FaultTarget, excluded: Collection[str] = ()) -> Member:
    """Promote the preferred member, or the next best one whose pod is not `excluded`. Return the new primary."""
    topology = read_topology(context.cluster)
    if topology.primary is None or topology.primary.id != target.old_primary:
        raise Refused(f"The primary changed before the switchover: {topology.summary()}.")
    ranked = _sound_secondaries(context, without(topology, excluded))
    ranked.sort(key=lambda member: member.id != target.preferred_primary)
    best, *others = (member.pod for member in ranked)
    rules = context.switch_rules
    return move_primary(context.cluster, best, rules=rules, alternatives=others)


def _sound_secondaries(context: FaultContext, topology: Topology) -> list[Member]:
    """Return the secondaries that have not diverged, best first. Raise Refused if there are none."""
    assert topology.primary is not None
    secondaries = {member.pod: member for member in topology.secondaries}
    if not secondaries:
        raise Refused.because(["there is no ONLINE secondary that could become primary"])
    unsound = unsound_members(topology, context.cluster.credentials, context.switch_rules.accepted)
    if reasons := switch_refusals(context.cluster.name, secondaries, unsound):
        raise Refused.because(reasons)
    weights = election_weights(topology, context.cluster.credentials)
    queued = applier_queues(topology.primary, context.cluster.credentials)
    return [secondaries[pod] for pod in ranked_pods(without(topology, unsound).secondaries, weights, queued)]
