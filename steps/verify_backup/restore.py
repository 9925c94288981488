"""The `verify-restore` step, which runs the regular restore into the scratch cluster and records the result."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from steps.binlogs.recovery_state import read_recovery
from steps.declare import artifact, input_file, option, outputs_folder, parameter, step
from steps.dumps.metadata import RestorePlan
from steps.dumps.source import Source
from steps.errors import BadParameters, Refused, StepError, Temporary
from steps.kube import client
from steps.kube.client import Kube
from steps.log import log
from steps.mysql.connection import root_credentials
from steps.parameters import NAMESPACE_NAME
from steps.restore.load import restore_from
from steps.restore.physical.seed import NotStarted
from steps.restore.rows import Target
from steps.restore.step import find_primary, restore
from steps.restore.stranded_servers import wait_for_servers
from steps.verify_backup.physical import clone_scratch
from steps.verify_backup.record import (
    ORDER,
    RESTORATION,
    RestoreResult,
    VerificationRequest,
    dump_record,
    load_record,
    now,
)
from steps.verify_backup.scratch_cluster import start_scratch


@dataclass(frozen=True)
class VerifyRestoreOutputs:
    restored: bool = parameter("Whether the restore succeeded.")
    replay: bool = parameter("Whether the binlog archive will be replayed on the restored backup.")
    restoration: Path = artifact("Start and end time of the restore, and its error if it failed.", RESTORATION)


@step("verify-restore")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the scratch cluster.")
@input_file("--order", ORDER, "The verification request written by verify-prepare.")
def verify_restore(namespace: str, order: Path) -> VerifyRestoreOutputs:
    """Restore the backup into the scratch cluster. A failed restore is reported without failing this step."""
    request = load_record(VerificationRequest, order)
    started, rows, failure, refused = now(), 0, "", False
    try:
        rows = provide_server(client.connect(namespace), request)
    except Temporary:
        raise  # Do not blame the backup for an outage of S3 or the server. A retry resumes the restore.
    except StepError as error:
        failure, refused = str(error), isinstance(error, (Refused, BadParameters, NotStarted))
        log("restore-failed", error=type(error).__name__, message=failure)
    path = outputs_folder() / RESTORATION
    path.write_bytes(dump_record(RestoreResult(started, now(), rows, failure, refused)))
    return VerifyRestoreOutputs(not failure, request.binlogs and not failure, path)


def provide_server(
    kube: Kube, order: VerificationRequest, workflow: str = "", part: tuple[Source, RestorePlan] | None = None
) -> int:
    """Restore the backup into a scratch cluster, and return the number of rows loaded. A retry resumes the restore.

    Args:
        workflow: The run that owns the scratch cluster. Pass an empty string if an earlier step started the cluster.
        part: The tables to load, or None to load the whole backup. A physical backup is always restored whole.
    """
    if order.is_physical:
        clone_scratch(kube, order, workflow or order.run)
        return 0
    if workflow:
        found = kube.find("innodbclusters", order.scratch)
        if found and (found.get("status") or {}).get("createTime"):
            # Bring back any server that restarted during a binlog replay, because it does not become ONLINE by itself.
            wait_for_servers(kube, order.scratch, root_credentials(kube, found))
        start_scratch(kube, order, workflow)
    if part is None:
        return run_restore_step(order, kube.namespace)
    return load_part(find_primary(kube, order.scratch), *part, order.backup, order.run)


def load_part(scratch: Target, source: Source, plan: RestorePlan, backup: str, run: str) -> int:
    """Load the tables in `plan` and return the number of rows. Do nothing if a binlog replay has already started."""
    with scratch.session() as connection:
        if read_recovery(connection):
            return 0
    loaded = restore_from(source, scratch, name=backup, only=[], plan=plan, workflow=run)
    if loaded.missing_objects:
        raise StepError(
            f"The scratch server rejected part of {backup}: {loaded.missing_objects}. The log has the reasons. Set "
            "`backup` to a different backup."
        )
    return loaded.rows


def run_restore_step(order: VerificationRequest, namespace: str) -> int:
    """Run the `restore` step with the options that a user would pass, and return the number of rows."""
    options = [f"--namespace={namespace}", f"--cluster={order.scratch}", f"--backup={order.backup}"]
    options.append(f"--parallel={order.parallel}")
    if order.keyless:
        # Add an invisible primary key to tables that have no key, or Group Replication would reject their rows.
        options.append("--invisible-key=true")
    with restore.make_context("restore", options) as context:
        restored = restore.function(**context.params)
    return int(restored.rows)
