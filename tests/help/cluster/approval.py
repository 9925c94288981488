"""Passes a step's request for approval to later steps, as the template does."""

from steps.cluster.model.policy import approved_plan


def approve(monkeypatch, folder, ask):
    """Call `ask`, which runs a step that asks for approval. Approve its plan, and return the step's outputs."""
    monkeypatch.setenv("STEP_OUTPUTS", str(folder))
    outputs = ask()
    monkeypatch.setenv(approved_plan.VARIABLE, (folder / approved_plan.REQUESTED).read_text())
    return outputs
