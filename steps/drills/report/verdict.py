"""Determines a drill's verdict and its reasons from the measurement and the verification.

The first rule that matches decides the verdict:

1. FAIL if the members have diverged, or more writes were lost than the budget allows.
2. INVALID (inconclusive) if there is no proof that the fault ended.
3. ABORTED if the drill was stopped early.
4. INVALID if there is no proof that the fault took effect, or a gap in the measurement could have changed the result.
5. FAIL if a downtime exceeded its budget, redundancy was not restored in time, or a member could not be checked.
6. PASS otherwise.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from steps.cluster.locks.record import REAP_NOW
from steps.core.report.verdict import Outcome, seconds
from steps.core.text import counted, counted_or_no
from steps.drills.measurement import Measurement
from steps.drills.report.slowness import DegradedPeriod, sentence
from steps.drills.workload.downtime import Downtime
from steps.drills.workload.http_summary import HttpAvailability
from steps.drills.workload.verification import Verification


@dataclass(frozen=True)
class Verdict:
    """A verdict with its explanation.

    Attributes:
        sentence: The headline. After a failure, it is the reason for the failure.
        reasons: Sentences that explain the verdict, followed by other notable facts.
        warning: A problem that needs attention whatever the outcome is. The headline starts with it.
        app_failure: The reason why the application did not meet its budget, if it did not.
    """

    outcome: Outcome
    sentence: str
    reasons: tuple[str, ...]
    warning: str
    app_failure: str


def judge(  # noqa: C901
    measurement: Measurement,
    writes: Downtime,
    verification: Verification | None,
    slow: Sequence[DegradedPeriod] = (),
    app: HttpAvailability | None = None,
) -> Verdict:
    """Determine the verdict of a drill.

    `verification` is None if the writes were not verified. Slow periods (`slow`) do not affect the verdict. The
    application's availability (`app`) does so only if it has a budget.
    """
    budget = float(measurement.parameters["max_write_downtime_seconds"])
    allowed = int(measurement.parameters["max_lost_writes"])
    lost = len(verification.lost) if verification else None
    failed = _failures(measurement, writes, verification, budget, allowed)
    gaps = _gaps(measurement, writes, verification, budget)
    app_budget = measurement.parameters.get("max_app_downtime_seconds")
    app_failure = ""
    if app is not None and app_budget is not None:
        app_failure = _app_failure(app, app_budget)
        gaps += _stall_gaps(measurement, app.downtime, app_budget, "application")
    if app_failure:
        failed.append(app_failure)
    landed = measurement.proof is not None
    diverged = verification.divergence if verification else ""
    if diverged or (lost is not None and lost > allowed):
        outcome = Outcome.FAIL
    elif measurement.still_acting:
        outcome = Outcome.INVALID
    elif measurement.end == "aborted":
        outcome = Outcome.ABORTED
    elif not landed or gaps:
        outcome = Outcome.INVALID
    else:
        outcome = Outcome.FAIL if failed else Outcome.PASS
    reasons = []
    if measurement.still_acting:
        reasons.append(
            f"THE FAULT MAY STILL BE ACTIVE: {measurement.still_acting}. The exit handler and reap try again to "
            f"undo it. To try at once after this run has ended, run `{REAP_NOW.command(measurement.namespace)}`."
        )
    if measurement.end == "aborted":
        reasons.append(f"The drill was stopped early: {measurement.end_reason}.")
        if measurement.fault_ended:
            rolled_back = f"; rolled back immediately: {', '.join(measurement.undone)}" if measurement.undone else ""
            reasons.append(f"The fault has ended: {measurement.fault_ended}{rolled_back}.")
    if not landed:
        reasons.append(_no_proof(measurement))
    reasons += failed + gaps
    if outcome is Outcome.PASS:
        reasons.append(f"Writes stopped for {seconds(writes.longest)}, within the budget of {seconds(budget)}.")
        reasons.append(f"{counted_or_no(lost or 0, 'acknowledged write').capitalize()} lost, {allowed} allowed.")
        reasons.append("Every member is ONLINE again.")
    reasons += [app.sentence()] if app and measurement.injected_at is not None else []
    reasons += _notes(writes, verification) + measurement.ended_sessions
    if slow:
        total = seconds(sum(period.length for period in slow))
        text = sentence(max(slow, key=lambda period: (period.open, period.length)), measurement.injected_at or 0.0)
        reasons.append(f"{text} In all, {len(slow)} slow periods lasted {total}." if len(slow) > 1 else text)
    summary = f"The members have diverged: {diverged}." if diverged else _sentence(outcome, measurement, writes, lost)
    if outcome is Outcome.FAIL and failed:
        reasons.sort(key=lambda reason: reason not in failed)
        summary = summary if diverged else " ".join(failed)
    warning = _warning(app)
    headline = " ".join(filter(None, [warning, summary, _repeated_stops(writes)]))
    return Verdict(outcome, headline, tuple(reasons), warning, app_failure)


def _warning(app: HttpAvailability | None) -> str:
    if app is None or not app.is_down:
        return ""
    duration = seconds(app.downtime.outages[-1].downtime)
    return f"Warning: the application was still unavailable when the drill ended, after {duration} of downtime."


def _app_failure(app: HttpAvailability, budget: float) -> str:
    if app.downtime.longest > budget:
        return f"Application downtime was {seconds(app.downtime.longest)}; the budget is {seconds(budget)}."
    if app.is_down:
        return f"The application did not recover, so it did not meet its budget of {seconds(budget)}."
    return ""


def _no_proof(measurement: Measurement) -> str:
    if measurement.end == "aborted":
        return "The drill was stopped before there was proof that the fault took effect."
    reason = measurement.injection_error.partition(": ")[2] or measurement.end_reason or "none was found"
    return f"There is no proof that the fault took effect ({reason})."


def _failures(
    measurement: Measurement, writes: Downtime, verification: Verification | None, budget: float, allowed: int
) -> list[str]:
    reasons = [verification.divergence_report] if verification and verification.diverged else []
    lost = verification.lost_everywhere if verification else []
    if len(lost) > allowed:
        pods = sorted({pod for write in lost for pod in write.missing_on})
        reasons.append(
            f"{counted(len(lost), 'acknowledged write').capitalize()} lost, {allowed} allowed; "
            f"missing on {', '.join(pods)}."
        )
    if writes.longest > budget:
        text = stopped(writes)
        reasons.append(f"{text[0].upper()}{text[1:]}; the budget is {seconds(budget)}.")
    if measurement.end == "timeout":
        reasons.append(f"Redundancy was not restored in time: {measurement.end_reason}.")
    elif verification and verification.unchecked:
        reasons.append(f"Not every member could be checked: {'; '.join(verification.unchecked)}.")
    return reasons


def _gaps(measurement: Measurement, writes: Downtime, verification: Verification | None, budget: float) -> list[str]:
    """Describe the gaps in the measurement that could have changed the verdict."""
    reasons = [
        f"The {client.kind} client {client.client} crashed during the measurement: {client.died}."
        for client in measurement.clients
        if client.died
    ]
    if measurement.injected_at is not None and not any(client.kind == "write" for client in measurement.clients):
        reasons.append("No client attempted a write.")
    if verification is None:
        reasons.append("The writes were not verified.")
    return reasons + _stall_gaps(measurement, writes, budget, "write")


def _stall_gaps(measurement: Measurement, downtime: Downtime, budget: float, kind: str) -> list[str]:
    # A stall of the measuring process can make an outage look longer than it was, but never shorter.
    # Report stalls of the measuring process only if they could explain why the downtime budget was exceeded.
    if downtime.worst is None or downtime.longest <= budget:
        return []
    stalled = sum(stall.overlap(downtime.worst.start, downtime.worst.end) for stall in measurement.stalls)
    if downtime.longest - stalled > budget:
        return []
    reason = (
        f"The measuring process stalled for {seconds(stalled)} of the {seconds(downtime.longest)} of {kind} "
        "downtime, so the budget may have been met."
    )
    return [reason]


def _repeated_stops(writes: Downtime) -> str:
    others = len(writes.outages) - 1
    if others < 1 or writes.total - writes.longest < 1.0:
        return ""
    return (
        f"Besides the longest outage, writes stopped {'once more' if others == 1 else f'{others} more times'}, "
        f"for {seconds(writes.total - writes.longest)} in total."
    )


def _notes(writes: Downtime, verification: Verification | None) -> list[str]:
    notes = []
    if repeated := _repeated_stops(writes):
        notes.append(repeated)
    if verification and verification.in_doubt:
        notes.append(
            f"{counted(verification.in_doubt, 'write').capitalize()} in doubt (outcome unknown to the client): "
            f"{verification.in_doubt_present} committed, {verification.in_doubt_absent} not committed."
        )
    if verification and verification.refused_present:
        notes.append(
            f"{counted(verification.refused_present, 'refused write').capitalize()} committed despite the error."
        )
    return notes


def stopped(writes: Downtime) -> str:
    """Describe how long writes stopped, and whether they had resumed when the measurement ended."""
    if writes.worst is not None and writes.worst.open and writes.open:
        return f"writes stopped and had not resumed {seconds(writes.longest)} later, when the measurement ended"
    if writes.open:
        return f"writes stopped for up to {seconds(writes.longest)} and were failing again when the measurement ended"
    return f"writes stopped for {seconds(writes.longest)}"


def _sentence(outcome: Outcome, measurement: Measurement, writes: Downtime, lost: int | None) -> str:
    if lost is None:
        loss_text = "the acknowledged writes were not verified"
    else:
        loss_text = f"{counted_or_no(lost, 'acknowledged write')} {'was' if lost < 2 else 'were'} lost"
    downtime_text = stopped(writes)
    # Join the two clauses with a semicolon during an ongoing outage, because `downtime_text` already contains "and".
    summary = f"{downtime_text}; {loss_text}" if writes.open or lost is None else f"{downtime_text} and {loss_text}"
    match outcome:
        case Outcome.INVALID if measurement.still_acting:
            return "The drill could not confirm that the fault ended, so it may still be affecting the cluster."
        case Outcome.INVALID if measurement.proof is None:
            return "There is no proof that the fault took effect, so this drill is inconclusive."
        case Outcome.INVALID:
            return "The measurement is incomplete, so this drill is inconclusive."
        case Outcome.ABORTED if writes.open:
            return f"The drill was stopped early: {summary}."
        case Outcome.ABORTED:
            return f"The drill was stopped early; up to that point, {summary}."
        case _:
            return f"When {measurement.event}, {summary}."
