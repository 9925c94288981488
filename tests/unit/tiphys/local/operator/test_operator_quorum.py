"""Tests of the local operator's decisions on forcing a quorum, rejoining members and restarting a stuck group."""

from typing import Any

import pytest

from tests.help.local.operator import going, inside, member, outside, peers
from tests.help.mysql.group import Server
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.sql import SqlError
from tiphys.local.operator import group, quorum, rejoin
from tiphys.local.operator.decide import Join, Lost, decide
from tiphys.local.operator.diagnose import Diagnosis, diagnose
from tiphys.local.operator.member import ObservedServer
from tiphys.local.operator.rejoin import (
    ERROR_SECONDS,
    FIRST_PAUSE,
    GAP_SECONDS,
    LONGEST_PAUSE,
    LOST_SECONDS,
    STUCK_SECONDS,
    RejoinAttempts,
)

ALONE = {n: peers(0, **{f"m{k}": "ONLINE" if k == n else "UNREACHABLE" for k in range(3)}) for n in range(3)}


def chosen(*members: ObservedServer) -> str:
    found = quorum.choose_survivor(members, diagnose(members, created=True, deleting=False))
    return found.name if found else ""


def test_quorum_is_forced_on_the_survivor_once_another_server_is_back() -> None:
    left = member(2, inside(2, ALONE[2]))
    dead = [member(n, None, running=False) for n in (0, 1)]
    assert chosen(*dead, left) == "", "Oracle's operator acts only when a server is back"
    assert chosen(dead[0], member(1, outside(1)), left) == "demo-2"
    assert chosen(dead[0], going(member(1, None, running=False, held=True)), left) == "demo-2"
    assert chosen(member(0, outside(0)), member(1, outside(1)), left) == "demo-2"
    assert chosen(member(0, None, running=True), member(1, outside(1)), left) == "", (
        "the unresponsive server might be in the group"
    )
    assert chosen(member(0, outside(0)), member(1, outside(1)), going(left)) == ""
    assert chosen(*(member(n, outside(n)) for n in range(3))) == "", "without a survivor, the cluster needs a reboot"


def test_largest_partition_is_chosen_unless_a_group_has_a_quorum() -> None:
    two = peers(0, m0="UNREACHABLE", m1="UNREACHABLE", m2="UNREACHABLE", m3="ONLINE", m4="ONLINE")
    one = peers(0, m0="UNREACHABLE", m1="UNREACHABLE", m2="ONLINE", m3="UNREACHABLE", m4="UNREACHABLE")
    parts = [member(2, inside(2, one)), member(3, inside(3, two)), member(4, inside(4, two))]
    assert chosen(member(0, outside(0)), member(1, outside(1)), *parts) == "demo-3"
    most = peers(1, m0="UNREACHABLE", m1="ONLINE", m2="ONLINE")
    assert chosen(member(0, outside(0)), member(1, inside(1, most)), member(2, inside(2, most))) == ""
    first, second = peers(0, m0="ONLINE"), peers(1, m1="ONLINE")
    split = (member(0, inside(0, first)), member(1, inside(1, second)), member(2, outside(2)))
    assert chosen(*split) == "" and "which group's data" in quorum.stuck_text("SPLIT_BRAIN")
    assert quorum.stuck_text("NO_QUORUM") == "" and "waiting" in quorum.stuck_text("NO_QUORUM_UNCERTAIN")


def test_clearing_force_members_is_retried_while_the_server_is_busy(monkeypatch: pytest.MonkeyPatch) -> None:
    busy, calls = [SqlError("This option cannot be set while ...", errno=3724)] * 2, list[str]()

    class Server:
        def __init__(self, *_: str, address: str) -> None:
            pass

        def __enter__(self) -> Server:
            return self

        def __exit__(self, *_: object) -> None:
            pass

        def run(self, statement: str) -> None:
            calls.append(statement)
            if busy:
                raise busy.pop()

    monkeypatch.setattr(quorum, "Session", Server)
    quorum._clear_forced_members("127.0.0.1", Account("admin", ""))
    assert calls == [group.CLEAR_FORCED_MEMBERS] * 3


# Tests of rejoining members, and of groups that keep rejecting them.

HALF = [member(0, inside(0, peers(0, m0="ONLINE"))), member(1, outside(1)), member(2, outside(2))]


def diagnosis_of(members: list[ObservedServer]) -> Diagnosis:
    return diagnose(members, created=True, deleting=False)


class ManualAttempts(RejoinAttempts):
    """`RejoinAttempts` with a clock that the test controls."""

    def __init__(self) -> None:
        self.time = 0.0
        super().__init__(lambda: self.time)

    def may(self, of: ObservedServer) -> bool:
        return self.may_begin(Join(of, rejoin=True))

    def fails(self, of: ObservedServer, took: float = 60.0, refused: bool = True) -> None:
        self.time += took
        self.note_failure(of.uid, took, refused)


