"""The failover drill, which measures write downtime and lost writes when the primary fails."""

from __future__ import annotations

from hera.workflows import WorkflowTemplate

from steps.runbooks.failover_drill.step import drill_measure, drill_preflight
from workflows.building.drills import drill_template

DESCRIPTION = """\
Injects a fault into the primary of a cluster and measures the effect on clients. Test clients write through the Router
throughout the drill. Afterwards, every member must have every acknowledged write. The report shows how long writes
stopped in each phase, whether any were lost, and how to recover faster.

The cluster needs the label `tiphys.dev/drills: allowed`. If it is labelled `tiphys.dev/environment: production`, the
drill needs manual approval. Faults that stop the whole cluster also need `allow-outage`, which webhooks cannot set.
`dry-run` runs the preflight checks and changes nothing. The verdict is PASS, FAIL, INVALID or ABORTED.
"""


def build() -> WorkflowTemplate:
    return drill_template(
        "failover-drill",
        drill_preflight,
        drill_measure,
        title="Failover drill",
        summary="Injects a fault and measures how long writes stop.",
        description=DESCRIPTION,
        question="Approve this drill?",
        # Pass the optional S3 settings, so that the preflight of an outage drill can report the newest backup's age.
        preflight_options={"s3": True, "s3_needed": False},
    )
