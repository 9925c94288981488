"""Tests of the local operator's cluster diagnosis, member actions and desired metadata."""

from dataclasses import replace
from typing import Any

import pytest

from tests.help.local.operator import address, going, inside, member, outside, peers, uuid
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
from tiphys.local.operator.diagnose import diagnose, has_many_primaries, observed_states
from tiphys.local.operator.member import ObservedServer
from tiphys.local.operator.metadata_updates import LOST_SECONDS, desired_metadata, lost_routers
from tiphys.local.operator.publish import membership
from tiphys.local.operator.quorum import choose_survivor
from tiphys.local.operator.registration import join_error

ALL = peers(0, m0="ONLINE", m1="ONLINE", m2="ONLINE")
KNOWN = ClusterMetadata("c", frozenset(Instance(uuid(n), address(n), f"demo-{n}") for n in range(3)))


def whole() -> list[ObservedServer]:
    return [member(n, inside(n, ALL, metadata=KNOWN)) for n in range(3)]


def status(members: list[ObservedServer]) -> str:
    return diagnose(members, created=True, deleting=False).status


def actions(members: list[ObservedServer], deleting: bool = False) -> list[Any]:
    return decide(members, diagnose(members, created=True, deleting=deleting), deleting)


def test_healthy_cluster_is_online_and_needs_no_action() -> None:
    result = diagnose(whole(), created=True, deleting=False)
    assert (result.status, result.primary, result.online) == ("ONLINE", uuid(0), ("demo-0", "demo-1", "demo-2"))
    assert actions(whole()) == []


def test_status_during_creation_and_deletion() -> None:
    assert diagnose([member(0, configured=False)], created=False, deleting=False).status == "PENDING"
    assert diagnose([member(0)], created=False, deleting=False).status == "INITIALIZING"
    assert diagnose(whole(), created=True, deleting=True).status == "FINALIZING"
    assert status([]) == "UNKNOWN"


def test_offline_member_makes_the_cluster_partial_and_is_rejoined() -> None:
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
    assert actions(members) == [], "it is not rejoined until its pod is Ready"


def test_new_server_joins_and_does_not_affect_the_status() -> None:
    newcomer = member(3, outside(3, last=0))
    assert status([*whole(), newcomer]) == "ONLINE"
    (action,) = actions([*whole(), newcomer])
    assert isinstance(action, Join)
    assert not action.rejoin
    assert actions([*whole(), member(3, outside(3, last=0), configured=False)]) == []


def test_restarted_server_waits_until_its_old_incarnation_is_expelled() -> None:
    observed = peers(0, m0="ONLINE", m1="ONLINE", m2="UNREACHABLE")
    members = [
        member(0, inside(0, observed, metadata=KNOWN)),
        member(1, inside(1, observed, metadata=KNOWN)),
        member(2, outside(2)),
    ]
    assert status(members) == "ONLINE_PARTIAL"
    assert actions(members) == []
    diagnosis = diagnose(members, True, False)
    assert [awaits_expulsion(server, diagnosis) for server in members] == [False, False, True]
    assert not awaits_expulsion(member(3, outside(3)), diagnosis)


def test_server_in_auto_rejoin_is_left_alone() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    expelled = outside(2, state="ERROR", rejoining=True)
    members = [member(0, inside(0, two)), member(1, inside(1, two)), member(2, expelled)]
    assert actions(members) == []
    members[2] = going(members[2])
    assert actions(members) == [AllowShutdown(members[2])]
    members[2] = member(2, outside(2, state="ERROR"))
    assert [type(action) for action in actions(members)] == [Join]


def test_outdated_group_seeds_are_updated() -> None:
    members = whole()
    members[0] = member(0, inside(0, ALL, metadata=KNOWN, seeds=seeds([address(0)])))
    assert actions(members) == [SetSeeds(members[0], seeds(address(n) for n in range(3)))]


def test_errant_transactions_prevent_a_rejoin() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    members = [member(0, inside(0, two)), member(1, inside(1, two)), member(2, outside(2, last=13))]
    assert actions(members) == [Errant(members[2], 3)]


