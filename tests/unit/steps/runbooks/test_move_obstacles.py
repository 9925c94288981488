"""Tests that an obstacle to a move keeps its cure."""

from steps.core.blocker import Blocker, cures
from steps.migration.blockers import cured_on_source


def test_refusal_has_its_cure_as_text_and_as_advice():
    refusal = cured_on_source("it needs X509", "DO 1")
    assert refusal.text == "it needs X509: run on the source: DO 1"
    assert [each.manual for each in cures([refusal])] == ["Run on the source:\nDO 1;"]


def test_same_blocker_on_several_members_counts_once():
    assert len({Blocker.of("it lacks f", "install it") for _ in range(3)}) == 1
