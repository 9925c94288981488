"""Pure functions that decide whether a member may be rebuilt, and describe the plan."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from steps.clients.mysql.gtid import GtidSet, describe_gtids
from steps.cluster.model.options import accepted_findings
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.operations.switching.rules import UNCOMPARED
from steps.cluster.state.divergence import MemberComparison
from steps.cluster.state.facts.outage import Outage
from steps.cluster.state.topology import Member, Topology
from steps.core.advice import Advice, Risk
from steps.core.errors import BadParameters
from steps.core.submission import submit
from steps.core.text import DRY_RUN, counted_or_no

NAME = "rebuild-member"
"""Name of the step, which is also stored as `fault` in the cluster lock."""

ERRANT, DIVERGENCE, UNREACHABLE = "errant-transactions", "divergence", "unreachable"
NEWER_DATA = "newer-data"
ACCEPTABLE = (ERRANT, DIVERGENCE, UNREACHABLE, NEWER_DATA, UNCOMPARED)
"""Valid values of the `accept` parameter. Each one permits losing data that the group lacks."""


@dataclass(frozen=True)
class Facts:
    """The inputs of the safety checks.

    Attributes:
        pod: Pod of the member to rebuild.
        claim: Name of its PersistentVolumeClaim.
        claim_uid: UID of that claim, or empty if it does not exist.
        claim_deleted: Whether the claim is already marked for deletion.
        leaving: Pods that are being deleted.
        obstacles: Reasons to refuse that do not depend on the group, such as another run's lock.
        silence: Reason why the member's transactions could not be read, or empty if they were read.
        errant: Transactions that the primary lacks, by pod. It covers the member and the possible donors.
        donor_comparison: Result of comparing the possible donors with each other.
        own_comparison: Result of comparing the member with the primary.
        outage: The reasons why the operator cannot restore the group, if it has no quorum.
        diverged: Other ONLINE pods whose recent transactions differ from the primary's.
        uncompared: Reason why the member responds but cannot be compared with the primary, or empty.
        compares_rows: Whether the member's rows are compared with the primary's before the deletion.
    """

    topology: Topology
    pod: str
    claim: str
    claim_uid: str
    claim_deleted: bool = False
    leaving: Collection[str] = ()
    obstacles: Sequence[str] = ()
    silence: str = ""
    errant: Mapping[str, GtidSet] = field(default_factory=dict)
    donor_comparison: MemberComparison = field(default_factory=MemberComparison)
    own_comparison: MemberComparison = field(default_factory=MemberComparison)
    outage: Outage = field(default_factory=Outage)
    diverged: Collection[str] = ()
    uncompared: str = ""
    compares_rows: bool = False

    @property
    def donor(self) -> str:
        """The pod to clone. Only the primary is known to have the unlogged rows that clients see."""
        return self.topology.primary_pod

    @property
    def unsound(self) -> list[str]:
        """The other ONLINE pods whose binary log the new server must not read."""
        return sorted({*self.diverged, *(pod for pod, gtids in self.errant.items() if gtids)} - {self.pod})

    @property
    def own_errant(self) -> GtidSet:
        """The transactions that the member to rebuild has and the primary lacks."""
        return self.errant.get(self.pod, GtidSet())

    @property
    def server_uuid(self) -> str:
        """The member's server UUID, or an empty string if neither the member nor the group reports it."""
        if view := self.topology.views.get(self.pod):
            return view.own_id
        member = self.topology.member_in_pod(self.pod)
        return member.id if member else ""

    @property
    def may_lose_newer_data(self) -> bool:
        """Whether most servers are unreachable, so that they may have newer data than the group."""
        return len(self.topology.unreachable) > self.topology.expected // 2

    @property
    def remaining(self) -> list[str]:
        """Pods of the members that stay available during the rebuild: ONLINE, responding and not being deleted."""
        pods = [member.pod for member in donors(self.topology, self.pod)]
        return [pod for pod in pods if pod in self.topology.views and pod not in self.leaving]


