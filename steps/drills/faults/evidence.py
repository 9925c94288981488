"""Pure functions that determine from the samples whether and when a fault took effect."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from steps.drills.faults.samples import SERVER_CONTAINER, GroupSnapshot, MemberSample, PodSample


@dataclass(frozen=True)
class ServerProcess:
    """A process in a container, identified by both PID and start time because PIDs are reused.

    Attributes:
        pid: Process ID inside the container.
        started: Start time in clock ticks since boot (field 22 of `/proc/PID/stat`).
    """

    pid: int
    started: int


@dataclass(frozen=True)
class FaultTarget:
    """The target of a fault, in its state before the injection.

    Attributes:
        pod: Pod name of the target member, usually the primary.
        server: The member's `server_uuid`.
        initial_pod: Sample of the pod before the fault.
        server_started: Start time of mysqld in seconds relative to the start of the measurement, or None if unknown.
        preferred_primary: `server_uuid` of the member to promote. Empty if the group elects the new primary.
        preferred_pod: Pod name of that member.
        grace_seconds: The pod's termination grace period.
        process: The mysqld process, for faults that must find it again later.
        primary: `server_uuid` of the primary. Empty if the target is the primary.
        other_targets: Other members that are targeted at the same time.
        outage: Whether the fault removes quorum, in which case the old primary may become the primary again.
        router: Sample of the target Router's pod before the fault. None if no Router is targeted.
    """

    pod: str
    server: str
    initial_pod: PodSample
    server_started: float | None = None
    preferred_primary: str = ""
    grace_seconds: int = 30
    process: ServerProcess | None = None
    router: PodSample | None = None
    primary: str = ""
    other_targets: tuple[FaultTarget, ...] = ()
    outage: bool = False
    preferred_pod: str = ""

    @property
    def all_targets(self) -> tuple[FaultTarget, ...]:
        """All members that the fault targets."""
        return (self, *self.other_targets)

    @property
    def old_primary(self) -> str:
        """`server_uuid` of the primary before the fault."""
        return self.primary or self.server


@dataclass(frozen=True)
class Evidence:
    """The samples collected so far, which are searched for proof that the fault took effect.

    Attributes:
        pods: Pod state changes.
        members: Samples of each server's view of the group.
        snapshots: The group's state over time.
        injector_evidence: Effect that the injection itself observed, if any.
        injector_evidence_at: Time of that observation.
    """

    injected_at: float
    pods: Sequence[PodSample]
    members: Sequence[MemberSample]
    snapshots: Sequence[GroupSnapshot]
    injector_evidence: str = ""
    injector_evidence_at: float = 0.0


@dataclass(frozen=True)
class Proof:
    """Proof that a fault took effect.

    Attributes:
        at: Time at which the first effect on the target was observed.
        seen_at: Time at which the proof was complete.
        text: Description of the observed change, for the report.
    """

    at: float
    seen_at: float
    text: str


def first_effect(target: FaultTarget, evidence: Evidence) -> float | None:
    """Return the earliest time at which the target stopped responding or the old primary was demoted."""
    demotions = (
        snapshot.at
        for snapshot in evidence.snapshots
        if snapshot.at > evidence.injected_at
        and snapshot.topology.members
        and (snapshot.topology.primary is None or snapshot.topology.primary.id != target.old_primary)
    )
    times = [at for at in (unresponsive_since(target, evidence), next(demotions, None)) if at is not None]
    return min(times, default=None)


def unresponsive_since(target: FaultTarget, evidence: Evidence) -> float | None:
    """Return when the target first failed to respond after the injection, or None."""
    for sample in evidence.members:
        if sample.pod == target.pod and sample.start >= evidence.injected_at and sample.view is None:
            return sample.end
    return None


def left_group_at(target: FaultTarget, evidence: Evidence) -> float | None:
    """Return when the target first stopped being ONLINE in the majority's view, or None."""
    for snapshot in evidence.snapshots:
        members = snapshot.topology.members
        if snapshot.at <= evidence.injected_at or not members:
            continue
        if not any(member.id == target.server and member.is_online for member in members):
            return snapshot.at
    return None


def quorum_loss(target: FaultTarget, evidence: Evidence) -> Proof | None:
    """Return proof that the group lost quorum, or None.

    Every surviving member must report the loss, because a single member's view may be outdated. If no member survived,
    quorum is lost and no report is needed.
    """
    killed_pods = {member.pod for member in target.all_targets}
    for snapshot in evidence.snapshots:
        topology = snapshot.topology
        if snapshot.at <= evidence.injected_at or topology.members:
            continue
        group_views = {pod: view for pod, view in topology.views.items() if view.group}
        if killed_pods & group_views.keys() or any(view.has_quorum for view in group_views.values()):
            continue
        if len(group_views) == topology.expected - len(killed_pods):
            summary = f"{', '.join(sorted(group_views))} had no quorum" if group_views else "no server was in a group"
            return Proof(
                snapshot.at, snapshot.at, f"{summary} {snapshot.at - evidence.injected_at:.1f} s after the fault"
            )
    return None


def new_primary(target: FaultTarget, evidence: Evidence) -> GroupSnapshot | None:
    """Return the first snapshot after the fault that shows a new primary, or None.

    If the fault removed quorum, the old primary also counts as new once it is the primary again.
    """
    since = evidence.injected_at
    if target.outage:
        quorum_proof = quorum_loss(target, evidence)
        if quorum_proof is None:
            return None
        since = quorum_proof.at
    for snapshot in evidence.snapshots:
        primary = snapshot.topology.primary
        if target.outage and snapshot.at > since and primary is not None:
            return snapshot
        if snapshot.at > evidence.injected_at and primary is not None and primary.id != target.old_primary:
            return snapshot
    return None


