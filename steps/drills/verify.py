"""The `drill-verify` step, which checks that every member has every acknowledged write."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

from steps.cluster.model import client
from steps.cluster.operations.restarts.soundness import warn_of_unsound_members
from steps.core.declare import artifact, input_file, parameter, step, target_options
from steps.core.errors import BadParameters
from steps.core.outputs import outputs_folder
from steps.drills import options
from steps.drills.measurement import FILE as MEASUREMENT
from steps.drills.measurement import Measurement, load
from steps.drills.workload import verification

FILE = "verification.json"


@dataclass(frozen=True)
class VerifyOutputs:
    missing: int = parameter("Number of acknowledged writes missing on the primary or another ONLINE member.")
    verification: Path = artifact("Row count of each member and list of missing writes.", FILE)


@step("drill-verify")
@target_options
@options.keep_ledger
@input_file("--measurement", MEASUREMENT, "Measurement file written by drill-measure.")
def drill_verify(namespace: str, cluster: str, keep_ledger: bool, measurement: Path) -> VerifyOutputs:
    """Wait for the members to catch up, then check that each has every acknowledged write."""
    measured = load(measurement)
    if measured.cluster != cluster:
        raise BadParameters(f"{measurement} was measured on cluster {measured.cluster!r}, not on {cluster!r}")
    path = write_verification(replace(measured, namespace=namespace), outputs_folder(), keep_ledger=keep_ledger)
    return VerifyOutputs(len(verification.load(path).lost), path)


def write_verification(measured: Measurement, folder: Path, *, keep_ledger: bool) -> Path:
    """Verify a drill's writes on every member, save the result in `folder`, and return the file's path."""
    from steps.drills.workload.verification import save, verify

    path = folder / FILE
    kube = client.connect(measured.namespace)
    save(verify(kube, measured, keep_ledger=keep_ledger), path)
    warn_of_unsound_members(kube, measured.cluster)
    return path
