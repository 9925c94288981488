"""Takes a step through an approval, with the environment that its template would set."""

import tempfile
from pathlib import Path

from steps.cluster.policy import approved_plan, protection
from steps.cluster.policy.declaration import PROTECTED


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
