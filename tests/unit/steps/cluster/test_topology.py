"""Tests of determining the primary from the majority of the members' views."""

from steps.cluster.state.topology import IN_GROUP, Member, Topology, View, locate_members, majority_topology

A, B, C = "uuid-a", "uuid-b", "uuid-c"


def member(id: str, state: str = "ONLINE", role: str = "SECONDARY") -> Member:
    return Member(id, f"{id}.demo-instances.tiphys.svc", 3306, state, role, "9.7.4", pod=id.replace("uuid", "demo"))


def view(own: str, *states: str, primary: str = A, ids: tuple[str, ...] = (A, B, C)) -> View:
    rows = zip(ids, states, strict=True)
    return View(own, tuple(member(i, state, "PRIMARY" if i == primary else "SECONDARY") for i, state in rows))


def whole(own: str, primary: str = A) -> View:
    return view(own, "ONLINE", "ONLINE", "ONLINE", primary=primary)


def topology(*views: View, expected: int = 3) -> Topology:
    return majority_topology("demo", expected, {v.own_id.replace("uuid", "demo"): v for v in views}, {})


def test_unanimous_views_give_a_complete_topology() -> None:
    majority = topology(whole(A), whole(B), whole(C))
    assert majority.quorum and majority.is_whole and majority.online == 3
    assert majority.primary is not None and majority.primary.pod == "demo-a"
    assert [m.id for m in majority.secondaries] == [B, C]
    assert majority.summary() == "3/3 ONLINE, primary demo-a"


def test_two_of_three_are_enough_and_one_is_not() -> None:
    assert topology(whole(B), whole(C)).primary is not None
    alone = topology(whole(B))
    assert alone.primary is None and not alone.quorum
    assert alone.summary() == "no majority view: 1 of 3 servers respond"


def test_view_of_an_isolated_primary_is_ignored() -> None:
    cut_off = view(A, "ONLINE", "UNREACHABLE", "UNREACHABLE")
    rest = [view(own, "UNREACHABLE", "ONLINE", "ONLINE") for own in (B, C)]
    majority = topology(cut_off, *rest)
    assert majority.quorum and majority.primary is None and majority.online == 2, (
        "the old primary is not ONLINE for the majority"
    )
    after = [view(own, "ONLINE", "ONLINE", primary=B, ids=(B, C)) for own in (B, C)]
    majority = topology(cut_off, *after)
    assert majority.primary is not None and majority.primary.id == B
    assert not majority.is_whole


def test_view_without_quorum_gives_no_primary() -> None:
    isolated = view(C, "UNREACHABLE", "UNREACHABLE", "ONLINE", primary=C)
    assert topology(isolated).primary is None


def test_view_of_an_expelled_member_is_ignored() -> None:
    expelled = View(A, (member(A, "ERROR", ""),))
    assert expelled.group == () and not expelled.has_quorum
    majority = topology(expelled, *[view(own, "ONLINE", "ONLINE", primary=B, ids=(B, C)) for own in (B, C)])
    assert majority.primary is not None and majority.primary.id == B and majority.online == 2


def test_two_groups_of_equal_size_have_no_primary() -> None:
    first = view(A, "ONLINE", primary=A, ids=(A,))
    other = view(B, "ONLINE", primary=B, ids=(B,))
    assert topology(first, other).primary is None and not topology(first, other).quorum
    pair = [view(own, "ONLINE", "ONLINE", primary=B, ids=(B, C)) for own in (B, C)]
    larger = topology(first, *pair)
    assert larger.primary is not None and larger.primary.id == B


def test_views_that_disagree_give_no_primary() -> None:
    split = topology(whole(A, primary=A), whole(B, primary=B))
    assert split.quorum and split.primary is None


def test_multi_primary_group_has_no_single_primary() -> None:
    both = tuple(member(i, role="PRIMARY") for i in (A, B, C))
    assert topology(*[View(own, both) for own in (A, B, C)]).primary is None


def test_recovering_member_is_in_the_group_but_not_online() -> None:
    states = ("ONLINE", "ONLINE", "RECOVERING")
    majority = topology(*[view(own, *states) for own in (A, B, C)])
    assert majority.online == 2 and not majority.is_whole
    assert majority.summary() == "2/3 ONLINE, 1 RECOVERING, primary demo-a"
    assert "RECOVERING" in IN_GROUP


def test_members_are_matched_to_pods_by_server_id_then_by_host() -> None:
    bare = View(
        A,
        (
            Member(A, "anything", 3306, "ONLINE", "PRIMARY", "9.7.4"),
            Member(B, "demo-1.demo-instances.x", 3306, "UNREACHABLE", "SECONDARY", "9.7.4"),
            Member(C, "10.0.0.3", 3306, "ONLINE", "SECONDARY", "9.7.4"),
        ),
    )
    addresses = {"demo-0": "10.0.0.1", "demo-1": "10.0.0.2", "demo-2": "10.0.0.3"}
    placed = locate_members({"demo-0": bare}, addresses)["demo-0"]
    assert [(m.pod, m.address) for m in placed.members] == list(addresses.items())


def test_host_name_does_not_override_the_server_id_of_a_pod() -> None:
    views = {
        "demo-0": View(A, (Member(B, "demo-0.x", 3306, "ONLINE", "PRIMARY", "9.7.4"),)),
    }
    placed = locate_members(views, {"demo-0": "10.0.0.1"})["demo-0"]
    assert placed.members[0].pod == ""


def test_primary_that_has_restarted_is_rejected_before_the_others_notice():
    majority = topology(View(A, (member(A, "OFFLINE", ""),)), whole(B), whole(C))
    assert majority.quorum and majority.primary is None
    assert [each.id for each in majority.secondaries] == [B, C]
    assert majority.summary() == "2/3 ONLINE, 1 OFFLINE, no primary"
