"""Reads the facts on which the safety checks of a rebuild are based. Nothing is changed."""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating, name_of
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import ANSWER_SECONDS, held_gtids
from steps.cluster.locks.hold import lock_refusals
from steps.cluster.locks.record import ClusterLock, read_annotation
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.unconfigured import REBUILT, unconfigured_servers
from steps.cluster.operations.creation.old_volumes import claim_of
from steps.cluster.operations.switching.rules import UNCOMPARED
from steps.cluster.state.divergence import MemberComparison, as_member, compare_members
from steps.cluster.state.facts.outage import read_outage
from steps.cluster.state.facts.read_facts import beyond_primary
from steps.cluster.state.member_progress import read_progress
from steps.cluster.state.operator.accounts import operator_login
from steps.cluster.state.topology import DifferentRows, Member, Topology, executed_gtids, server_addresses
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from steps.core.errors import StepError
from steps.runbooks.rebuild_member import volume
from steps.runbooks.rebuild_member.plan import DIVERGENCE, Facts, donors, losses


def read_facts(cluster: ClusterHandle, pod: str, workflow: str, known: GtidSet | None = None) -> Facts:
    """Read the group's state, the member's volume claim and the GTID sets.

    Binary logs are not compared here, because that is slow. See :func:`with_comparisons`.

    Args:
        known: Transactions that an earlier check found to be errant on the member.
    """
    claim = volume.find_claim(cluster.kube, pod)
    obstacles = volume.claim_refusals(cluster.kube, pod, claim)
    snapshot = read_cluster(cluster)
    topology = snapshot.topology
    silence = "" if pod in topology.views else topology.unreachable.get(pod, "its pod does not exist")
    errant = {}
    if (primary := topology.primary) is not None and primary.pod in topology.views:
        for donor in donors(topology, pod):
            if donor.id != primary.id and donor.pod in topology.views:
                errant[donor.pod] = missing_on(
                    primary, held_gtids(donor.address, donor.pod, cluster.credentials), cluster.credentials
                )
        if not silence:
            try:
                held = held_gtids(server_addresses(snapshot.servers)[pod], pod, cluster.credentials)
            except StepError as error:
                silence = str(error)
            else:
                # If an earlier check found a transaction to be errant, do not wait for it to reach the primary.
                known = held & (known or GtidSet())
                errant[pod] = known | missing_on(primary, held - known, cluster.credentials)
    return Facts(
        topology=topology,
        pod=pod,
        claim=claim_of(pod),
        claim_uid=Meta(claim).uid if claim else "",
        claim_deleted=claim is not None and is_terminating(claim),
        leaving=[name_of(server) for server in snapshot.servers if is_terminating(server)],
        obstacles=[*_cluster_refusals(snapshot, pod, workflow), *obstacles],
        # Keep only the error's first sentence, because the driver appends advice to its timeout message.
        silence=" ".join(silence.split()).partition(". ")[0],
        errant=errant,
        outage=read_outage(snapshot, cluster.credentials),
    )


def with_comparisons(kube: Kube, facts: Facts, credentials: Credentials) -> Facts:
    """Return `facts` with the results of two comparisons of recent transactions.

    The other members are compared with each other, and the member to rebuild is compared with the primary.
    """
    topology, pod = facts.topology, facts.pod
    primary = topology.primary
    if primary is None or primary.pod == pod:
        return facts
    facts = replace(facts, donor_comparison=_compare(topology, donors(topology, pod), credentials))
    if facts.donor_comparison.differences:
        others = [each for each in topology.secondaries if each.pod != pod]
        diverged = [each.pod for each in others if _compare(topology, (primary, each), credentials).differences]
        facts = replace(facts, diverged=diverged or [each.pod for each in others])
    if facts.silence:
        return facts
    own = _compare(topology, (primary, as_member(topology, kube.servers(topology.cluster), pod)), credentials)
    if pod in DifferentRows.of(kube.cluster(topology.cluster)).pods(topology):
        own = replace(own, differences=[*own.differences, "compare-members found different rows"])
    return replace(facts, own_comparison=own)


def with_row_check(kube: Kube, facts: Facts, credentials: Credentials, accepted: Collection[str]) -> Facts:
    """Return `facts` with the decision to compare the member's rows, or with the reason why that is impossible."""
    topology, pod, primary = facts.topology, facts.pod, facts.topology.primary
    is_online = pod in topology.online_pods
    is_given_up = any(name in (DIVERGENCE, UNCOMPARED) or not is_online for name in accepted)
    was_checked = unconfigured_servers(kube.cluster(topology.cluster)).get(pod) == REBUILT  # By an unfinished rebuild.
    if is_given_up or was_checked or losses(facts) or primary is None or primary.pod == pod:
        return facts
    if failures := facts.own_comparison.failures:
        return replace(facts, uncompared=f"the comparison failed on {failures[0]}")
    if not is_online:
        server = as_member(topology, kube.servers(topology.cluster), pod)
        wanted = GtidSet.parse(executed_gtids(primary.address, primary.pod, credentials, ANSWER_SECONDS))
        if wanted - GtidSet.parse(executed_gtids(server.address, pod, credentials, ANSWER_SECONDS)):
            return replace(facts, uncompared="it is not ONLINE and lacks transactions, so its rows cannot be compared")
    return replace(facts, compares_rows=True)


def is_still_cloning(kube: Kube, facts: Facts, credentials: Credentials) -> bool:
    """Return whether the new server of an earlier rebuild is cloning a group that has a primary."""
    cluster = facts.topology.cluster
    is_unfinished = unconfigured_servers(kube.cluster(cluster)).get(facts.pod) == REBUILT
    address = server_addresses(kube.servers(cluster)).get(facts.pod)
    if not (is_unfinished and address and facts.donor) or facts.claim_deleted:
        return False
    with suppress(NotFound):  # Without the operator's account, no clone can have started.
        return (
            read_progress(facts.pod, address, None, operator_login(ClusterHandle(kube, cluster), credentials))
            is not None
        )
    return False


def missing_on(primary: Member, gtids: GtidSet, credentials: Credentials) -> GtidSet:
    """Return the transactions in `gtids` that the primary still lacks after a short wait for in-flight commits."""
    with primary.session(credentials) as connection:
        return GtidSet.parse(beyond_primary(connection, str(gtids)))


def rollback_waiting_for(cluster: Cluster, pod: str) -> ClusterLock | None:
    """Return the cluster lock if its run has failed and its rollback waits for `pod`. A rebuild may take it over."""
    lock = read_annotation(cluster)
    return lock if lock is not None and pod in lock.waiting_for else None


def _compare(topology: Topology, members: tuple[Member, ...], credentials: Credentials) -> MemberComparison:
    if len(members) < 2:
        return MemberComparison()
    return compare_members(Topology(topology.cluster, len(members), members), credentials)


def _cluster_refusals(snapshot: ClusterSnapshot, pod: str, workflow: str) -> list[str]:
    # The operator's pending operations block the rebuild, except for operations on the member to rebuild.
    pending = snapshot.pending.without([pod])
    locked = [] if rollback_waiting_for(snapshot.cluster, pod) else lock_refusals(snapshot.cluster, workflow)
    reasons = [*locked, *pending.reasons()]
    if is_terminating(snapshot.cluster):
        reasons.append(f"{snapshot.topology.cluster} is being deleted, so no new server would start")
    return reasons
