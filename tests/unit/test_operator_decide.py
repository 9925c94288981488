"""Diagnosis of a cluster, what is done about its members, and what its metadata should say."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from operator_help import address, going, inside, member, outside, peers, uuid

from tiphys.local.innodbcluster.metadata import ClusterMetadata, Instance, RouterInstance, router_id
from tiphys.local.operator.abandoned_pods import AbandonedPods
from tiphys.local.operator.decide import (
    STOP_SECONDS,
    AllowDeletion,
    AllowShutdown,
    Errant,
    Join,
    Leave,
    SetSeeds,
    awaits_expulsion,
    decide,
    seeds,
)
from tiphys.local.operator.desired_metadata import LOST_SECONDS, desired_metadata, lost_routers
from tiphys.local.operator.diagnose import diagnose, has_many_primaries, observed_states
from tiphys.local.operator.member import Member
from tiphys.local.operator.publish import membership

ALL = peers(0, m0="ONLINE", m1="ONLINE", m2="ONLINE")
KNOWN = ClusterMetadata("c", frozenset(Instance(uuid(n), address(n), f"demo-{n}") for n in range(3)))


def whole() -> list[Member]:
    return [member(n, inside(n, ALL, metadata=KNOWN)) for n in range(3)]


def status(members: list[Member]) -> str:
    return diagnose(members, created=True, deleting=False).status


def actions(members: list[Member], deleting: bool = False) -> list[Any]:
    return decide(members, diagnose(members, created=True, deleting=deleting), deleting)


def test_a_whole_cluster_is_online_and_left_alone() -> None:
    found = diagnose(whole(), created=True, deleting=False)
    assert (found.status, found.primary, found.online) == ("ONLINE", uuid(0), ("demo-0", "demo-1", "demo-2"))
    assert actions(whole()) == []


def test_statuses_before_and_after() -> None:
    assert diagnose([member(0, configured=False)], created=False, deleting=False).status == "PENDING"
    assert diagnose([member(0)], created=False, deleting=False).status == "INITIALIZING"
    assert diagnose(whole(), created=True, deleting=True).status == "FINALIZING"
    assert status([]) == "UNKNOWN"


def test_a_member_that_is_out_makes_it_partial_and_is_brought_back() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    members = [
        member(0, inside(0, two, metadata=KNOWN)),
        member(1, inside(1, two, metadata=KNOWN)),
        member(2, outside(2)),
    ]
    assert status(members) == "ONLINE_PARTIAL"
    (action,) = actions(members)
    assert isinstance(action, Join)
    assert (action.member.name, action.rejoin) == ("demo-2", True)
    members[2] = replace(members[2], ready=False)
    assert actions(members) == [], "nobody misses it before its pod is Ready again"


def test_a_server_that_never_was_a_member_does_not_count_and_joins() -> None:
    newcomer = member(3, outside(3, last=0))
    assert status([*whole(), newcomer]) == "ONLINE"
    (action,) = actions([*whole(), newcomer])
    assert isinstance(action, Join)
    assert not action.rejoin
    assert actions([*whole(), member(3, outside(3, last=0), configured=False)]) == []


def test_a_restarted_server_waits_until_its_group_has_expelled_its_last_life() -> None:
    seen = peers(0, m0="ONLINE", m1="ONLINE", m2="UNREACHABLE")
    members = [
        member(0, inside(0, seen, metadata=KNOWN)),
        member(1, inside(1, seen, metadata=KNOWN)),
        member(2, outside(2)),
    ]
    assert status(members) == "ONLINE_PARTIAL"
    assert actions(members) == []
    diagnosis = diagnose(members, True, False)
    assert [awaits_expulsion(server, diagnosis) for server in members] == [False, False, True]
    assert not awaits_expulsion(member(3, outside(3)), diagnosis)


def test_a_server_that_looks_for_its_group_by_itself_is_left_alone() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    expelled = outside(2, state="ERROR", rejoining=True)
    members = [member(0, inside(0, two)), member(1, inside(1, two)), member(2, expelled)]
    assert actions(members) == []
    members[2] = going(members[2])
    assert actions(members) == [AllowShutdown(members[2])]
    members[2] = member(2, outside(2, state="ERROR"))
    assert [type(action) for action in actions(members)] == [Join]


def test_every_member_is_told_where_its_peers_are() -> None:
    members = whole()
    members[0] = member(0, inside(0, ALL, metadata=KNOWN, seeds=seeds([address(0)])))
    assert actions(members) == [SetSeeds(members[0], seeds(address(n) for n in range(3)))]


def test_transactions_that_the_group_has_not_keep_a_server_out() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    members = [member(0, inside(0, two)), member(1, inside(1, two)), member(2, outside(2, last=13))]
    assert actions(members) == [Errant(members[2], 3)]


def test_between_two_primaries_nothing_is_said() -> None:
    seen = peers(0, m0="UNREACHABLE", m1="ONLINE", m2="ONLINE")
    members = [member(0, None, running=False), member(1, inside(1, seen)), member(2, inside(2, seen))]
    found = diagnose(members, created=True, deleting=False)
    assert (found.status, found.group) == ("", None)


@pytest.mark.parametrize(("running", "expected"), [(True, "NO_QUORUM_UNCERTAIN"), (False, "NO_QUORUM")])
def test_a_minority_has_no_quorum(running: bool, expected: str) -> None:
    seen = peers(0, m0="UNREACHABLE", m1="UNREACHABLE", m2="ONLINE")
    members = [
        member(0, None, running=running),
        member(1, None, running=running),
        member(2, inside(2, seen, metadata=KNOWN)),
    ]
    assert status(members) == expected
    assert actions(members) == []


@pytest.mark.parametrize("split_first", [True, False])
def test_a_pod_that_is_deleted_while_two_primaries_are_seen_is_given_up_for_good(split_first):
    healthy = [going(whole()[0]), *whole()[1:]]
    split = [healthy[0], member(1, inside(1, peers(1, m1="ONLINE")))]
    abandoned = AbandonedPods()
    for members in [split, healthy] if split_first else [healthy, split]:
        assert (healthy[0] in abandoned.leave_out(members, diagnose(members, True, False))) != split_first


def test_two_groups_with_a_primary_each_are_a_split_brain_and_nothing_joins() -> None:
    one, other = peers(0, m0="ONLINE"), peers(1, m1="ONLINE")
    members = [member(0, inside(0, one)), member(1, inside(1, other)), member(2, outside(2))]
    assert status(members) == "SPLIT_BRAIN"
    assert actions(members) == []


def test_silence_is_uncertain_and_a_dead_process_is_not() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    first = [member(0, inside(0, two)), member(1, inside(1, two))]
    assert status([*first, member(2, None, running=True)]) == "ONLINE_UNCERTAIN"
    assert status([*first, member(2, None, running=False)]) == "ONLINE_PARTIAL"
    assert status([member(0, outside(0)), member(1, None, running=True)]) == "OFFLINE_UNCERTAIN"
    assert status([member(0, outside(0)), member(1, outside(1, state="ERROR"))]) == "OFFLINE"


def test_a_stale_minority_does_not_hide_the_majority() -> None:
    # demo-0 was cut off; it still believes to be primary, without quorum.
    cut = peers(0, m0="ONLINE", m1="UNREACHABLE", m2="UNREACHABLE")
    two = peers(1, m1="ONLINE", m2="ONLINE")
    members = [
        member(0, inside(0, cut, metadata=KNOWN)),
        member(1, inside(1, two, metadata=KNOWN)),
        member(2, inside(2, two, metadata=KNOWN)),
    ]
    found = diagnose(members, created=True, deleting=False)
    assert (found.status, found.primary, found.online) == ("ONLINE_PARTIAL", uuid(1), ("demo-1", "demo-2"))


def test_a_pod_that_goes_leaves_first_and_is_then_let_go() -> None:
    members = whole()
    members[1] = going(members[1])
    assert actions(members) == [Leave(members[1])]
    gone = [going(member(1, outside(1))), going(member(1, None, running=False))]
    for members[1] in gone:
        assert actions(members) == [], "the metadata still names it"
    forgotten = replace(KNOWN, instances=frozenset(one for one in KNOWN.instances if one.label != "demo-1"))
    members = [member(n, inside(n, ALL, metadata=forgotten)) for n in range(3)]
    for members[1] in gone:
        assert actions(members) == [AllowShutdown(members[1])]


def test_a_pod_waits_until_the_operator_has_finished_with_its_end() -> None:
    members = whole()
    members[1] = going(member(1, outside(1), guarded=False, held=True))
    assert status(members) == "ONLINE_PARTIAL"
    assert actions(members) == [AllowDeletion(members[1])]
    assert actions([going(one) for one in members[1:2]], deleting=True) == [AllowDeletion(members[1])]
    members[1] = replace(members[1], held=False)
    assert actions(members) == []


def test_the_operator_notices_only_what_its_pods_tell() -> None:
    def seen(*members: Member) -> dict[str, str]:
        return observed_states(members, diagnose(members, created=True, deleting=False))

    calm = seen(*whole())
    two = peers(1, m1="ONLINE", m2="ONLINE")
    rest = [member(n, inside(n, two, metadata=KNOWN)) for n in (1, 2)]
    assert seen(member(0, running=False, ready=False), *rest).items() <= calm.items(), "a server ended"
    back = member(0, outside(0), restarts=1)
    assert seen(back, *rest)["uid-0"] != calm["uid-0"], "its pod is Ready again"
    assert "uid-3" not in seen(*whole(), member(3, outside(3))), "a new one, not yet a member"
    assert seen(*whole()[:2], going(member(2, outside(2), guarded=False, held=True)))["uid-2"] == "out"


def test_many_primaries_in_one_group_are_a_mode_and_no_split_brain() -> None:
    many = tuple(replace(peer, role="PRIMARY") for peer in ALL)
    assert has_many_primaries([member(0, inside(0, many))])
    apart = [member(n, inside(n, peers(n, **{f"m{n}": "ONLINE"}))) for n in range(2)]
    assert not has_many_primaries(apart) and not has_many_primaries(whole())


def test_a_pod_whose_server_is_stuck_is_not_held_for_ever() -> None:
    members = whole()
    members[1] = going(member(1, None, running=True), 1.0)
    assert actions(members) == []
    members[1] = going(member(1, None, running=True), STOP_SECONDS)
    assert actions(members) == [AllowShutdown(members[1])]
    members[1] = going(member(1, inside(1, ALL)), STOP_SECONDS + 1)
    assert actions(members) == [AllowShutdown(members[1])]


def test_a_cluster_that_is_deleted_takes_nobody_in_and_lets_all_go() -> None:
    members = [going(item) for item in whole()]
    assert actions(members, deleting=True) == [AllowShutdown(item) for item in members]
    assert actions([member(0, outside(0))], deleting=True) == []


def test_metadata_follows_addresses_and_forgets_what_left() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    moved = Member("demo-1", "new", 1, "127.9.2.77", configured=True, running=True, view=inside(1, two))
    members = [member(0, inside(0, two, metadata=KNOWN)), moved, going(member(2, outside(2)))]
    found = desired_metadata(KNOWN, members, diagnose(members, True, False), [])
    assert found.instances == {
        Instance(uuid(0), address(0), "demo-0"),
        Instance(uuid(1), "127.9.2.77", "demo-1"),
    }


def test_metadata_keeps_a_member_that_does_not_answer() -> None:
    members = [*whole()[:2], member(2, None, running=False)]
    assert desired_metadata(KNOWN, members, diagnose(members, True, False), []) == KNOWN


def router(name: str, created: str, **meta: Any) -> dict[str, Any]:
    return {
        "metadata": {"name": name, "uid": name, "creationTimestamp": created, **meta},
        "status": {"podIP": "127.9.1.9"},
    }


def test_metadata_names_the_routers_that_stay() -> None:
    stays = router("r1", "2026-01-01T00:00:00Z")
    goes = router("r2", "2026-01-01T00:00:00Z", deletionTimestamp="2026-01-01T00:01:00Z")
    found = desired_metadata(KNOWN, whole(), diagnose(whole(), True, False), [stays, goes])
    assert found.routers == {RouterInstance(router_id("r1"), "r1", "127.9.1.9")}


def test_a_router_is_lost_only_when_it_is_silent_since_a_reboot_that_it_has_seen() -> None:
    pod, born = router("r1", "2026-01-01T00:00:00Z"), 1767225600.0
    number, rebooted = router_id("r1"), born + 100
    late = rebooted + LOST_SECONDS + 1
    assert lost_routers([pod], {number: rebooted - 5}, rebooted, late) == ["r1"]
    assert lost_routers([pod], {number: rebooted - 5}, rebooted, rebooted + 1) == []  # give it time
    assert lost_routers([pod], {number: rebooted + 5}, rebooted, late) == []  # it came back by itself
    assert lost_routers([pod], {number: born}, born - 50, late) == []  # frozen, but no reboot


def test_what_is_written_about_a_member() -> None:
    group = diagnose(whole(), created=True, deleting=False).group
    assert membership(whole()[1], group) == {
        "memberId": uuid(1),
        "groupViewId": "1:1",
        "status": "ONLINE",
        "version": "9.7.4",
        "role": "SECONDARY",
    }
    assert membership(member(3, outside(3)), group) is None, "what was written of it stays"
    assert membership(member(1, None), group) is None
