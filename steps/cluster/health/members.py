"""Health checks for the replication group: quorum, primary, members, writable servers and operator status."""

from collections.abc import Sequence

from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, unknown
from steps.cluster.health.servers import saturation_advice
from steps.cluster.locks import multi_primary
from steps.cluster.state.facts.outage import repair_command, show_repair
from steps.cluster.state.facts.values import Facts, Server
from steps.cluster.state.topology import Saturated, Topology, Unverified
from steps.core.advice import Risk
from steps.core.submission import submit
from steps.core.text import counted, counted_or_no

SINGLE = "group_replication_single_primary_mode"


def judge_members(facts: Facts) -> list[Finding]:
    """Check the quorum, the primary, the number of members and their versions."""
    topology = facts.topology
    if not topology.quorum:
        if unread := judge_saturation(topology) or _judge_unverified(topology):
            return unread
        reasons = "; ".join(f"{pod}: {reason}" for pod, reason in topology.unreachable.items())
        return [
            Finding(
                "quorum",
                CRITICAL,
                topology.summary() + (f" ({reasons})" if reasons else ""),
                "; ".join(["the group has no quorum, so the cluster cannot accept writes", *facts.outage.obstacles]),
                facts.outage.advice(facts.name),
                waits=not (facts.outage.obstacles or facts.outage.is_unconfirmed),
            )
        ]
    findings = [Finding("quorum", OK, topology.summary()), *_judge_unverified(topology)]
    if primaries := facts.writers_by_mode:
        findings.append(Finding("primary", OK, f"multi-primary mode: {', '.join(member.pod for member in primaries)}"))
    elif topology.primary is None:
        findings.append(
            Finding(
                "primary",
                CRITICAL,
                "the majority of members does not report a single ONLINE primary",
                "writes are blocked until a primary is elected",
                advice=[show_repair(facts.name)],
            )
        )
    else:
        findings.append(Finding("primary", OK, topology.primary.name))
    missing = topology.expected - topology.online
    if facts.stuck_alone:
        findings.append(
            Finding(
                "members",
                CRITICAL,
                f"{topology.summary()}; the group rejects a joining member with 'Old incarnation found'",
                "the only member waits for the vote of a member that died while joining, so writes hang, and the "
                "operator does not repair this",
                advice=[show_repair(facts.name)],
            )
        )
    elif missing > 0:
        spare = (topology.online - 1) // 2
        findings.append(
            Finding(
                "members",
                CRITICAL if spare == 0 else WARNING,
                topology.summary(),
                f"{missing} of {topology.expected} members missing; the group can tolerate "
                f"{counted_or_no(spare, 'more failure')}",
                "check the pods that are not ready and the operator's log; if a member cannot rejoin because its data "
                "is damaged or its volume was replaced, run rebuild-member",
            )
        )
    if topology.expected % 2 == 0 or topology.expected < 3:
        servers = max(3, topology.expected + 1)
        reason = f"With {servers} servers, {facts.name} tolerates one more failure."
        findings.append(
            Finding(
                "member count",
                WARNING,
                counted(topology.expected, "server"),
                f"the group can tolerate {counted_or_no((topology.expected - 1) // 2, 'failure')}",
                advice=[submit("scale-cluster", reason, cluster=facts.name, servers=servers)],
            )
        )
    versions = sorted({member.version for member in topology.members})
    if len(versions) > 1:
        findings.append(
            Finding(
                "versions",
                WARNING,
                ", ".join(versions),
                "members run different MySQL versions, which is expected only during an upgrade",
                "finish the upgrade",
            )
        )
    return findings


def judge_mode(servers: Sequence[Server], topology: Topology) -> list[Finding]:
    """Warn if the group or an absent member is in multi-primary mode, in which the operator cannot rejoin members."""
    online = topology.online_pods
    in_multi_primary_mode = sorted(server.pod for server in servers if server.settings.get(SINGLE) == "OFF")
    primaries = [pod for pod in in_multi_primary_mode if pod in online]
    if in_multi_primary_mode and not primaries and topology.primary and topology.primary.pod in topology.views:
        return [
            Finding(
                "mode",
                WARNING,
                f"left in multi-primary mode: {', '.join(in_multi_primary_mode)}",
                "the group is in single-primary mode and rejects a member that has the other mode (error 3092)",
                advice=[show_repair(topology.cluster)],
            )
        ]
    if not primaries:
        return []
    reason = "The operator cannot rejoin the members of a multi-primary group."
    advice = submit("set-topology", reason, Risk.DOWNTIME, cluster=topology.cluster, mode="single-primary")
    seen = f"multi-primary: {', '.join(primaries)}"
    return [Finding("mode", WARNING, seen, multi_primary.OPERATOR_LIMITATIONS, advice=[advice])]