def test_failed_joins_are_retried_with_backoff() -> None:
    attempts = ManualAttempts()
    pauses = []
    for _ in range(8):
        attempts.fails(HALF[1], took=1.0, refused=False)
        began = attempts.time
        while not attempts.may(HALF[1]):
            attempts.time += 0.5
        pauses.append(attempts.time - began)
        assert attempts.may(HALF[2]), "others need not wait"
    assert pauses[0] == FIRST_PAUSE and pauses[-1] == LONGEST_PAUSE and pauses == sorted(pauses)
    assert not attempts.is_stuck(HALF, diagnosis_of(HALF), 3), "no failure mentioned an old incarnation"


def test_rejoin_of_a_server_in_error_state_is_delayed() -> None:
    attempts, expelled = ManualAttempts(), member(1, outside(1, state="ERROR"))

    def waited() -> float:
        began = attempts.time
        while not attempts.may(expelled):
            attempts.time += 1.0
        return attempts.time - began

    assert waited() == ERROR_SECONDS
    assert attempts.may(HALF[1]), "an OFFLINE server has finished its auto-rejoin attempts"
    attempts.time += GAP_SECONDS + 1.0
    assert waited() == ERROR_SECONDS, "a later expulsion starts a new delay"


def test_server_that_the_group_does_not_list_leaves_after_a_timeout() -> None:
    attempts, two = ManualAttempts(), peers(0, m0="ONLINE", m1="ONLINE")
    alone = member(2, inside(2, peers(0, m0="UNREACHABLE", m1="UNREACHABLE", m2="ONLINE")))
    members = [member(0, inside(0, two)), member(1, inside(1, two)), alone]
    (lost,) = decide(members, diagnosis_of(members), deleting=False)
    assert lost == Lost(alone)
    while not attempts.may_leave(lost):
        attempts.time += 1.0
    assert attempts.time == LOST_SECONDS

    stale = member(2, inside(2, peers(0, m0="ONLINE", m1="ONLINE", m2="ONLINE")))
    assert decide([*members[:2], stale], diagnosis_of([*members[:2], stale]), deleting=False) == [Lost(stale)]
    listed = [member(n, inside(n, peers(0, m0="ONLINE", m1="ONLINE", m2="UNREACHABLE"))) for n in (0, 1)]
    assert Lost(alone) not in decide([*listed, alone], diagnosis_of([*listed, alone]), deleting=False), (
        "the group has not expelled it yet"
    )


def test_stuck_group_is_restarted_only_if_no_data_can_be_lost() -> None:
    attempts = ManualAttempts()
    attempts.fails(HALF[1], took=STUCK_SECONDS / 2)
    assert not attempts.is_stuck(HALF, diagnosis_of(HALF), 3), "the group may still expel the old incarnation"
    attempts.fails(HALF[1], took=STUCK_SECONDS / 2)
    assert attempts.is_stuck(HALF, diagnosis_of(HALF), 3)

    def stuck(*members: ObservedServer) -> bool:
        return attempts.is_stuck(members, diagnosis_of(list(members)), 3)

    assert not stuck(HALF[0], HALF[1]), "the missing server might have newer data"
    assert not stuck(HALF[0], HALF[1], member(2, None)), "a server is not responding"
    assert not stuck(HALF[0], HALF[1], member(2, outside(2, last=11))), "a server has transactions that the group lacks"
    two = peers(0, m0="ONLINE", m1="ONLINE")
    joined = [member(0, inside(0, two)), member(1, inside(1, two)), HALF[2]]
    assert not stuck(*joined), "a majority can expel the old incarnation"
    listed = peers(0, m0="ONLINE", m1="UNREACHABLE")
    assert not stuck(member(0, inside(0, listed)), *HALF[1:]), "a lost quorum is forced instead"
    attempts.fails(HALF[1], refused=False)
    assert not stuck(*HALF), "the last failure had another cause"


def test_end_group_skips_unreachable_members(monkeypatch: pytest.MonkeyPatch) -> None:
    """The group still lists an unreachable member, but the member's address may belong to a deleted pod."""
    calls: list[str] = []
    monkeypatch.setattr(group, "leave", lambda address, *_: calls.append(address))
    view = peers(1, m0="UNREACHABLE", m1="ONLINE", m2="RECOVERING")
    RejoinAttempts().end_group(inside(1, view), Account("", ""))
    assert calls == [peer.address for peer in view[1:]]


def test_only_a_recent_old_incarnation_error_counts_as_a_rejection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    attempts = ManualAttempts()

    def join(*_: Any) -> None:
        attempts.time += 61.0
        raise SqlError("3092")

    monkeypatch.setattr(group, "join", join)
    for last, stuck in ((50.0, False), (5.0, True)):
        monkeypatch.setattr(rejoin, "names_old_incarnation", lambda _peer, _admin, within, last=last: last < within)
        with pytest.raises(SqlError):
            attempts.join(HALF[1], Account("", ""), Account("", ""), ["127.0.0.9"], False)
        assert attempts.is_stuck(HALF, diagnosis_of(HALF), 3) is stuck
