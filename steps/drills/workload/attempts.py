"""The record and outcome of each write or read attempt, and whether the attempts show a steady state."""

from collections import Counter
from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import NamedTuple

NOT_COMMITTED = frozenset(
    {
        1040,  # The server has reached `max_connections`.
        1044,  # Access to the schema is denied.
        1045,  # Authentication failed.
        1049,  # The schema does not exist.
        1142,  # The user lacks a privilege on the table.
        1146,  # The table does not exist.
        1203,  # The user has reached `max_user_connections`.
        1205,  # A lock wait timed out.
        1213,  # The transaction was rolled back to resolve a deadlock.
        1290,  # `super_read_only` is set, because the server is not the primary.
        1836,  # The server is running in read-only mode.
        3098,  # The table does not meet the requirements of Group Replication.
        3101,  # Group Replication rolled back the transaction after a certification conflict.
        4094,  # Queries are blocked while `group_replication_set_as_primary()` is running.
    }
)
"""Server errors that guarantee that the statement was not committed on any member.

Error 3100 (a replication hook failed) is deliberately excluded. The primary rolls back, but the transaction may already
have been sent to the group, and the other members may commit it.
"""

STEADY_LIMIT_SECONDS = 20.0
"""Extra time, on top of `steady-seconds`, to wait for a steady state."""
ANSWERING_SECONDS = 1.0
"""Maximum time that a client may go without a response and still be considered steady."""


class Outcome(StrEnum):
    """The outcome of an attempt from the client's point of view."""

    ACKNOWLEDGED = "acknowledged"
    REFUSED = "refused"
    IN_DOUBT = "in doubt"


class Attempt(NamedTuple):
    """A single write or read attempt. Times are monotonic seconds since the measurement started.

    Attributes:
        sequence: Attempt number. Together with the run and the client number, it forms the ID of the written row.
        start: Start time, before any reconnect.
        end: Time of the response or error. None if the attempt was still pending when the measurement ended.
        code: MySQL or connector error number, or 0.
        server: `server_uuid` of the connected server. Empty if the client had no connection.
        connected: Time at which this attempt opened a new connection. None if it did not open one.
        late: Whether the response arrived after the client's timeout. A late response determines the outcome of the
            write but does not end an outage.
    """

    sequence: int
    start: float
    end: float | None
    outcome: Outcome
    code: int = 0
    server: str = ""
    connected: float | None = None
    late: bool = False

    @property
    def served(self) -> bool:
        """Whether the attempt was acknowledged before the client's timeout."""
        return self.outcome is Outcome.ACKNOWLEDGED and self.end is not None and not self.late

    @property
    def latency(self) -> float | None:
        """Duration in seconds, or None if the attempt is still pending."""
        return None if self.end is None else self.end - self.start


def outcome_of_error(code: int, *, sent: bool, from_server: bool) -> Outcome:
    """Classify a failed write as refused or in doubt.

    Args:
        sent: Whether the statement may have been sent.
        from_server: Whether the server returned the error, as opposed to the client library.
    """
    if not sent:
        return Outcome.REFUSED
    if from_server and code in NOT_COMMITTED:
        return Outcome.REFUSED
    return Outcome.IN_DOUBT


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


def last_acknowledged(clients: Iterable[Sequence[Attempt]]) -> float | None:
    """Return the time of the last acknowledged write of any client, or None if there was none."""
    ends = (next((a.end for a in reversed(attempts) if a.served), None) for attempts in clients)
    return max((end for end in ends if end is not None), default=None)
