"""Finds the members that must not be chosen as the primary, because their transactions differ from the group's.

A member is unsound if it differs, or if it responds but its comparison fails. One that lags or has purged its binary
logs is not.
"""

from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from steps.clients.mysql.connection import Credentials, query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import ANSWER_SECONDS, held_gtids
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.switching.rules import UNCOMPARED
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.facts.read_facts import beyond_primary
from steps.cluster.state.join_guard import LAST_CERTIFIED_SQL
from steps.cluster.state.login import find_login
from steps.cluster.state.topology import DIFFERENT_ROWS, Member, Topology, executed_gtids, read_topology
from steps.core import advice
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.submission import submit

DIVERGENCE = "divergence"
"""The value of `accept` that allows an unsound member to become the primary, if the user names that member."""


def unsound_members(topology: Topology, credentials: Credentials, accepted: Collection[str] = ()) -> dict[str, str]:
    """Return why each unsound ONLINE member is unsound, by pod name.

    A member is compared with the primary, whose data the clients see. In multi-primary mode, it is unsound if it
    differs from most of the other members. Members are compared in pairs, so that a lagging one hides no difference.
    If `accepted` has `UNCOMPARED`, only a difference counts.
    """
    online = topology.online_with_address
    references = [topology.primary] if topology.primary else online

    def why_unsound(member: Member) -> str:
        if member.pod in topology.different_rows:
            return "has rows that differ from the primary's, as compare-members found"
        others = [other for other in references if other.id != member.id]
        needs_proof = UNCOMPARED not in accepted and member.pod in topology.views
        if topology.has_damaged_comparison and needs_proof and member in topology.secondaries and topology.primary:
            return f"may have different rows, because the annotation {DIFFERENT_ROWS} is damaged (run compare-members)"
        results = [_difference(topology, member, other, credentials, needs_proof=needs_proof) for other in others]
        differences = list(filter(None, results))
        return differences[0] if 2 * len(differences) > len(others) else ""

    with ThreadPoolExecutor() as pool:
        return {member.pod: why for member, why in zip(online, pool.map(why_unsound, online), strict=True) if why}


def warn_of_unsound_members(cluster: ClusterHandle) -> None:
    """Check the members after a join. A difference does not fail the run, because a rollback would not remove it."""
    try:
        credentials = find_login(cluster.kube, cluster.read()).credentials
        topology = read_topology(cluster.with_credentials(credentials))
        for pod, why in unsound_members(topology, credentials, [UNCOMPARED]).items():
            log("warning-given", message=f"{pod} {why}.")
            advice.offer(advice.check_cluster(cluster.name, f"{pod} has diverged."))
    except StepError as error:
        log("members-not-compared", cluster=cluster.name, why=[str(error)])


def without(topology: Topology, pods: Collection[str]) -> Topology:
    """Return the topology without the members in `pods`."""
    return replace(topology, members=tuple(member for member in topology.members if member.pod not in pods))


def promotion_refusals(
    candidates: Collection[str], unsound: Mapping[str, str], runbook: str, pod_parameter: str, **parameters: object
) -> list[str]:
    """Return a refusal if all pods in `candidates` are unsound, and offer the run that promotes one anyway."""
    if not candidates or any(pod not in unsound for pod in candidates):
        return []
    first = min(candidates)
    promote = f"Promote {first} only if you have verified its data. Clients lose the rows that it lacks."
    advice.offer(
        advice.check_cluster(str(parameters["cluster"]), f"Find out whether {first} needs a repair."),
        submit(runbook, promote, advice.Risk.DATA_LOSS, **parameters, **{pod_parameter: first}),
    )
    return [
        f"{'; '.join(f'{pod} {unsound[pod]}' for pod in sorted(candidates))}. Clients could lose rows if such a member "
        f"became the primary, so only {runbook} with accept={DIVERGENCE} promotes it"
    ]


def switch_refusals(cluster: str, candidates: Collection[str], unsound: Mapping[str, str]) -> list[str]:
    """Return a refusal if a switchover could promote only unsound members."""
    # The test clients need a Router, and would report no lost writes, because they check only their own rows.
    parameters = {"cluster": cluster, "accept": DIVERGENCE, "measure": False}
    return promotion_refusals(candidates, unsound, "switch-primary", "to", **parameters)


def handover_refusals(topology: Topology, credentials: Credentials, accepted: Collection[str]) -> list[str]:
    """Return a refusal if the primary cannot be restarted, because all secondaries are unsound."""
    secondaries = [member.pod for member in topology.secondaries]
    unsound = unsound_members(topology, credentials, accepted) if secondaries else {}
    return switch_refusals(topology.cluster, secondaries, unsound)


def _difference(
    topology: Topology, member: Member, reference: Member, credentials: Credentials, *, needs_proof: bool
) -> str:
    failures = []
    # Check the GTID sets first. If a shifted member is ahead and a client writes, only the binary logs show the shift.
    try:
        if extra := _extra_gtids(member, reference, credentials):
            return f"has diverged from {reference.pod}, which lacks its transactions {str(extra)[:300]}"
    except StepError as error:
        failures.append(f"{member.pod} ({error})")
        log("members-not-compared", cluster=topology.cluster, why=failures)
    comparison = compare_members(Topology(topology.cluster, 2, (reference, member)), credentials)
    if comparison.differences:
        return f"has diverged from {reference.pod}, as {'; '.join(comparison.differences)}"
    failures += comparison.failures
    if failures and needs_proof:
        return f"could not be compared with {reference.pod}, which needs accept={UNCOMPARED}: {failures[0]}"
    return ""


def _extra_gtids(member: Member, reference: Member, credentials: Credentials) -> GtidSet:
    """Return the member's transactions that `reference` lacks and is not about to commit."""
    executed = executed_gtids(member.address, member.pod, credentials, ANSWER_SECONDS)
    with reference.session(credentials) as connection:
        certified = GtidSet.parse(query(connection, LAST_CERTIFIED_SQL)[0][0] or "")
        extra = GtidSet.parse(beyond_primary(connection, executed))
    if not extra:
        return extra
    held = held_gtids(reference.address, reference.pod, credentials)
    # If the reference's own commits are stalled, for example by a slow disk, a sound member can be ahead of it.
    is_stalled = bool(certified - held)
    return GtidSet() if is_stalled else extra - held
