"""Proves that a backup can be restored, by restoring it into a scratch cluster and comparing the data."""

from hera.workflows import Artifact, Parameter, Step, Steps, WorkflowTemplate
from hera.workflows.models import EnvVar

from steps.backups.mirror import location
from steps.backups.scratch.cluster import verify_remove, verify_scratch
from steps.backups.scratch.records import ORDER
from steps.runbooks.verify_backup.checks import verify_checks
from steps.runbooks.verify_backup.objects import verify_objects
from steps.runbooks.verify_backup.replay import verify_replay
from steps.runbooks.verify_backup.report import JSON, RECORDS, verify_late_report, verify_report
from steps.runbooks.verify_backup.restore import verify_restore
from steps.runbooks.verify_backup.step import verify_prepare
from workflows.building.containers import REPORT_FOLDER, artifact_name, container, verbatim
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

    Its exit handler deletes the scratch cluster, and writes a report if the run failed.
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
        objects = container(verify_objects, s3=True, size=MOVING)
        scratch = container(verify_scratch)
        restore = container(verify_restore, s3=True, backup_key=True, size=MOVING)
        checks = container(verify_checks, s3=True, backup_key=True, size=MOVING)
        replay = container(verify_replay, s3=True, backup_key=True, size=MOVING)
        report = container(verify_report, timeout="10m", s3=True, reads=RECORDS)
        late_report = container(verify_late_report, timeout="10m", s3=True, reads=[*RECORDS, JSON])
        for each in (report, late_report):
            assert isinstance(each.env, list)
            each.env.append(EnvVar(name="TIPHYS_ARTIFACT_FOLDER", value=verbatim(REPORT_FOLDER)))
        remove = container(verify_remove, timeout="10m")
        order = artifact_name(ORDER)
        with Steps(name="trial", inputs=[Artifact(name=order)]) as trial:
            trial_inputs = [Artifact(name=order, from_=f"{{{{inputs.artifacts.{order}}}}}")]
            Step(name="verify-scratch", template=scratch.name, arguments=trial_inputs)
            Step(name="verify-restore", template=restore.name, arguments=trial_inputs)
            restored = "{{steps.verify-restore.outputs.parameters.restored}} == true"
            Step(name="verify-checks", template=checks.name, arguments=trial_inputs, when=restored)
            archived = "{{steps.verify-restore.outputs.parameters.replay}} == true"
            Step(name="verify-replay", template=replay.name, arguments=trial_inputs, when=archived)
        with Steps(name="afterwards") as afterwards, afterwards.parallel():
            cluster = Parameter(name="cluster", value="{{workflow.parameters.cluster}}")
            Step(name="verify-remove", template=remove.name, arguments=[cluster])
            # Run the fallback report step only after a failure, because a successful run already has a report.
            Step(name="verify-late-report", template=late_report.name, when="{{workflow.status}} != Succeeded")
        with Steps(name="verify-backup"):
            prepare_arguments = [
                Parameter(name=p.name, value=f"{{{{workflow.parameters.{p.name}}}}}") for p in verify_prepare.parameters
            ]
            Step(name="verify-prepare", template=prepare.name, arguments=prepare_arguments)
            prepare_artifacts = [Artifact(name=order, from_=f"{{{{steps.verify-prepare.outputs.artifacts.{order}}}}}")]
            Step(name="verify-objects", template=objects.name, arguments=prepare_artifacts)
            full = "{{steps.verify-prepare.outputs.parameters.full}} == true"
            files_intact = "{{steps.verify-objects.outputs.parameters.sound}} == true"
            Step(name="trial", template=trial.name, arguments=prepare_artifacts, when=f"{full} && {files_intact}")
            Step(name="verify-report", template=report.name)
    return template
