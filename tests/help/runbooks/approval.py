"""Takes a step through the approval of a protected cluster, with the environment that its template sets."""

from datetime import UTC, datetime

import pytest

from steps.cluster.policy import approved_plan, protection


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
