"""Tests of the drills whose pod finds no node, against a real API server."""

from datetime import timedelta

import pytest

from steps.orchestration.stuck import unscheduled
from tests.help.cluster.step_pods import create_pod, pod_on
from tests.help.local.apiserver import object_of
from tests.help.runbooks import reap
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.


@pytest.mark.parametrize(
    ("template", "is_scheduled", "is_overdue", "shutdown"),
    [
        ("node-drain-drill", False, True, "Stop"),
        ("node-drain-drill", False, False, None),
        ("node-drain-drill", True, True, None),
        ("restore", False, True, None),
    ],
)
def test_reap_stops_only_a_drill_that_has_waited_too_long(
    kube, monkeypatch, template, is_scheduled, is_overdue, shutdown
):
    manifest = object_of("Workflow", "run-1", spec={"workflowTemplateRef": {"name": template}})
    kube.create("workflows", manifest | {"apiVersion": "argoproj.io/v1alpha1"})
    nodes = {"a": {"id": "a", "type": "Pod", "phase": "Pending"}}
    run = kube.patch("workflows", "run-1", {"status": {"phase": "Running", "nodes": nodes}})
    status = {"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": str(is_scheduled)}]}
    create_pod(kube, pod_on("", "measure", status, run))
    if is_overdue:
        monkeypatch.setattr(unscheduled, "MAX_WAIT", timedelta(seconds=-1))
    reap.run()
    assert kube.get("workflows", "run-1")["spec"].get("shutdown") == shutdown