def new_primary_writable(target: FaultTarget, evidence: Evidence) -> float | None:
    """Return when the new primary was first observed to be writable after its election, or None."""
    elected = new_primary(target, evidence)
    if elected is None or elected.topology.primary is None:
        return None
    primary_id = elected.topology.primary.id
    for sample in evidence.members:
        if sample.end >= elected.at and sample.view and sample.view.own_id == primary_id and sample.view.writable:
            return sample.end
    return None


def target_pod_replaced(target: FaultTarget, evidence: Evidence) -> Proof | None:
    """Return proof that the target's pod was replaced or deleted, or None."""
    return pod_replaced(target.initial_pod, evidence)


def deleted_server_ended(target: FaultTarget, evidence: Evidence) -> Proof | None:
    """Return proof that the target's pod was deleted and has stopped. A finalizer can keep it for minutes."""
    terminating = replace(evidence, pods=[sample for sample in evidence.pods if sample.deleting])
    return target_pod_replaced(target, evidence) or container_replaced(
        target.initial_pod, SERVER_CONTAINER, terminating
    )


def pod_replaced(before: PodSample, evidence: Evidence) -> Proof | None:
    """Return proof that a pod was replaced or deleted, or None."""
    for sample in evidence.pods:
        if sample.at > evidence.injected_at and sample.pod == before.pod and sample.uid != before.uid:
            current = f"now {sample.uid}" if sample.uid else "now deleted"
            summary = f"pod {before.pod} was replaced: its UID was {before.uid}, {current}"
            return Proof(sample.at, sample.at, summary)
    return None


def process_replaced(target: FaultTarget, evidence: Evidence) -> Proof | None:
    """Return proof that mysqld was restarted or that its container terminated, or None.

    A container that crashed recently is not restarted immediately because of the back-off, so termination alone is also
    proof. The terminated container must be the one from before the fault.
    """
    container_proof = container_replaced(target.initial_pod, SERVER_CONTAINER, evidence)
    proofs = [container_proof] if container_proof is not None else []
    for sample in evidence.members:
        started, before = sample.server_started, target.server_started
        if sample.pod != target.pod or sample.end <= evidence.injected_at or started is None or before is None:
            continue
        # Uptime is in whole seconds, so two readings of one process may differ by a second.
        if started > before + 1.5:
            summary = f"mysqld in {target.pod} restarted about {started - evidence.injected_at:.0f} s"
            proofs.append(Proof(sample.end, sample.end, f"{summary} after the fault"))
            break
    return min(proofs, key=lambda proof: proof.seen_at, default=None)


def container_replaced(before: PodSample, name: str, evidence: Evidence) -> Proof | None:
    """Return proof that a pod's container was restarted, replaced or terminated, or None."""
    for sample in evidence.pods:
        if sample.at <= evidence.injected_at or sample.pod != before.pod or sample.uid != before.uid:
            continue
        label = f"container {name} of {before.pod}"
        if sample.restarts > before.restarts:
            return Proof(
                sample.at,
                sample.at,
                f"{label} restarted: restartCount changed from {before.restarts} to {sample.restarts}",
            )
        if sample.container and before.container and sample.container != before.container:
            return Proof(
                sample.at,
                sample.at,
                f"{label} was replaced: its ID changed from {before.container} to {sample.container}",
            )
        if sample.ended and sample.ended == before.container and sample.ended != before.ended:
            summary = f"{label} terminated with exit code {sample.exit_code} and had not yet restarted"
            return Proof(sample.at, sample.at, summary)
    return None


def router_recovered(target: FaultTarget, evidence: Evidence) -> PodSample | None:
    """Return the first sample in which the target Router is ready again, in a new container or a new pod.

    An evicted Router pod is recreated under a new name, whereas a server pod keeps its name.
    """
    before = target.router
    initial_pods = {sample.pod for sample in evidence.pods if sample.at <= evidence.injected_at} | {target.pod}
    ready_samples = (sample for sample in evidence.pods if sample.at > evidence.injected_at and sample.ready and before)
    return next(
        (sample for sample in ready_samples if sample.pod not in initial_pods or _restarted(before, sample)), None
    )


def _restarted(before: PodSample | None, current: PodSample) -> bool:
    return before is not None and current.pod == before.pod and current.container != before.container


def outage_proof(target: FaultTarget, evidence: Evidence) -> Proof | None:
    """Return proof that an outage took effect, or None if there is none yet."""
    quorum_proof = quorum_loss(target, evidence)
    process_proofs = [process_replaced(member, evidence) for member in target.all_targets]
    proofs = [proof for proof in process_proofs if proof is not None]
    if quorum_proof is None or len(proofs) < len(process_proofs):
        return None
    unresponsive_times = [
        since for member in target.all_targets if (since := unresponsive_since(member, evidence)) is not None
    ]
    at = min([*unresponsive_times, *(proof.at for proof in proofs), quorum_proof.at])
    seen_at = max([quorum_proof.at, *(proof.seen_at for proof in proofs)])
    return Proof(at, seen_at, "; ".join([*(proof.text for proof in proofs), quorum_proof.text]))
