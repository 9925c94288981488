"""Proves that a backup can be restored, by restoring it into a scratch cluster and comparing the data."""

from hera.workflows import Steps, WorkflowTemplate

from steps.backups.mirror import location
from steps.backups.scratch.cluster import verify_remove
from steps.backups.scratch.records import ORDER
from steps.runbooks.verify_backup.data import verify_data
from steps.runbooks.verify_backup.report import JSON, RECORDS, verify_late_report, verify_report
from steps.runbooks.verify_backup.step import verify_prepare
from workflows.building.containers import artifact_name, call, container, output_of, with_artifact_folder
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters
from workflows.building.sizes import MOVING

DESCRIPTION = """\
Proves that a backup can be restored. It verifies the checksum of every file, restores the backup into a scratch
cluster, and compares every table, view, routine, trigger, event and account with the backup. It can also run your own
queries from the ConfigMap `CLUSTER-verify-queries`.

The report shows how long it took until the restored data was usable (RTO), and how old that data is (RPO). If the
cluster has a binlog archive, the archive is replayed too, and the RPO is its lag behind the live cluster. With
`compare=source`, every table, definition and account of the recovered copy is also compared with a snapshot of the live
cluster.

The cluster itself is not changed. The scratch cluster has the same settings and is always deleted at the end. The
verdict is PASS, FAIL, INVALID or ABORTED; the report is HTML, JSON and JUnit XML.
"""


def build() -> WorkflowTemplate:
    """Return the `verify-backup` template.

    A run succeeds only once its scratch cluster is gone. After a failure, the exit handler deletes that cluster, and
    writes the report if there is none.
    """
    with runbook(
        "verify-backup",
        title="Verify a backup",
        summary="Proves that a backup can be restored.",
        description=DESCRIPTION,
        parameters=sorted(workflow_parameters([verify_prepare]), key=lambda each: each.name in location.PARAMETERS),
        on_exit="afterwards",
    ) as template:
        prepare = container(verify_prepare, timeout="10m", s3=True, backup_key=True)
        data = with_artifact_folder(container(verify_data, s3=True, backup_key=True, size=MOVING))
        report = with_artifact_folder(container(verify_report, timeout="10m", s3=True, reads=RECORDS))
        late_report = container(verify_late_report, timeout="10m", s3=True, reads=[*RECORDS, JSON])
        remove = container(verify_remove, timeout="10m")

        with Steps(name="verify-backup") as steps:
            call(verify_prepare, prepare)
            order = f"{{{{steps.verify-prepare.outputs.artifacts.{artifact_name(ORDER)}}}}}"
            call(verify_data, data, artifacts={ORDER: order})
            with steps.parallel():
                call(verify_report, report)
                call(verify_remove, remove, when=f"{output_of(verify_prepare, 'full')} == true")

        with Steps(name="afterwards") as afterwards, afterwards.parallel():
            call(verify_remove, remove, when=AFTER_FAILURE)
            call(verify_late_report, with_artifact_folder(late_report), when=AFTER_FAILURE)
    return template
