"""The failover drill, which measures write downtime and lost writes when the primary fails."""

from hera.workflows import Step, Steps, WorkflowTemplate

from steps.drills.report.step import drill_report
from steps.runbooks.failover_drill.step import drill_measure, drill_preflight
from workflows.building import drills
from workflows.building.approval import approval_of
from workflows.building.containers import call, container, output_of
from workflows.building.pack import runbook
from workflows.building.rollback import HANDLER

DESCRIPTION = """\
Injects a fault into the primary of a cluster and measures the effect on clients. Test clients write through the Router
throughout the drill. Afterwards, every member must have every acknowledged write. The report shows how long writes
stopped in each phase, whether any were lost, and how to recover faster.

The cluster needs the label `tiphys.dev/drills: allowed`. If it is labelled `tiphys.dev/environment: production`, the
drill needs manual approval. Faults that stop the whole cluster also need `allow-outage`, which webhooks cannot set.
`dry-run` runs the preflight checks and changes nothing. The verdict is PASS, FAIL, INVALID or ABORTED.
"""


def build() -> WorkflowTemplate:
    """Return the `failover-drill` template.

    The frame adds `queue` and `wait-for-repairs` before the preflight and again before the drill, which also gets
    `wait-for-slot`. It sends a notification after a failure.
    """
    with runbook(
        "failover-drill",
        title="Failover drill",
        summary="Injects a fault and measures how long writes stop.",
        description=DESCRIPTION,
        parameters=drills.drill_parameters(drill_preflight, drill_measure),
        on_exit=HANDLER,
    ) as template:
        # Pass the optional S3 settings, so that the preflight of an outage drill can report the newest backup's age.
        preflight = container(drill_preflight, timeout="5m", s3=True, s3_needed=False)
        approval = approval_of("Approve this drill?")
        measure = drills.measuring_container(drill_measure)
        report = drills.report_container()
        undo = drills.undo_on_exit()

        with Steps(name="failover-drill"):
            call(drill_preflight, preflight)
            Step(
                name="approval", template=approval.name, when=f"{output_of(drill_preflight, 'needs-approval')} == true"
            )
            Step(name="drill", template="drill", when=f"{output_of(drill_preflight, 'go')} == true")

        with Steps(name="drill") as drill:
            call(drill_measure, measure)
            with drill.parallel():
                call(drill_report, report, artifacts=drills.measurement_of(drill_measure))
                drills.release_lock(undo)
    return template
