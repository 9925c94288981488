"""The game day, which runs several drills in sequence, scores them and compares the results with earlier game days."""

from hera.workflows import Parameter, Step, Steps, WorkflowTemplate
from hera.workflows.models import Backoff, IntOrString, RetryStrategy

from steps.runbooks.game_day.preflight import game_day_preflight
from steps.runbooks.game_day.report import game_day_late_report, game_day_report
from steps.runbooks.game_day.step import game_day_run, game_day_stop
from workflows.building.approval import approval_of
from workflows.building.containers import RETRYABLE, call, container, with_artifact_folder
from workflows.building.overrides import AFTER_FAILURE
from workflows.building.pack import runbook, workflow_parameters

APPROVED = "approved"
"""Name of the step option that says whether a game day was approved.

It is not a workflow parameter, so a user who submits a run cannot set it.
"""

DESCRIPTION = """\
Runs several drills on a cluster in sequence. Each drill is a separate run (`failover-drill` or `node-drain-drill`) with
all its safety checks, and the cluster must be stable before the next one starts. One report shows the verdict of each
drill, a score from 0 to 100, and the write downtime in this and earlier game days.

The cluster needs the label `tiphys.dev/drills: allowed`. If it is labelled `tiphys.dev/environment: production`, the
game day needs one manual approval at the start. To run a game day every week, add the label `tiphys.dev/game-day: on`
to the cluster.
"""


def build() -> WorkflowTemplate:
    """Return the `game-day` template. It uses a separate mutex, because its drills need the cluster's mutex."""
    commands = [game_day_preflight, game_day_run, game_day_report, game_day_stop, game_day_late_report]
    with runbook(
        "game-day",
        title="Game day",
        summary="Runs several drills and gives a score.",
        description=DESCRIPTION,
        parameters=[each for each in workflow_parameters(commands) if each.name != APPROVED],
        on_exit="afterwards",
    ) as template:
        preflight = container(game_day_preflight, timeout="5m")
        run = container(game_day_run, s3=True)
        # Allow many retries, because a game day drains nodes and may evict its own pod, even after several hours.
        run.retry_strategy = RetryStrategy(
            limit=IntOrString(root="20"),
            expression=RETRYABLE,
            backoff=Backoff(duration="2s", factor=IntOrString(root="1")),
        )
        report = with_artifact_folder(container(game_day_report, timeout="10m", s3=True))
        stop = container(game_day_stop, timeout="15m")
        late_report = with_artifact_folder(container(game_day_late_report, timeout="10m", s3=True))
        with_artifact_folder(run)
        approval = approval_of("Approve this game day, with all its drills?")
        with Steps(name="drills", inputs=[Parameter(name=APPROVED)]) as drills:
            call(game_day_run, run, values={APPROVED: f"{{{{inputs.parameters.{APPROVED}}}}}"})
            call(game_day_report, report)
        with Steps(name="afterwards"):
            # Skip the stop and report steps after a success, because all drills have ended and the report exists.
            call(game_day_stop, stop, when=AFTER_FAILURE)
            call(game_day_late_report, late_report, when=AFTER_FAILURE)
        preflight_outputs = "{{steps.game-day-preflight.outputs.parameters"
        with Steps(name="game-day"):
            call(game_day_preflight, preflight)
            Step(name="approval", template=approval.name, when=f"{preflight_outputs}.needs-approval}}}} == true")
            # `approved` can copy `needs-approval`, because a run that needs approval stops until it is approved.
            approved = Parameter(name=APPROVED, value=f"{preflight_outputs}.needs-approval}}}}")
            Step(name="drills", template=drills.name, arguments=[approved], when=f"{preflight_outputs}.go}}}} == true")
    return template
