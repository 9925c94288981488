"""Starts the scratch cluster, and runs the regular restore into it."""

from steps.backups.physical.seeding.seed import NotStarted
from steps.backups.restoring.primary import find_primary
from steps.backups.scratch.cluster import REQUESTED, start_scratch
from steps.backups.scratch.load import provide_server
from steps.backups.scratch.records import RestoreResult, ScratchTimes, VerificationRequest, now
from steps.clients.kube.errors import Forbidden
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.releases import version_for
from steps.cluster.state.restores.state import read_restores
from steps.core.errors import BadParameters, Refused, StepError, Temporary, VerdictInvalid
from steps.core.log import log
from steps.orchestration.verification.server_failure import watching_server


def verify_scratch(kube: Kube, request: VerificationRequest) -> ScratchTimes:
    """Create the scratch cluster, and wait until its servers are ONLINE."""
    if not request.is_physical:
        return start_scratch(kube, request, request.run)
    # The restore creates this cluster, because the operator clones its data from the address of the step's pod.
    earlier = kube.find_cluster(request.scratch)
    requested = earlier.annotations[REQUESTED] if earlier else now()
    return ScratchTimes(request.scratch, requested, requested, version_for(request.server_version), request.servers)


def verify_restore(kube: Kube, request: VerificationRequest) -> RestoreResult:
    """Restore the backup into the scratch cluster. Damage in the backup is a result, and not an error."""
    started = now()
    rows = 0
    failure = ""
    refused = False
    resumed = False
    try:
        with watching_server(kube, request, request.started_at):
            resumed = _has_begun(kube, request)
            rows = provide_server(kube, request)
    except Temporary, VerdictInvalid:
        raise  # Do not blame the backup for an outage of S3 or the server. A retry resumes the restore.
    except StepError as error:
        failure, refused = str(error), isinstance(error, (Refused, BadParameters, Forbidden, NotStarted))
        log("restore-failed", error=type(error).__name__, message=failure)
    return RestoreResult(started, now(), rows, failure, refused, resumed)


def _has_begun(kube: Kube, request: VerificationRequest) -> bool:
    """Return whether an earlier attempt of this step has begun the restore."""
    if request.is_physical:  # The restore creates the cluster for a physical backup.
        return kube.find_cluster(request.scratch) is not None
    with find_primary(ClusterHandle(kube, request.scratch)).session() as connection:
        return bool(read_restores(connection))