def test_no_status_is_reported_during_an_election() -> None:
    observed = peers(0, m0="UNREACHABLE", m1="ONLINE", m2="ONLINE")
    members = [member(0, None, running=False), member(1, inside(1, observed)), member(2, inside(2, observed))]
    result = diagnose(members, created=True, deleting=False)
    assert (result.status, result.group) == ("", None)


@pytest.mark.parametrize(("running", "expected"), [(True, "NO_QUORUM_UNCERTAIN"), (False, "NO_QUORUM")])
def test_a_minority_has_no_quorum(running: bool, expected: str) -> None:
    observed = peers(0, m0="UNREACHABLE", m1="UNREACHABLE", m2="ONLINE")
    members = [
        member(0, None, running=running),
        member(1, None, running=running),
        member(2, inside(2, observed, metadata=KNOWN)),
    ]
    assert status(members) == expected
    assert actions(members) == []


@pytest.mark.parametrize("split_first", [True, False])
def test_pod_deleted_during_a_split_brain_stays_abandoned(split_first):
    healthy = [going(whole()[0]), *whole()[1:]]
    split = [healthy[0], member(1, inside(1, peers(1, m1="ONLINE")))]
    abandoned = AbandonedPods()
    for members in [split, healthy] if split_first else [healthy, split]:
        assert (healthy[0] in abandoned.leave_out(members, diagnose(members, True, False))) != split_first


def released(abandoned: AbandonedPods, members: list[ObservedServer]) -> list[str]:
    handled = abandoned.leave_out(members, diagnose(members, True, False))
    return [item.name for item in handled if item.deleting is not None]


@pytest.mark.parametrize("guarded", [True, False])
def test_pod_deleted_during_an_outage_keeps_its_finalizers_until_the_group_works(guarded: bool) -> None:
    abandoned, damaged = AbandonedPods(), member(2, None, running=False, guarded=guarded, held=True)
    survivors = [member(0, outside(0)), member(1, outside(1))]
    assert released(abandoned, [*survivors, damaged]) == []
    assert released(abandoned, [*survivors, going(damaged, 600)]) == []
    alone = member(0, inside(0, peers(0, m0="ONLINE")))
    assert released(abandoned, [alone, survivors[1], going(damaged, 601)]) == ["demo-2"]


def test_only_pod_of_a_cluster_is_released_although_its_server_cannot_start() -> None:
    assert released(AbandonedPods(), [going(member(0, None, running=False, held=True))]) == ["demo-0"]


def test_pods_deleted_together_are_released_although_that_ends_the_group() -> None:
    abandoned, stopped = AbandonedPods(), [going(member(n, outside(n))) for n in range(3)]
    assert released(abandoned, whole()) == []
    for _ in range(3):
        assert released(abandoned, stopped) == ["demo-0", "demo-1", "demo-2"]


def test_old_metadata_entry_blocks_an_empty_server_until_its_pod_is_deleted() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    survivors = [member(n, inside(n, two, metadata=KNOWN)) for n in range(2)]
    empty = member(2, outside(7, last=0))
    diagnosis = diagnose([*survivors, empty], True, False)
    assert (diagnosis.status, len(diagnosis.online)) == ("ONLINE", 2)
    assert "51606" in join_error(empty, diagnosis)
    assert join_error(member(2, outside(2)), diagnosis) == ""
    assert desired_metadata(KNOWN, [*survivors, empty], diagnosis, []) == KNOWN
    remaining = desired_metadata(KNOWN, [*survivors, going(empty)], diagnosis, []).instances
    assert {item.label for item in remaining} == {"demo-0", "demo-1"}


def test_entry_of_a_released_pod_is_removed_although_the_group_still_lists_it() -> None:
    members = [*whole()[:2], going(member(2, None, guarded=False, held=True), STOP_SECONDS)]
    remaining = desired_metadata(KNOWN, members, diagnose(members, True, False), []).instances
    assert {item.label for item in remaining} == {"demo-0", "demo-1"}


