"""Tests of the local operator's decisions on forcing a quorum and rejoining members."""

import pytest

from tests.help.local.operator import going, inside, member, outside, peers
from tests.help.mysql.group import Server
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.sql import SqlError
from tiphys.local.operator import group, quorum
from tiphys.local.operator.decide import decide
from tiphys.local.operator.diagnose import diagnose
from tiphys.local.operator.member import ObservedServer
from tiphys.local.operator.rejoin import (
    FIRST_PAUSE,
    LONGEST_PAUSE,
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


def test_failed_joins_are_retried_with_backoff() -> None:
    time = [0.0]
    attempts = RejoinAttempts(lambda: time[0])
    pauses = []
    for _ in range(8):
        attempts.note_failure(member(1))
        assert attempts.may_begin(member(2)), "others need not wait"
        began = time[0]
        while not attempts.may_begin(member(1)):
            time[0] += 0.5
        pauses.append(time[0] - began)
    assert pauses[0] == FIRST_PAUSE and pauses[-1] == LONGEST_PAUSE and pauses == sorted(pauses)


def test_server_that_the_group_has_expelled_is_left_alone() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    alone = member(2, inside(2, peers(0, m0="UNREACHABLE", m1="UNREACHABLE", m2="ONLINE")))
    members = [member(0, inside(0, two)), member(1, inside(1, two)), alone]
    assert decide(members, diagnose(members, created=True, deleting=False), deleting=False) == []
