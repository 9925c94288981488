"""Tests of parsing and validating a game day's drill list, and the limits for webhooks."""

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from eventsources.triggerable import triggerable
from steps.core.errors import BadParameters
from steps.runbooks.game_day import plan
from steps.runbooks.game_day.options import DRILLS, NAMES_ONLY
from workflows.game_day import build

FAULTS = plan.known_faults()


def test_entries_are_separated_by_commas_spaces_or_newlines() -> None:
    text = DRILLS.convert("switchover,  router-kill\ndrain-node:switchover-first=true;hold-seconds=5", None, None)
    first, second, third = plan.read(text)
    assert [item.fault for item in (first, second, third)] == ["switchover", "router-kill", "drain-node"]
    assert (first.template, third.template) == ("failover-drill", "node-drain-drill")
    assert third.given == {"switchover-first": "true", "hold-seconds": "5"} and first.given == {}
    assert third.label == "drain-node:switchover-first=true;hold-seconds=5"


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ("earthquake", "unknown fault 'earthquake'"),
        ("crash:writers=many", "--writers"),
        ("crash:writers=0", "--writers"),
        ("crash:switchover-first=true", "expected name=value, where name is one of"),
        ("crash:cluster=other", "expected name=value"),
        ("crash:workflow=x", "expected name=value"),
        ("crash:namespace=x", "expected name=value"),
        ("crash:dry-run=true", "expected name=value"),
        ("crash:measurement=/etc/hosts", "expected name=value"),
        ("drain-node:fault=crash", "expected name=value"),
        ("crash:", "expected name=value"),
        ("crash:writers=2;writers=3", "set twice"),
        ("drain-node:node={{x}}", "--node"),
        ("full-outage", "allow-outage"),
    ],
)
def test_one_invalid_entry_refuses_the_whole_list(entry: str, message: str) -> None:
    with pytest.raises(BadParameters) as raised:
        plan.read(f"switchover, {entry}")
    assert (
        message in str(raised.value) and "Nothing was started" in str(raised.value) and "drill 2" in str(raised.value)
    )


def test_all_invalid_entries_are_reported_together() -> None:
    with pytest.raises(BadParameters) as raised:
        plan.read("x, switchover, y")
    assert "drill 1" in str(raised.value) and "drill 3" in str(raised.value)


@pytest.mark.parametrize("text", ["", " , ", ", ".join(["switchover"] * (plan.MOST + 1))])
def test_empty_or_overlong_list_is_refused(text: str) -> None:
    with pytest.raises(BadParameters):
        plan.read(text)


def test_outage_must_be_allowed_by_both_the_entry_and_the_game_day() -> None:
    entry = "quorum-loss:allow-outage=true"
    assert plan.read(entry, allow_outage=True)[0].given == {"allow-outage": "true"}
    with pytest.raises(BadParameters, match="also requires allow-outage=true on the game day"):
        plan.read(entry)
    with pytest.raises(BadParameters, match="both in the entry"):
        plan.read("quorum-loss", allow_outage=True)


def test_webhook_accepts_only_fault_names() -> None:
    (game_day,) = (item for item in triggerable() if item.name == "game-day")
    names = {item.name: item for item in game_day.parameters}
    assert "allow-outage" not in names and "approved" not in names and "start-game-days" not in map(str, triggerable())
    assert names["drills"].text is NAMES_ONLY and names["cluster"].default is None
    pattern = re.compile(NAMES_ONLY.regex[1:-1])
    assert pattern.fullmatch("switchover, router-kill")
    for text in ("drain-node:empty-dir=evict", "crash:allow-outage=true", "crash;x", "{{x}}"):
        assert not pattern.fullmatch(text)


def test_only_the_approval_step_sets_approved() -> None:
    spec = build().to_dict()["spec"]
    assert "approved" not in [item["name"] for item in spec["arguments"]["parameters"]]
    (drills,) = (item for item in spec["templates"] if item["name"] == "drills")
    (run,) = (step for group in drills["steps"] for step in group if step["template"] == "game-day-run")
    (value,) = (item["value"] for item in run["arguments"]["parameters"] if item["name"] == "approved")
    assert value == "{{inputs.parameters.approved}}"


def test_game_day_takes_a_mutex_but_no_drill_semaphore() -> None:
    requests = [each["synchronization"] for each in build().to_dict()["spec"]["templates"] if "synchronization" in each]
    assert requests
    for locks in requests:
        assert "semaphores" not in locks
        [mutex] = locks["mutexes"]
        assert mutex["name"].endswith(": 'game-day-'}}{{workflow.parameters.cluster}}")


def test_comparability_depends_on_load_but_not_on_budgets() -> None:
    plain, budget, load, same = (
        plan.read(text)[0].like
        for text in ("crash", "crash:max-write-downtime-seconds=5", "crash:writers=8", "crash:writers=4")
    )
    assert plain == budget == same != load
    assert set(plain) == {"hold-seconds", "readers", "survivor", "write-interval-ms", "writers"}
    assert set(plan.read("drain-node")[0].like) >= {"target", "switchover-first", "hold-seconds", "writers"}


names = st.from_regex(r"[a-z0-9]([a-z0-9-]{0,60}[a-z0-9])?", fullmatch=True)


@settings(max_examples=40)
@given(names, st.integers(1, plan.MOST), st.sampled_from(FAULTS))
def test_drill_workflow_name_is_valid_and_deterministic(game_day: str, number: int, fault: str) -> None:
    name = plan.child_name(game_day, number, fault)
    assert name == plan.child_name(game_day, number, fault)
    assert re.fullmatch(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?", name) and len(name) <= plan.NAME_LENGTH
    assert name.endswith(f"-{number:02d}-{fault}")


@settings(max_examples=40)
@given(names, names, st.sampled_from(FAULTS))
def test_different_game_days_have_different_drill_names(first: str, second: str, fault: str) -> None:
    assert first == second or plan.child_name(first, 1, fault) != plan.child_name(second, 1, fault)


@given(st.text(alphabet="abcdefgh-:;=,. 019\n", max_size=80))
def test_arbitrary_text_is_either_parsed_or_refused(text: str) -> None:
    try:
        entries = plan.read(text, allow_outage=True)
    except BadParameters:
        return
    assert entries and all(item.fault in FAULTS for item in entries)
