"""Tests that a drill's approval covers only its plan. `argo retry -p` can change the parameters of an approved run."""

from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model.policy import approved_plan
from steps.core.errors import Refused
from steps.core.outputs import UNCHANGED
from steps.runbooks.failover_drill.step import FailoverPreflightOptions, drill_measure, drill_preflight
from steps.runbooks.game_day import plan
from steps.runbooks.game_day.preflight import game_day_preflight
from steps.runbooks.game_day.step import game_day_run
from steps.runbooks.node_drain_drill.step import drain_preflight
from tests.help.cluster.approval import approve

TARGET = {"namespace": "tiphys", "cluster": "demo", "workflow": "run-1"}


class Started(Exception):
    """The step has passed the comparison with the approved plan."""


@pytest.fixture(autouse=True)
def no_servers(monkeypatch):
    def start(*_, **__):
        raise Started

    monkeypatch.setattr(client, "connect", start)
    monkeypatch.setattr(Bucket, "from_environment", start)


@pytest.mark.parametrize("change", [{"fault": "full-outage"}, {"survivor": "secondary"}, {"cluster": "other"}])
def test_failover_drill_injects_only_the_approved_fault(monkeypatch, tmp_path, change):
    approved = TARGET | {"fault": "quorum-loss"}
    approve(monkeypatch, tmp_path, lambda: approved_plan.request(FailoverPreflightOptions(**approved).scope))
    with pytest.raises(Refused, match="does not cover"):
        drill_measure.call(**approved | change)
    with pytest.raises(Started):
        drill_measure.call(**approved, writers=8)


@pytest.mark.parametrize("drills", ["crash switchover", "switchover crash crash", "switchover crash:writers=8"])
def test_game_day_runs_only_the_approved_drills(monkeypatch, tmp_path, drills):
    approve(monkeypatch, tmp_path, lambda: approved_plan.request(plan.scope("demo", plan.read("switchover, crash"))))
    with pytest.raises(Refused, match="does not cover"):
        game_day_run.call(**TARGET, drills=drills)
    with pytest.raises(Started):
        game_day_run.call(**TARGET, drills="switchover crash", drill_limit_minutes=90)


@pytest.mark.parametrize(
    ("command", "options"), [(drill_preflight, ["--fault=crash"]), (drain_preflight, []), (game_day_preflight, [])]
)
def test_refused_preflight_tells_the_exit_handler_that_nothing_was_changed(monkeypatch, tmp_path, command, options):
    monkeypatch.setattr(client, "connect", Mock(side_effect=Refused("no")))
    target = [f"--{name}={value}" for name, value in TARGET.items()]
    environment = {"TIPHYS_WORKFLOW": "run-1", "STEP_OUTPUTS": str(tmp_path)}
    assert CliRunner().invoke(command, [*target, *options], env=environment).exit_code == Refused.exit_code
    assert (tmp_path / UNCHANGED).read_text() == "true"
