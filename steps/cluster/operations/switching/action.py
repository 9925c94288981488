"""Runs a group action, which is MySQL's term for a switch of the primary or of the mode."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import wait
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace

lazy import mysql.connector

from steps.clients.mysql.connection import Connection, Credentials, query
from steps.cluster.locks.history import HistoryStore
from steps.cluster.operations.kill import kill_if_connected
from steps.cluster.operations.switching.quiet import QuietWait, read_open_work, record_ended
from steps.cluster.operations.switching.rules import LONG_PAUSE_SECONDS, SwitchRules, is_short
from steps.cluster.state.activity.model import Owner, Session, describe_sessions
from steps.cluster.state.activity.read import POLL_SECONDS, activity_session
from steps.cluster.state.topology import Member
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import now
from steps.core.threads import start_daemon


@dataclass(frozen=True, kw_only=True)
class GroupAction:
    """One group action.

    Attributes:
        caller: The member on which MySQL's function is called.
        writers: The members whose sessions could delay the action, or lose their work in it.
        timeout: Seconds to wait for the function.
        blocks_clients: Whether writes stop while the function is running.
        uses_timeout: Whether the function gets `pause_seconds`, after which MySQL ends the open transactions.
        demotes: Whether `writers` become read-only.
    """

    caller: Member
    writers: Sequence[Member]
    credentials: Credentials
    rules: SwitchRules
    history: HistoryStore
    timeout: float
    blocks_clients: bool = False
    uses_timeout: bool = False
    demotes: bool = True

    def run(self, prove: Callable[[], list[str]], call: Callable[[Connection], None]) -> None:
        """Wait for a quiet moment at which `prove` returns no obstacle, and then let `call` start the action.

        Raises:
            Refused: No such moment came.
            Temporary: The action is still running. The cluster lock must be kept until it has ended.
        """
        with ExitStack() as stack:
            watchers = {
                each.pod: stack.enter_context(activity_session(each, self.credentials)) for each in self.writers
            }
            # Connect first, because a login would take longer than the quiet moment may last.
            calling = stack.enter_context(ExitStack())
            connection = calling.enter_context(self._calling_session())
            sessions = QuietWait(watchers, self.rules, self.history).wait(prove)
            self.rules.on_start()
            # The thread closes its connection, because that would block this thread while the function is running.
            closing = calling.pop_all()

            def call_and_close() -> None:
                with closing:
                    call(connection)

            self._watch(call_and_close, watchers, sessions)

    @contextmanager
    def _calling_session(self) -> Iterator[Connection]:
        member = self.caller
        with member.session(self.credentials, read_timeout=None) as connection:
            query(connection, "SET SESSION max_execution_time = 0, wait_timeout = 86400")
            yield connection

    def _watch(self, call: Callable[[], None], watchers: Mapping[str, Connection], sessions: list[Session]) -> None:
        """Wait for the action, and record its pause and the sessions that have lost their work."""
        started = now()
        result = start_daemon(call)
        awaited = sessions
        delaying: list[Session] = []
        try:
            while not wait([result], POLL_SECONDS).done:
                current = _still_open(watchers, sessions)
                if now() - started < self.rules.pause_seconds:
                    awaited = current
                elif self.blocks_clients and self.rules.max_pause_seconds:
                    ended = self._end_lock_holders(watchers, current)
                    awaited = [each for each in awaited if each.work not in ended]
                if now() - started > LONG_PAUSE_SECONDS / 2:
                    # The action continues for a moment after the last of them has committed.
                    delaying = [each for each in current if not is_short(each)] or delaying
                if reason := self.rules.stop_reason():
                    raise _unfinished(reason, current)
                if now() - started > self.timeout:
                    raise _unfinished(f"{self.timeout:.0f} s have passed", current)
            result.result()
            if self.uses_timeout and now() - started >= self.rules.pause_seconds:
                record_ended([each for each in awaited if each.in_transaction], self.history)
            elif self.demotes:
                # MySQL does not wait for a transaction under autocommit=0, whose changes can no longer be committed.
                writing = [each for each in _still_open(watchers, sessions) if each.rows_modified]
                record_ended([each for each in writing if each.owner is Owner.APPLICATION], self.history)
        finally:
            self._record_pause(now() - started, delaying or awaited)

    def _end_lock_holders(self, watchers: Mapping[str, Connection], sessions: Sequence[Session]) -> set[object]:
        """End the sessions that keep a member from becoming read-only, and return their `work`."""
        ended = []
        for each in sessions:
            may_end = not each.is_ending and not self.rules.why_spared(each)
            with suppress(mysql.connector.Error):  # The next reading tries again.
                if each.delays_read_only and may_end and kill_if_connected(watchers[each.pod], each.id):
                    ended.append(each)
        record_ended(ended, self.history)
        return {each.work for each in ended}

    def _record_pause(self, seconds: float, awaited: Sequence[Session]) -> None:
        if not self.blocks_clients or seconds <= LONG_PAUSE_SECONDS:
            return
        cause = "the new primary had to catch up"
        if awaited:
            cause = f"MySQL blocked all clients while it waited for {describe_sessions(awaited)}"
        log("warning-given", message=f"The switch stopped writes for about {seconds:.0f} s: {cause}.")
        with self.history.updating() as history:
            history.add_pause(seconds, cause)


def _still_open(watchers: Mapping[str, Connection], earlier: Sequence[Session]) -> list[Session]:
    """Return the open work, or nothing if it cannot be read. An error here must not hide the result of the action."""
    rows = {each.work: each.rows_modified for each in earlier}
    with suppress(mysql.connector.Error):
        return [_with_row_count(each, rows.get(each.work)) for each in read_open_work(watchers)]
    return []


def _with_row_count(session: Session, earlier_count: int | None) -> Session:
    """InnoDB's row counts cannot be read while the clients are blocked."""
    if session.rows_modified:
        return session
    return replace(session, rows_modified=earlier_count or 0, has_row_count=earlier_count is not None)


def _unfinished(reason: str, sessions: Sequence[Session]) -> Temporary:
    old = [each for each in sessions if not is_short(each)]
    cause = f" It waits for {describe_sessions(old)}." if old else ""
    return Temporary(f"MySQL has not finished the switch, which cannot be cancelled, and {reason}.{cause}")
