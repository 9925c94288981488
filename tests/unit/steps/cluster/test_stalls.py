"""Tests which activity counts as a stall."""

from dataclasses import replace

import pytest

from steps.cluster.health.stalls.cures import Cures
from steps.cluster.health.stalls.findings import judge_sessions, judge_shortages
from steps.cluster.health.stalls.routers import blocked_hosts
from steps.cluster.health.stalls.screen import screen
from steps.cluster.state.activity.load import Account, Load
from steps.cluster.state.activity.metadata_locks import NAMED_LOCK
from steps.cluster.state.activity.model import MemberActivity, Owner, Session

CURES = Cures("db", "shop")
IDLE = Session(pod="db-0", id=1, user="app", host="web", in_transaction=True, seconds=20, command_seconds=20)
WAITER = replace(IDLE, id=2, statement="SELECT", in_transaction=False, waits_for="s.t", blocked_by=frozenset({1}))
BACKUP = replace(IDLE, owner=Owner.TIPHYS, run="backup-1", seconds=9000)
REPORT = replace(IDLE, statement="SELECT", in_transaction=False, seconds=9000)
APPLIER = replace(WAITER, owner=Owner.REPLICATION)


def member(*sessions, pod="db-0", **load):
    return MemberActivity(pod=pod, sessions={each.id: each for each in sessions}, load=Load(**load))


def judged(*members):
    return [(each.check, each.severity) for each in judge_sessions(members, CURES)]


HARMLESS = {
    "short wait": member(IDLE, replace(WAITER, command_seconds=5)),
    "long statement that has just met a lock": member(replace(IDLE, seconds=0.1, command_seconds=0), WAITER),
    "long query": member(REPORT),
    "backup": member(BACKUP, history_length=10**6),
    "DDL behind a backup": member(BACKUP, replace(WAITER, runs_ddl=True)),
    "GET_LOCK": member(replace(IDLE, command_seconds=50), replace(WAITER, waits_for=NAMED_LOCK)),
    "history that can shrink": member(IDLE, history_length=10**6),
}
WARNINGS = {
    "short timeouts": ("lock waits", member(replace(IDLE, command_seconds=30), replace(WAITER, command_seconds=0))),
    "only DDL waits": ("lock waits", member(IDLE, replace(WAITER, runs_ddl=True))),
    "only the applier waits": ("lock waits", member(IDLE, APPLIER)),
    "the blocker commits": ("lock waits", member(replace(IDLE, is_committing=True), WAITER)),
    "forgotten changes": ("old transactions", member(replace(IDLE, rows_modified=1, command_seconds=60))),
    "old snapshot": ("old transactions", member(replace(IDLE, seconds=600))),
    "history": ("history list", member(REPORT, history_length=10**6)),
}


@pytest.mark.parametrize("case", HARMLESS)
def test_ordinary_activity_is_no_finding(case):
    assert judged(HARMLESS[case]) == []


@pytest.mark.parametrize("case", WARNINGS)
def test_activity_that_stops_no_client_for_long_is_a_warning(case):
    check, activity = WARNINGS[case]
    assert judged(activity) == [(check, "warning")]


def test_holder_of_a_table_lock_is_found_although_it_keeps_sending_statements():
    busy = replace(IDLE, table_locks=("s.t",), seconds=0, command_seconds=0)
    assert judged(member(busy, WAITER)) == [("lock waits", "critical")]


def test_backup_that_stops_clients_is_stopped_as_a_run():
    [finding] = judge_sessions([member(BACKUP, WAITER)], CURES)
    assert finding.severity == "critical" and "tiphys stop backup-1 -n shop" in finding.advice[0].manual


def test_wait_without_a_known_holder_ends_no_waiter():
    first = replace(WAITER, id=1, blocked_by=frozenset())
    [finding] = judge_sessions([member(first, WAITER)], CURES)
    assert ["XA RECOVER" in each.manual for each in finding.advice] == [True]


def test_blocked_applier_is_critical_once_the_primary_is_throttled_or_its_commits_wait():
    secondary = member(IDLE, APPLIER, applier_queue=60)
    assert judged(secondary, member(pod="db-1", queue_limit=100)) == [("lock waits", "warning")]
    for primary in (member(pod="db-1", queue_limit=50), member(replace(IDLE, is_committing=True), pod="db-1")):
        assert judged(secondary, primary) == [("flow control", "critical")]


def test_young_stall_is_critical_if_it_uses_up_the_connections():
    waiters = [replace(WAITER, id=number, command_seconds=3) for number in range(2, 150)]
    full = member(IDLE, *waiters, accounts=[Account("app", 151, 0)])
    assert judged(full) == [("lock waits", "critical")]
    assert not any(each.runbook for each in judge_shortages([full], CURES)[0].advice)


def test_long_chain_and_many_statements_fit_one_screen():
    chain = [replace(WAITER, id=number, blocked_by=frozenset({number - 1})) for number in range(2, 200)]
    crowd = [replace(WAITER, id=number, statement=f"SELECT c{number} " * 6) for number in range(200, 1200)]
    lines = screen([member(IDLE, *chain, *crowd)])
    assert len(lines) <= 24 and max(map(len, lines)) <= 80


def test_block_of_a_router_lasts_until_its_route_resets_it():
    log = """
    [routing:rw] blocking client host for 10.0.0.1:4000
    [routing:ro] resetting error counter for 10.0.0.1:4001 (was 1)
    [routing:rw] blocking client host for [fd00::1]:4000
    [routing:rw] blocking client host for 10.0.0.2:4000
    [routing:rw] resetting error counter for 10.0.0.2:4001 (was 100)
    """
    assert blocked_hosts(log) == ["10.0.0.1", "fd00::1"]
