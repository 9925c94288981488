"""The `drill-approval` step, which checks the approval entered in the Argo UI."""

import click

from steps.cluster.model.policy import answered_run, approved_plan
from steps.core.declare import option, step
from steps.core.errors import Refused


@step("drill-approval", "preflight")
@option("--approve", type=click.Choice(["YES", "NO"]), default="NO", help="Whether the drill may start.")
def drill_approval(approve: str) -> None:
    """Continue if the drill was approved with YES, and refuse otherwise."""
    if approve != "YES":
        raise Refused(
            f"The run was not approved: approve is {approve!r}, expected 'YES'. Resume in the top bar of the Argo UI "
            "answers NO, and so does a timeout. Nothing was changed. To ask again, resubmit the run. Then click its "
            "node form, choose Resume in that panel, and set approve to YES."
        )
    approved_plan.confirm()
    answered_run.record()