def test_isolated_majority_changes_neither_the_status_nor_the_group() -> None:
    alone = peers(0, m0="ONLINE", m1="UNREACHABLE", m2="UNREACHABLE")
    members = [member(0, inside(0, alone, metadata=KNOWN)), member(1, None), member(2, None)]
    diagnosis = diagnose(members, True, False)
    before = observed_states(whole(), diagnose(whole(), True, False))
    assert observed_states(members, diagnosis).items() <= before.items()
    assert actions(members) == [] and choose_survivor(members, diagnosis) is None


def test_two_groups_with_primaries_are_a_split_brain_and_block_joins() -> None:
    item, other = peers(0, m0="ONLINE"), peers(1, m1="ONLINE")
    members = [member(0, inside(0, item)), member(1, inside(1, other)), member(2, outside(2))]
    assert status(members) == "SPLIT_BRAIN"
    assert actions(members) == []


def test_unresponsive_server_is_uncertain_but_a_stopped_one_is_not() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    first = [member(0, inside(0, two)), member(1, inside(1, two))]
    assert status([*first, member(2, None, running=True)]) == "ONLINE_UNCERTAIN"
    assert status([*first, member(2, None, running=False)]) == "ONLINE_PARTIAL"
    assert status([member(0, outside(0)), member(1, None, running=True)]) == "OFFLINE_UNCERTAIN"
    assert status([member(0, outside(0)), member(1, outside(1, state="ERROR"))]) == "OFFLINE"


def test_a_stale_minority_does_not_hide_the_majority() -> None:
    # demo-0 is partitioned. It has no quorum, but still reports itself as the primary.
    cut = peers(0, m0="ONLINE", m1="UNREACHABLE", m2="UNREACHABLE")
    two = peers(1, m1="ONLINE", m2="ONLINE")
    members = [
        member(0, inside(0, cut, metadata=KNOWN)),
        member(1, inside(1, two, metadata=KNOWN)),
        member(2, inside(2, two, metadata=KNOWN)),
    ]
    result = diagnose(members, created=True, deleting=False)
    assert (result.status, result.primary, result.online) == ("ONLINE_PARTIAL", uuid(1), ("demo-1", "demo-2"))


def test_deleted_pod_leaves_the_group_before_it_may_shut_down() -> None:
    members = whole()
    members[1] = going(members[1])
    assert actions(members) == [Leave(members[1])]
    gone = [going(member(1, outside(1))), going(member(1, None, running=False))]
    for members[1] in gone:
        assert actions(members) == [], "the metadata still names it"
    forgotten = replace(KNOWN, instances=frozenset(item for item in KNOWN.instances if item.label != "demo-1"))
    members = [member(n, inside(n, ALL, metadata=forgotten)) for n in range(3)]
    for members[1] in gone:
        assert actions(members) == [AllowShutdown(members[1])]


def test_finalizer_is_removed_after_the_server_has_left() -> None:
    members = whole()
    members[1] = going(member(1, outside(1), guarded=False, held=True))
    assert status(members) == "ONLINE_PARTIAL"
    assert actions(members) == [AllowDeletion(members[1])]
    assert actions([going(item) for item in members[1:2]], deleting=True) == [AllowDeletion(members[1])]
    members[1] = replace(members[1], held=False)
    assert actions(members) == []


def test_observed_state_changes_only_with_pod_events() -> None:
    def observed(*members: ObservedServer) -> dict[str, str]:
        return observed_states(members, diagnose(members, created=True, deleting=False))

    baseline = observed(*whole())
    two = peers(1, m1="ONLINE", m2="ONLINE")
    rest = [member(n, inside(n, two, metadata=KNOWN)) for n in (1, 2)]
    assert observed(member(0, running=False, ready=False), *rest).items() <= baseline.items(), (
        "a server exit alone is not observed"
    )
    back = member(0, outside(0), restarts=1)
    assert observed(back, *rest)["uid-0"] != baseline["uid-0"], "its pod is Ready again"
    assert "uid-3" not in observed(*whole(), member(3, outside(3))), "a new server is not a member yet"
    assert observed(*whole()[:2], going(member(2, outside(2), guarded=False, held=True)))["uid-2"] == "out"