def resolve_member(cluster: str, servers: int, member: str) -> str:
    """Return the pod for a pod name, a host name or an ordinal. Raise BadParameters if there is no such server."""
    pods = [pod_name(cluster, ordinal) for ordinal in range(servers)]
    pod = pod_name(cluster, int(member)) if member.isdecimal() else member.partition(".")[0]
    if pod not in pods:
        raise BadParameters(
            f"member: {cluster} has no server {member!r}. Specify one of these pods, or its ordinal: {', '.join(pods)}."
        )
    return pod


def parse_accepted(accept: str | None) -> frozenset[str]:
    """Parse the `accept` parameter. Raise BadParameters if a name is not in `ACCEPTABLE`."""
    return frozenset(accepted_findings(accept, ACCEPTABLE))


def donors(topology: Topology, pod: str) -> tuple[Member, ...]:
    """Return all ONLINE members other than `pod`. After its clone, `pod` may catch up from any of them."""
    return tuple(member for member in topology.online_members if member.pod != pod)


def refusals(facts: Facts, accepted: Collection[str], planned: GtidSet | None = None) -> list[str]:
    """Return all reasons to refuse the rebuild.

    Args:
        planned: The errant transactions listed in the plan, or None if there is no plan yet. The `accept` parameter
            permits discarding only those transactions, not any that the member committed later.
    """
    if reason := _role_refusal(facts):
        return [*facts.obstacles, reason]
    reasons = [*facts.obstacles, *_quorum_refusals(facts, accepted)]
    if facts.unsound and DIVERGENCE not in accepted:
        reasons.append(f"{_describe_unsound(facts)}, which needs accept={DIVERGENCE}")
    reasons += [
        f"{loss}, so the rebuild needs accept={name}" for name, loss in losses(facts).items() if name not in accepted
    ]
    if ERRANT in accepted and planned is not None and (later := facts.own_errant - planned):
        reasons.append(
            f"{facts.pod} has {describe_gtids(later)} that the group lacks and the plan did not name: stop the client "
            f"that writes to it, then run {NAME} again"
        )
    return reasons


def losses(facts: Facts) -> dict[str, str]:
    """Describe the data that the rebuild may destroy, keyed by the `accept` value that permits each loss."""
    found = {}
    if facts.own_errant:
        found[ERRANT] = f"{facts.pod} has {describe_gtids(facts.own_errant)} that the group lacks"
    if facts.own_comparison.differences:
        found[DIVERGENCE] = f"{facts.pod} differs from the primary, as {'; '.join(facts.own_comparison.differences)}"
    if facts.silence:
        found[UNREACHABLE] = (
            f"it is unknown whether {facts.pod} has transactions that the group lacks, because it does not respond "
            f"({facts.silence})"
        )
    if facts.uncompared and not found:  # Each other loss already gives up the member's own data.
        found[UNCOMPARED] = f"it is unknown whether {facts.pod} has rows that the primary lacks ({facts.uncompared})"
    return found


def scope(facts: Facts) -> list[str]:
    """Return what an approval covers. The donor may change, because it is always the primary."""
    kinds = [*losses(facts), *([NEWER_DATA] if facts.may_lose_newer_data else [])]
    stops = [f"the removal of {pod} from the group" for pod in facts.unsound]
    return [f"the deletion of {facts.claim}", *stops, *(f"the loss accept={kind} on {facts.pod}" for kind in kinds)]


def describe_plan(facts: Facts, *, dry_run: bool) -> str:
    """Describe a rebuild that passed the safety checks."""
    topology, pod = facts.topology, facts.pod
    member = topology.member_in_pod(pod)
    remaining = [each for each in facts.remaining if each not in facts.unsound]
    action = f"rebuild {pod} ({member.state if member else 'not in the group'}) of {topology.cluster}"
    lines = [
        f"{DRY_RUN} This would {action}" if dry_run else action,
        f"1. delete the claim {facts.claim} with its data, then the pod {pod}",
        f"2. clone the primary {facts.donor} into the new server, and wait until the operator has added it",
        "3. check that it has that clone, is ONLINE, is in the metadata and agrees with the primary",
        f"group: {topology.summary()}",
        f"meanwhile: {len(remaining)} ONLINE, which can tolerate {counted_or_no((len(remaining) - 1) // 2, 'failure')}",
    ]
    if len(remaining) > 1:
        lines.append(f"other members: {facts.donor_comparison.summary()}")
    discarded = [f"accepted loss: {loss}" for loss in losses(facts).values()]
    lines += discarded or [f"{pod} has no GTID that the group lacks"]
    if facts.compares_rows:
        lines.append(f"first, all rows of {pod} are compared with the primary's, and a difference stops the run")
    else:
        lines.append(f"warning: rows that were written only on {pod} with sql_log_bin=0 are lost")
    if facts.unsound:
        lines.append(f"warning: {_describe_unsound(facts)}")
    if facts.own_comparison.skipped:
        lines.append(f"warning: the recent transactions of {pod} could not be compared with the primary's")
    if facts.claim_deleted:
        lines.append(f"warning: {facts.claim} is already marked for deletion")
    return "\n  ".join(lines)


