"""Tests of scale-cluster planning: action order, refusals and warnings."""

from dataclasses import replace

from steps.runbooks.scale_cluster.plan import CurrentSize, describe_actions, plan
from steps.runbooks.scale_cluster.plan import describe as in_words
from tests.help.cluster.topology import topology


def current(count: int = 3, primary: int = 0, claims: tuple[str, ...] = ()) -> CurrentSize:
    return CurrentSize(
        count,
        2,
        topology(*["ONLINE"] * count, primary=primary),
        claims=claims,
        unchecked=(),
        namespace="",
        unconfigured=(),
    )


def actions(*args: object, **kwargs: object) -> list[str]:
    planned = plan(*args, **kwargs)  # type: ignore[arg-type]
    assert not planned.refusals
    return [str(action) for action in planned.actions]


def test_unchanged_size_needs_no_action() -> None:
    assert actions(current(), 3, None) == [] and actions(current(), None, 2) == []


def test_servers_are_added_one_at_a_time() -> None:
    assert actions(current(), 5, 4) == [
        "set the number of Routers to 4",
        "add server demo-3 (4 in total)",
        "add server demo-4 (5 in total)",
    ]


def test_highest_ordinals_are_removed_after_one_primary_switch() -> None:
    assert actions(current(5, primary=4), 3, None) == [
        "make demo-0 the primary",
        "remove server demo-4 (4 left)",
        "remove server demo-3 (3 left)",
    ]
    assert "primary" not in " ".join(actions(current(5, primary=1), 3, None))


def test_only_surplus_claims_are_deleted_and_only_on_request() -> None:
    claims = ("datadir-demo-2", "datadir-demo-3", "datadir-demo-7", "datadir-demo-x", "datadir-demon-9")
    assert actions(current(4, claims=claims), 3, None) == ["remove server demo-3 (3 left)"]
    assert actions(current(4, claims=claims), 3, None, delete_claims=True)[1:] == [
        "delete volume claim datadir-demo-3 and its data",
        "delete volume claim datadir-demo-7 and its data",
    ]


def test_claims_that_only_resemble_a_servers_claim_are_kept() -> None:
    claims = ("datadir-demo-20260101", "datadir-demo-03", "datadir-demo-9", "datadir-demo-3-0", "datadir-demo-2-4")
    assert actions(current(3, claims=claims), 3, None, delete_claims=True) == []


def test_unchecked_claim_of_an_earlier_server_is_kept_with_a_warning() -> None:
    claims = ("datadir-demo-3", "datadir-demo-4")
    planned = plan(replace(current(3, claims=claims), unchecked=claims[1:]), 3, None, delete_claims=True)
    assert [action.pod for action in planned.actions] == ["datadir-demo-3"]
    assert ["kubectl delete pvc datadir-demo-4" in warning for warning in planned.warnings] == [True]


def test_removal_with_a_missing_member_requires_allow_outage() -> None:
    damaged = CurrentSize(
        5,
        2,
        topology("ONLINE", "ONLINE", "ONLINE", "ONLINE", "UNREACHABLE"),
        unchecked=(),
        namespace="",
        unconfigured=(),
    )
    refused = plan(damaged, 3, None)
    assert "not all members are ONLINE (4/5 ONLINE, 1 UNREACHABLE, primary demo-0)" in refused.refusals[0]
    assert not plan(damaged, 3, None, allow_outage=True).refusals


def test_removing_only_absent_servers_needs_no_allow_outage() -> None:
    never_joined = replace(current(3), servers=5, unconfigured=["demo-3", "demo-4"])
    assert actions(never_joined, 3, None) == ["remove server demo-4 (4 left)", "remove server demo-3 (3 left)"]
    assert actions(never_joined, 4, None) == ["remove server demo-4 (4 left)"]
    assert "allow-outage" in plan(never_joined, 2, None).refusals[0]


def test_unconfigured_server_is_completed_before_others_are_added_or_removed() -> None:
    completion = "wait for server demo-3, and give it the members' settings"
    absent = replace(current(3), servers=4, unconfigured=["demo-3"])
    assert actions(absent, None, None) == actions(absent, 4, 2) == [completion]
    assert actions(absent, 5, None) == [completion, "add server demo-4 (5 in total)"]
    assert actions(absent, None, 3) == ["set the number of Routers to 3"]
    joined = replace(current(5), unconfigured=["demo-3"])
    assert actions(joined, 4, None) == [completion, "remove server demo-4 (4 left)"]


def test_loss_of_quorum_is_refused_even_with_allow_outage() -> None:
    low = CurrentSize(
        5,
        2,
        topology("UNREACHABLE", "UNREACHABLE", "ONLINE", "ONLINE", "ONLINE", primary=2),
        unchecked=(),
        namespace="",
        unconfigured=(),
    )
    assert "would lose its quorum" in plan(low, 3, None, allow_outage=True).refusals[0]
    lost = CurrentSize(
        3, 2, topology("ONLINE", "ONLINE", "ONLINE", quorum=False), unchecked=(), namespace="", unconfigured=()
    )
    for servers in (1, 5):
        assert "no quorum" in plan(lost, servers, None, allow_outage=True).refusals[0]


def test_removing_the_last_router_requires_allow_outage() -> None:
    assert "removing the last Router" in plan(current(), None, 0).refusals[0]
    assert actions(current(), None, 0, allow_outage=True) == ["set the number of Routers to 0"]


def test_poor_fault_tolerance_gives_a_warning() -> None:
    assert "tolerate no more failures than 3 servers (1)" in plan(current(), 4, None).warnings[0]
    assert "no redundancy" in plan(current(), 1, None).warnings[0]
    assert "2 servers tolerate no failure" in plan(current(), 2, None).warnings[0]
    assert not plan(current(), 5, None).warnings
    damaged = CurrentSize(
        3, 2, topology("ONLINE", "ONLINE", "UNREACHABLE"), unchecked=(), namespace="", unconfigured=()
    )
    assert "not all members are ONLINE" in plan(damaged, 5, None).warnings[0]


def test_dry_run_lists_actions_and_warnings() -> None:
    two = plan(current(), 2, None)
    assert describe_actions(two) == "remove server demo-2 (2 left)"
    assert in_words(two).startswith("Planned actions: remove server demo-2 (2 left); warning: 2 servers")
    assert in_words(plan(current(), 3, 2)) == "There is nothing to do"
    assert describe_actions(plan(current(), 3, 2)) == ""
