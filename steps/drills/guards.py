"""What must hold before a drill may touch a cluster. Every reason to refuse is reported at once."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from steps.binlogs.divergence import ADVICE, MemberComparison, compare_members
from steps.errors import Refused
from steps.faults.fault import Fault, FaultContext
from steps.kube.client import Kube
from steps.locks.cluster_lock import ClusterLock, locked_message, read
from steps.mysql.connection import root_credentials
from steps.mysql.topology import Topology
from steps.mysql.waiting import read_settled_cluster

ALLOWED_LABEL = "tiphys.dev/drills"
ENVIRONMENT_LABEL = "tiphys.dev/environment"
SETTINGS = "tiphys-settings"


@dataclass(frozen=True)
class DrillFacts:
    """What the guards check.

    Attributes:
        cluster: name.
        workflow: of the drill.
        labels: of the InnoDBCluster.
        drills: value of key `drills` in ConfigMap tiphys-settings; None where there is no such key.
        topology: the group now.
        routers_ready: Router pods that are Ready.
        routers_wanted: Router pods that the cluster asks for.
        lock: of another run on the cluster, or None.
        allow_outage: whether a person has allowed a fault that stops the cluster.
        pending: what the operator still has to do for the servers, in words.
        comparison: of what the members hold.
    """

    cluster: str
    workflow: str
    labels: dict[str, str]
    drills: str | None
    topology: Topology
    routers_ready: int
    routers_wanted: int
    lock: ClusterLock | None = None
    allow_outage: bool = False
    pending: Sequence[str] = ()
    comparison: MemberComparison = field(default_factory=MemberComparison)

    @property
    def production(self) -> bool:
        """Whether a person has to approve the drill."""
        return self.labels.get(ENVIRONMENT_LABEL) == "production"


def is_switched_off(drills: str | None) -> bool:
    """Tell whether the kill switch is thrown: any value but "on" throws it; without a value it is not."""
    return drills is not None and drills.strip().lower() != "on"


def kill_switch_message(drills: str | None) -> str:
    """Return what the thrown kill switch is set to, for people; an invalid value is named as such."""
    value = (drills or "").strip().lower()
    explanation = "" if value == "off" else f": {drills!r} is neither on nor off, and treated as off"
    return f"the kill switch is thrown (ConfigMap {SETTINGS}, drills: {drills!r}{explanation})"


def refusals(facts: DrillFacts, fault: Fault) -> list[str]:
    """Return every reason not to inject `fault` now, each with what to do about it; empty when it is safe."""
    reasons = []
    cluster, topology = facts.cluster, facts.topology
    if facts.labels.get(ALLOWED_LABEL) != "allowed":
        label = facts.labels.get(ALLOWED_LABEL)
        label_text = f"has no label {ALLOWED_LABEL}" if label is None else f"has label {ALLOWED_LABEL} {label!r}"
        reasons.append(
            f"cluster {cluster} is not open to drills (it {label_text}, expected 'allowed'): "
            f"kubectl label innodbcluster {cluster} {ALLOWED_LABEL}=allowed"
        )
    if is_switched_off(facts.drills):
        reasons.append(f"{kill_switch_message(facts.drills)}: set it to 'on'")
    if facts.lock is not None and facts.lock.workflow != facts.workflow:
        reasons.append(locked_message(cluster, facts.lock))
    if not topology.is_whole:
        unreachable = "; ".join(f"{pod}: {error}" for pod, error in topology.unreachable.items())
        reasons.append(
            f"the group is not whole ({topology.summary()}{'; ' + unreachable if unreachable else ''}), expected "
            f"{topology.expected}/{topology.expected} ONLINE with one primary: run check-cluster"
        )
    else:
        reasons += [*facts.pending, *fault.group_preconditions(topology)]
    if facts.comparison.differences:
        reasons.append(f"{facts.comparison.summary()}. A failover could lose writes. To repair the cluster, {ADVICE}")
    majority = topology.expected // 2 + 1
    if fault.outage:
        if not facts.allow_outage:
            reasons.append(
                f"fault {fault.name} stops the whole cluster: no quorum is left, and nobody can write until the "
                "operator has repaired the group. If you want that, set allow-outage=true"
            )
    elif fault.removes_member and topology.expected - 1 < majority:
        reasons.append(
            f"without one of its {topology.expected} servers the group has no quorum ({majority} needed): "
            "scale the cluster to 3 servers or more"
        )
    if facts.routers_wanted < 1:
        reasons.append("the cluster has no Router for the clients to connect through: scale it to 1 router or more")
    elif facts.routers_ready < facts.routers_wanted:
        reasons.append(
            f"only {facts.routers_ready} of {facts.routers_wanted} routers are ready: wait, or read the others' logs"
        )
    return reasons


def describe_plan(facts: DrillFacts, fault: Fault, action: str, *, dry_run: bool) -> str:
    """Return what a drill does that no guard refuses, and what was checked, in plain sentences.

    Args:
        facts: that the guards checked.
        fault: to inject.
        action: the fault's own description of what it does.
        dry_run: whether it is only described.
    """
    topology = facts.topology
    expected, switch = topology.expected, "not set" if facts.drills is None else "on"
    remaining = expected - fault.members_lost(topology)
    outage = ": an outage, which allow-outage allows" if fault.outage else ""
    checks = [
        f"the cluster is labelled {ALLOWED_LABEL}=allowed",
        f"the kill switch (ConfigMap {SETTINGS}, drills) is {switch}",
        f"the group is whole ({topology.summary()})",
        f"the fault leaves {remaining} of {expected} servers, {expected // 2 + 1} are a quorum{outage}",
        f"{facts.routers_ready} of {facts.routers_wanted} routers are ready",
        "no other run holds the lock of the cluster",
    ]
    if facts.comparison.compared or facts.comparison.skipped:
        checks.append(facts.comparison.summary())
    approval = " It waits for an approval first, as this is a production cluster." if facts.production else ""
    opening = "Dry run, nothing was changed. This drill would do on" if dry_run else "This drill does on"
    return f"{opening} cluster {facts.cluster}: {action}.{approval} Checked: {'; '.join(checks)}."


def read_kill_switch(kube: Kube) -> str | None:
    """Return the value of the kill switch, None where there is none."""
    settings = kube.find("configmaps", SETTINGS) or {}
    value = (settings.get("data") or {}).get("drills")
    return None if value is None else str(value)


def read_facts(
    kube: Kube, cluster: str, workflow: str, *, allow_outage: bool = False
) -> tuple[DrillFacts, FaultContext]:
    """Read everything that the guards check.

    Args:
        kube: client.
        cluster: name.
        workflow: of the drill.
        allow_outage: whether a person has allowed a fault that stops the cluster.

    Raises:
        BadParameters: there is no such cluster.
    """
    credentials = root_credentials(kube, kube.cluster(cluster))
    snapshot = read_settled_cluster(kube, cluster, credentials)
    resource = snapshot.cluster
    facts = DrillFacts(
        cluster=cluster,
        workflow=workflow,
        labels=dict(resource["metadata"].get("labels") or {}),
        drills=read_kill_switch(kube),
        topology=snapshot.topology,
        routers_ready=snapshot.ready_routers,
        routers_wanted=int((resource["spec"].get("router") or {}).get("instances", 0)),
        lock=read(resource),
        allow_outage=allow_outage,
        pending=snapshot.pending.reasons(),
        comparison=compare_members(snapshot.topology, credentials),
    )
    return facts, FaultContext(kube, cluster, credentials, workflow)


def require_safe(facts: DrillFacts, fault: Fault) -> None:
    """Raise Refused with every reason there is."""
    if reasons := refusals(facts, fault):
        raise Refused.because(reasons)
