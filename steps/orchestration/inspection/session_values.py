"""The values of the gauges about a cluster's sessions."""

from typing import NamedTuple

from steps.cluster.health.finding import CRITICAL, OK
from steps.cluster.health.stalls import findings, routers
from steps.cluster.health.stalls.screen import oldest_transactions
from steps.cluster.health.stalls.waits import find_pileups
from steps.cluster.state.activity.model import Owner
from steps.orchestration.diagnosis.diagnose import Diagnosis

NOT_READ = -1
"""The value of each gauge if no member could be read. Argo cannot remove a gauge, and 0 would mean no stall."""


class SessionValues(NamedTuple):
    stalls: int
    blocked_sessions: int
    oldest_transaction: int
    history_length: int


def session_values(diagnosis: Diagnosis) -> SessionValues:
    members = diagnosis.activity
    if all(each.error for each in members):
        return SessionValues(NOT_READ, NOT_READ, NOT_READ, NOT_READ)
    checks = (*findings.STALLS, routers.FULL, routers.BLOCKED)
    ages = [each.seconds for each in oldest_transactions(members) if each.owner is Owner.APPLICATION]
    return SessionValues(
        stalls=sum(each.check in checks and each.severity == CRITICAL for each in diagnosis.causes),
        blocked_sessions=sum(len(each.victims) for each in find_pileups(members) if each.severity != OK),
        oldest_transaction=round(max(ages, default=0)),
        history_length=max((each.load.history_length for each in members), default=0),
    )
