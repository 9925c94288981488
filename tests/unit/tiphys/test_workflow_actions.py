"""Tests of runs that a WorkflowAction of Argo Workflows 4.2 has stopped or suspended."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from steps.clients.kube.workflows import resume_patch
from steps.core.errors import BadParameters, StepError
from steps.orchestration.child_runs import stopping
from tiphys.argo.nodes import waits_for
from tiphys.doctor import check_delegation
from tiphys.runs.resuming import stop


def run_with(**status):
    nodes = {"run-1": {"id": "run-1", "type": "Pod", "phase": "Running"}}
    return {"metadata": {"name": "run-1"}, "spec": {}, "status": {"phase": "Running", "nodes": nodes, **status}}


def test_stopped_run_is_recognized():
    assert stopping(run_with(shutdown="Stop"))
    with pytest.raises(BadParameters, match=r"being shut down \(Stop\)"):
        resume_patch(run_with(shutdown="Stop"), {})


@pytest.mark.parametrize(
    ("accepted", "requested", "message"),
    [("Stop", "Terminate", "argo terminate run-1"), ("Terminate", "Stop", "already being terminated")],
)
def test_request_that_argo_would_ignore_is_an_error(accepted, requested, message):
    with pytest.raises(StepError, match=message):
        stop(Mock(workflow=lambda _: run_with(shutdown=accepted)), "run-1", requested)


def test_suspended_run_can_be_resumed():
    assert waits_for(run_with(suspended=True))
    assert resume_patch(run_with(suspended=True), {}) == {"status": {"suspended": None}}


@pytest.mark.parametrize(("kind", "warnings"), [("Workflow", 0), ("WorkflowAction", 1)])
def test_doctor_warns_about_delegates(monkeypatch, kind, warnings):
    monkeypatch.setattr(check_delegation, "is_in_force", lambda _: True)
    kube = Mock(readable=lambda *_, **__: [{"metadata": {}}], signature=lambda _: {})
    kube.resources_of.return_value = [SimpleNamespace(kind=kind)]
    assert [each.check for each in check_delegation.check(kube)].count("workflow-actions") == warnings
