"""A plan's warnings and refusals for the sessions in the way of its switch. An approval does not depend on them."""

from collections.abc import Sequence
from dataclasses import dataclass

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.options import resubmit
from steps.cluster.operations.switching.rules import DEFAULT_TRANSACTION_SECONDS, OLD_SECONDS, SwitchRules, open_work
from steps.cluster.state.activity.load import MEMBER_ACTION
from steps.cluster.state.activity.model import Owner, Session, describe_sessions
from steps.cluster.state.activity.read import read_activity
from steps.cluster.state.topology import Topology
from steps.core.advice import Advice, Risk
from steps.core.text import sentence


@dataclass(frozen=True)
class SwitchReview:
    """The refusals and warnings for a plan. `losses` has the names in `accept` that would lift the refusals."""

    rules: SwitchRules
    refusals: Sequence[str] = ()
    warnings: Sequence[str] = ()
    losses: Sequence[str] = ()

    def advice(self, runbook: str, options: object) -> list[Advice]:
        """Return the advice to wait, followed by the run that accepts the losses."""
        if not self.losses:
            return []
        wait = Advice(
            reason=sentence(self.refusals[0]), manual="Wait until it has finished, and run again.", waits=True
        )
        reason = "If that work does not finish in time, this run rolls it back, and its changes are lost."
        accept = ",".join([*self.rules.accepted, *self.losses])
        seconds = self.rules.transaction_seconds or DEFAULT_TRANSACTION_SECONDS
        return [wait, resubmit(runbook, options, reason, Risk.DATA_LOSS, accept=accept, transaction_seconds=seconds)]


def review_switch(topology: Topology, credentials: Credentials, rules: SwitchRules) -> SwitchReview:
    """Read the sessions on the members that take writes, and say what a switch would do to them."""
    if topology.online < 2:
        return SwitchReview(rules)
    activities = read_activity(topology.primaries, credentials)
    if stages := [each.group_action for each in activities if each.group_action]:
        return SwitchReview(rules, [f"an earlier switch is still running in MySQL ({stages[0]}): run check-cluster"])
    if len(activities) == 1 and activities[0].load.keeps_read_only and activities[0].load.is_writable:
        reason = f"the new primary would stay read-only, because the member action {MEMBER_ACTION} is disabled"
        return SwitchReview(rules, [f"{reason}: run check-cluster"])
    sessions = rules.blockers(open_work(activities))
    if costly := [each for each in sessions if _needs_acceptance(each, rules)]:
        losses = sorted({rules.missing_acceptance(each) for each in costly})
        return SwitchReview(rules, rules.refusals(costly), losses=losses)
    unread = [f"The sessions on {each.pod} are unknown: {each.error}." for each in activities if each.error]
    return SwitchReview(rules, warnings=[*unread, *_warnings(sessions, rules)])


def _needs_acceptance(session: Session, rules: SwitchRules) -> bool:
    # Some applications run brief DDL all the time. The switch waits for that.
    is_lasting = session.seconds > OLD_SECONDS and not session.is_ending
    return is_lasting and session.owner is Owner.APPLICATION and bool(rules.missing_acceptance(session))


def _warnings(sessions: Sequence[Session], rules: SwitchRules) -> list[str]:
    warnings = []
    if endable := [each for each in sessions if not rules.why_spared(each)]:
        warnings.append(
            f"The switch waits up to {rules.transaction_seconds} s for this work, and then ends its session and rolls "
            f"it back: {describe_sessions(endable)}."
        )
    if spared := [each for each in sessions if rules.why_spared(each)]:
        warnings += [f"The run waits, and is refused if {refusal}." for refusal in rules.refusals(spared)]
    if sessions:
        pause = "The other clients keep working during that wait, and then pause for about a second."
        if rules.transaction_seconds:
            pause += f" If long transactions keep overlapping, they pause for up to {rules.pause_seconds} s."
        warnings.append(pause)
    if rules.max_pause_seconds:
        warnings.append(f"A transaction that is still open {rules.pause_seconds} s into the switch is rolled back.")
    return warnings
