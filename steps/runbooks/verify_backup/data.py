"""The `verify-data` step, which runs all stages of a verification in one pod, because each pod costs ten seconds."""

from dataclasses import dataclass
from pathlib import Path

from steps.backups.key_policy import accept_unencrypted
from steps.backups.scratch.records import (
    CHECKS,
    OBJECTS,
    ORDER,
    REPLAY,
    RESTORATION,
    SCRATCH,
    DataResult,
    ObjectsResult,
    ReplayResult,
    RestoreResult,
    ScratchTimes,
    VerificationRequest,
    load_record,
)
from steps.backups.sealed_report import SEALED, SEALED_HELP
from steps.cluster.model import client
from steps.core.declare import artifact, input_file, step
from steps.core.outputs import outputs_folder
from steps.runbooks.verify_backup.checks import verify_checks
from steps.runbooks.verify_backup.handover import Stages
from steps.runbooks.verify_backup.objects import verify_objects
from steps.runbooks.verify_backup.replay import verify_replay
from steps.runbooks.verify_backup.restore import verify_restore, verify_scratch


@dataclass(frozen=True)
class VerifyDataOutputs:
    objects: Path | None = artifact("The list of missing or damaged files.", OBJECTS, is_input=True)
    scratch: Path | None = artifact("When the scratch cluster was requested and became ready.", SCRATCH, is_input=True)
    restoration: Path | None = artifact("Start, end and error of the restore.", RESTORATION, is_input=True)
    checks: Path | None = artifact("Check results for each table, object type and query.", CHECKS, is_input=True)
    replay: Path | None = artifact("Results of the replay and the comparison with the source.", REPLAY, is_input=True)
    sealed: Path | None = artifact(SEALED_HELP, SEALED)


@step("verify-data")
@input_file("--order", ORDER, "The verification request written by verify-prepare.")
def verify_data(order: Path) -> VerifyDataOutputs:
    """Check the backup's files, restore it into a scratch cluster, check the data, and replay the binlog archive."""
    request = load_record(VerificationRequest, order)
    accept_unencrypted(request.accept, request.backup)
    _run_stages(Stages(client.connect(request.namespace), request), request)
    paths = [outputs_folder() / file for file in (OBJECTS, SCRATCH, RESTORATION, CHECKS, REPLAY, SEALED)]
    return VerifyDataOutputs(*(path if path.exists() else None for path in paths))


def _run_stages(stages: Stages, request: VerificationRequest) -> None:
    """Stop at the first stage that finds the backup unusable. The report gives the verdict."""
    objects = stages.run(OBJECTS, ObjectsResult, lambda _kube, request: verify_objects(request))
    if objects.damaged or request.mode == "objects":
        return
    stages.run(SCRATCH, ScratchTimes, verify_scratch)
    if stages.run(RESTORATION, RestoreResult, verify_restore).error:
        return
    stages.run(CHECKS, DataResult, verify_checks)
    if request.binlogs:
        stages.run(REPLAY, ReplayResult, verify_replay)
