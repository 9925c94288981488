"""Finds what could write past a fence, and stops the sessions and events that would."""

import time
from collections.abc import Collection, Iterator

from steps.clients.mysql.connection import query
from steps.cluster.locks.history import HistoryStore
from steps.cluster.operations.kill import kill_if_connected
from steps.cluster.operations.standby_fence import Primary
from steps.cluster.operations.switching.quiet import QuietWait, read_open_work, record_ended
from steps.cluster.operations.switching.rules import SwitchRules, is_short
from steps.cluster.state.activity.read import activity_session
from steps.cluster.state.join_guard import EVENT
from steps.core.errors import StepError
from steps.core.polling import poll
from steps.core.text import join_names
from steps.migration.other_writers import find_other_writers
from steps.orchestration.standby.exemptions import Exemptions
from steps.runbooks.demote_cluster.options import PROCEDURES

_RUNNING_EVENTS = f"""
SELECT processlist_id FROM performance_schema.threads
WHERE name = 'thread/sql/event_worker' AND processlist_db <> '{EVENT.schema}'
"""


def unbound_writers(primary: Primary, accepted: Collection[str]) -> Iterator[str]:
    """Yield each reason why `read_only` would not stop the application, with its cure."""
    exemptions = Exemptions(primary)
    if accounts := exemptions.accounts():
        yield f"read_only does not bind {join_names(accounts)}: revoke SUPER and CONNECTION_ADMIN, or lock them"
    if users := exemptions.connected_users():
        yield f"read_only does not bind the open sessions of {join_names(users)}: disconnect those clients"
    if PROCEDURES not in accepted and (procedures := exemptions.procedures()):
        yield (
            f"read_only does not bind the definer of {join_names(procedures)}: give these procedures another definer, "
            f"or if no client will write through them, set accept={PROCEDURES}"
        )
    others = find_other_writers(primary.connection)
    yield from (*others.obstacles, *others.unchecked)


def wait_for_events(primary: Primary, seconds: float) -> None:
    """Wait for the executions that began before their events were disabled. They have their definers' privileges."""
    for _ in poll(seconds, interval=0.1):
        if not (sessions := query(primary.connection, _RUNNING_EVENTS)):
            return
    raise StepError(
        f"An event is still running in session {sessions[0][0]}. Wait for it, or raise transaction-seconds."
    )


def fence_at_quiet_moment(primary: Primary, rules: SwitchRules, history: HistoryStore) -> float:
    """Fence the cluster when no session would delay that, and return the Unix time at which the writes stopped."""
    with activity_session(primary.member, primary.credentials) as watcher:
        watchers = {primary.member.pod: watcher}
        QuietWait(watchers, rules, history).wait(list)
        stopped_at = time.time()
        primary.fence()
        # These can no longer commit, and their locks would block the replay on the way back.
        writing = [each for each in read_open_work(watchers) if each.rows_modified and not is_short(each)]
        record_ended(
            [each for each in writing if not rules.why_spared(each) and kill_if_connected(watcher, each.id)], history
        )
    return stopped_at