def preparation(facts: Facts) -> list[Advice]:
    """Advise the run that must precede a refused rebuild. The diagnosis gives the advice for a broken cluster."""
    topology, pod, cluster = facts.topology, facts.pod, facts.topology.cluster
    if topology.is_multi_primary:
        reason = f"{pod} can be rebuilt only in single-primary mode."
        return [submit("set-topology", reason, Risk.DOWNTIME, cluster=cluster, mode="single-primary")]
    if topology.is_whole and topology.expected == 2:
        return [submit("scale-cluster", f"The rebuild of {pod} needs two other members.", cluster=cluster, servers=3)]
    if pod == facts.donor and topology.secondaries:
        return [submit("switch-primary", f"{pod} can be rebuilt only as a secondary.", Risk.DOWNTIME, cluster=cluster)]
    return []


def _role_refusal(facts: Facts) -> str:
    topology, pod = facts.topology, facts.pod
    if topology.expected == 1:
        return f"{topology.cluster} has only one server, so there is no member to copy from: restore a backup instead"
    if topology.is_multi_primary:
        return "the group is in multi-primary mode"
    if topology.primary is None or topology.primary.pod not in topology.views:
        return (
            f"the group has no primary that responds ({topology.summary()}), so {pod} may hold the latest data: "
            f"{'wait for the election' if topology.quorum else facts.outage.advice(topology.cluster)}"
        )
    if topology.primary.pod == pod:
        return f"{pod} is the primary"
    view = topology.views.get(pod)
    if view and view.writable and view.is_own_primary:
        return f"{pod} considers itself a primary, and clients may be writing to it: run check-cluster"
    return ""


def _quorum_refusals(facts: Facts, accepted: Collection[str] = ()) -> list[str]:
    topology, pod, remaining = facts.topology, facts.pod, facts.remaining
    majority = topology.expected // 2 + 1
    unstable = [member for member in topology.members if member.pod != pod and member.pod not in remaining]
    if unstable:
        states = ", ".join(f"{member.name} {_instability(member, facts)}" for member in unstable)
        return [f"the quorum would be at risk, because {states}: wait until it is ONLINE or has left the group"]
    if topology.member_in_pod(pod) is not None:
        if len(remaining) >= majority:
            return []
        remedy = "add a server first" if topology.expected < 3 else "repair the other members first"
        return [
            f"the quorum would be at risk, because only {len(remaining)} of {topology.expected} servers would remain "
            f"ONLINE and {majority} are required: {remedy}"
        ]
    # Rebuilding a server that is outside the group does not affect the quorum.
    if facts.may_lose_newer_data and NEWER_DATA not in accepted:
        return [
            f"{', '.join(sorted(topology.unreachable))} do not respond and are a majority of the servers, so they may "
            f"hold newer data than the group: start one of them first, or add {NEWER_DATA} to accept to give it up"
        ]
    return []


def _instability(member: Member, facts: Facts) -> str:
    if not member.is_online:
        return f"is {member.state}"
    return "is being deleted" if member.pod in facts.leaving else "does not respond"


def _describe_unsound(facts: Facts) -> str:
    return (
        f"the transactions of {' and '.join(facts.unsound)} differ from the primary's and could reach {facts.pod}, so "
        "Group Replication must be stopped there"
    )
