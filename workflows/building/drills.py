"""The parts that all drill templates share: parameters, measurement, report and undo.

Each pod adds 8 to 10 s to a run, because Argo's controller reconciles a workflow 10 s after one of its pods ends
(`DEFAULT_REQUEUE_TIME`). The templates therefore skip steps that have no work and use as few pods as possible.
"""

from hera.workflows import Container, Steps
from hera.workflows.models import Parameter as ParameterModel

from steps.core.declare import StepCommand
from steps.drills.measurement import FILE as MEASUREMENT
from steps.drills.report.step import drill_late_report, drill_report
from steps.orchestration.rollback.step import roll_back_run
from workflows.building import forms
from workflows.building.containers import (
    ONLY_TEMPORARY,
    artifact_name,
    call,
    container,
    with_artifact_folder,
)
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import workflow_parameters
from workflows.building.rollback import HANDLER
from workflows.building.sizes import MEASURING, READING


def drill_parameters(preflight: StepCommand, measure: StepCommand) -> list[ParameterModel]:
    return forms.grouped(workflow_parameters([preflight, measure, drill_report, roll_back_run]), forms.DRILL)


def measuring_container(measure: StepCommand) -> Container:
    """Add the template of the step that injects the fault."""
    # Do not retry if the pod is lost, because the fault may already have been injected.
    # Pass the optional S3 settings, so that the step can save its measurement if the run is stopped.
    return with_artifact_folder(container(measure, retry_when=ONLY_TEMPORARY, s3=True, s3_needed=False, size=MEASURING))


def report_container() -> Container:
    """Add the template of `drill-report`, which uploads its verification before it removes the test rows."""
    return with_artifact_folder(container(drill_report, timeout="15m", s3=True, s3_needed=False, size=READING))


def measurement_of(measure: StepCommand) -> dict[str, str]:
    """Return the input artifacts of `drill-report`."""
    return {MEASUREMENT: f"{{{{steps.{measure.name}.outputs.artifacts.{artifact_name(MEASUREMENT)}}}}}"}


def release_lock(undo: Container) -> None:
    """Add a step that releases the cluster lock before the mutex, or else a queued repair would be refused."""
    # Keep the test rows, because the report step is verifying them at the same time.
    call(roll_back_run, undo, name="release-lock", values={"keep-ledger": "true"})


def undo_on_exit() -> Container:
    """Add the exit handler, which undoes the fault and reports on a stopped drill. Return its undo template.

    It starts no pod after a success, because a drill succeeds only if `release-lock` has undone everything.
    """
    late_report = with_artifact_folder(container(drill_late_report, timeout="5m", s3=True, size=READING))
    undo = container(roll_back_run, timeout="5m")
    with Steps(name=HANDLER):
        # Run the undo step before the report step, so that the measuring pod has time to save its results.
        call(roll_back_run, undo, when=AFTER_FAILURE)
        # Run the fallback report step after every failure. It does nothing if the run already has a report.
        # Detecting an existing report in the `when` condition would require reading `workflow.failures`.
        # Reading `workflow.failures` is risky, because an evaluation error would make Argo skip the undo step.
        call(drill_late_report, late_report, when=AFTER_FAILURE)
    return undo
