"""Waits for a moment at which no session would delay a switch, without blocking any client."""

import math
from collections.abc import Callable, Mapping, Sequence

from steps.clients.mysql.connection import Connection
from steps.cluster.locks.history import HistoryStore
from steps.cluster.operations.kill import kill_if_connected
from steps.cluster.operations.switching.rules import OLD_SECONDS, SwitchRules, open_work
from steps.cluster.state.activity.model import Session, describe_sessions
from steps.cluster.state.activity.read import POLL_SECONDS, query_activity
from steps.core.errors import Refused, VerdictAborted
from steps.core.log import log
from steps.core.polling import now, poll

IDLE_SEARCH_SECONDS = 1.0
"""Time to look for a moment without any transaction, because even a young one may become idle."""


class QuietWait:
    """One wait on the members that stop taking writes. `connections` has a connection to each, by pod name."""

    def __init__(self, connections: Mapping[str, Connection], rules: SwitchRules, history: HistoryStore) -> None:
        self._connections = connections
        self._rules = rules
        self._history = history
        self._started = now()
        self._last_busy = self._started
        self._last_rollback = -math.inf
        self._sessions: list[Session] = []
        self._first_seen: dict[object, float] = {}
        self._ended: set[object] = set()
        self._announced: set[object] = set()

    def wait(self, prove: Callable[[], list[str]]) -> list[Session]:
        """Wait until the switch should start, and return the sessions that have a transaction at that moment.

        Args:
            prove: Returns the reasons why the new primary could not take writes at once.

        Raises:
            Refused: A session that may not be ended, or a reason from `prove`, has outlasted the wait.
            VerdictAborted: The run was asked to stop.
        """
        for elapsed in poll(math.inf, POLL_SECONDS):
            if reason := self._rules.stop_reason():
                raise VerdictAborted(f"Stopped before the switch: {reason}.")
            self._read()
            obstacles = []
            if self._may_switch() or self._sessions_to_end():
                # The proof comes first, so that no session is ended for a switch that is then refused.
                obstacles = prove()
                self._read()
                if obstacles:
                    log("sessions-awaited", missing="; ".join(obstacles))
                elif self._may_switch():
                    break
                else:
                    self._end(self._sessions_to_end())
            obstacles += self._rules.refusals(self._lasting_blockers())
            if obstacles and elapsed >= self._rules.wait_seconds:
                raise Refused(f"The switch was not started, after a wait of {elapsed:.0f} s: {'; '.join(obstacles)}.")
        return self._sessions

    def _read(self) -> None:
        rows_before = {each.work: each.rows_modified for each in self._sessions}
        self._sessions = read_open_work(self._connections)
        self._first_seen = {each.work: self._first_seen.get(each.work, now()) for each in self._sessions}
        if any(each.is_ending and each.rows_modified < rows_before.get(each.work, 0) for each in self._sessions):
            self._last_rollback = now()
        if self._blockers:
            self._last_busy = now()
        if new := [each for each in self._blockers if each.work not in self._announced]:
            self._announced.update(each.work for each in new)
            log("sessions-awaited", missing=f"the end of the work in {describe_sessions(new)}")

    @property
    def _blockers(self) -> list[Session]:
        return self._rules.blockers(self._sessions)

    def _is_overdue(self, session: Session) -> bool:
        """Return whether a session has had its time, which counts from the start of the wait at the earliest."""
        return now() - self._first_seen[session.work] >= self._rules.grace_seconds

    def _may_switch(self) -> bool:
        if now() - self._started >= self._rules.search_seconds:
            return all(self._can_be_left_to_mysql(each) for each in self._blockers)
        has_only_short_work = not self._blockers and now() - self._last_busy >= IDLE_SEARCH_SECONDS
        return has_only_short_work or not self._sessions

    def _can_be_left_to_mysql(self, session: Session) -> bool:
        # MySQL's timeout ends no table lock, and the old primary leaves the group if it cannot become read-only.
        if session.table_locks or session.runs_ddl or session.is_ending:
            return False
        if self._rules.transaction_seconds is None:
            return not self._is_overdue(session)
        return not self._rules.why_spared(session)

    def _sessions_to_end(self) -> list[Session]:
        overdue = [each for each in self._blockers if self._is_overdue(each) and not self._rules.why_spared(each)]
        overdue = [each for each in overdue if not each.is_ending and each.work not in self._ended]
        if spared := [each for each in self._blockers if self._rules.why_spared(each)]:
            # The switch may still be refused, so end only the sessions that keep the spared ones from finishing.
            awaited = {(each.pod, blocker) for each in spared for blocker in each.blocked_by}
            overdue = [each for each in overdue if (each.pod, each.id) in awaited]
        # A session that waits for a lock can often finish once the holder's rollback has ended.
        if now() - self._last_rollback < OLD_SECONDS:
            return []
        if any(not each.waits_for for each in self._blockers):
            return [each for each in overdue if not each.waits_for]
        return overdue

    def _lasting_blockers(self) -> list[Session]:
        """Return the sessions because of which the wait should be given up."""
        since = self._started + self._rules.search_seconds
        if any(each.is_ending and each.rows_modified for each in self._blockers):
            since = max(since, self._last_rollback)  # A rollback is awaited for as long as it makes progress.
        if now() - since >= self._rules.wait_seconds:
            return self._blockers  # For example, new table locks follow each other without a gap.
        return [each for each in self._blockers if self._is_overdue(each) and self._rules.why_spared(each)]

    def _end(self, sessions: Sequence[Session]) -> None:
        ended = []
        try:
            for session in sessions:
                if not kill_if_connected(self._connections[session.pod], session.id):
                    continue
                ended.append(session)
                self._ended.add(session.work)
                self._last_rollback = now()
        finally:
            record_ended(ended, self._history)


def read_open_work(connections: Mapping[str, Connection]) -> list[Session]:
    return open_work(query_activity(connection, pod) for pod, connection in connections.items())


def record_ended(sessions: Sequence[Session], store: HistoryStore) -> None:
    """Log the sessions that have lost their work, and keep them for the run's result."""
    for each in sessions:
        log(
            "session-ended",
            session=str(each),
            account=each.user,
            age_seconds=round(each.seconds),
            rows=each.rows_modified,
        )
    if sessions:
        with store.updating() as history:
            history.add_ended_sessions([str(each) for each in sessions])