def test_multi_primary_group_is_distinguished_from_a_split_brain() -> None:
    many = tuple(replace(peer, role="PRIMARY") for peer in ALL)
    assert has_many_primaries([member(0, inside(0, many))])
    apart = [member(n, inside(n, peers(n, **{f"m{n}": "ONLINE"}))) for n in range(2)]
    assert not has_many_primaries(apart) and not has_many_primaries(whole())


def test_stuck_server_may_shut_down_after_a_timeout() -> None:
    members = whole()
    members[1] = going(member(1, None, running=True), 1.0)
    assert actions(members) == []
    members[1] = going(member(1, None, running=True), STOP_SECONDS)
    assert actions(members) == [AllowShutdown(members[1])]
    members[1] = going(member(1, inside(1, ALL)), STOP_SECONDS + 1)
    assert actions(members) == [AllowShutdown(members[1])]


def test_deleted_cluster_joins_no_member_and_lets_all_shut_down() -> None:
    members = [going(item) for item in whole()]
    assert actions(members, deleting=True) == [AllowShutdown(item) for item in members]
    assert actions([member(0, outside(0))], deleting=True) == []


def test_metadata_updates_addresses_and_drops_removed_members() -> None:
    two = peers(0, m0="ONLINE", m1="ONLINE")
    moved = ObservedServer("demo-1", "new", 1, "127.9.2.77", configured=True, running=True, view=inside(1, two))
    members = [member(0, inside(0, two, metadata=KNOWN)), moved, going(member(2, outside(2)))]
    result = desired_metadata(KNOWN, members, diagnose(members, True, False), [])
    assert result.instances == {
        Instance(uuid(0), address(0), "demo-0"),
        Instance(uuid(1), "127.9.2.77", "demo-1"),
    }


def test_metadata_keeps_an_unresponsive_member() -> None:
    members = [*whole()[:2], member(2, None, running=False)]
    assert desired_metadata(KNOWN, members, diagnose(members, True, False), []) == KNOWN


def router(name: str, created: str, **meta: Any) -> dict[str, Any]:
    return {
        "metadata": {"name": name, "uid": name, "creationTimestamp": created, **meta},
        "status": {"podIP": "127.9.1.9"},
    }


def test_metadata_omits_routers_that_are_being_deleted() -> None:
    stays = router("r1", "2026-01-01T00:00:00Z")
    goes = router("r2", "2026-01-01T00:00:00Z", deletionTimestamp="2026-01-01T00:01:00Z")
    result = desired_metadata(KNOWN, whole(), diagnose(whole(), True, False), [stays, goes])
    assert result.routers == {RouterInstance(router_id("r1"), "r1", "127.9.1.9")}


def test_router_is_lost_only_if_it_has_not_checked_in_since_a_reboot() -> None:
    pod, born = router("r1", "2026-01-01T00:00:00Z"), 1767225600.0
    number, rebooted = router_id("r1"), born + 100
    late = rebooted + LOST_SECONDS + 1
    assert lost_routers([pod], {number: rebooted - 5}, rebooted, late) == ["r1"]
    # Just after the reboot, the Router is not reported as lost, because it still has time to reconnect.
    assert lost_routers([pod], {number: rebooted - 5}, rebooted, rebooted + 1) == []
    assert lost_routers([pod], {number: rebooted + 5}, rebooted, late) == []  # The Router reconnected after the reboot.
    # The Router has not checked in recently, but it was created after the reboot.
    assert lost_routers([pod], {number: born}, born - 50, late) == []


def test_membership_annotation_describes_only_group_members() -> None:
    group = diagnose(whole(), created=True, deleting=False).group
    assert membership(whole()[1], group) == {
        "memberId": uuid(1),
        "groupViewId": "1:1",
        "status": "ONLINE",
        "version": "9.7.4",
        "role": "SECONDARY",
    }
    assert membership(member(3, outside(3)), group) is None, "its annotation is left unchanged"
    assert membership(member(1, None), group) is None
