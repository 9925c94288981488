"""Pure functions that derive the events and phases of a failover from the samples.

An event's time is when it was first *observed*. Members are sampled every 100 ms, pods every 250 ms, and clients every
few milliseconds. If a client proves an event before the samples show it, the earlier time is used. For example, a write
acknowledged by the new primary proves the election.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from steps.cluster.state.topology import UNREACHABLE
from steps.drills.faults.evidence import Evidence, FaultTarget, Proof, new_primary, quorum_loss, router_recovered
from steps.drills.faults.samples import GroupSnapshot
from steps.drills.workload.attempts import Attempt

UNSEEN_SECONDS = 1.0
"""A member's state is shown as unknown once no majority has reported on the group for this long."""

NEVER_LOST = "all members stayed ONLINE"
"""Note shown on the timeline's "Full redundancy" event if no member ever left the ONLINE state."""


@dataclass(frozen=True)
class Moment:
    """An event in the timeline of a failover.

    Attributes:
        key: The event's name in the report: `injected` for the start of the fault, or a key of `PHASE_TITLES`, which
            describes each later event. `no-quorum` occurs only in outages, `released` only for faults with a duration,
            and `router-back` only for Router faults.
        title: Label shown in the report.
        at: Seconds since the measurement started. None if the event was not observed.
        note: Details shown below the label.
    """

    key: str
    title: str
    at: float | None
    note: str = ""


@dataclass(frozen=True)
class Phase:
    """The period between two consecutive events. Times are seconds since the measurement started.

    Attributes:
        key: Key of the event that ends the phase.
        title: Label shown in the report.
    """

    key: str
    title: str
    start: float
    end: float

    @property
    def length(self) -> float:
        """Duration in seconds."""
        return self.end - self.start


@dataclass(frozen=True)
class Band:
    """A period in which a member had the same state in the majority's view.

    Times are seconds since the measurement started.

    Attributes:
        state: PRIMARY or SECONDARY (both ONLINE), RECOVERING, UNREACHABLE, OFFLINE, ERROR, ABSENT, or UNKNOWN if there
            was no majority view.
    """

    state: str
    start: float
    end: float


@dataclass(frozen=True)
class Timeline:
    """The events of a failover, and the phases between the observed events in chronological order."""

    moments: tuple[Moment, ...]
    phases: tuple[Phase, ...]

    def at(self, key: str) -> float | None:
        """Return the time of an event, or None if it was not observed."""
        return next((event.at for event in self.moments if event.key == key), None)

    @property
    def observed(self) -> list[Moment]:
        """The observed events in chronological order, which is also the order of their numbers in the report."""
        events = [event for event in self.moments if event.at is not None]
        return sorted(events, key=lambda event: (event.at, _ORDER.index(event.key)))

    def phase(self, key: str) -> Phase | None:
        """Return the phase that ends with the event `key`, or None if that event was not observed."""
        return next((phase for phase in self.phases if phase.key == key), None)


PHASE_TITLES = {
    "landed": "Until the fault takes effect",
    "no-quorum": "Until the loss of quorum is detected",
    "unreachable": "Until the failure is detected",
    "left": "Until the member is removed from the group",
    "elected": "Until a new primary is elected",
    "routed": "Until the Router switches to the new primary",
    "first-write": "Until the first write succeeds",
    "released": "Until the fault is removed",
    "router-back": "Until the Router is ready again",
    "whole": "Until full redundancy",
}
"""Label of each phase of a failover, keyed by the event that ends the phase."""

_ORDER = ("injected", *PHASE_TITLES)


