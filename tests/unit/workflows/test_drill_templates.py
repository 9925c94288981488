"""Tests of the drill templates: the approval form, and the release of the cluster lock."""

import pytest

from workflows import failover_drill, game_day, node_drain_drill
from workflows.building.approval import APPROVAL_TIMEOUT


@pytest.mark.parametrize("module", [failover_drill, node_drain_drill])
def test_lock_is_released_without_deleting_the_rows_that_the_report_verifies(module):
    drill = next(each for each in module.build().to_dict()["spec"]["templates"] if each["name"] == "drill")
    report, release = drill["steps"][-1]
    assert report["template"] == "drill-report"
    assert {"name": "keep-ledger", "value": "true"} in release["arguments"]["parameters"]


@pytest.mark.parametrize("module", [failover_drill, node_drain_drill, game_day])
def test_unanswered_approval_defaults_to_no(module):
    templates = module.build().to_dict()["spec"]["templates"]
    form = next(each for each in templates if each["name"] == "approval-form")
    assert form["suspend"]["duration"] == APPROVAL_TIMEOUT
    assert [each["valueFrom"] for each in form["outputs"]["parameters"]] == [{"default": "NO", "supplied": {}}]
    assert [each["default"] for each in form["inputs"]["parameters"]] == ["NO"]
