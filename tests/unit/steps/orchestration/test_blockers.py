"""Tests that the frame of a change applies `accept` to a plan's blockers, and offers their cures."""

from dataclasses import dataclass

import pytest

from steps.core.blocker import Blocker
from steps.core.declare import TargetOptions
from steps.core.errors import Refused
from steps.core.runbook import Declaration
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan

LAG = Blocker.of("a member lags", "stop the import", name="lag")
LOSS = Blocker.of("a row would be lost", "take a backup", name="loss")
NO_QUORUM = Blocker.of("there is no quorum", "repair the cluster")


@dataclass(frozen=True, kw_only=True)
class Options(TargetOptions):
    accept: str | None = None
    dry_run: bool = False


def run(*blockers, **options):
    class Restart(Change):
        declaration = Declaration(name="restart")
        result = ""

        def plan(self):
            return Plan(actions=["restart"], refusals=blockers)

        def apply(self, found):
            self.result = "restarted"

        def verify(self, found):
            assert self.result

        def outputs(self, summary, found):
            return summary or self.result

    return Restart(Options(namespace="n", cluster="c", **options)).run()


def test_refusal_has_the_cure_and_a_value_that_keeps_the_accepted_names():
    with pytest.raises(
        Refused, match=r"changed: a row would be lost: take a backup \(or set accept=loss,lag\)"
    ) as error:
        run(LAG, LOSS, accept="lag")
    assert [each.manual for each in error.value.advice] == ["Take a backup."]
    assert run(LAG, LOSS, accept="loss,lag") == "restarted"


def test_accepted_blocker_is_a_warning_of_the_plan():
    assert "warning: Accepted: a member lags" in run(LAG, accept="lag", dry_run=True)


@pytest.mark.parametrize("accept", [None, "", "lag,,loss"])
def test_blocker_without_a_name_cannot_be_accepted(accept):
    with pytest.raises(Refused, match=r"repair the cluster\.$"):
        run(NO_QUORUM, accept=accept)


def test_name_must_match_completely():
    with pytest.raises(Refused):
        run(LOSS, accept="data-loss")
