"""Tests of choosing the new primary, and of the reasons to refuse a switchover."""

from dataclasses import replace

import pytest

from steps.cluster.state.topology import Member, Topology, View
from steps.core.errors import BadParameters, Refused
from steps.runbooks.switch_primary.plan import Candidate, choose, group_refusals

SERVERS = tuple(
    Member(f"u{n}", f"h{n}", 3306, "ONLINE", "SECONDARY" if n else "PRIMARY", "9.7.4", f"demo-{n}", "1")
    for n in range(3)
)


def group(*members: Member, **changes: object) -> Topology:
    defaults = Topology("demo", 3, members or SERVERS, (members or SERVERS)[0], True)
    return replace(defaults, **changes)  # type: ignore[arg-type]


def member(number: int, state: str = "ONLINE", **changes: object) -> Candidate:
    defaults = Candidate(
        replace(SERVERS[number], state=state), 50, 0, f"node-{number}", obstacles=(), is_last_resort=False
    )
    return replace(defaults, **changes)  # type: ignore[arg-type]


def best(*candidates: Candidate) -> str:
    return choose(group(), candidates, None).new.pod


def test_best_candidate_is_online_healthy_caught_up_and_has_the_highest_weight() -> None:
    assert best(member(1), member(2)) == "demo-1"
    assert best(member(1, weight=40), member(2)) == "demo-2"
    assert best(member(1, weight=None), member(2, weight=60)) == "demo-2"
    assert best(member(1, queue=7), member(2)) == "demo-2"
    assert best(member(1, queue=7, weight=60), member(2)) == "demo-1", "a short queue does not outrank weight"
    assert best(member(1, queue=7000, weight=60), member(2)) == "demo-2"
    assert best(member(1, "RECOVERING", weight=90), member(2)) == "demo-2"
    assert best(member(1, weight=90, obstacles=("its node node-1 is cordoned",)), member(2)) == "demo-2"
    assert best(member(1, queue=9000), member(2, queue=7000)) == "demo-2", (
        "the shortest queue wins if none has caught up"
    )
    assert best(member(1, queue=9000, weight=60), member(2, queue=7000)) == "demo-2", "regardless of weight"


def test_lagging_member_gives_a_warning_even_if_requested() -> None:
    for to in ("demo-1", None):
        (warning,) = choose(group(), [member(1, queue=7000), member(2, queue=9000)], to).warnings
        assert warning.startswith("demo-1: it has 7000 transactions left to apply")
    assert choose(group(), [member(1, queue=100)], "demo-1").warnings == ()


def test_choice_describes_each_candidate() -> None:
    choice = choose(group(), [member(1, weight=60), member(2, queue=3)], None)
    assert choice.why.startswith("highest weight")
    assert choice.comparison == (
        "demo-1: weight 60, applier queue 0, node node-1, chosen",
        "demo-2: weight 50, applier queue 3, node node-2",
    )
    assert choice.is_needed and choice.warnings == ()


def test_switch_is_refused_without_an_eligible_member() -> None:
    with pytest.raises(Refused, match=r"demo-1 \(RECOVERING\).*demo-2 \(ONLINE\): .*is cordoned"):
        best(member(1, "RECOVERING"), member(2, obstacles=("its node node-2 is cordoned",)))
    with pytest.raises(Refused, match="no other member"):
        choose(group(SERVERS[0], expected=1), [], None)


def test_requested_member_is_chosen_over_a_better_one() -> None:
    choice = choose(group(), [member(1, weight=90), member(2, obstacles=("its node node-2 is cordoned",))], "demo-2")
    assert (choice.new.pod, choice.why) == ("demo-2", "it was requested")
    assert choice.warnings == ("demo-2: its node node-2 is cordoned",)


def test_requesting_the_current_primary_needs_no_switch() -> None:
    choice = choose(group(), [member(1), member(2)], "demo-0")
    assert not choice.is_needed and choice.why == "demo-0 is already the primary"


def test_ineligible_member_is_refused_with_its_state() -> None:
    with pytest.raises(BadParameters, match=r"in pod 'demo-7'\. The members are: demo-0 \(ONLINE\), demo-1 \(ONLINE\)"):
        choose(group(), [member(1), member(2)], "demo-7")
    with pytest.raises(Refused, match=r"demo-2 is RECOVERING.*ONLINE secondaries: demo-1"):
        choose(group(), [member(1), member(2, "RECOVERING")], "demo-2")
    alone = View("u2", (replace(SERVERS[2], state="OFFLINE"),))
    left = group(*SERVERS[:2], views={"demo-2": alone})
    with pytest.raises(Refused, match=r"demo-2 is not in the group \(it reports its state as OFFLINE\)"):
        choose(left, [member(1)], "demo-2")
    with pytest.raises(Refused, match=r"it does not respond: refused"):
        choose(group(*SERVERS[:2], unreachable={"demo-2": "refused"}), [member(1)], "demo-2")


def test_missing_member_is_only_a_warning_while_a_majority_remains() -> None:
    left = group(*SERVERS[:2])
    assert group_refusals(left) == []
    assert "1 of 3 members are not ONLINE" in choose(left, [member(1)], None).warnings[0]


@pytest.mark.parametrize(
    ("topology", "message"),
    [
        (group(primary=None), "no primary to switch from"),
        (Topology("demo", 3, unreachable={"demo-0": "refused"}), "demo-0: refused"),
        (
            group(SERVERS[0]),
            "too few members are ONLINE (1/3 ONLINE, primary demo-0), expected at least 2 of 3",
        ),
        (
            group(*(replace(item, role="PRIMARY") for item in SERVERS), primary=None),
            "multi-primary mode (demo-0",
        ),
    ],
)
def test_each_refusal_gives_its_reason(topology: Topology, message: str) -> None:
    reasons = group_refusals(topology)
    assert len(reasons) == 1 and message in reasons[0], reasons
