"""Tests of the retention of bases, and of the member that a differential reads."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from steps.backups.catalog.retention import Candidate, RetentionRules, decide
from steps.backups.dumping.source_member import MAX_PREFERRED_QUEUE, choose_source
from steps.cluster.state.topology import Member, Topology

NOW = datetime(2026, 12, 27, tzinfo=UTC)


def backups_of(kinds):
    """Return a backup for each day, oldest first. B is a base, d a differential, x one that failed, and p is plain."""
    backups, base = [], ""
    for day, kind in enumerate(kinds):
        name, moment = f"{kind}{day}", NOW - timedelta(days=len(kinds) - day)
        base = name if kind == "B" else base
        verdict, needs = "FAIL" * (kind == "x"), base * (kind in "dx")
        backups.append(Candidate(name, moment, verdict, physical=True, is_base=kind == "B", base=needs))
    return backups


@pytest.mark.parametrize(
    ("kinds", "limits", "kept"),
    [
        ("Bdd", {}, "B0 d2"),
        ("BddBdd", {}, "B0 d2 B3 d5"),
        ("BdxBd", {}, "B0 d1 B3 d4"),
        ("BdpBd", {}, "p2 B3 d4"),
        ("BddBdd", {"max_count": 4}, "B0 d2 B3 d5"),
        ("BddBdd", {"max_count": 3}, "B3 d5"),
        ("BddBdd", {"max_age_days": 5}, "B3 d5"),
        ("BddBdd", {"max_count": 1, "max_age_days": 1}, "B3 d5"),
        ("ppp", {}, "p2"),
    ],
)
def test_bases_and_one_independent_backup_are_kept(kinds, limits, kept):
    decisions = decide(backups_of(kinds), RetentionRules(1, 0, 0, 0, **limits), NOW)
    assert [each.name for each in reversed(decisions) if each.keep] == kept.split()


@given(st.text("Bdxp", max_size=30), st.lists(st.integers(0, 5), min_size=6, max_size=6))
def test_no_rule_keeps_a_differential_without_its_base(kinds, numbers):
    backups = backups_of(f"B{kinds}")
    kept = {each.name for each in decide(backups, RetentionRules(*numbers), NOW) if each.keep}
    assert {each.base for each in backups if each.base and each.name in kept} <= kept


@pytest.mark.parametrize(
    ("preferred", "queue", "chosen"), [("c", 50, "c"), ("c", MAX_PREFERRED_QUEUE + 1, "b"), ("a", 50, "b")]
)
def test_server_of_the_base_is_preferred_while_it_is_a_secondary_that_keeps_up(preferred, queue, chosen):
    roles = {"a": "PRIMARY", "b": "SECONDARY", "c": "SECONDARY"}
    members = tuple(Member(name, name, 3306, "ONLINE", role, "9.7.4", name, name) for name, role in roles.items())
    topology = Topology("shop", 3, members, members[0], True)
    assert choose_source(topology, {"a": 0, "b": 0, "c": queue}, "", preferred).id == chosen
