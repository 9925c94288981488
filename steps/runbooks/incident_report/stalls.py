"""The causes that leave no sign in Events or in a server's log, because every member stays ONLINE."""

from __future__ import annotations

from collections.abc import Sequence

from steps.cluster.health.finding import CRITICAL, Finding
from steps.cluster.health.stalls import findings, routers
from steps.core.text import sentence
from steps.runbooks.incident_report.cause import Cause
from steps.runbooks.incident_report.signs import Kind

_KINDS = {
    **dict.fromkeys(findings.STALLS, Kind.STALLED),
    routers.FULL: Kind.ROUTER_FULL,
    routers.BLOCKED: Kind.HOST_BLOCKED,
}


def with_stall(cause: Cause, diagnosed: Sequence[Finding]) -> Cause:
    """Prefer a present stall to a failure that is over, and to the shortage of connections that it may have caused."""
    stalls = [each for each in diagnosed if each.check in _KINDS and each.severity == CRITICAL]
    if cause.kind is Kind.NONE:
        stalls += [each for each in diagnosed if each.check == findings.LOCK_WAITS and each not in stalls]
    if not stalls or not (cause.is_over or cause.kind is Kind.CONNECTIONS_FULL):
        return cause
    earlier = cause.earlier if cause.kind is Kind.NONE else (cause, *cause.earlier)
    return Cause(_KINDS[stalls[0].check], proof=tuple(sentence(each.seen) for each in stalls), earlier=earlier)
