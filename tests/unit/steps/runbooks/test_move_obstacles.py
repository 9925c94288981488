"""Tests that an obstacle to a move keeps its cure."""

from steps.migration.blocker import Blocker
from steps.migration.obstacle import Obstacle, cures, split_accepted


def test_reworded_refusal_is_a_string_that_keeps_its_cure():
    login = Obstacle.on_source("it needs X509", "DO 1", name="logins")
    zone = Obstacle.of("the zones differ", "align them", name="time-zone")
    refusals, warnings = split_accepted([login, zone], ["time-zone"])
    assert "; ".join(refusals) == "it needs X509: run on the source: DO 1 (or set accept=logins,time-zone)"
    assert [each.manual for each in cures(refusals)] == ["Run on the source:\nDO 1;"]
    assert warnings == ["Accepted: the zones differ: align them."]


def test_same_blocker_on_several_members_counts_once():
    assert len({Blocker.of("it lacks f", "install it") for _ in range(3)}) == 1
