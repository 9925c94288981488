"""Tests of backup retention, with property-based tests and worked examples."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from steps.backups.catalog.retention import Candidate, RetentionRules, decide
from steps.core.errors import BadParameters

NOW = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)
NONE = RetentionRules(0, 0, 0, 0)

times = st.one_of(
    st.datetimes(datetime(2025, 10, 1), datetime(2026, 11, 21)).map(lambda at: at.replace(tzinfo=UTC)),
    # Also draw times that are close together, so that backups often share a day, week, month or exact time.
    st.integers(0, 80).map(lambda hours: NOW - timedelta(hours=6 * hours)),
)
numbers = st.integers(0, 6)
rules = st.builds(
    RetentionRules, numbers, numbers, numbers, numbers, st.sampled_from([0, 0, 5, 40]), st.sampled_from([0, 0, 4])
)


@st.composite
def backups(draw: st.DrawFn) -> list[Candidate]:
    candidates = draw(
        st.lists(st.tuples(times, st.sampled_from(["", "", "PASS", "FAIL"]), st.integers(0, 9)), max_size=40)
    )
    return [Candidate(f"b{n}", at, verdict, read == 0) for n, (at, verdict, read) in enumerate(candidates)]


def kept(candidates: list[Candidate], policy: RetentionRules) -> set[str]:
    return {item.name for item in decide(candidates, policy, NOW) if item.keep}


def newest_first(candidates: list[Candidate]) -> list[Candidate]:
    return sorted(candidates, key=lambda item: (item.moment, item.name), reverse=True)


@settings(max_examples=100, deadline=None)
@given(backups(), rules)
def test_newest_good_and_leased_backups_are_always_kept(candidates: list[Candidate], policy: RetentionRules) -> None:
    retained = kept(candidates, policy)
    for wanted in (lambda item: True, lambda item: item.verdict == "PASS", lambda item: item.verdict != "FAIL"):
        fitting = [item.name for item in newest_first(candidates) if wanted(item)]
        assert set(fitting[:1]) <= retained
    assert {item.name for item in candidates if item.read} <= retained


@settings(max_examples=100, deadline=None)
@given(backups(), backups(), rules)
def test_partial_and_full_backups_are_retained_independently(
    whole: list[Candidate], parts: list[Candidate], policy: RetentionRules
) -> None:
    others = [replace(item, name=f"part-{item.name}", selection="include=shop.orders") for item in parts]
    assert kept([*whole, *others], policy) == kept(whole, policy) | kept(others, policy)


@settings(max_examples=100, deadline=None)
@given(backups(), rules)
def test_every_backup_gets_one_decision_with_a_reason(candidates: list[Candidate], policy: RetentionRules) -> None:
    decisions = decide(candidates, policy, NOW)
    assert [item.name for item in decisions] == [item.name for item in newest_first(candidates)]
    assert all(item.reasons and all(item.reasons) for item in decisions)


@settings(max_examples=100, deadline=None)
@given(backups(), rules)
def test_pruning_is_idempotent(candidates: list[Candidate], policy: RetentionRules) -> None:
    retained = kept(candidates, policy)
    left = [item for item in candidates if item.name in retained]
    assert kept(left, policy) == retained


@settings(max_examples=60, deadline=None)
@given(backups(), rules, st.sampled_from(["keep_last", "keep_daily", "keep_weekly", "keep_monthly"]))
def test_increasing_a_keep_rule_never_removes_more(
    candidates: list[Candidate], policy: RetentionRules, rule: str
) -> None:
    policy = replace(policy, max_count=0)
    if getattr(policy, rule) or (policy.keep_last or policy.keep_daily or policy.keep_weekly or policy.keep_monthly):
        assert kept(candidates, policy) <= kept(candidates, replace(policy, **{rule: getattr(policy, rule) + 1}))


@settings(max_examples=60, deadline=None)
@given(backups(), rules)
def test_each_kept_period_keeps_its_newest_backup_that_has_not_failed(
    candidates: list[Candidate], policy: RetentionRules
) -> None:
    policy = replace(policy, max_age_days=0, max_count=0)
    retained = [item for item in candidates if item.name in kept(candidates, policy) and item.verdict != "FAIL"]
    good = [item for item in candidates if item.verdict != "FAIL"]
    for form, count in (("%Y-%m-%d", policy.keep_daily), ("%G-%V", policy.keep_weekly), ("%Y-%m", policy.keep_monthly)):
        periods = sorted({f"{item.moment:{form}}" for item in good}, reverse=True)[:count]
        for period in periods:
            last = max(item.moment for item in good if f"{item.moment:{form}}" == period)
            assert last in {item.moment for item in retained}


@settings(max_examples=60, deadline=None)
@given(backups(), rules)
def test_limits_apply_to_all_but_protected_backups(candidates: list[Candidate], policy: RetentionRules) -> None:
    protecting = {
        "the newest",
        "the newest verified with PASS",
        "the newest that has not failed verification",
        "being read",
    }
    retained = [item for item in decide(candidates, policy, NOW) if item.keep]
    safe = {item.name for item in retained if protecting & set(item.reasons)}
    if policy.max_count:
        assert len(retained) <= max(policy.max_count, len(safe))
    if policy.max_age_days:
        oldest = NOW - timedelta(days=policy.max_age_days)
        assert all(item.moment >= oldest for item in candidates if item.name in {s.name for s in retained} - safe)


@given(backups())
def test_without_rules_and_limits_nothing_is_removed(candidates: list[Candidate]) -> None:
    assert kept(candidates, NONE) == {item.name for item in candidates}


def daily(days: int) -> list[Candidate]:
    return [Candidate(f"{NOW - timedelta(days=n):%m-%d}", NOW - timedelta(days=n)) for n in range(days)]


def test_default_rules_applied_to_a_year_of_daily_backups() -> None:
    retained = [item for item in decide(daily(365), RetentionRules(), NOW) if item.keep]
    assert [item.name for item in retained] == [
        *("11-21", "11-20", "11-19", "11-18", "11-17", "11-16", "11-15"),
        *("11-08", "11-01"),
        *("10-31", "09-30", "08-31", "07-31", "06-30"),
    ]
    assert retained[0].reasons[0] == "the newest"
    assert retained[0].reasons[-4:] == ("last 1 of 3", "daily 2026-11-21", "weekly 2026-W47", "monthly 2026-11")
    assert retained[6].reasons == ("daily 2026-11-15", "weekly 2026-W46")
    assert retained[-1].reasons == ("monthly 2026-06",)
    assert [retained[at].label for at in (0, 6, -1)] == ["newest", "day 2026-11-15", "month 2026-06"]


def test_failed_backup_does_not_displace_a_good_one() -> None:
    good = Candidate("good", NOW - timedelta(days=1, hours=5))
    bad = Candidate("bad", NOW - timedelta(days=1), "FAIL")
    today = Candidate("today", NOW)
    assert kept([good, bad, today], RetentionRules(0, 2, 0, 0)) == {"good", "bad", "today"}


def test_removal_reason_names_the_rule() -> None:
    decisions = {item.name: item for item in decide(daily(20), RetentionRules(0, 10, 0, 0, 5, 0), NOW)}
    assert decisions["11-13"].reasons == ("older than max-age-days=5",)
    assert decisions["11-04"].reasons == ("no rule keeps it",)
    decisions = {item.name: item for item in decide(daily(20), RetentionRules(0, 10, 0, 0, 0, 4), NOW)}
    assert decisions["11-15"].reasons == ("more than max-count=4",)


def test_rules_are_parsed_from_text() -> None:
    assert RetentionRules().with_text("keep-daily=14, max-count=3\nkeep-monthly=0", "here") == RetentionRules(
        3, 14, 4, 0, 0, 3
    )
    assert RetentionRules().with_text("", "here") == RetentionRules()
    for wrong in ("keep-dayly=1", "keep-daily", "keep-daily=-1", "keep-daily=x", "cluster=demo", "keep-daily=1;x"):
        with pytest.raises(BadParameters, match="the annotation has"):
            RetentionRules().with_text(wrong, "the annotation")


def test_keep_hourly_keeps_the_newest_backup_of_each_hour() -> None:
    candidates = [Candidate(f"b{n}", NOW - timedelta(minutes=20 * n)) for n in range(1, 12)]
    assert kept(candidates, NONE.with_text("keep-hourly=3", "")) == {"b1", "b4", "b7"}


def test_requested_differential_keeps_its_base_and_displaces_nothing():
    now = datetime(2027, 1, 1, tzinfo=UTC)
    fields = {
        "new": {},
        "second": {},
        "third": {},
        "asked": {"base": "base", "request": "audit"},
        "base": {"is_base": True},
    }
    backups = [Candidate(name, now - timedelta(days=age), **fields[name]) for age, name in enumerate(fields)]
    decisions = decide(backups, RetentionRules(max_count=2, max_age_days=2), now)
    kept = {each.name: each.is_only_requested for each in decisions if each.keep}
    assert kept == {"new": False, "second": False, "asked": True, "base": True}
