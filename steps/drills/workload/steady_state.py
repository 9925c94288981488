"""Checks whether the test clients have reached a steady state, which is required before a fault is injected."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from steps.drills.workload.attempts import Attempt, Outcome

STEADY_LIMIT_SECONDS = 20.0
"""Extra time, on top of `steady-seconds`, to wait for a steady state."""
ANSWERING_SECONDS = 1.0
"""Maximum time that a client may go without a response and still be considered steady."""


def steady_since(clients: Sequence[Sequence[Attempt]], now: float) -> float | None:
    """Return the time since which all attempts have succeeded. Return None if a client has had no recent response."""
    since = 0.0
    for attempts in clients:
        if not attempts or attempts[-1].end is None or now - attempts[-1].end > ANSWERING_SECONDS:
            return None
        failed = next((a.end for a in reversed(attempts) if a.outcome is not Outcome.ACKNOWLEDGED), None)
        since = max(since, attempts[0].end or 0.0, failed or 0.0)
    return since


def unsteady(clients: Sequence[Sequence[Attempt]], required_seconds: float, now: float) -> str:
    """Describe why the clients were not steady during the last `required_seconds` before `now`."""
    recent = [a for attempts in clients for a in attempts if a.end is not None and a.end > now - required_seconds]
    failed = Counter(a.code for a in recent if a.outcome is not Outcome.ACKNOWLEDGED)
    silent = sum(not attempts or now - (attempts[-1].end or 0.0) > ANSWERING_SECONDS for attempts in clients)
    codes = ", ".join(f"error {code} {count} times" for code, count in failed.most_common(3))
    parts = [f"{sum(failed.values())} of the last {len(recent)} attempts failed ({codes})"] if failed else []
    parts += [f"{silent} of {len(clients)} clients received no response"] if silent else []
    return " and ".join(parts) or "the group was not fully ONLINE for the entire period"
