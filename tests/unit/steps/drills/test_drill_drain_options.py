"""Tests of the drain drill's kubectl-style parameters and their deprecated aliases."""

import itertools

import pytest
import yaml
from click.testing import CliRunner

from eventsources.triggerable import triggerable
from steps.core.errors import BadParameters
from steps.runbooks.game_day import plan
from steps.runbooks.node_drain_drill import step as measure
from steps.runbooks.node_drain_drill import step as preflight
from steps.runbooks.node_drain_drill.options import may_evict
from tiphys.argo import arguments
from tiphys.argo.rules import rules_by_parameter
from workflows.node_drain_drill import build

TARGET = {"cluster": "demo"}
PAIRS = (("delete-emptydir-data", "empty-dir"), ("force", "unmanaged"))


@pytest.mark.parametrize(("value", "older"), [*itertools.product((None, True, False), (None, "evict", "refuse"))])
def test_either_name_is_accepted_and_contradictions_are_refused(value, older) -> None:
    if (value, older) in ((True, "refuse"), (False, "evict")):
        with pytest.raises(BadParameters, match="force=.* and unmanaged=.* contradict each other. Set only force"):
            may_evict("force", value, "unmanaged", older)
    else:
        assert may_evict("force", value, "unmanaged", older) is (value is True or older == "evict")


@pytest.mark.parametrize("command", [preflight.drain_preflight, measure.drain_measure])
@pytest.mark.parametrize(("name", "older"), PAIRS)
def test_contradiction_exits_with_code_2_before_reading_the_cluster(command, name, older) -> None:
    command_line = ["--namespace=tiphys", "--cluster=demo", "--workflow=drain-1", f"--{name}=true", f"--{older}=refuse"]
    result = CliRunner().invoke(command, command_line)
    assert result.exit_code == 2 and f"{name}=true and {older}=refuse contradict" in result.output


@pytest.mark.parametrize("given", [{"empty-dir": "evict", "unmanaged": "refuse"}, {"force": "true"}])
def test_submit_accepts_both_names(given) -> None:
    template = yaml.safe_load(build().to_yaml())
    assert arguments.errors_by_rules(template, TARGET | given, rules_by_parameter(template)) == []
    assert arguments.parameter_errors(template, TARGET | given) == []
    assert arguments.parameter_errors(template, TARGET | {"empty-dir": "maybe"})


def test_game_day_treats_both_names_as_comparable() -> None:
    older, newer = (plan.read(f"drain-node:{each}")[0] for each in ("empty-dir=evict", "delete-emptydir-data=true"))
    assert older.given == {"empty-dir": "evict"} and older.like == newer.like
    assert plan.are_comparable("drain-node", older.like, newer.like | {"empty-dir": "refuse", "unmanaged": "refuse"})


def test_webhook_cannot_set_parameters_that_lose_data() -> None:
    (drain,) = (item for item in triggerable() if item.name == "node-drain-drill")
    names = {item.name for item in drain.parameters}
    assert names >= {"cluster", "switchover-first", "hold-seconds", "dry-run"} and not names & set(sum(PAIRS, ()))
