"""The `verify-restore` step, which runs the regular restore into the scratch cluster and records the result."""

from dataclasses import dataclass
from pathlib import Path

from steps.backups.physical.seeding.seed import NotStarted
from steps.backups.restoring.primary import find_primary
from steps.backups.scratch.load import provide_server
from steps.backups.scratch.records import (
    RESTORATION,
    RestoreResult,
    VerificationRequest,
    now,
)
from steps.clients.kube.errors import Forbidden
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.restores.state import read_restores
from steps.core.declare import artifact, parameter, step
from steps.core.errors import BadParameters, Refused, StepError, Temporary, VerdictInvalid
from steps.core.log import log
from steps.orchestration.verification.server_failure import watching_server
from steps.runbooks.verify_backup.handover import load_request, namespace_option, request_file, save_record


@dataclass(frozen=True)
class VerifyRestoreOutputs:
    restored: bool = parameter("Whether the restore succeeded.")
    replay: bool = parameter("Whether the binlog archive will be replayed on the restored backup.")
    restoration: Path = artifact(
        "Start and end time of the restore, and its error if it failed.", RESTORATION, is_input=True
    )


@step("verify-restore")
@namespace_option
@request_file
def verify_restore(namespace: str, order: Path) -> VerifyRestoreOutputs:
    """Restore the backup into the scratch cluster. A damaged backup is reported without failing this step."""
    request = load_request(order)
    started = now()
    rows = 0
    failure = ""
    refused = False
    resumed = False
    kube = client.connect(namespace)
    try:
        with watching_server(kube, request, request.started_at):
            resumed = _has_begun(kube, request)
            rows = provide_server(kube, request)
    except Temporary, VerdictInvalid:
        raise  # Do not blame the backup for an outage of S3 or the server. A retry resumes the restore.
    except StepError as error:
        failure, refused = str(error), isinstance(error, (Refused, BadParameters, Forbidden, NotStarted))
        log("restore-failed", error=type(error).__name__, message=failure)
    path = save_record(RESTORATION, RestoreResult(started, now(), rows, failure, refused, resumed))
    return VerifyRestoreOutputs(not failure, request.binlogs and not failure, path)


def _has_begun(kube: Kube, request: VerificationRequest) -> bool:
    """Return whether an earlier attempt of this step has begun the restore."""
    if request.is_physical:  # This step creates the cluster for a physical backup.
        return kube.find_cluster(request.scratch) is not None
    with find_primary(ClusterHandle(kube, request.scratch)).session() as connection:
        return bool(read_restores(connection))
