"""Tests that the choice of the bootstrap server never creates a second group or loses a transaction."""

import itertools

import pytest

from tests.help.local.operator import address, gtids, inside, member, outside, peers, uuid
from tiphys.local.innodbcluster.metadata import ClusterMetadata, Instance
from tiphys.local.operator.member import ObservedServer
from tiphys.local.operator.reboot import (
    SILENT_SERVER_TIMEOUT,
    BootstrapIntent,
    StartGroup,
    Wait,
    choose_seed,
    reboot_error,
)


def decide(
    members: list[ObservedServer], created: bool = True, intent: BootstrapIntent | None = None, outage: float = 1.0
) -> str:
    decision = choose_seed(members, 3, created, intent, outage)
    return decision.member.name if isinstance(decision, StartGroup) else "wait"


def test_a_new_cluster_starts_on_ordinal_0_without_waiting_for_the_others() -> None:
    assert decide([member(0, outside(0, last=0)), member(1, None, configured=False)], created=False) == "demo-0"
    assert decide([member(0, None, configured=False), member(1, outside(1, last=0))], created=False) == "wait"


def test_a_new_cluster_on_old_claims_starts_on_the_first_pod_even_if_that_is_behind() -> None:
    old = [member(0, outside(0, last=5)), member(1, outside(1, last=9)), member(2, outside(2, last=7))]
    assert decide(old, created=False) == "demo-0"
    assert decide(old[:1] + [member(1, None, configured=False), old[2]], created=False) == "demo-0"


def test_after_an_outage_the_member_with_all_transactions_starts() -> None:
    assert decide([member(0, outside(0, 5)), member(1, outside(1, 6)), member(2, outside(2, 4))]) == "demo-1"
    assert decide([member(n, outside(n, 5)) for n in range(3)]) == "demo-0"


def test_servers_that_diverged_are_left_alone() -> None:
    other = outside(1)
    diverged = type(other)(other.uuid, gtids=gtids(3).union(type(other.gtids).parse(f"{uuid(1)}:1")), peers=other.peers)
    decision = choose_seed(
        [member(0, outside(0, 5)), member(1, diverged), member(2, outside(2, 5))], 3, True, None, 1e6
    )
    assert isinstance(decision, Wait)
    assert decision.stuck
    assert "lose" in decision.reason


def test_running_but_unresponsive_server_blocks_the_bootstrap() -> None:
    members = [member(0, outside(0)), member(1, outside(1)), member(2, None, running=True)]
    assert decide(members, outage=SILENT_SERVER_TIMEOUT * 100) == "wait"


@pytest.mark.parametrize("outage", [1.0, SILENT_SERVER_TIMEOUT * 100])
def test_group_is_not_rebooted_without_a_server_that_cannot_start(outage: float) -> None:
    two = [member(0, outside(0)), member(1, outside(1))]
    for third in ([member(2, None, running=False)], [member(2, None, running=False, deleting=5.0)], []):
        decision = choose_seed([*two, *third], 3, True, None, outage)
        assert isinstance(decision, Wait)
        assert decision.stuck == (outage > SILENT_SERVER_TIMEOUT)


def test_empty_server_makes_the_reboot_fail_only_if_the_metadata_lists_its_pod() -> None:
    listed = ClusterMetadata("c", frozenset(Instance(uuid(n), address(n), f"demo-{n}") for n in range(3)))
    seed = member(0, outside(0, metadata=listed))
    assert "51002" in reboot_error(seed, [seed, member(1, outside(1)), member(2, outside(7, last=0))])
    assert reboot_error(seed, [seed, member(1, outside(1)), member(3, outside(3, last=0))]) == ""


@pytest.mark.parametrize("state", ["ONLINE", "RECOVERING"])
def test_group_without_a_quorum_blocks_the_bootstrap(state: str) -> None:
    view = peers(0, m0="UNREACHABLE", m1="UNREACHABLE", m2=state)
    assert decide([member(0, outside(0)), member(1, outside(1)), member(2, inside(2, view))], outage=1e6) == "wait"


def test_server_that_is_starting_replication_blocks_the_bootstrap() -> None:
    members = [member(0, outside(0, starting=True)), member(1, outside(1)), member(2, outside(2))]
    assert decide(members) == "wait"


def test_an_unfinished_bootstrap_blocks_while_its_server_is_silent() -> None:
    intent = BootstrapIntent("uid-2", uuid(2))
    answering = [member(0, outside(0)), member(1, outside(1))]
    assert decide([*answering, member(2, None, running=True)], intent=intent, outage=1e6) == "wait"
    assert decide([*answering, member(2, outside(2))], intent=intent) == "demo-0"
    # While another server's bootstrap is unfinished, even the first server of a new cluster must wait.
    fresh = [member(0, outside(0, last=0)), member(2, None, running=True)]
    assert decide(fresh, created=False, intent=intent) == "wait"


def test_deleted_pod_is_not_chosen_but_can_block_the_bootstrap() -> None:
    gone = member(2, outside(2, last=12), deleting=1.0)
    assert decide([member(0, outside(0)), member(1, outside(1)), gone], outage=1e6) == "wait"
    assert decide([member(0, outside(0)), member(1, outside(1)), member(2, outside(2), deleting=1.0)]) == "demo-0"
    silent = member(2, None, running=True, deleting=1.0)
    assert decide([member(0, outside(0)), member(1, outside(1)), silent], outage=1e6) == "wait"


def test_no_combination_of_states_creates_a_second_group_or_loses_data() -> None:
    group = peers(0, m0="ONLINE", m1="ONLINE", m2="ONLINE")
    minority = peers(0, m0="UNREACHABLE", m1="UNREACHABLE", m2="UNREACHABLE")

    def kinds(ordinal: int) -> list[ObservedServer | None]:
        alone = tuple(p if p.uuid != uuid(ordinal) else type(p)(p.uuid, p.address, "ONLINE", p.role) for p in minority)
        return [
            None,
            member(ordinal, outside(ordinal, last=0)),
            member(ordinal, outside(ordinal, last=7)),
            member(ordinal, outside(ordinal, last=9)),
            member(ordinal, outside(ordinal, last=9, state="ERROR")),
            member(ordinal, outside(ordinal, starting=True)),
            member(ordinal, outside(ordinal, state="ERROR", rejoining=True)),
            member(ordinal, inside(ordinal, group)),
            member(ordinal, inside(ordinal, alone)),
            member(ordinal, None, running=True),
            member(ordinal, None, running=False),
            member(ordinal, outside(ordinal, last=9), deleting=1.0),
        ]

    started = 0
    for combination in itertools.product(kinds(0), kinds(1), kinds(2)):
        members = [m for m in combination if m is not None]
        for outage, intent in itertools.product((1.0, 1e6), (None, BootstrapIntent("uid-1", uuid(1)))):
            decision = choose_seed(members, 3, True, intent, outage)
            if isinstance(decision, Wait):
                continue
            started += 1
            assert not any(m.view and (m.view.in_group or m.view.starting or m.view.rejoining) for m in members)
            assert not any(m.view is None and m.running for m in members)
            assert decision.member.view is not None
            assert all(decision.member.view.gtids.contains(m.view.gtids) for m in members if m.view)
            assert sum(m.view is not None for m in members) == 3
    assert started > 50