def timeline(
    target: FaultTarget,
    evidence: Evidence,
    proof: Proof | None,
    attempts: Iterable[Sequence[Attempt]],
    released: float | None = None,
) -> Timeline:
    """Build the timeline of a failover.

    Args:
        proof: Proof that the fault took effect, if any.
        attempts: Attempts of each writing client.
        released: Time at which a fault with a duration was stopped.
    """
    injected = evidence.injected_at
    snapshots = [snapshot for snapshot in evidence.snapshots if snapshot.at > injected and snapshot.topology.members]
    unreachable_at, left_at = None, None
    # Skip the UNREACHABLE and expulsion events in an outage, because there is no majority to report them.
    if not target.outage:
        unreachable_at = _first_in_state(snapshots, target.server, {UNREACHABLE})
        # A primary that restarts quickly is OFFLINE before the group has even noticed its crash.
        left_at = _first_in_state(snapshots, target.server, {"ABSENT", "ERROR"})
    election = new_primary(target, evidence)
    elected_at = election.at if election else None
    elected_primary = election.topology.primary if election else None
    quorum_proof = quorum_loss(target, evidence) if target.outage else None
    routed_at, first_write = _client_event_times(
        attempts, quorum_proof.at if quorum_proof else injected, target, elected_primary.id if elected_primary else ""
    )
    # Use the earliest evidence of the election, which may come from the clients rather than the samples.
    # After quorum loss, ignore new client connections, because the Router may still route them to the old primary.
    proven = [time for time in (elected_at, None if target.outage else routed_at, first_write) if time is not None]
    elected_at = min(proven) if elected_at is not None else None
    if target.outage and routed_at is not None and (elected_at is None or routed_at < elected_at):
        routed_at = None
    routed_at = min(time for time in (routed_at, first_write) if time is not None) if routed_at or first_write else None
    redundancy_note = "every member is ONLINE in the majority's view"
    # Check every member, not just the target, because draining a Router's node can also evict a MySQL server.
    first_missing_at = next(
        (snapshot.at for snapshot in snapshots if snapshot.topology.online < snapshot.topology.expected), None
    )
    redundant_at = _whole_from(
        snapshots, next((at for at in (elected_at, left_at, first_missing_at) if at is not None), None)
    )
    if snapshots and all(snapshot.topology.online == snapshot.topology.expected for snapshot in snapshots):
        redundant_at, redundancy_note = None, NEVER_LOST
    router_sample = router_recovered(target, evidence)
    # The fault took effect no later than its first observed consequence, such as an expulsion or an election.
    causes = [time for time in (proof.at if proof else None, unreachable_at, left_at, elected_at) if time is not None]
    landed = min(causes) if proof else None
    left_title = "Expelled from the group" if unreachable_at is not None else "Left the group"
    primary_name = (elected_primary.pod or elected_primary.id) if elected_primary else ""
    target_names = target.router.pod if target.router else ", ".join(member.pod for member in target.all_targets)
    events = (
        Moment("injected", "Fault injected", injected, target_names),
        Moment("landed", "Fault took effect", landed, proof.text if proof else "no proof was found"),
        *(
            [
                Moment(
                    "no-quorum",
                    "Quorum lost",
                    quorum_proof.at if quorum_proof else None,
                    quorum_proof.text if quorum_proof else "",
                )
            ]
            * target.outage
        ),
        Moment("unreachable", "Failure detected", unreachable_at, "the majority reports the member as UNREACHABLE"),
        Moment("left", left_title, left_at, "the member is no longer in the majority's view"),
        Moment("elected", "Primary restored" if target.outage else "New primary elected", elected_at, primary_name),
        Moment("routed", "Router switched over", routed_at, "a new client connection reached the new primary"),
        Moment("first-write", "First write acknowledged", first_write, "by the new primary"),
        *(
            [Moment("router-back", "Router ready again", router_sample.at if router_sample else None)]
            if target.router
            else []
        ),
        *([Moment("released", "Fault removed", released, "the member can rejoin from this point")] if released else []),
        Moment("whole", "Full redundancy", redundant_at, redundancy_note),
    )
    return Timeline(events, phases(events))


def phases(moments: Iterable[Moment]) -> tuple[Phase, ...]:
    """Return the phases between the observed events in order. Each phase is named after the event that ends it."""
    observed = [(event.at, _ORDER.index(event.key), event.key) for event in moments if event.at is not None]
    return tuple(
        Phase(key, PHASE_TITLES[key], start, end) for (start, _, _), (end, _, key) in pairwise(sorted(observed))
    )


def _state(snapshot: GroupSnapshot, server: str) -> str:
    """Return a member's state as one of the values of `Band.state`."""
    member = next((member for member in snapshot.topology.members if member.id == server), None)
    if member is None:
        return "ABSENT" if snapshot.topology.members else "UNKNOWN"
    if not member.is_online:
        return member.state
    primary = snapshot.topology.primary
    return "PRIMARY" if primary is not None and primary.id == server else "SECONDARY"


def _first_in_state(snapshots: Iterable[GroupSnapshot], server: str, states: set[str]) -> float | None:
    return next((snapshot.at for snapshot in snapshots if _state(snapshot, server) in states), None)


def _whole_from(snapshots: Sequence[GroupSnapshot], since: float | None) -> float | None:
    """Return the time at which the group last became fully ONLINE, or None if it is not fully ONLINE now."""
    if since is None:
        return None
    whole_since: float | None = None
    for snapshot in snapshots:
        if not snapshot.topology.is_whole:
            whole_since = None
        elif whole_since is None and snapshot.at >= since:
            whole_since = snapshot.at
    return whole_since


def _client_event_times(
    attempts: Iterable[Sequence[Attempt]], injected: float, target: FaultTarget, elected_primary: str
) -> tuple[float | None, float | None]:
    """Return when a client first connected to the new primary, and when that primary first acknowledged a write."""
    routed, written = [], []
    for client in attempts:
        for attempt in client:
            if attempt.end is None or attempt.end <= injected or not attempt.server:
                continue
            if attempt.server == target.old_primary and not target.outage:
                continue
            if elected_primary and attempt.server != elected_primary:
                continue
            if attempt.connected is not None and attempt.connected > injected:
                routed.append(attempt.connected)
            # If the fault removed quorum, count only the writes that started after the fault.
            # A blocked write finishes as soon as quorum is restored, but new writes may be rejected for much longer.
            if attempt.served and (attempt.start > injected or not target.outage):
                written.append(attempt.end)
    return min(routed, default=None), min(written, default=None)


def bands(snapshots: Sequence[GroupSnapshot], servers: Iterable[str], until: float) -> dict[str, list[Band]]:
    """Return the states of each server up to `until`, with adjacent periods of one state merged."""
    bands_of: dict[str, list[Band]] = {server: [] for server in servers}
    with_quorum = [snapshot for snapshot in snapshots if snapshot.topology.members]
    ends = [snapshot.at for snapshot in with_quorum[1:]] + [until]
    for snapshot, end in zip(with_quorum, ends, strict=False):
        for server, merged in bands_of.items():
            state, known_until = _state(snapshot, server), min(end, snapshot.at + UNSEEN_SECONDS)
            parts = [Band(state, snapshot.at, known_until)]
            if known_until < end:
                parts.append(Band("UNKNOWN", known_until, end))
            for part in parts:
                if merged and merged[-1].state == part.state:
                    merged[-1] = Band(part.state, merged[-1].start, part.end)
                else:
                    merged.append(part)
    return bands_of
