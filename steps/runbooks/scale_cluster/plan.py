"""Pure functions that plan the actions for scaling a cluster and find reasons to refuse them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from steps.cluster.model.spec.innodbcluster import claim_name, even_count_warning, pod_name
from steps.cluster.operations.creation.old_volumes import MOST_SERVERS
from steps.cluster.operations.election import choose_primary
from steps.cluster.operations.restarts.soundness import switch_refusals
from steps.cluster.state.topology import Topology


@dataclass(frozen=True)
class Action:
    """One action of a scaling plan.

    Attributes:
        kind: set-routers, configure-server, add-server, move-primary, remove-server or delete-claim.
        count: Number of servers or Routers after the action.
        pod: The pod that the action concerns. For delete-claim, the name of the claim.
    """

    kind: str
    count: int = 0
    pod: str = ""

    def __str__(self) -> str:
        match self.kind:
            case "set-routers":
                return f"set the number of Routers to {self.count}"
            case "configure-server":
                return f"wait for server {self.pod}, and give it the members' settings"
            case "add-server":
                return f"add server {self.pod} ({self.count} in total)"
            case "move-primary":
                return f"make {self.pod} the primary"
            case "remove-server":
                return f"remove server {self.pod} ({self.count} left)"
            case _:
                return f"delete volume claim {self.pod} and its data"


@dataclass(frozen=True)
class ScalingPlan:
    """A scaling plan with ordered actions, warnings and reasons to refuse. If it is refused, no action runs."""

    actions: tuple[Action, ...]
    refusals: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True)
class CurrentSize:
    """The state of a cluster before it is scaled.

    Attributes:
        servers: Number of servers in the spec.
        routers: Number of Routers in the spec.
        claims: Names of the existing PersistentVolumeClaims.
        weights: Member weight by pod name. Needed only if the primary is removed.
        queued: Applier queue length by member ID. Needed only if the primary is removed.
        unchecked: Claims whose data is not known to be on other members. Those of earlier servers are never deleted.
        unsound: Why a member must not become the primary, by pod name. Needed only if the primary is removed.
        unconfigured: The pods that an earlier run has left without the other members' settings.
    """

    servers: int
    routers: int
    topology: Topology
    unchecked: Sequence[str]
    namespace: str
    unconfigured: Sequence[str]
    claims: Sequence[str] = ()
    weights: Mapping[str, int] = field(default_factory=dict)
    queued: Mapping[str, int] = field(default_factory=dict)
    unsound: Mapping[str, str] = field(default_factory=dict)


def describe_actions(scale_plan: ScalingPlan) -> str:
    return "; ".join(map(str, scale_plan.actions))


def describe(scale_plan: ScalingPlan) -> str:
    """Describe the actions and the warnings of a plan that is not refused."""
    actions = describe_actions(scale_plan)
    planned = f"Planned actions: {actions}" if actions else "There is nothing to do"
    return "; ".join([planned, *(f"warning: {warning}" for warning in scale_plan.warnings)])


def plan(  # noqa: C901
    current: CurrentSize,
    servers: int | None,
    routers: int | None,
    *,
    allow_outage: bool = False,
    delete_claims: bool = False,
) -> ScalingPlan:
    """Plan the actions that scale a cluster to the requested size.

    Args:
        servers: Target number of servers, or None for no change.
        routers: Target number of Routers, or None for no change.
        allow_outage: Allow removing the last Router, or removing an ONLINE server while others are not ONLINE.
        delete_claims: Also delete the claims of servers beyond the target number, including those from earlier runs.
    """
    cluster, topology = current.topology.cluster, current.topology
    target = current.servers if servers is None else servers
    actions: list[Action] = []
    refusals: list[str] = []
    warnings: list[str] = []
    if target != current.servers and not topology.quorum:
        refusals.append(
            f"the group of {cluster} has no quorum ({topology.summary()}), so adding or removing servers could split "
            "it or lose data; restore the quorum first"
        )
    elif target < current.servers:
        refusals += _removal_refusals(current, target, allow_outage)
    if routers == 0 and current.routers > 0 and not allow_outage:
        refusals.append(
            "removing the last Router disconnects all clients that use the Routers; set allow-outage=true to accept "
            "that"
        )
    if servers is not None and (warning := even_count_warning(target)):
        warnings.append(warning)
    if target > current.servers and topology.online < current.servers:
        warnings.append(f"not all members are ONLINE ({topology.summary()}); the new servers are added anyway")
    if routers is not None and routers != current.routers:
        actions.append(Action("set-routers", routers))
    removed = [pod_name(cluster, ordinal) for ordinal in range(target, current.servers)]
    # A server that cannot join must not hold up a removal, or a run that changes only the Routers.
    waits_for_joins = not removed and (servers is not None or routers is None)
    for pod in current.unconfigured:
        if pod not in removed and (waits_for_joins or pod in topology.online_pods):
            actions.append(Action("configure-server", current.servers, pod))
    for count in range(current.servers + 1, target + 1):
        actions.append(Action("add-server", count, pod_name(cluster, count - 1)))
    if removed and topology.primary and topology.primary.pod in removed:
        new_primary = next_primary(topology, [*removed, *current.unsound], current.weights, current.queued)
        remaining = [member.pod for member in topology.secondaries if member.pod not in removed]
        if new_primary:
            actions.append(Action("move-primary", current.servers, new_primary))
        elif reasons := switch_refusals(cluster, remaining, current.unsound):
            refusals += reasons
        else:
            refusals.append("none of the remaining members is ONLINE, so none can become the primary")
    for count in range(current.servers - 1, target - 1, -1):
        actions.append(Action("remove-server", count, pod_name(cluster, count)))
    if delete_claims:
        deleted = {claim_name(cluster, ordinal) for ordinal in range(target, current.servers)}
        earlier = {claim_name(cluster, ordinal) for ordinal in range(max(target, current.servers), MOST_SERVERS)}
        deleted |= earlier.intersection(current.claims).difference(current.unchecked)
        warnings += [
            f"the claim {name} is kept, because its data was never compared with the group's. If you do not need it, "
            f"run: kubectl delete pvc {name}" + (f" -n {current.namespace}" if current.namespace else "")
            for name in sorted(earlier.intersection(current.unchecked))
        ]
        actions += [Action("delete-claim", pod=name) for name in sorted(deleted)]
    return ScalingPlan(tuple(actions), tuple(refusals), tuple(warnings))


def _removal_refusals(current: CurrentSize, target: int, allow_outage: bool) -> list[str]:
    """Return the reasons to refuse scaling down to `target` servers, such as a member that is not ONLINE."""
    topology = current.topology
    remaining = {pod_name(topology.cluster, ordinal) for ordinal in range(target)}
    removes_online_member = bool(topology.online_pods - remaining)
    if removes_online_member and topology.online < current.servers and not allow_outage:
        return [
            (
                f"not all members are ONLINE ({topology.summary()}), so removing one now leaves the group one failure "
                "from losing its quorum. Repair them first (see check-cluster), or set allow-outage=true"
            )
        ]
    online = [member for member in topology.online_members if member.pod in remaining]
    unreachable = [member for member in topology.members if not member.is_online and member.pod in remaining]
    if len(online) <= len(unreachable):
        return [
            (
                f"only {len(online)} of the {target} remaining servers are ONLINE, so the group would lose its quorum; "
                "no option overrides this check"
            )
        ]
    return []


def next_primary(
    topology: Topology,
    removed: Sequence[str],
    weights: Mapping[str, int],
    queued: Mapping[str, int],
) -> str:
    """Choose a new primary from the members that are not in `removed`. Return its pod, or "" if none is eligible.

    `weights` and `queued` are passed to :func:`steps.cluster.operations.election.choose_primary`.
    """
    candidates = [m for m in topology.online_members if m.pod and m.pod not in removed]
    best = choose_primary(candidates, weights, queued)
    return best.pod if best else ""
