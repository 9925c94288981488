"""Tests of when a new member is added to the cluster metadata, including after a primary change."""

from dataclasses import replace
from typing import Any

from tests.help.local.operator import address, inside, member, peers, uuid
from tiphys.local.innodbcluster.metadata import ClusterMetadata, Instance
from tiphys.local.operator.diagnose import Diagnosis, diagnose
from tiphys.local.operator.member import ObservedServer
from tiphys.local.operator.metadata_updates import desired_metadata
from tiphys.local.operator.registration import RETRY_SECONDS, Registrations, is_blind

REGISTER_SECONDS = 3.0
TWO = ClusterMetadata("c", frozenset(Instance(uuid(n), address(n), f"demo-{n}") for n in (0, 1)))


class Clock:
    now = 100.0

    def __call__(self) -> float:
        return self.now


def group_state(primary: int = 0, newcomer: str = "ONLINE") -> tuple[list[ObservedServer], Diagnosis]:
    """Return three group members and the operator's diagnosis of the group. The cluster metadata lists only two."""
    group = peers(primary, m0="ONLINE", m1="ONLINE", m2=newcomer)
    members = [member(n, inside(n, group, metadata=TWO)) for n in range(3)]
    return members, diagnose(members, True, False)


def test_new_member_is_registered_after_a_delay() -> None:
    clock = Clock()
    registrations = Registrations(REGISTER_SECONDS, clock)
    registrations.joins(uuid(2), uuid(0))
    assert registrations.due(*group_state(newcomer="RECOVERING"), TWO) == frozenset()
    clock.now += 60
    assert registrations.due(*group_state(), TWO) == frozenset() and registrations.pending
    clock.now += REGISTER_SECONDS
    due = registrations.due(*group_state(), TWO)
    assert due == {uuid(2)}
    members, diagnosis = group_state()
    assert desired_metadata(TWO, members, diagnosis, []) == TWO
    assert {instance.label for instance in desired_metadata(TWO, members, diagnosis, [], due).instances} == {
        "demo-0",
        "demo-1",
        "demo-2",
    }
    known = replace(TWO, instances=TWO.instances | {Instance(uuid(2), address(2), "demo-2")})
    assert registrations.due(members, diagnosis, known) == frozenset() and not registrations.pending


def test_registration_is_postponed_if_the_primary_changes_first() -> None:
    clock = Clock()
    registrations = Registrations(REGISTER_SECONDS, clock)
    registrations.joins(uuid(2), uuid(0))
    assert registrations.due(*group_state(), TWO) == frozenset()
    clock.now += REGISTER_SECONDS
    assert registrations.due(*group_state(primary=1), TWO) == frozenset()
    clock.now += RETRY_SECONDS - 1
    assert registrations.due(*group_state(primary=1), TWO) == frozenset()
    clock.now += 1
    assert registrations.due(*group_state(primary=1), TWO) == {uuid(2)}


def test_next_join_waits_until_the_previous_member_is_registered() -> None:
    clock = Clock()
    registrations = Registrations(REGISTER_SECONDS, clock)
    registrations.joins(uuid(2), uuid(0))
    assert registrations.awaits(group_state(newcomer="RECOVERING")[1]) and registrations.awaits(group_state()[1])
    named = replace(TWO, instances=TWO.instances | {Instance(uuid(2), address(2), "demo-2")})
    group = peers(0, m0="ONLINE", m1="ONLINE", m2="ONLINE")
    whole = diagnose([member(n, inside(n, group, metadata=named)) for n in range(3)], True, False)
    assert not registrations.awaits(whole)
    registrations.due(*group_state(primary=1), TWO)
    assert not registrations.awaits(group_state(primary=1)[1]), "a postponed registration does not block joins"


def test_operator_is_blind_while_the_primary_is_unregistered() -> None:
    assert not is_blind(group_state(primary=0)[1]) and not is_blind(group_state(primary=1)[1])
    assert is_blind(group_state(primary=2)[1])
    nothing: dict[str, Any] = {"metadata": None}  # A newly bootstrapped group has no metadata yet.
    new = [member(0, inside(0, peers(0, m0="ONLINE"), **nothing))]
    assert not is_blind(diagnose(new, True, False))
