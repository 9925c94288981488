"""Takes a step through the approval of a protected cluster, with the environment that its template sets."""

import tempfile
from datetime import UTC, datetime
from pathlib import Path

import pytest

from steps.cluster.model.policy import approved_plan, protection
from steps.cluster.model.policy.declaration import PROTECTED


@pytest.fixture
def approve(monkeypatch, tmp_path):
    """A function that calls a step, approves the plan that the step asks for, and returns the step's outputs."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setenv(protection.CAN_ASK, "true")

    def run(step):
        outputs = step()
        assert (tmp_path / protection.ASKS).read_text() == "true"
        monkeypatch.setenv(approved_plan.VARIABLE, (tmp_path / approved_plan.REQUESTED).read_text())
        monkeypatch.setenv(protection.APPROVED_AT, datetime.now(UTC).isoformat())
        return outputs

    return run


def ask_and_approve(kube, cluster, monkeypatch, step):
    """Call `step` while the cluster is protected, and return its outputs. Later steps get its plan as approved."""
    with tempfile.TemporaryDirectory() as folder, monkeypatch.context() as patch:
        patch.setenv("STEP_OUTPUTS", folder)
        patch.setenv(protection.CAN_ASK, "true")
        kube.patch_cluster(cluster, {"metadata": {"labels": {PROTECTED: "true"}}})
        try:
            outputs = step()
        finally:
            kube.patch_cluster(cluster, {"metadata": {"labels": {PROTECTED: None}}})
        assert Path(folder, protection.ASKS).read_text() == "true"
        monkeypatch.setenv(approved_plan.VARIABLE, Path(folder, approved_plan.REQUESTED).read_text())
    return outputs