def judge_saturation(topology: Topology, namespace: str = "") -> list[Finding]:
    """Report servers that have reached `max_connections`. The group itself may be healthy, and needs no repair."""
    pods = [pod for pod, reason in topology.unreachable.items() if isinstance(reason, Saturated)]
    if not pods:
        return []
    others = "; ".join(f"{pod}: {reason}" for pod, reason in topology.unreachable.items() if pod not in pods)
    seen = f"{', '.join(pods)} rejected the connection with error 1040, Too many connections"
    advice = saturation_advice(topology.cluster, pods, namespace, seen)
    impact = "max_connections is reached and the administrators' extra connection is in use, so no client can connect"
    detail = f"could not be checked: {seen}" + (f" ({others})" if others else "")
    return [Finding("quorum", CRITICAL, detail, impact, advice=[advice])]


def _judge_unverified(topology: Topology) -> list[Finding]:
    """Report servers whose identity is not established. They may be running, and then need no repair."""
    reasons = [f"{pod}: {why}" for pod, why in topology.unreachable.items() if isinstance(why, Unverified)]
    if not reasons:
        return []
    severity = WARNING if topology.quorum else CRITICAL
    impact = "no step logs in there, so it cannot be checked, backed up or changed"
    return [Finding("identity", severity, " ".join(reasons), impact, "remove that cause, and run check-cluster again")]


def judge_operator(facts: Facts) -> list[Finding]:
    """Compare the operator's status with the state that the members report."""
    topology = facts.topology
    status = f"status {facts.operator_status or 'empty'}, {facts.operator_online} online"
    if facts.writers_by_mode:
        return [Finding("operator", OK, f"{status} (not meaningful for a group in multi-primary mode)")]
    # Tolerate ONLINE_PARTIAL for a healthy group, because operator 9.1.0-2.2.2 keeps that status after a scale-down.
    stale = topology.is_whole and facts.operator_status == "ONLINE_PARTIAL"
    agrees = (facts.operator_status == "ONLINE") == topology.is_whole
    if facts.operator_online == topology.online and (agrees or stale):
        return [Finding("operator", OK, status)]
    return [
        Finding(
            "operator",
            WARNING,
            f"{status}; the members report: {topology.summary()}",
            "the operator's status is out of date, or the operator is not running",
            "rely on the state that the members report, and check that the operator's pod is running",
        )
    ]


def judge_metadata(facts: Facts) -> list[Finding]:
    """Check that every member is in the cluster metadata, on which the Routers and the operator depend."""
    if facts.topology.primary is None:
        return []
    pending = facts.pending
    if pending.error:
        return [unknown("metadata", pending.error, "run check-cluster again")]
    if not pending.unregistered:
        return [Finding("metadata", OK, "all members are registered")]
    missing = ", ".join(pending.unregistered)
    if not pending.primary_unregistered:
        return [
            Finding(
                "metadata",
                WARNING,
                f"missing from the cluster metadata: {missing}",
                "Routers send no connections to an unregistered member, and if it becomes the primary, no client "
                "can write",
                advice=[show_repair(facts.name)],
            )
        ]
    return [
        Finding(
            "metadata",
            CRITICAL,
            f"the primary, {facts.topology.primary.pod}, is missing from the cluster metadata",
            "Routers send no connections to the primary, so no client can write, and the operator cannot rejoin "
            "failed members",
            advice=[show_repair(facts.name)],
        )
    ]


def judge_writers(facts: Facts) -> list[Finding]:
    """Check that no server other than the primary is writable."""
    topology = facts.topology
    if topology.primary is None:
        return []
    primaries = {member.id for member in topology.primaries}
    unexpected = [pod for pod, view in sorted(topology.views.items()) if view.writable and view.own_id not in primaries]
    if not unexpected:
        return [Finding("writers", OK, "only the primary accepts writes")]
    return [
        Finding(
            "writers",
            CRITICAL,
            f"{', '.join(unexpected)}: super_read_only is OFF on a server that is not the primary",
            "writes to that server make its data diverge, or create errant transactions that prevent it from "
            "rejoining the group",
            "run SET GLOBAL super_read_only = ON on that server, then run check-cluster again",
        )
    ]


def judge_pods(facts: Facts) -> list[Finding]:
    """Return a warning for each pod that is not ready. The warning says why."""
    impact, advice = "part of the cluster is not running", "run kubectl describe on that pod"
    findings = []
    for pod, reason in facts.pods.items():
        release = facts.abandoned_pods.get(pod)
        # Operator 9.1.0-2.2.2 leaves a pod in Terminating if its `on_pod_delete` sees two primaries during a failover.
        # It does the same while the group is down, but then removing the finalizers does not restore the group.
        stuck_impact = "the operator has stopped handling this pod, and the member will not recover automatically"
        by_hand = f"; or release the pod with: {release}" if facts.topology.quorum else ""
        repair = f"run: {repair_command(facts.name)}{by_hand}"
        findings.append(Finding("pods", WARNING, reason, *((stuck_impact, repair) if release else (impact, advice))))
    return findings
